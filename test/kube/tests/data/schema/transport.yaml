# What the schema of ClusterUserDefinedNetworks takes and refuses of transports. Each entry is one object by its spec.network
# with a namespaceSelector (`cudn`) or by its whole spec (`cudn-spec`).
# `to` is what the spec is then changed to. `refused` are the causes of the API server's refusal of it, or of the change where there
# is one: of each field what is said of it ("" where none is named), all and nothing else; without it the object is taken, and stored as it is here.
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve}
- cudn: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}, transport: Geneve}
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Disabled, routing: Managed}}
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Unmanaged}}
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}, {cidr: "fd00::/48"}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Disabled, routing: Unmanaged}}
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Disabled, routing: Unmanaged}}
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Disabled, routing: Unmanaged}, noOverlayOptions: {outboundSNAT: Disabled, routing: Unmanaged}}
  refused:
    spec.network: noOverlay and noOverlayOptions are aliases; set only one of them
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay}
  refused:
    spec.network: [noOverlayOptions is required if and only if transport is 'NoOverlay', spec.noOverlay is required when type transport is 'NoOverlay']
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, noOverlayOptions: {outboundSNAT: Disabled, routing: Unmanaged}}
  refused:
    spec.network: noOverlayOptions is required if and only if transport is 'NoOverlay'
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, noOverlay: {outboundSNAT: Disabled, routing: Unmanaged}}
  refused:
    spec.network: [noOverlayOptions is required if and only if transport is 'NoOverlay', spec.noOverlay is forbidden when transport type is not 'NoOverlay']
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve, noOverlay: {outboundSNAT: Disabled, routing: Unmanaged}}
  refused:
    spec.network: [noOverlayOptions is required if and only if transport is 'NoOverlay', spec.noOverlay is forbidden when transport type is not 'NoOverlay']
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve, noOverlayOptions: {outboundSNAT: Disabled, routing: Unmanaged}}
  refused:
    spec.network: noOverlayOptions is required if and only if transport is 'NoOverlay'
- cudn: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: transport 'NoOverlay' is only supported for Layer3 primary networks
- cudn: {topology: Layer3, layer3: {role: Secondary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: transport 'NoOverlay' is only supported for Layer3 primary networks
- cudn: {topology: Localnet, localnet: {role: Secondary, physicalNetworkName: p, subnets: [192.168.0.0/24]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: transport 'NoOverlay' is only supported for Layer3 primary networks
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Vxlan}
  refused:
    spec.network.transport: 'Unsupported value: "Vxlan": supported values: "Geneve", "NoOverlay", "EVPN"'
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled}}
  refused:
    spec.network.noOverlay.routing: Required value
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {routing: Managed}}
  refused:
    spec.network.noOverlayOptions.outboundSNAT: Required value
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Always, routing: Managed}}
  refused:
    spec.network.noOverlay.outboundSNAT: 'Unsupported value: "Always": supported values: "Enabled", "Disabled"'
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Mesh}}
  refused:
    spec.network.noOverlay.routing: 'Unsupported value: "Mesh": supported values: "Managed", "Unmanaged"'
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: [NoOverlay is immutable, Transport is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network: [NoOverlay is immutable, Transport is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve}
  refused:
    spec.network: [NoOverlay is immutable, Transport is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Disabled, routing: Managed}}
  refused:
    spec.network: NoOverlay is immutable
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Unmanaged}}
  refused:
    spec.network: NoOverlayOptions is immutable
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}, {cidr: "fd00::/48"}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
- cudn-spec: {namespaceSelector: {}, network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}, encapsulation: {mode: None, targetVRF: default}}
  refused:
    spec: encapsulation is not supported; for mode None use spec.network.transport NoOverlay with spec.network.noOverlay (outboundSNAT and routing), for mode Geneve leave it out
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve}
  refused:
    spec.network: Transport is immutable
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network: Transport is immutable
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: [NoOverlay is immutable, Transport is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: Geneve}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: [NoOverlayOptions is immutable, Transport is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: [NoOverlay is immutable, NoOverlayOptions is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: [NoOverlay is immutable, NoOverlayOptions is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: [NoOverlayOptions is immutable, Transport is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}
  refused:
    spec.network: [NoOverlayOptions is immutable, Transport is immutable]
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Unmanaged}}
  refused:
    spec.network: NoOverlay is immutable
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  to: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Disabled, routing: Managed}}
  refused:
    spec.network: NoOverlayOptions is immutable
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled}}
  refused:
    spec.network.noOverlayOptions.routing: Required value
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {routing: Managed}}
  refused:
    spec.network.noOverlay.outboundSNAT: Required value
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Always, routing: Managed}}
  refused:
    spec.network.noOverlayOptions.outboundSNAT: 'Unsupported value: "Always": supported values: "Enabled", "Disabled"'
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Mesh}}
  refused:
    spec.network.noOverlayOptions.routing: 'Unsupported value: "Mesh": supported values: "Managed", "Unmanaged"'
- cudn: {topology: Layer2, layer2: {role: Primary, subnets: [10.10.0.0/16]}, transport: NoOverlay, noOverlayOptions: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: transport 'NoOverlay' is only supported for Layer3 primary networks
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: NoOverlay, noOverlay: {outboundSNAT: Enabled, routing: Managed}, evpn: {vtep: v, ipVRF: {vni: 1}}}
  refused:
    spec.network: spec.evpn field is forbidden when transport is not 'EVPN'
- cudn: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}, transport: EVPN, evpn: {vtep: v, ipVRF: {vni: 1}}, noOverlay: {outboundSNAT: Enabled, routing: Managed}}
  refused:
    spec.network: [noOverlayOptions is required if and only if transport is 'NoOverlay', spec.noOverlay is forbidden when transport type is not 'NoOverlay']
- cudn-spec: {namespaceSelector: {}, network: {topology: Layer3, layer3: {role: Primary, subnets: [{cidr: 10.10.0.0/16}]}}, transport: NoOverlay}
  refused:
    "": 'ClusterUserDefinedNetwork in version "v1" cannot be handled as a ClusterUserDefinedNetwork: strict decoding error: unknown field "spec.transport"'
