# A node that reaches the API server only over BGP has its sessions in a file. Other nodes need no such file.
- op: add
  path: /spec/template/spec/containers/0/command/-
  value: --bootstrap-file=/host/etc/noverlay/bootstrap.yaml
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: bootstrap, mountPath: /host/etc/noverlay, readOnly: true}
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: bootstrap
    hostPath: {path: /etc/noverlay, type: DirectoryOrCreate}
