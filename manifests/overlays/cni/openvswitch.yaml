# Open vSwitch and the external bridge. This pod does not mount noverlay.conf, so a configuration change does not restart it.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: openvswitch
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: openvswitch
  minReadySeconds: 10
  updateStrategy:
    # The node needs Open vSwitch to reach the API server, so the new pod must start while the old one runs. With maxSurge,
    # that also holds for a pod that is deleted. A pod that stops without a successor gives the NIC its addresses back.
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: openvswitch
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      # Saving the flows of a large node can take two minutes.
      terminationGracePeriodSeconds: 180
      priorityClassName: system-node-critical
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - operator: Exists
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: openvswitch
        image: noverlay/openvswitch
        # The node cannot reach a registry while this container restarts.
        imagePullPolicy: IfNotPresent
        command:
        - node-setup
        - openvswitch
        - --node=$(NODE_NAME)
        - --node-ips=$(NODE_IPS)
        - --kubeconfig=/etc/noverlay-api/kubeconfig
        - --sysctl-dir=/host/proc/sys/net
        - --termination-log=/dev/termination-log
        - --system-bus=/host/run/dbus/system_bus_socket
        - --guard-dir=/var/lib/noverlay-guard
        env:
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - name: NODE_IPS
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.hostIPs}}
        startupProbe:
          exec: {command: [node-setup, probe]}
          periodSeconds: 2
          timeoutSeconds: 25
          failureThreshold: 150
        livenessProbe:
          exec: {command: [node-setup, probe]}
          periodSeconds: 30
          timeoutSeconds: 25
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 80m, memory: 96Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW]}
          # The runtimes' default profile denies D-Bus on some distributions.
          appArmorProfile: {type: Unconfined}
        volumeMounts:
        - {name: ovs, mountPath: /var/run/openvswitch}
        - {name: database, mountPath: /var/lib/openvswitch}
        - {name: sysctl, mountPath: /host/proc/sys/net}
        - {name: tun, mountPath: /dev/net}
        - {name: tmp, mountPath: /tmp}
        - {name: dbus, mountPath: /host/run/dbus, readOnly: true}
        - {name: guard, mountPath: /var/lib/noverlay-guard}
      volumes:
      - name: ovs
        hostPath: {path: /var/run/openvswitch, type: DirectoryOrCreate}
      - name: database
        hostPath: {path: /var/lib/noverlay/openvswitch, type: DirectoryOrCreate}
      - name: sysctl
        hostPath: {path: /proc/sys/net, type: Directory}
      # For the userspace datapath.
      - name: tun
        hostPath: {path: /dev/net, type: DirectoryOrCreate}
      - name: tmp
        emptyDir: {}
      # To give the bridge the NIC's DNS servers, and to start the unit that restores the NIC if this pod is killed.
      - name: dbus
        hostPath: {path: /run/dbus, type: DirectoryOrCreate}
      - name: guard
        hostPath: {path: /var/lib/noverlay-guard, type: DirectoryOrCreate}
