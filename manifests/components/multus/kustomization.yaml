# Makes noverlay the default network of Multus, for the overlays cni-routed and cni. See docs/multus.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: node-agent, namespace: noverlay-system}
    spec:
      template:
        spec:
          containers:
          - {name: install-plugin, args: [--for-multus]}
