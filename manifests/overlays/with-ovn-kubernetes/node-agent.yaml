# OVN-Kubernetes puts OVN's sockets in the host's Open vSwitch directory. OpenShift uses /var/run/ovn-ic.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-agent
  namespace: noverlay-system
spec:
  template:
    spec:
      volumes:
      - name: ovn
        hostPath: {path: /var/run/openvswitch, type: Directory}
