apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-agent
  namespace: noverlay-system
spec:
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: node-agent
    spec:
      initContainers:
      # Waits for the external bridge, and adds the node's default router to a copy of noverlay.conf.
      - name: config
        image: noverlay/node-setup
        imagePullPolicy: IfNotPresent
        command: [node-setup, agent-config, --config, /etc/noverlay/noverlay.conf, --output, /node-config/noverlay.conf]
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 10m, memory: 16Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: config, mountPath: /etc/noverlay, readOnly: true}
        - {name: node-config, mountPath: /node-config}
        - {name: ovs, mountPath: /var/run/openvswitch, readOnly: true}
      containers:
      - name: node-agent
        # On a busy node, this is all the CPU time that attaches new pods.
        resources:
          requests: {cpu: 40m, memory: 60Mi}
        volumeMounts:
        - {name: node-config, mountPath: /etc/noverlay, readOnly: true}
        - {name: cni-conf, mountPath: /host/etc/cni/net.d, readOnly: true}
        - {name: xtables-lock, mountPath: /run/xtables.lock}
      # Not an init container: the network configuration makes the node Ready, so it must wait for the node-agent.
      - name: install-plugin
        image: noverlay/node-setup
        imagePullPolicy: IfNotPresent
        command: [node-setup, install-plugin, --config, /etc/noverlay/noverlay.conf, --node-ips, $(NODE_IPS)]
        env:
        - name: NODE_IPS
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.hostIPs}}
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 1m, memory: 8Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          # Some packages of the CNI plugins leave /opt/cni/bin with another owner than root.
          # NET_ADMIN is for the SNAT rule of host ports.
          capabilities: {drop: [ALL], add: [DAC_OVERRIDE, NET_ADMIN]}
        volumeMounts:
        - {name: config, mountPath: /etc/noverlay, readOnly: true}
        - {name: cni-socket, mountPath: /run/noverlay, readOnly: true}
        - {name: cni-bin, mountPath: /opt/cni/bin}
        - {name: cni-conf, mountPath: /etc/cni/net.d}
        - {name: cni-results, mountPath: /host/var/lib/cni/results}
      volumes:
      - name: node-config
        emptyDir: {}
      # For hosts whose firewall uses iptables-legacy.
      - name: xtables-lock
        hostPath: {path: /run/xtables.lock, type: FileOrCreate}
      - name: cni-bin
        hostPath: {path: /opt/cni/bin, type: DirectoryOrCreate}
      - name: cni-conf
        hostPath: {path: /etc/cni/net.d, type: DirectoryOrCreate}
      # After a power cut, a truncated file here keeps its pod from restarting.
      - name: cni-results
        hostPath: {path: /var/lib/cni/results, type: DirectoryOrCreate}
      - name: ovn
        hostPath: {path: /var/run/ovn, type: DirectoryOrCreate}
      - name: ovs
        hostPath: {path: /var/run/openvswitch, type: DirectoryOrCreate}
      - name: frr-run
        hostPath: {path: /var/run/frr, type: DirectoryOrCreate}
