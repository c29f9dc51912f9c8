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
        # SELinux keeps container_t from the host's sockets, and those of Open vSwitch belong to a user of its own.
        securityContext:
          seLinuxOptions: {type: spc_t}
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, DAC_OVERRIDE]}
        volumeMounts:
        - {name: operator, mountPath: /etc/noverlay-operator, readOnly: true}
      volumes:
      # Where OVN-Kubernetes' pods there have OVN's sockets.
      - name: ovn
        hostPath: {path: /var/run/ovn-ic, type: Directory}
      # Not there before the cluster-manager has written it: the pod waits for it.
      - name: operator
        configMap: {name: noverlay-operator}
