# The kubernetes Service does not work until the node-agent runs, so the daemons need the API server's real address.
# This init container copies it from the kubelet's kubeconfig. No other container can read that file.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: each-target
spec:
  template:
    spec:
      initContainers:
      - name: api-server
        image: noverlay/node-setup
        imagePullPolicy: IfNotPresent
        command: [node-setup, kubeconfig, --kubelet-config, /host/kubelet.conf, --output, /etc/noverlay-api/kubeconfig]
        terminationMessagePolicy: FallbackToLogsOnError
        resources:
          requests: {cpu: 10m, memory: 16Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsUser: 0
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: kubelet-config, mountPath: /host/kubelet.conf, readOnly: true}
        - {name: api-server, mountPath: /etc/noverlay-api}
      volumes:
      - name: kubelet-config
        hostPath: {path: /etc/kubernetes/kubelet.conf, type: File}
      - name: api-server
        emptyDir: {}
