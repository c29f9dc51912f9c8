apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- frrk8s.metallb.io_bgpsessionstates.yaml
- frrk8s.metallb.io_frrconfigurations.yaml
- frrk8s.metallb.io_frrnodestates.yaml
- k8s.cni.cncf.io_network-attachment-definitions.yaml
- k8s.ovn.org_clusteruserdefinednetworks.yaml
- k8s.ovn.org_egressfirewalls.yaml
- k8s.ovn.org_egressips.yaml
- k8s.ovn.org_egressqoses.yaml
- k8s.ovn.org_egressservices.yaml
- k8s.ovn.org_routeadvertisements.yaml
- k8s.ovn.org_userdefinednetworks.yaml
- k8s.ovn.org_vteps.yaml
- noverlay
