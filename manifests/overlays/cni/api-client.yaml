# Points each pod's first container to the kubeconfig that api-server.yaml writes.
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: {name: KUBECONFIG, value: /etc/noverlay-api/kubeconfig}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: api-server, mountPath: /etc/noverlay-api, readOnly: true}
