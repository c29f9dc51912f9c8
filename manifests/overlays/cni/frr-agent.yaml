# The DaemonSet frr provides these directories. The host's own /etc/frr is not used.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: frr-agent
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: frr-agent
        # A reload needs over a second of CPU time. With 10m, it would time out on a busy node.
        resources:
          requests: {cpu: 25m, memory: 32Mi}
        # FRR runs as root here, so root owns its files and sockets.
        securityContext:
          capabilities: {add: []}
      volumes:
      - name: frr-run
        hostPath: {path: /var/run/frr, type: DirectoryOrCreate}
      - name: frr-etc
        hostPath: {path: /var/lib/noverlay/frr, type: DirectoryOrCreate}
