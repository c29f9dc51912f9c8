# The bridge gets no uplink, so the pod needs neither the host's D-Bus nor a guard.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: openvswitch
  namespace: noverlay-system
spec:
  template:
    spec:
      containers:
      - name: openvswitch
        command:
        - node-setup
        - openvswitch
        - --node=$(NODE_NAME)
        - --node-ips=$(NODE_IPS)
        - --kubeconfig=/etc/noverlay-api/kubeconfig
        - --sysctl-dir=/host/proc/sys/net
        - --termination-log=/dev/termination-log
        - --no-uplink
        securityContext:
          appArmorProfile: null
        volumeMounts:
        - {mountPath: /host/run/dbus, $patch: delete}
        - {mountPath: /var/lib/noverlay-guard, $patch: delete}
      volumes:
      - {name: dbus, $patch: delete}
      - {name: guard, $patch: delete}
