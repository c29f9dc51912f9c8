# Every YAML example of these design documents, in their order, without comments, and otherwise as it stands there but for what
# `changed` names. An example with `refused` is in an older form; the text is part of what the API server says of it.
# - OVN-Kubernetes (github.com/ovn-kubernetes/ovn-kubernetes, Apache-2.0), docs/okeps: "OKEP-5259: No-overlay Mode For Layer-3
#   Networks using BGP", its early draft "OKEP-4368: No-overlay mode", and "OKEP-5296: OVN-Kubernetes BGP Integration".
# - OpenShift (github.com/openshift/enhancements, Apache-2.0): enhancements "no_overlay_mode" and "bgp-ovn-kubernetes".

- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: ClusterUserDefinedNetwork
    metadata:
      name: my-cudn
    spec:
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["red", "blue"]
      network:
        topology: Layer3
        layer3:
          role: Primary
          mtu: 1500
          subnets:
          - cidr: 10.10.0.0/16
            hostSubnet: 24
        transport: "NoOverlay"
        noOverlayOptions:
          outboundSNAT: "Disabled"
          routing: "Unmanaged"
    status:
      conditions:
      - type: TransportAccepted
        status: "True"
        reason: "NoOverlayTransportAccepted"
        message: "Transport has been configured as 'no-overlay'."
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: ClusterUserDefinedNetwork
    metadata:
      name: my-cudn
    spec:
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["red", "blue"]
      network:
        topology: Layer3
        layer3:
          role: Primary
          mtu: 1500
          subnets:
          - cidr: 10.10.0.0/16
            hostSubnet: 24
        transport: "NoOverlay"
        noOverlayOptions:
          outboundSNAT: "Enabled"
          routing: "Managed"
    status:
      conditions:
      - type: TransportAccepted
        status: "True"
        reason: "NoOverlayTransportAccepted"
        message: "Transport has been configured as 'no-overlay'."
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: k8s.cni.cncf.io/v1
    kind: NetworkAttachmentDefinition
    metadata:
      name: l3-network
      namespace: default
    spec:
      config: |
        {
                "cniVersion": "0.3.1",
                "name": "l3-network",
                "type": "ovn-k8s-cni-overlay",
                "topology":"layer3",
                "mtu": 1500,
                "netAttachDefName": "default/l3-network",
                "role": "primary",
                "transport": "noOverlay",
                "outboundSNAT": "disabled"
        }
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: external-rr
      namespace: frr-k8s-system
      labels:
        network: default
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 172.20.0.2
            asn: 64512
            disableMP: true
            toReceive:
              allowed:
                mode: filtered
                prefixes:
                - prefix: 10.128.0.0/16
                  ge: 24
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      advertisements:
      - PodNetwork
      frrConfigurationSelector:
        matchLabels:
          network: default
      networkSelectors:
      - networkSelectionType: DefaultNetwork
      nodeSelector: {}
- document: no-overlay (OKEP-5259)
  changed: '<hash> filled in'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: ovnk-managed-3f8a1c20
    spec:
      advertisements:
      - PodNetwork
      frrConfigurationSelector:
        matchLabels:
          k8s.ovn.org/managed-internal-fabric: bgp
      networkSelectors:
      - networkSelectionType: DefaultNetwork
      nodeSelector: {}
- document: no-overlay (OKEP-5259)
  changed: '<hash> filled in, addresses filled in'
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: ovnk-managed-3f8a1c20
      namespace: frr-k8s-system
      labels:
        k8s.ovn.org/managed-internal-fabric: bgp
    spec:
      bgp:
        routers:
        - asn: 64514
          neighbors:
          - address: 192.168.111.20
            asn: 64514
            toReceive:
              allowed:
                prefixes:
                - ge: 24
                  le: 24
                  prefix: 10.128.0.0/16
          - address: 192.168.111.21
            asn: 64514
            toReceive:
              allowed:
                prefixes:
                - ge: 24
                  le: 24
                  prefix: 10.128.0.0/16
          - address: 192.168.111.22
            asn: 64514
            toReceive:
              allowed:
                prefixes:
                - ge: 24
                  le: 24
                  prefix: 10.128.0.0/16
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: ClusterUserDefinedNetwork
    metadata:
      name: blue
      labels:
        network: blue
    spec:
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["ns1", "ns2"]
      network:
        topology: Layer3
        layer3:
          role: Primary
          mtu: 1500
          subnets:
          - cidr: 10.10.0.0/16
            hostSubnet: 24
        transport: "NoOverlay"
        noOverlayOptions:
          outboundSNAT: "Disabled"
          routing: "Unmanaged"
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: blue
      namespace: frr-k8s-system
      labels:
        network: blue
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 182.18.0.5
            asn: 64512
            disableMP: true
            holdTime: 1m30s
            keepaliveTime: 30s
            passwordSecret: {}
            port: 179
            toAdvertise:
              allowed:
                mode: filtered
            toReceive:
              allowed:
                mode: filtered
                prefixes:
                - ge: 24
                  le: 24
                  prefix: 10.10.0.0/16
- document: no-overlay (OKEP-5259)
  changed: 'indentation of network: blue'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: blue
    spec:
      nodeSelector: {}
      frrConfigurationSelector:
        matchLabels:
          network: blue
      networkSelectors:
      - networkSelectionType: ClusterUserDefinedNetwork
        clusterUserDefinedNetworkSelector:
          networkSelector:
            matchLabels:
              network: blue
      advertisements:
      - PodNetwork
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: ClusterUserDefinedNetwork
    metadata:
      name: blue
      labels:
        network: blue
    spec:
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["ns1", "ns2"]
      network:
        topology: Layer3
        layer3:
          role: Primary
          mtu: 1500
          subnets:
          - cidr: 10.10.0.0/16
            hostSubnet: 24
        transport: "NoOverlay"
        noOverlayOptions:
          outboundSNAT: "Enabled"
          routing: "Managed"
- document: no-overlay (OKEP-5259)
  changed: '<hash> filled in'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: ovnk-managed-3f8a1c20
    spec:
      advertisements:
      - PodNetwork
      frrConfigurationSelector:
        matchLabels:
          k8s.ovn.org/managed-internal-fabric: bgp
      networkSelectors:
      - networkSelectionType: ClusterUserDefinedNetwork
        clusterUserDefinedNetworkSelector:
          networkSelector:
            matchLabels:
              network: blue
      nodeSelector: {}
- document: no-overlay (OKEP-5259)
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      labels:
        network: default
      name: receive-all
      namespace: frr-k8s-system
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 192.168.111.20
            asn: 64512
            disableMP: true
            toReceive:
              allowed:
                mode: all
          - address: 192.168.111.21
            asn: 64512
            disableMP: true
            toReceive:
              allowed:
                mode: all
          - address: 192.168.111.22
            asn: 64512
            disableMP: true
            toReceive:
              allowed:
                mode: all
- document: BGP (OKEP-5296)
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      nodeSelector: {}
      frrConfigurationSelector: {}
      networkSelectors:
        - networkSelectionType: ClusterUserDefinedNetworks
          clusterUserDefinedNetworkSelector:
            networkSelector:
              matchLabels:
                bgp: "enabled"
      targetVRF: default
      advertisements:
        - PodNetwork
        - EgressIP
- document: BGP (OKEP-5296)
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      creationTimestamp: "2024-06-11T14:22:37Z"
      generation: 1
      name: metallb-ovn-worker
      namespace: metallb-system
      resourceVersion: "1323"
      uid: 99b64be3-4f36-4e0b-8704-75aa5182d89f
      labels:
        routeAdvertisements: default
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 172.18.0.5
            asn: 64512
            disableMP: false
            holdTime: 1m30s
            keepaliveTime: 30s
            passwordSecret: {}
            port: 179
            toAdvertise:
              allowed:
                mode: filtered
            toReceive:
              allowed:
                mode: filtered
      nodeSelector:
        matchLabels:
           kubernetes.io/hostname: ovn-worker
- document: BGP (OKEP-5296)
  refused:
  - 'unknown field "spec.networkSelector"'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      advertisements:
        podNetwork: true
      networkSelector:
        matchLabels:
          k8s.ovn.org/metadata.name: blue
      nodeSelector:
        matchLabels:
          kubernetes.io/hostname: ovn-worker
      frrConfigurationSelector:
        matchLabels:
          routeAdvertisements: default
- document: BGP (OKEP-5296)
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: route-advertisements-blue
      namespace: metallb-system
    spec:
      bgp:
        routers:
        - asn: 64512
          vrf: blue
          prefixes:
            - 10.0.1.0/24
        - asn: 64512
          neighbors:
             - address: 172.18.0.5
               asn: 64512
               toAdvertise:
                  allowed:
                     prefixes:
                        - 10.0.1.0/24
      raw:
        rawConfig: |-
           router bgp 64512
            address-family ipv4 unicast
              import vrf blue
              exit-address-family
           router bgp 64512 vrf blue
            address-family ipv4 unicast
              import vrf default
              exit-address-family
      nodeSelector:
         matchLabels:
            kubernetes.io/hostname: ovn-worker
- document: BGP (OKEP-5296)
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: vpn-ovn-worker
      namespace: metallb-system
      labels:
        routeAdvertisements: vpn-blue-red
    spec:
      bgp:
        routers:
        - asn: 64512
          vrf: blue
          neighbors:
          - address: 182.18.0.5
            asn: 64512
            disableMP: false
            holdTime: 1m30s
            keepaliveTime: 30s
            passwordSecret: {}
            port: 179
            toAdvertise:
              allowed:
                mode: filtered
            toReceive:
              allowed:
                mode: filtered
        - asn: 64512
          vrf: red
          neighbors:
             - address: 192.18.0.5
               asn: 64512
               disableMP: false
               holdTime: 1m30s
               keepaliveTime: 30s
               passwordSecret: {}
               port: 179
               toAdvertise:
                  allowed:
                     mode: filtered
               toReceive:
                  allowed:
                     mode: filtered
- document: BGP (OKEP-5296)
  refused:
  - 'unknown field "spec.networkSelector"'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      targetVRF: auto
      advertisements:
        podNetwork: true
      networkSelector:
        matchExpressions:
          - { key: k8s.ovn.org/metadata.name, operator: In, values: [blue,red] }
      nodeSelector:
        matchLabels:
          kubernetes.io/hostname: ovn-worker
      frrConfigurationSelector:
        matchLabels:
          routeAdvertisements: vpn-blue-red
- document: BGP (OKEP-5296)
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: route-advertisements-blue
      namespace: metallb-system
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 182.18.0.5
            asn: 64512
            toAdvertise:
              allowed:
                prefixes:
                   - 10.0.1.0/24
          vrf: blue
          prefixes:
            - 10.0.1.0/24
        - asn: 64512
          neighbors:
          - address: 192.18.0.5
            asn: 64512
            toAdvertise:
              allowed:
                prefixes:
                - 10.0.1.0/24
          vrf: red
          prefixes:
             - 10.0.1.0/24
      nodeSelector:
         matchLabels:
            kubernetes.io/hostname: ovn-worker
- document: no-overlay, early draft
  refused:
  - 'encapsulation is not supported; for mode None use spec.network.transport NoOverlay'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: ClusterUserDefinedNetwork
    metadata:
      name: my-cudn
      namespace: my-namespace
    spec:
        namespaceSelector:
          matchExpressions:
          - key: kubernetes.io/metadata.name
            operator: In
            values: ["red", "blue"]
        network:
          layer3:
            role: Primary
            subnets:
            - cidr: 10.10.0.0/16
              hostSubnet: 24
          topology: Layer3
        encapsulation:
          mode: None
          targetVRF: default
- document: no-overlay, early draft
  changed: 'Metadata in lower case'
  refused:
  - 'unknown field "spec.network"'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: UserDefinedNetwork
    metadata:
      name: default
    spec:
      network:
        topology: Layer3
        encapsulation:
          mode: None
          targetVRF: default
- document: no-overlay, early draft
  refused:
  - 'encapsulation is not supported; for no-overlay mode, use a ClusterUserDefinedNetwork'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: UserDefinedNetwork
    metadata:
      name: default
    spec:
        topology: Layer3
        encapsulation:
          mode: None
          targetVRF: default
- document: no-overlay, early draft
  refused:
  - 'spec.advertisements'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      targetVRF: default
      advertisements:
        podNetwork: true
- document: no-overlay, early draft
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: receive-filtered
      namespace: frr-k8s-system
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 10.89.0.37
            asn: 64512
            disableMP: false
            toReceive:
              allowed:
                mode: filtered
- document: no-overlay in OpenShift
  object: |
    apiVersion: operator.openshift.io/v1
    kind: Network
    metadata:
      name: cluster
    spec:
      additionalRoutingCapabilities:
        providers:
        - FRR
      defaultNetwork:
        ovnKubernetesConfig:
          routeAdvertisements: Enabled
        type: OVNKubernetes
- document: no-overlay in OpenShift
  object: |
    apiVersion: operator.openshift.io/v1
    kind: Network
    metadata:
      name: cluster
    spec:
      additionalRoutingCapabilities:
        providers:
        - FRR
      defaultNetwork:
        ovnKubernetesConfig:
          routeAdvertisements: Enabled
          transport: NoOverlay
          noOverlayConfig:
            outboundSNAT: Enabled
            routing: Unmanaged
        type: OVNKubernetes
- document: no-overlay in OpenShift
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: external-bgp
      namespace: openshift-frr-k8s
      labels:
        network: default
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 192.168.111.1
            asn: 64512
            disableMP: true
            toReceive:
              allowed:
                mode: filtered
- document: no-overlay in OpenShift
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      advertisements:
      - PodNetwork
      frrConfigurationSelector:
        matchLabels:
          network: default
      networkSelectors:
      - networkSelectionType: DefaultNetwork
      nodeSelector: {}
- document: no-overlay in OpenShift
  object: |
    apiVersion: operator.openshift.io/v1
    kind: Network
    metadata:
      name: cluster
    spec:
      additionalRoutingCapabilities:
        providers:
        - FRR
      defaultNetwork:
        ovnKubernetesConfig:
          routeAdvertisements: Enabled
          transport: NoOverlay
          noOverlayConfig:
            outboundSNAT: Enabled
            routing: Managed
          bgpManagedConfig:
            asNumber: 64512
            bgpTopology: FullMesh
        type: OVNKubernetes
- document: no-overlay in OpenShift
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: blue-network
      namespace: openshift-frr-k8s
      labels:
        network: blue
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 192.168.111.1
            asn: 64512
            disableMP: true
            toReceive:
              allowed:
                mode: filtered
- document: no-overlay in OpenShift
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: blue-network
    spec:
      advertisements:
      - PodNetwork
      frrConfigurationSelector:
        matchLabels:
          network: blue
      networkSelectors:
      - networkSelectionType: ClusterUserDefinedNetwork
        clusterUserDefinedNetworkSelector:
          networkSelector:
            matchLabels:
              network: blue
      nodeSelector: {}
- document: no-overlay in OpenShift
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: ClusterUserDefinedNetwork
    metadata:
      name: blue
      labels:
        network: blue
    spec:
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["red", "blue"]
      network:
        topology: Layer3
        layer3:
          role: Primary
          mtu: 1500
          subnets:
          - cidr: 10.10.0.0/16
            hostSubnet: 24
        transport: "NoOverlay"
        noOverlay:
          outboundSNAT: "Disabled"
          routing: "Unmanaged"
- document: no-overlay in OpenShift
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: ClusterUserDefinedNetwork
    metadata:
      name: my-cudn
    spec:
      namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values: ["red", "blue"]
      network:
        topology: Layer3
        layer3:
          role: Primary
          mtu: 1500
          subnets:
          - cidr: 10.10.0.0/16
            hostSubnet: 24
        transport: "NoOverlay"
        noOverlay:
          outboundSNAT: "Disabled"
          routing: "Managed"
- document: BGP in OpenShift
  refused:
  - 'spec.advertisements'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
        targetVRF: default
        advertisements:
          podNetwork: true
          egressIP: true
- document: BGP in OpenShift
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      creationTimestamp: "2024-06-11T14:22:37Z"
      generation: 1
      name: metallb-ovn-worker
      namespace: metallb-system
      resourceVersion: "1323"
      uid: 99b64be3-4f36-4e0b-8704-75aa5182d89f
      labels:
        routeAdvertisements: default
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 172.18.0.5
            asn: 64512
            disableMP: false
            holdTime: 1m30s
            keepaliveTime: 30s
            passwordSecret: {}
            port: 179
            toAdvertise:
              allowed:
                mode: filtered
            toReceive:
              allowed:
                mode: filtered
      nodeSelector:
        matchLabels:
           kubernetes.io/hostname: ovn-worker
- document: BGP in OpenShift
  refused:
  - 'unknown field "spec.networkSelector"'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      advertisements:
        podNetwork: true
      networkSelector:
        matchLabels:
          k8s.ovn.org/metadata.name: blue
      nodeSelector:
        matchLabels:
          kubernetes.io/hostname: ovn-worker
      frrConfigurationSelector:
        matchLabels:
          routeAdvertisements: default
- document: BGP in OpenShift
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: route-advertisements-blue
      namespace: metallb-system
    spec:
      bgp:
        routers:
        - asn: 64512
          vrf: blue
          prefixes:
            - 10.0.1.0/24
        - asn: 64512
          neighbors:
             - address: 172.18.0.5
               asn: 64512
               toAdvertise:
                  allowed:
                     prefixes:
                        - 10.0.1.0/24
      raw:
        rawConfig: |-
           router bgp 64512
            address-family ipv4 unicast
              import vrf blue
              exit-address-family
           router bgp 64512 vrf blue
            address-family ipv4 unicast
              import vrf default
              exit-address-family
      nodeSelector:
         matchLabels:
            kubernetes.io/hostname: ovn-worker
- document: BGP in OpenShift
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: vpn-ovn-worker
      namespace: metallb-system
      labels:
        routeAdvertisements: vpn-blue-red
    spec:
      bgp:
        routers:
        - asn: 64512
          vrf: blue
          neighbors:
          - address: 182.18.0.5
            asn: 64512
            disableMP: false
            holdTime: 1m30s
            keepaliveTime: 30s
            passwordSecret: {}
            port: 179
            toAdvertise:
              allowed:
                mode: filtered
            toReceive:
              allowed:
                mode: filtered
        - asn: 64512
          vrf: red
          neighbors:
             - address: 192.18.0.5
               asn: 64512
               disableMP: false
               holdTime: 1m30s
               keepaliveTime: 30s
               passwordSecret: {}
               port: 179
               toAdvertise:
                  allowed:
                     mode: filtered
               toReceive:
                  allowed:
                     mode: filtered
- document: BGP in OpenShift
  refused:
  - 'unknown field "spec.networkSelector"'
  object: |
    apiVersion: k8s.ovn.org/v1
    kind: RouteAdvertisements
    metadata:
      name: default
    spec:
      targetVRF: auto
      advertisements:
        podNetwork: true
      networkSelector:
        matchExpressions:
          - { key: k8s.ovn.org/metadata.name, operator: In, values: [blue,red] }
      nodeSelector:
        matchLabels:
          kubernetes.io/hostname: ovn-worker
      frrConfigurationSelector:
        matchLabels:
          routeAdvertisements: vpn-blue-red
- document: BGP in OpenShift
  object: |
    apiVersion: frrk8s.metallb.io/v1beta1
    kind: FRRConfiguration
    metadata:
      name: route-advertisements-blue
      namespace: metallb-system
    spec:
      bgp:
        routers:
        - asn: 64512
          neighbors:
          - address: 182.18.0.5
            asn: 64512
            toAdvertise:
              allowed:
                prefixes:
                   - 10.0.1.0/24
          vrf: blue
          prefixes:
            - 10.0.1.0/24
        - asn: 64512
          neighbors:
          - address: 192.18.0.5
            asn: 64512
            toAdvertise:
              allowed:
                prefixes:
                - 10.0.1.0/24
          vrf: red
          prefixes:
             - 10.0.1.0/24
      nodeSelector:
         matchLabels:
            kubernetes.io/hostname: ovn-worker
