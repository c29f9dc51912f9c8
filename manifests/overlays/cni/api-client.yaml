# Points each pod's first container to the kubeconfig that api-server.yaml writes.
- op: add
  path: /spec/template/spec/containers/0/env/-
  value: {name: KUBECONFIG, value: /etc/noverlay-api/kubeconfig}
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value: {name: api-server, mountPath: /etc/noverlay-api, readOnly: true}
# Without a tag, the default would be Always, and images that were loaded on the nodes would be ignored.
- op: add
  path: /spec/template/spec/containers/0/imagePullPolicy
  value: IfNotPresent
