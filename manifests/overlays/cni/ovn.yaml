# One OVN zone per node. Open vSwitch keeps its flows while this pod restarts.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn
  namespace: noverlay-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ovn
  minReadySeconds: 10
  updateStrategy:
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ovn
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      # As process 1, the daemons could not exit on SIGTERM. They exit without removing the chassis or its flows.
      shareProcessNamespace: true
      priorityClassName: system-node-critical
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - operator: Exists
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      initContainers:
      - name: wait-for-bridge
        image: noverlay/ovn
        imagePullPolicy: IfNotPresent
        command: [node-setup, wait-for-bridge]
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 10m, memory: 16Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: ovs, mountPath: /var/run/openvswitch, readOnly: true}
      containers:
      - name: northbound
        image: noverlay/ovn
        imagePullPolicy: IfNotPresent
        command:
        - node-setup
        - database
        - --file=/var/lib/ovn/ovnnb_db.db
        - --schema=/usr/share/ovn/ovn-nb.ovsschema
        - --
        - --remote=punix:/var/run/ovn/ovnnb_db.sock
        - --unixctl=/var/run/ovn/ovnnb_db.ctl
        - -vconsole:info
        - -vsyslog:off
        startupProbe:
          exec: {command: [ovn-appctl, -t, /var/run/ovn/ovnnb_db.ctl, version]}
          periodSeconds: 2
          timeoutSeconds: 25
          failureThreshold: 90
        livenessProbe:
          exec: {command: [ovn-appctl, -t, /var/run/ovn/ovnnb_db.ctl, version]}
          periodSeconds: 30
          timeoutSeconds: 25
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 5m, memory: 16Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: ovn, mountPath: /var/run/ovn}
        - {name: databases, mountPath: /var/lib/ovn}
        - {name: tmp, mountPath: /tmp}
      - name: southbound
        image: noverlay/ovn
        imagePullPolicy: IfNotPresent
        command:
        - node-setup
        - database
        - --file=/var/lib/ovn/ovnsb_db.db
        - --schema=/usr/share/ovn/ovn-sb.ovsschema
        - --
        - --remote=punix:/var/run/ovn/ovnsb_db.sock
        - --unixctl=/var/run/ovn/ovnsb_db.ctl
        - -vconsole:info
        - -vsyslog:off
        startupProbe:
          exec: {command: [ovn-appctl, -t, /var/run/ovn/ovnsb_db.ctl, version]}
          periodSeconds: 2
          timeoutSeconds: 25
          failureThreshold: 90
        livenessProbe:
          exec: {command: [ovn-appctl, -t, /var/run/ovn/ovnsb_db.ctl, version]}
          periodSeconds: 30
          timeoutSeconds: 25
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 5m, memory: 24Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: ovn, mountPath: /var/run/ovn}
        - {name: databases, mountPath: /var/lib/ovn}
        - {name: tmp, mountPath: /tmp}
      - name: northd
        image: noverlay/ovn
        imagePullPolicy: IfNotPresent
        command:
        - ovn-northd
        - --ovnnb-db=unix:/var/run/ovn/ovnnb_db.sock
        - --ovnsb-db=unix:/var/run/ovn/ovnsb_db.sock
        - --pidfile
        - --overwrite-pidfile
        - -vconsole:info
        - -vsyslog:off
        # No liveness probes here and below: a long recomputation answers none, and would start again after each restart.
        readinessProbe:
          exec: {command: [ovn-appctl, -t, ovn-northd, version]}
          periodSeconds: 30
          timeoutSeconds: 25
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 14m, memory: 24Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: ovn, mountPath: /var/run/ovn}
      - name: controller
        image: noverlay/ovn
        imagePullPolicy: IfNotPresent
        command:
        - ovn-controller
        - unix:/var/run/openvswitch/db.sock
        - --pidfile
        - --overwrite-pidfile
        - -vconsole:info
        - -vsyslog:off
        # A rollout waits until the flows are installed.
        startupProbe:
          exec: {command: [ovn-nbctl, --timeout=20, --wait=hv, sync]}
          periodSeconds: 5
          timeoutSeconds: 25
          failureThreshold: 1000000
        readinessProbe:
          exec: {command: [ovn-appctl, -t, ovn-controller, version]}
          periodSeconds: 30
          timeoutSeconds: 25
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 30m, memory: 32Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: ovn, mountPath: /var/run/ovn}
        - {name: ovs, mountPath: /var/run/openvswitch}
      volumes:
      - name: ovn
        hostPath: {path: /var/run/ovn, type: DirectoryOrCreate}
      - name: ovs
        hostPath: {path: /var/run/openvswitch, type: DirectoryOrCreate}
      - name: databases
        hostPath: {path: /var/lib/noverlay/ovn, type: DirectoryOrCreate}
      - name: tmp
        emptyDir: {}
