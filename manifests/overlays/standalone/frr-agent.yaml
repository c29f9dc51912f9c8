apiVersion: v1
kind: ServiceAccount
metadata:
  name: frr-agent
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noverlay-frr-agent
rules:
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
- apiGroups: [frrk8s.metallb.io]
  resources: [frrnodestates]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [frrk8s.metallb.io]
  resources: [frrnodestates/status]
  verbs: [patch]
# Only their metadata, to notice when a CRD is deleted or replaced.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: noverlay-frr-agent
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: noverlay-frr-agent
subjects:
- kind: ServiceAccount
  name: frr-agent
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-frr-agent
  namespace: frr-k8s-system
rules:
- apiGroups: [frrk8s.metallb.io]
  resources: [frrconfigurations]
  verbs: [list, watch]
- apiGroups: [frrk8s.metallb.io]
  resources: [bgpsessionstates]
  verbs: [list, watch, create, patch, delete]
- apiGroups: [frrk8s.metallb.io]
  resources: [bgpsessionstates/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [secrets]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-frr-agent
  namespace: frr-k8s-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-frr-agent
subjects:
- kind: ServiceAccount
  name: frr-agent
  namespace: noverlay-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: noverlay-frr-agent-heartbeat
  namespace: noverlay-system
rules:
# The component admission restricts this to the agent's own Lease.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: noverlay-frr-agent-heartbeat
  namespace: noverlay-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: noverlay-frr-agent-heartbeat
subjects:
- kind: ServiceAccount
  name: frr-agent
  namespace: noverlay-system
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: frr-agent
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: frr-agent
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: frr-agent
    spec:
      serviceAccountName: frr-agent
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
      - name: frr-agent
        image: noverlay/frr-agent
        command: [frr-agent, --config, /etc/noverlay/noverlay.conf, --node, $(NODE_NAME)]
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        ports:
        - {name: metrics, containerPort: 9162}
        livenessProbe:
          httpGet: {path: /healthz, port: metrics}
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
        # The limit leaves room for 1,000 nodes in a mesh, and for FRR's reload tool.
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 1Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          # FRR's files and sockets are the user frr's, and so is what is put in their place.
          capabilities: {drop: [ALL], add: [DAC_OVERRIDE, CHOWN]}
        volumeMounts:
        - {name: config, mountPath: /etc/noverlay, readOnly: true}
        - {name: frr-run, mountPath: /var/run/frr}
        - {name: frr-etc, mountPath: /etc/frr}
        # Since FRR 10.4, the reload tool opens a log file here even if it logs to standard output.
        - {name: frr-log, mountPath: /var/log/frr}
      volumes:
      - name: config
        configMap: {name: noverlay-config}
      - name: frr-run
        hostPath: {path: /var/run/frr, type: Directory}
      - name: frr-etc
        hostPath: {path: /etc/frr, type: Directory}
      - name: frr-log
        emptyDir: {}
