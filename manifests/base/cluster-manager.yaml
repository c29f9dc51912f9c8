apiVersion: apps/v1
kind: Deployment
metadata:
  name: cluster-manager
  namespace: noverlay-system
spec:
  replicas: 2
  # Two nodes must do, and one port of a node is one replica's: the new one comes when an old one has gone.
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels:
      app.kubernetes.io/name: cluster-manager
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cluster-manager
    spec:
      serviceAccountName: cluster-manager
      # The pod network may be what it has to bring up.
      hostNetwork: true
      priorityClassName: system-cluster-critical
      nodeSelector:
        kubernetes.io/os: linux
      # What a node bears whose network it has yet to bring up; not that a node is dead: then it goes elsewhere.
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoSchedule}
      - {key: node.kubernetes.io/network-unavailable, operator: Exists, effect: NoSchedule}
      - {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists, effect: NoSchedule}
      - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule}
      - {key: node-role.kubernetes.io/etcd, operator: Exists}
      - {key: CriticalAddonsOnly, operator: Exists}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: cluster-manager
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: cluster-manager
        image: noverlay/cluster-manager
        command: [cluster-manager, --config, /etc/noverlay/noverlay.conf, --identity, $(POD_NAME)]
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
        # Plans are made on whichever thread is free. With a heap for each of them glibc keeps what the largest plan needed once
        # for each: a multiple of what is used.
        - {name: MALLOC_ARENA_MAX, value: "1"}
        ports:
        - {name: metrics, containerPort: 9160}
        livenessProbe:
          httpGet: {path: /healthz, port: metrics}
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
        # 145 MiB at most with 1,000 nodes in a mesh and 10 networks (docs/scale.md). No limit of CPU: what it has to plan is
        # done sooner, and it is idle otherwise.
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 512Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          runAsUser: 65532
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: config, mountPath: /etc/noverlay, readOnly: true}
      volumes:
      - name: config
        configMap: {name: noverlay-config}
---
# Where a cluster has room for one replica alone, this keeps its node from being drained: take it out there (components/single-node).
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cluster-manager
  namespace: noverlay-system
spec:
  maxUnavailable: 1
  # Those that do not work keep no node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: cluster-manager
