# Mounts FRR's sockets, so that the node-agent can retain routes while FRR is down.
# If a group owns the sockets of FRR (frrvty on Debian) or Open vSwitch (openvswitch on RHEL),
# add its ID to the pod's securityContext.supplementalGroups.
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
        volumeMounts:
        - {name: frr-run, mountPath: /var/run/frr}
      volumes:
      - name: frr-run
        hostPath: {path: /var/run/frr, type: Directory}
