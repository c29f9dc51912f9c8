# FRR, which frr-agent configures. It is a separate DaemonSet, so that a change of noverlay.conf resets no BGP session.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: frr
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: frr
  minReadySeconds: 10
  updateStrategy:
    rollingUpdate: {maxUnavailable: 1}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: frr
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      priorityClassName: system-node-critical
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - operator: Exists
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: frr
        image: noverlay/frr
        imagePullPolicy: IfNotPresent
        command: [node-setup, frr]
        # A rollout waits for BGP. A readiness probe would also fail on the peers, and the rollout would then replace them at once.
        startupProbe:
          exec: {command: [node-setup, frr-started]}
          periodSeconds: 5
          timeoutSeconds: 25
          # A restart does not bring dead peers back.
          failureThreshold: 1000000
        livenessProbe:
          exec: {command: [vtysh, -d, bgpd, -c, show version]}
          periodSeconds: 30
          timeoutSeconds: 25
        terminationMessagePolicy: FallbackToLogsOnError
        # BFD must get CPU time on a busy node.
        resources:
          requests: {cpu: 100m, memory: 64Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          # zebra, bgpd and bfdd refuse to start without SYS_ADMIN.
          capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, NET_BIND_SERVICE, SYS_ADMIN]}
        volumeMounts:
        - {name: frr-run, mountPath: /var/run/frr}
        - {name: frr-etc, mountPath: /etc/frr}
        - {name: bridge, mountPath: /var/run/openvswitch/noverlay, readOnly: true}
        - {name: state, mountPath: /var/lib/frr}
        - {name: tmp, mountPath: /var/tmp}
      volumes:
      - name: frr-run
        hostPath: {path: /var/run/frr, type: DirectoryOrCreate}
      - name: frr-etc
        hostPath: {path: /var/lib/noverlay/frr, type: DirectoryOrCreate}
      # FRR starts after the node's addresses have moved to the external bridge.
      - name: bridge
        hostPath: {path: /var/run/openvswitch/noverlay, type: DirectoryOrCreate}
      - name: state
        emptyDir: {}
      - name: tmp
        emptyDir: {}
