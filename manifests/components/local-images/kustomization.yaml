# Uses the images that the nodes imported from hack/image's images.tar. A node that lacks one cannot pull it from a public registry.
# The other manifests keep the names noverlay/NAME, because the `images:` of a kustomization must match a name exactly.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
- {name: noverlay/cluster-manager, newName: localhost/noverlay/cluster-manager}
- {name: noverlay/node-agent, newName: localhost/noverlay/node-agent}
- {name: noverlay/frr-agent, newName: localhost/noverlay/frr-agent}
- {name: noverlay/node-setup, newName: localhost/noverlay/node-setup}
- {name: noverlay/openvswitch, newName: localhost/noverlay/openvswitch}
- {name: noverlay/ovn, newName: localhost/noverlay/ovn}
- {name: noverlay/frr, newName: localhost/noverlay/frr}
patches:
- patch: |
    - {op: add, path: /spec/template/spec/containers/0/imagePullPolicy, value: IfNotPresent}
  target: {group: apps, name: cluster-manager|node-agent|frr-agent}
