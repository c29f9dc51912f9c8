# Sets loose reverse path filtering on the external bridge, which adopt mode requires. RHCOS defaults to strict filtering.
# systemd applies the file when br-ex appears. Applying or deleting these objects reboots the nodes of each pool in turn.
apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfig
metadata:
  name: 90-master-noverlay
  labels:
    machineconfiguration.openshift.io/role: master
spec:
  config:
    ignition: {version: 3.2.0}
    storage:
      files:
      - path: /etc/sysctl.d/90-noverlay.conf
        mode: 420
        overwrite: true
        contents:
          source: "data:,net.ipv4.conf.br-ex.rp_filter%20%3D%202%0A"
---
apiVersion: machineconfiguration.openshift.io/v1
kind: MachineConfig
metadata:
  name: 90-worker-noverlay
  labels:
    machineconfiguration.openshift.io/role: worker
spec:
  config:
    ignition: {version: 3.2.0}
    storage:
      files:
      - path: /etc/sysctl.d/90-noverlay.conf
        mode: 420
        overwrite: true
        contents:
          source: "data:,net.ipv4.conf.br-ex.rp_filter%20%3D%202%0A"
