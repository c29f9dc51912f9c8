apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-agent
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: node-agent
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: node-agent
    spec:
      serviceAccountName: node-agent
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector:
        kubernetes.io/os: linux
      # A node needs it whatever befalls the node.
      tolerations:
      - operator: Exists
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: node-agent
        image: noverlay/node-agent
        command: [node-agent, --config, /etc/noverlay/noverlay.conf, --node, $(NODE_NAME)]
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        # glibc keeps what is freed by the thread that asked for it; with one arena for all the agent needs 5 MiB less
        # with 50,000 routes (docs/measurements.md).
        - {name: MALLOC_ARENA_MAX, value: "1"}
        ports:
        - {name: metrics, containerPort: 9161}
        livenessProbe:
          httpGet: {path: /healthz, port: metrics}
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
        # 68 MiB with 1,000 nodes and 50 networks; the import alone 80 MiB with 50,000 routes, 83 MiB with 10,000 of eight paths
        # (docs/measurements.md, docs/scale.md).
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 512Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          # NET_RAW: probes of the paths to other nodes' pods, and of the path MTU.
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW]}
        volumeMounts:
        - {name: config, mountPath: /etc/noverlay, readOnly: true}
        - {name: ovn, mountPath: /var/run/ovn}
        - {name: ovs, mountPath: /var/run/openvswitch}
      volumes:
      - name: config
        configMap: {name: noverlay-config}
      - name: ovn
        hostPath: {path: /var/run/ovn, type: Directory}
      - name: ovs
        hostPath: {path: /var/run/openvswitch, type: Directory}
