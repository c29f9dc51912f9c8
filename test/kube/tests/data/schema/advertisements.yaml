# What the schemas take and refuse of RouteAdvertisements (`ra`) and EgressIPs (`eip`). Each entry is one object by its spec.
# `to` is what the spec is then changed to. `refused` are the causes of the API server's refusal of it, or of the change where there
# is one: of each field what is said of it ("" where none is named), all and nothing else; without it the object is taken, and stored as it is here.

# ---- RouteAdvertisements
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [EgressIP, PodNetwork]}
- ra: {targetVRF: default, networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {targetVRF: auto, networkSelectors: [{networkSelectionType: DefaultNetwork}, {networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetwork, clusterUserDefinedNetworkSelector: {networkSelector: {matchLabels: {a: b}}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {matchLabels: {a: b}}, frrConfigurationSelector: {}, advertisements: [EgressIP]}
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {matchLabels: {}, matchExpressions: []}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {matchLabels: {a: b}}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: If 'PodNetwork' is selected for advertisement, a 'nodeSelector' can't be specified as it needs to be advertised on all nodes
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {matchExpressions: [{key: a, operator: Exists}]}, frrConfigurationSelector: {}, advertisements: [EgressIP, PodNetwork]}
  refused:
    spec: If 'PodNetwork' is selected for advertisement, a 'nodeSelector' can't be specified as it needs to be advertised on all nodes
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType ClusterUserDefinedNetworks and clusterUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType ClusterUserDefinedNetworks and clusterUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType ClusterUserDefinedNetworks and clusterUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: PrimaryUserDefinedNetworks}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: Only DefaultNetwork or ClusterUserDefinedNetworks can be selected
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType PrimaryUserDefinedNetworks and primaryUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: SecondaryUserDefinedNetworks}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: Only DefaultNetwork or ClusterUserDefinedNetworks can be selected
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType SecondaryUserDefinedNetworks and secondaryUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: NetworkAttachmentDefinitions}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: Only DefaultNetwork or ClusterUserDefinedNetworks can be selected
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType NetworkAttachmentDefinitions and networkAttachmentDefinitionSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: PrimaryUserDefinedNetworks, primaryUserDefinedNetworkSelector: {namespaceSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: Only DefaultNetwork or ClusterUserDefinedNetworks can be selected
- ra: {networkSelectors: [{networkSelectionType: SecondaryUserDefinedNetworks, secondaryUserDefinedNetworkSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: Only DefaultNetwork or ClusterUserDefinedNetworks can be selected
- ra: {networkSelectors: [{networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: Only DefaultNetwork or ClusterUserDefinedNetworks can be selected
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}, {networkSelectionType: ClusterUserDefinedNetwork, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: ClusterUserDefinedNetworks and ClusterUserDefinedNetwork are aliases; use only one of them
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}, {networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[1]: 'Duplicate value: {"networkSelectionType":"DefaultNetwork"}'
- ra: {networkSelectors: [{networkSelectionType: Networks}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0].networkSelectionType: 'Unsupported value: "Networks": supported values: "DefaultNetwork", "ClusterUserDefinedNetworks", "ClusterUserDefinedNetwork", "PrimaryUserDefinedNetworks", "SecondaryUserDefinedNetworks", "NetworkAttachmentDefinitions"'
- ra: {networkSelectors: [], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors: should have at least 1 items
- ra: {nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors: Required value
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.nodeSelector: Required value
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.frrConfigurationSelector: Required value
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}}
  refused:
    spec.advertisements: Required value
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: []}
  refused:
    spec.advertisements: should have at least 1 items
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork, PodNetwork]}
  refused:
    spec.advertisements: advertisements must not be repeated
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [Pods]}
  refused:
    spec.advertisements[0]: 'Unsupported value: "Pods": supported values: "PodNetwork", "EgressIP"'
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  to: {targetVRF: blue, networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {matchLabels: {a: b}}, advertisements: [PodNetwork]}
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork, primaryUserDefinedNetworkSelector: {namespaceSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType PrimaryUserDefinedNetworks and primaryUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork, secondaryUserDefinedNetworkSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType SecondaryUserDefinedNetworks and secondaryUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork, networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType NetworkAttachmentDefinitions and networkAttachmentDefinitionSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}, primaryUserDefinedNetworkSelector: {namespaceSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType PrimaryUserDefinedNetworks and primaryUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}, secondaryUserDefinedNetworkSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType SecondaryUserDefinedNetworks and secondaryUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}, networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType NetworkAttachmentDefinitions and networkAttachmentDefinitionSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetwork, clusterUserDefinedNetworkSelector: {networkSelector: {}}, primaryUserDefinedNetworkSelector: {namespaceSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0]: 'Inconsistent selector: both networkSelectionType PrimaryUserDefinedNetworks and primaryUserDefinedNetworkSelector have to be set or neither'
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0].clusterUserDefinedNetworkSelector.networkSelector: Required value
- ra: {networkSelectors: [{clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors[0].networkSelectionType: Required value
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}, {networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}, {networkSelectionType: PrimaryUserDefinedNetworks, primaryUserDefinedNetworkSelector: {namespaceSelector: {}}}, {networkSelectionType: SecondaryUserDefinedNetworks, secondaryUserDefinedNetworkSelector: {namespaceSelector: {}, networkSelector: {}}}, {networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: Only DefaultNetwork or ClusterUserDefinedNetworks can be selected
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}, {networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}, {networkSelectionType: ClusterUserDefinedNetwork, clusterUserDefinedNetworkSelector: {networkSelector: {}}}, {networkSelectionType: PrimaryUserDefinedNetworks, primaryUserDefinedNetworkSelector: {namespaceSelector: {}}}, {networkSelectionType: SecondaryUserDefinedNetworks, secondaryUserDefinedNetworkSelector: {namespaceSelector: {}, networkSelector: {}}}, {networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec.networkSelectors: 'Too many: 6: must have at most 5 items'
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}, {networkSelectionType: ClusterUserDefinedNetwork, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork, EgressIP, PodNetwork]}
  refused:
    spec.advertisements: 'Too many: 3: must have at most 2 items'
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [EgressIP, EgressIP]}
  refused:
    spec.advertisements: advertisements must not be repeated
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {matchExpressions: [{key: a, operator: In, values: [b]}]}, frrConfigurationSelector: {}, advertisements: [EgressIP]}
- ra: {networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {matchLabels: {a: b}}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: If 'PodNetwork' is selected for advertisement, a 'nodeSelector' can't be specified as it needs to be advertised on all nodes
- ra: {targetVRF: blue, networkSelectors: [{networkSelectionType: ClusterUserDefinedNetworks, clusterUserDefinedNetworkSelector: {networkSelector: {}}}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {targetVRF: "", networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: {podNetwork: true}}
  refused:
    "": 'RouteAdvertisements in version "v1" cannot be handled as a RouteAdvertisements: strict decoding error: unknown field "spec.advertisements.podNetwork"'
- ra: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  to: {networkSelectors: [{networkSelectionType: DefaultNetwork}], nodeSelector: {matchLabels: {a: b}}, frrConfigurationSelector: {}, advertisements: [PodNetwork]}
  refused:
    spec: If 'PodNetwork' is selected for advertisement, a 'nodeSelector' can't be specified as it needs to be advertised on all nodes

# ---- EgressIP
- eip: {egressIPs: [192.168.70.200, "fd00::200"], namespaceSelector: {matchLabels: {a: b}}}
- eip: {egressIPs: [192.168.70.200], namespaceSelector: {}, podSelector: {matchLabels: {c: d}}}
- eip: {egressIPs: [192.168.70.200]}
  refused:
    spec.namespaceSelector: Required value
- eip: {namespaceSelector: {}}
  refused:
    spec.egressIPs: Required value
