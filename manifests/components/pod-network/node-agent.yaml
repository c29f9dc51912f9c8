# The node-agent creates the CNI plugin's socket, [pod-network] cni-socket, in this directory of the host.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-agent
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: node-agent
        # Memory grows with the cluster's Services, policies and pods, and no pod starts while the agent is being killed.
        resources:
          limits: null
        securityContext:
          # The connection cache needs BPF, and writes conntrack's sysctls.
          capabilities: {add: [BPF, NET_ADMIN, NET_RAW]}
        volumeMounts:
        - {name: cni-socket, mountPath: /run/noverlay}
        - {name: conntrack-sysctls, mountPath: /host/proc/sys/net/netfilter}
      volumes:
      - name: cni-socket
        hostPath: {path: /run/noverlay, type: DirectoryOrCreate}
      - name: conntrack-sysctls
        hostPath: {path: /proc/sys/net/netfilter, type: Directory}
