# exit status 1
# standard input, document 1, item 15: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1, item 15: moved spec.networkSelector to a ClusterUserDefinedNetworks entry of spec.networkSelectors
# standard input, document 1, item 15: cleared spec.nodeSelector: pod networks must be advertised from all nodes
# standard input, document 1, item 18: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1, item 18: moved spec.networkSelector to a ClusterUserDefinedNetworks entry of spec.networkSelectors
# standard input, document 1, item 18: cleared spec.nodeSelector: pod networks must be advertised from all nodes
# standard input, document 1, item 20: removed metadata.namespace: the object is cluster-scoped
# standard input, document 1, item 20: converted spec.encapsulation.mode None to spec.network.transport NoOverlay, with the outboundSNAT Enabled and routing Unmanaged that it implied
# standard input, document 1, item 20: set the VRF in the RouteAdvertisements that selects the network: spec.targetVRF default
# standard input, document 1, item 21: the default network is not configured by an object: in the configuration file, set [default] transport = no-overlay and [no-overlay] outbound-snat and routing, then create a RouteAdvertisements with networkSelectionType DefaultNetwork and targetVRF default
# standard input, document 1, item 22: the default network is not configured by an object: in the configuration file, set [default] transport = no-overlay and [no-overlay] outbound-snat and routing, then create a RouteAdvertisements with networkSelectionType DefaultNetwork and targetVRF default
# standard input, document 1, item 23: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1, item 23: added DefaultNetwork to spec.networkSelectors, because the object had no network selector
# standard input, document 1, item 23: added the required spec.nodeSelector; an empty selector selects everything
# standard input, document 1, item 23: added the required spec.frrConfigurationSelector; an empty selector selects everything
# standard input, document 1, item 34: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1, item 34: added DefaultNetwork to spec.networkSelectors, because the object had no network selector
# standard input, document 1, item 34: added the required spec.nodeSelector; an empty selector selects everything
# standard input, document 1, item 34: added the required spec.frrConfigurationSelector; an empty selector selects everything
# standard input, document 1, item 36: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1, item 36: moved spec.networkSelector to a ClusterUserDefinedNetworks entry of spec.networkSelectors
# standard input, document 1, item 36: cleared spec.nodeSelector: pod networks must be advertised from all nodes
# standard input, document 1, item 39: converted spec.advertisements to a list of PodNetwork and EgressIP
# standard input, document 1, item 39: moved spec.networkSelector to a ClusterUserDefinedNetworks entry of spec.networkSelectors
# standard input, document 1, item 39: cleared spec.nodeSelector: pod networks must be advertised from all nodes
apiVersion: v1
items:
- apiVersion: k8s.ovn.org/v1
  kind: ClusterUserDefinedNetwork
  metadata:
    name: my-cudn
  spec:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values:
        - red
        - blue
    network:
      layer3:
        mtu: 1500
        role: Primary
        subnets:
        - cidr: 10.10.0.0/16
          hostSubnet: 24
      noOverlayOptions:
        outboundSNAT: Disabled
        routing: Unmanaged
      topology: Layer3
      transport: NoOverlay
  status:
    conditions:
    - message: Transport has been configured as 'no-overlay'.
      reason: NoOverlayTransportAccepted
      status: "True"
      type: TransportAccepted
- apiVersion: k8s.ovn.org/v1
  kind: ClusterUserDefinedNetwork
  metadata:
    name: my-cudn
  spec:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values:
        - red
        - blue
    network:
      layer3:
        mtu: 1500
        role: Primary
        subnets:
        - cidr: 10.10.0.0/16
          hostSubnet: 24
      noOverlayOptions:
        outboundSNAT: Enabled
        routing: Managed
      topology: Layer3
      transport: NoOverlay
  status:
    conditions:
    - message: Transport has been configured as 'no-overlay'.
      reason: NoOverlayTransportAccepted
      status: "True"
      type: TransportAccepted
- apiVersion: k8s.cni.cncf.io/v1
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
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    labels:
      network: default
    name: external-rr
    namespace: frr-k8s-system
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "172.20.0.2"
          asn: 64512
          disableMP: true
          toReceive:
            allowed:
              mode: filtered
              prefixes:
              - ge: 24
                prefix: 10.128.0.0/16
- apiVersion: k8s.ovn.org/v1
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
- apiVersion: k8s.ovn.org/v1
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
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    labels:
      k8s.ovn.org/managed-internal-fabric: bgp
    name: ovnk-managed-3f8a1c20
    namespace: frr-k8s-system
  spec:
    bgp:
      routers:
      - asn: 64514
        neighbors:
        - address: "192.168.111.20"
          asn: 64514
          toReceive:
            allowed:
              prefixes:
              - ge: 24
                le: 24
                prefix: 10.128.0.0/16
        - address: "192.168.111.21"
          asn: 64514
          toReceive:
            allowed:
              prefixes:
              - ge: 24
                le: 24
                prefix: 10.128.0.0/16
        - address: "192.168.111.22"
          asn: 64514
          toReceive:
            allowed:
              prefixes:
              - ge: 24
                le: 24
                prefix: 10.128.0.0/16
- apiVersion: k8s.ovn.org/v1
  kind: ClusterUserDefinedNetwork
  metadata:
    labels:
      network: blue
    name: blue
  spec:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values:
        - ns1
        - ns2
    network:
      layer3:
        mtu: 1500
        role: Primary
        subnets:
        - cidr: 10.10.0.0/16
          hostSubnet: 24
      noOverlayOptions:
        outboundSNAT: Disabled
        routing: Unmanaged
      topology: Layer3
      transport: NoOverlay
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    labels:
      network: blue
    name: blue
    namespace: frr-k8s-system
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "182.18.0.5"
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
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: blue
  spec:
    advertisements:
    - PodNetwork
    frrConfigurationSelector:
      matchLabels:
        network: blue
    networkSelectors:
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchLabels:
            network: blue
      networkSelectionType: ClusterUserDefinedNetwork
    nodeSelector: {}
- apiVersion: k8s.ovn.org/v1
  kind: ClusterUserDefinedNetwork
  metadata:
    labels:
      network: blue
    name: blue
  spec:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values:
        - ns1
        - ns2
    network:
      layer3:
        mtu: 1500
        role: Primary
        subnets:
        - cidr: 10.10.0.0/16
          hostSubnet: 24
      noOverlayOptions:
        outboundSNAT: Enabled
        routing: Managed
      topology: Layer3
      transport: NoOverlay
- apiVersion: k8s.ovn.org/v1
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
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchLabels:
            network: blue
      networkSelectionType: ClusterUserDefinedNetwork
    nodeSelector: {}
- apiVersion: frrk8s.metallb.io/v1beta1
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
        - address: "192.168.111.20"
          asn: 64512
          disableMP: true
          toReceive:
            allowed:
              mode: all
        - address: "192.168.111.21"
          asn: 64512
          disableMP: true
          toReceive:
            allowed:
              mode: all
        - address: "192.168.111.22"
          asn: 64512
          disableMP: true
          toReceive:
            allowed:
              mode: all
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: default
  spec:
    advertisements:
    - PodNetwork
    - EgressIP
    frrConfigurationSelector: {}
    networkSelectors:
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchLabels:
            bgp: enabled
      networkSelectionType: ClusterUserDefinedNetworks
    nodeSelector: {}
    targetVRF: default
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    creationTimestamp: "2024-06-11T14:22:37Z"
    generation: 1
    labels:
      routeAdvertisements: default
    name: metallb-ovn-worker
    namespace: metallb-system
    resourceVersion: "1323"
    uid: 99b64be3-4f36-4e0b-8704-75aa5182d89f
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "172.18.0.5"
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
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: default
  spec:
    advertisements:
    - PodNetwork
    frrConfigurationSelector:
      matchLabels:
        routeAdvertisements: default
    networkSelectors:
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchLabels:
            k8s.ovn.org/metadata.name: blue
      networkSelectionType: ClusterUserDefinedNetworks
    nodeSelector: {}
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    name: route-advertisements-blue
    namespace: metallb-system
  spec:
    bgp:
      routers:
      - asn: 64512
        prefixes:
        - 10.0.1.0/24
        vrf: blue
      - asn: 64512
        neighbors:
        - address: "172.18.0.5"
          asn: 64512
          toAdvertise:
            allowed:
              prefixes:
              - 10.0.1.0/24
    nodeSelector:
      matchLabels:
        kubernetes.io/hostname: ovn-worker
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
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    labels:
      routeAdvertisements: vpn-blue-red
    name: vpn-ovn-worker
    namespace: metallb-system
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "182.18.0.5"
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
        vrf: blue
      - asn: 64512
        neighbors:
        - address: "192.18.0.5"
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
        vrf: red
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: default
  spec:
    advertisements:
    - PodNetwork
    frrConfigurationSelector:
      matchLabels:
        routeAdvertisements: vpn-blue-red
    networkSelectors:
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchExpressions:
          - key: k8s.ovn.org/metadata.name
            operator: In
            values:
            - blue
            - red
      networkSelectionType: ClusterUserDefinedNetworks
    nodeSelector: {}
    targetVRF: auto
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    name: route-advertisements-blue
    namespace: metallb-system
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "182.18.0.5"
          asn: 64512
          toAdvertise:
            allowed:
              prefixes:
              - 10.0.1.0/24
        prefixes:
        - 10.0.1.0/24
        vrf: blue
      - asn: 64512
        neighbors:
        - address: "192.18.0.5"
          asn: 64512
          toAdvertise:
            allowed:
              prefixes:
              - 10.0.1.0/24
        prefixes:
        - 10.0.1.0/24
        vrf: red
    nodeSelector:
      matchLabels:
        kubernetes.io/hostname: ovn-worker
- apiVersion: k8s.ovn.org/v1
  kind: ClusterUserDefinedNetwork
  metadata:
    name: my-cudn
  spec:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values:
        - red
        - blue
    network:
      layer3:
        role: Primary
        subnets:
        - cidr: 10.10.0.0/16
          hostSubnet: 24
      noOverlay:
        outboundSNAT: Enabled
        routing: Unmanaged
      topology: Layer3
      transport: NoOverlay
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: default
  spec:
    advertisements:
    - PodNetwork
    frrConfigurationSelector: {}
    networkSelectors:
    - networkSelectionType: DefaultNetwork
    nodeSelector: {}
    targetVRF: default
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    name: receive-filtered
    namespace: frr-k8s-system
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "10.89.0.37"
          asn: 64512
          disableMP: false
          toReceive:
            allowed:
              mode: filtered
- apiVersion: operator.openshift.io/v1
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
- apiVersion: operator.openshift.io/v1
  kind: Network
  metadata:
    name: cluster
  spec:
    additionalRoutingCapabilities:
      providers:
      - FRR
    defaultNetwork:
      ovnKubernetesConfig:
        noOverlayConfig:
          outboundSNAT: Enabled
          routing: Unmanaged
        routeAdvertisements: Enabled
        transport: NoOverlay
      type: OVNKubernetes
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    labels:
      network: default
    name: external-bgp
    namespace: openshift-frr-k8s
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "192.168.111.1"
          asn: 64512
          disableMP: true
          toReceive:
            allowed:
              mode: filtered
- apiVersion: k8s.ovn.org/v1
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
- apiVersion: operator.openshift.io/v1
  kind: Network
  metadata:
    name: cluster
  spec:
    additionalRoutingCapabilities:
      providers:
      - FRR
    defaultNetwork:
      ovnKubernetesConfig:
        bgpManagedConfig:
          asNumber: 64512
          bgpTopology: FullMesh
        noOverlayConfig:
          outboundSNAT: Enabled
          routing: Managed
        routeAdvertisements: Enabled
        transport: NoOverlay
      type: OVNKubernetes
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    labels:
      network: blue
    name: blue-network
    namespace: openshift-frr-k8s
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "192.168.111.1"
          asn: 64512
          disableMP: true
          toReceive:
            allowed:
              mode: filtered
- apiVersion: k8s.ovn.org/v1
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
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchLabels:
            network: blue
      networkSelectionType: ClusterUserDefinedNetwork
    nodeSelector: {}
- apiVersion: k8s.ovn.org/v1
  kind: ClusterUserDefinedNetwork
  metadata:
    labels:
      network: blue
    name: blue
  spec:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values:
        - red
        - blue
    network:
      layer3:
        mtu: 1500
        role: Primary
        subnets:
        - cidr: 10.10.0.0/16
          hostSubnet: 24
      noOverlay:
        outboundSNAT: Disabled
        routing: Unmanaged
      topology: Layer3
      transport: NoOverlay
- apiVersion: k8s.ovn.org/v1
  kind: ClusterUserDefinedNetwork
  metadata:
    name: my-cudn
  spec:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values:
        - red
        - blue
    network:
      layer3:
        mtu: 1500
        role: Primary
        subnets:
        - cidr: 10.10.0.0/16
          hostSubnet: 24
      noOverlay:
        outboundSNAT: Disabled
        routing: Managed
      topology: Layer3
      transport: NoOverlay
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: default
  spec:
    advertisements:
    - PodNetwork
    - EgressIP
    frrConfigurationSelector: {}
    networkSelectors:
    - networkSelectionType: DefaultNetwork
    nodeSelector: {}
    targetVRF: default
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    creationTimestamp: "2024-06-11T14:22:37Z"
    generation: 1
    labels:
      routeAdvertisements: default
    name: metallb-ovn-worker
    namespace: metallb-system
    resourceVersion: "1323"
    uid: 99b64be3-4f36-4e0b-8704-75aa5182d89f
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "172.18.0.5"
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
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: default
  spec:
    advertisements:
    - PodNetwork
    frrConfigurationSelector:
      matchLabels:
        routeAdvertisements: default
    networkSelectors:
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchLabels:
            k8s.ovn.org/metadata.name: blue
      networkSelectionType: ClusterUserDefinedNetworks
    nodeSelector: {}
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    name: route-advertisements-blue
    namespace: metallb-system
  spec:
    bgp:
      routers:
      - asn: 64512
        prefixes:
        - 10.0.1.0/24
        vrf: blue
      - asn: 64512
        neighbors:
        - address: "172.18.0.5"
          asn: 64512
          toAdvertise:
            allowed:
              prefixes:
              - 10.0.1.0/24
    nodeSelector:
      matchLabels:
        kubernetes.io/hostname: ovn-worker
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
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    labels:
      routeAdvertisements: vpn-blue-red
    name: vpn-ovn-worker
    namespace: metallb-system
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "182.18.0.5"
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
        vrf: blue
      - asn: 64512
        neighbors:
        - address: "192.18.0.5"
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
        vrf: red
- apiVersion: k8s.ovn.org/v1
  kind: RouteAdvertisements
  metadata:
    name: default
  spec:
    advertisements:
    - PodNetwork
    frrConfigurationSelector:
      matchLabels:
        routeAdvertisements: vpn-blue-red
    networkSelectors:
    - clusterUserDefinedNetworkSelector:
        networkSelector:
          matchExpressions:
          - key: k8s.ovn.org/metadata.name
            operator: In
            values:
            - blue
            - red
      networkSelectionType: ClusterUserDefinedNetworks
    nodeSelector: {}
    targetVRF: auto
- apiVersion: frrk8s.metallb.io/v1beta1
  kind: FRRConfiguration
  metadata:
    name: route-advertisements-blue
    namespace: metallb-system
  spec:
    bgp:
      routers:
      - asn: 64512
        neighbors:
        - address: "182.18.0.5"
          asn: 64512
          toAdvertise:
            allowed:
              prefixes:
              - 10.0.1.0/24
        prefixes:
        - 10.0.1.0/24
        vrf: blue
      - asn: 64512
        neighbors:
        - address: "192.18.0.5"
          asn: 64512
          toAdvertise:
            allowed:
              prefixes:
              - 10.0.1.0/24
        prefixes:
        - 10.0.1.0/24
        vrf: red
    nodeSelector:
      matchLabels:
        kubernetes.io/hostname: ovn-worker
kind: List
metadata:
  resourceVersion: ""
