# What the schemas take and refuse of a network's topology and of layer3. Each entry is one object by its spec: `cudn` is
# a ClusterUserDefinedNetwork's spec.network with a namespaceSelector, `cudn-spec` its whole spec, `udn` a UserDefinedNetwork's
# spec, and `both` is tried as spec.network of the one and as spec of the other, where fields are called the same without `.network`.
# `to` is what the spec is then changed to. `refused` are the causes of the API server's refusal of it, or of the change where there
# is one: of each field what is said of it ("" where none is named), all and nothing else; without it the object is taken, and stored as it is here.

# ---- ClusterUserDefinedNetwork: topology and its companion
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
- both: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}}
- both: {topology: Layer2, layer2: {role: Secondary, subnets: [10.10.0.0/16, "fd00:10::/64"]}}
- cudn: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: physnet1, subnets: [192.168.0.0/24]}}
- both: {topology: Layer3}
  refused:
    spec.network: spec.layer3 is required when topology is Layer3 and forbidden otherwise
- both: {topology: Layer2}
  refused:
    spec.network: spec.layer2 is required when topology is Layer2 and forbidden otherwise
- cudn: {topology: Localnet}
  refused:
    spec.network: spec.localnet is required when topology is Localnet and forbidden otherwise
- both: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network: spec.layer3 is required when topology is Layer3 and forbidden otherwise
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, layer2: {role: Primary, subnets: [10.10.0.0/16]}}
  refused:
    spec.network: spec.layer2 is required when topology is Layer2 and forbidden otherwise
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, localnet: {role: Secondary, physicalNetworkName: p, subnets: [192.168.0.0/24]}}
  refused:
    spec.network: spec.localnet is required when topology is Localnet and forbidden otherwise
- cudn: {topology: Layer4}
  refused:
    spec.network.topology: 'Unsupported value: "Layer4": supported values: "Layer2", "Layer3", "Localnet"'
- both: {layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.topology: Required value
- cudn-spec: {network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}}
  refused:
    spec.namespaceSelector: Required value
- cudn-spec: {namespaceSelector: {}}
  refused:
    spec.network: Required value

# ---- layer3
- both: {topology: Layer3, layer3: {role: Main, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3.role: 'Unsupported value: "Main": supported values: "Primary", "Secondary"'
- both: {topology: Layer3, layer3: {subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3.role: Required value
- both: {topology: Layer3, layer3: {role: Primary}}
  refused:
    spec.network.layer3.subnets: Required value
- both: {topology: Layer3, layer3: {role: Primary, subnets: []}}
  refused:
    spec.network.layer3.subnets: should have at least 1 items
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{hostSubnet: 24}]}}
  refused:
    spec.network.layer3.subnets[0].cidr: Required value
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0}]}}
  refused:
    spec.network.layer3.subnets[0].cidr: CIDR is invalid
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/33}]}}
  refused:
    spec.network.layer3.subnets[0].cidr: CIDR is invalid
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: "fd00:0000:0000:0000:0000:0000:0000:0000:0000:0000/48"}]}}
  refused:
    spec.network.layer3.subnets[0].cidr: 'Too long: may not be more than 43 bytes'
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 16}]}}
  refused:
    spec.network.layer3.subnets[0]: HostSubnet must be smaller than CIDR subnet
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 8}]}}
  refused:
    spec.network.layer3.subnets[0]: HostSubnet must be smaller than CIDR subnet
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 17}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 31}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 32}]}}
  refused:
    spec.network.layer3.subnets[0]: HostSubnet must < 32 for ipv4 CIDR
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 0}]}}
  refused:
    spec.network.layer3.subnets[0]: HostSubnet must be smaller than CIDR subnet
    spec.network.layer3.subnets[0].hostSubnet: should be greater than or equal to 1
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: "fd00::/48", hostSubnet: 64}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: "fd00::/48", hostSubnet: 127}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: "fd00::/48", hostSubnet: 128}]}}
  refused:
    spec.network.layer3.subnets[0].hostSubnet: should be less than or equal to 127
- both: {topology: Layer3, layer3: {role: Primary, mtu: 575, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3.mtu: should be greater than or equal to 576
- both: {topology: Layer3, layer3: {role: Primary, mtu: 576, subnets: [{cidr: 10.10.0.0/16}]}}
- both: {topology: Layer3, layer3: {role: Primary, mtu: 65537, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3.mtu: should be less than or equal to 65536
- both: {topology: Layer3, layer3: {role: Primary, mtu: 1280, subnets: [{cidr: "fd00::/48"}]}}
- both: {topology: Layer3, layer3: {role: Primary, mtu: 1279, subnets: [{cidr: "fd00::/48"}]}}
  refused:
    spec.network.layer3: MTU should be greater than or equal to 1280 when IPv6 subnet is used
- both: {topology: Layer3, layer3: {role: Primary, mtu: 1279, subnets: [{cidr: "fd00::/48"}, {cidr: "fd01::/48"}]}}
  refused:
    spec.network.layer3: MTU should be greater than or equal to 1280 when IPv6 subnet is used
- both: {topology: Layer3, layer3: {role: Primary, mtu: 1279, subnets: [{cidr: 10.10.0.0/16}, {cidr: 10.11.0.0/16}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.70.0.0/16, "fd9a::/64"]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.70.0.0/16, 100.71.0.0/16]}}
  refused:
    spec.network.layer3.joinSubnets: When 2 CIDRs are set, they must be from different IP families
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: []}}
  refused:
    spec.network.layer3.joinSubnets: should have at least 1 items
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.70.0.0/16, "fd9a::/64", "fd9b::/64"]}}
  refused:
    spec.network.layer3.joinSubnets: 'Too many: 3: must have at most 2 items'
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [here]}}
  refused:
    spec.network.layer3.joinSubnets[0]: CIDR is invalid
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.70.0.0/16]}}
  refused:
    spec.network.layer3: JoinSubnets is only supported for Primary network
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}, {cidr: "fd00::/48", hostSubnet: 64}, {cidr: 10.11.0.0/16, hostSubnet: 24}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}, {cidr: 10.10.8.0/24}]}}
  refused:
    spec.network.layer3: Subnets must not overlap or contain each other
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}, {cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3: [Subnets must not overlap or contain each other, Subnets with same CIDR are not allowed]
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}, {cidr: 10.11.0.0/16, hostSubnet: 23}]}}
  refused:
    spec.network.layer3: Subnets from the same IP family must use the same hostSubnet value
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}, {cidr: 10.11.0.0/16}]}}
  refused:
    spec.network.layer3: Subnets from the same IP family must use the same hostSubnet value
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}, {cidr: "fd00::/48"}]}}
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}, {cidr: 10.11.0.0/16}]}}
  refused:
    spec.network.layer3: When 2 CIDRs are set for Secondary networks, they must be from different IP families
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}, {cidr: "fd00::/48"}, {cidr: 10.11.0.0/16}]}}
  refused:
    spec.network.layer3: Secondary networks may define at most 2 subnets
- both: {topology: Layer3, layer3: {role: Primary, mtu: 65536, subnets: [{cidr: 10.10.0.0/16}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: "fd00::/64", hostSubnet: 64}]}}
  refused:
    spec.network.layer3.subnets[0]: HostSubnet must be smaller than CIDR subnet
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: "fd00::/48"}, {cidr: "fd00:0:0:1::/64"}]}}
  refused:
    spec.network.layer3: Subnets must not overlap or contain each other
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}, {cidr: "fd00::/48", hostSubnet: 64}, {cidr: "fd01::/48", hostSubnet: 60}]}}
  refused:
    spec.network.layer3: Subnets from the same IP family must use the same hostSubnet value
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: ["fd9a::/64", "fd9b::/64"]}}
  refused:
    spec.network.layer3.joinSubnets: When 2 CIDRs are set, they must be from different IP families
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: ["fd00:0000:0000:0000:0000:0000:0000:0000:0000:0000/48"]}}
  refused:
    spec.network.layer3.joinSubnets[0]: 'Too long: may not be more than 43 bytes'

# ---- layer3, changed
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}, {cidr: 10.11.0.0/16, hostSubnet: 24}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}, {cidr: "fd00::/48"}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: "fd00::/48"}, {cidr: 10.10.0.0/16, hostSubnet: 24}]}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}, {cidr: 10.11.0.0/16, hostSubnet: 24}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
  refused:
    spec.network.layer3: Removing existing subnets is not allowed
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 25}]}}
  refused:
    spec.network.layer3: hostSubnet is immutable
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3: hostSubnet is immutable
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}, {cidr: "fd00::/48"}]}}
  refused:
    spec.network.layer3: Subnets is immutable for Secondary role
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3.role: role is immutable
- both: {topology: Layer3, layer3: {role: Primary, mtu: 1400, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, mtu: 1500, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3: mtu is immutable
- both: {topology: Layer3, layer3: {role: Primary, mtu: 1400, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3: mtu is immutable
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, mtu: 1400, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3: mtu is immutable
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.70.0.0/16]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.71.0.0/16]}}
  refused:
    spec.network.layer3: joinSubnets is immutable
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.71.0.0/16]}}
  refused:
    spec.network.layer3: joinSubnets is immutable
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}}
  refused:
    spec.network.topology: Topology is immutable
- cudn-spec: {namespaceSelector: {}, network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}}
  to: {namespaceSelector: {matchLabels: {a: b}}, network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}}
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}], joinSubnets: [100.70.0.0/16]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3: joinSubnets is immutable
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3.role: role is immutable
- both: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}, {cidr: "fd00::/48"}]}}
  to: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network.layer3: [Removing existing subnets is not allowed, Subnets is immutable for Secondary role]
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/17}]}}
  refused:
    spec.network.layer3: Removing existing subnets is not allowed
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
  refused:
    spec.network.layer3: hostSubnet is immutable
- both: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}, {cidr: 10.10.8.0/24}]}}
  refused:
    spec.network.layer3: Subnets must not overlap or contain each other

# ---- UserDefinedNetwork
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16, hostSubnet: 24}]}}
- udn: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}}
- udn: {topology: Localnet}
  refused:
    spec.topology: 'Unsupported value: "Localnet": supported values: "Layer2", "Layer3"'
- udn: {topology: Layer3}
  refused:
    spec: spec.layer3 is required when topology is Layer3 and forbidden otherwise
- udn: {topology: Layer2}
  refused:
    spec: spec.layer2 is required when topology is Layer2 and forbidden otherwise
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay}
  refused:
    spec: transport is not supported by UserDefinedNetwork, only by ClusterUserDefinedNetwork (spec.network.transport)
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve}
  refused:
    spec: transport is not supported by UserDefinedNetwork, only by ClusterUserDefinedNetwork (spec.network.transport)
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, encapsulation: {mode: None}}
  refused:
    spec: encapsulation is not supported; for no-overlay mode, use a ClusterUserDefinedNetwork with spec.network.transport NoOverlay, or set the default network's transport in the configuration file
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}, {cidr: 10.11.0.0/16}]}}
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.11.0.0/16}]}}
  refused:
    spec.layer3: Removing existing subnets is not allowed
- udn: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}}
  to: {topology: Layer2, layer2: {role: Primary, subnets: [10.11.0.0/16]}}
  refused:
    spec.layer2: Layer2 is immutable
- udn: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.topology: Topology is immutable
- udn: {layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.topology: Required value
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, layer2: {role: Primary, subnets: [10.10.0.0/16]}}
  refused:
    spec: spec.layer2 is required when topology is Layer2 and forbidden otherwise
- udn: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec: spec.layer3 is required when topology is Layer3 and forbidden otherwise
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    "": 'UserDefinedNetwork in version "v1" cannot be handled as a UserDefinedNetwork: strict decoding error: unknown field "spec.noOverlay"'
- udn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay}
  refused:
    spec: transport is not supported by UserDefinedNetwork, only by ClusterUserDefinedNetwork (spec.network.transport)
