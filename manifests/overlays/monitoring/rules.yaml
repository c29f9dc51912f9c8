# The content of `spec` is a plain Prometheus rule file. Each alert has a test in rules.test.yaml and a row in docs/monitoring.md.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: noverlay
  namespace: noverlay-system
spec:
  groups:
  - name: noverlay-records
    rules:
    - record: noverlay:missing_node_subnets:sum
      expr: 'sum by (network) (noverlay_missing_node_subnets)'
    - record: noverlay:programmed_routes:sum
      expr: 'sum by (network) (noverlay_programmed_routes)'
    - record: noverlay:import_duration_seconds:p99
      expr: 'histogram_quantile(0.99, sum by (le, network) (rate(noverlay_import_duration_seconds_bucket[5m])))'
    - record: noverlay:bgp_sessions:sum
      expr: 'sum by (state) (noverlay_bgp_sessions)'
  - name: noverlay
    rules:
    - alert: NoverlayDaemonDown
      expr: 'up{job=~"noverlay-system/.+"} == 0'
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: '{{ $labels.job }} on {{ $labels.instance }} is down'
        description: 'Existing routes keep forwarding, but the daemon applies no changes. Check the pod and its log. With [metrics] secure, apply the monitoring-secure overlay.'
    - alert: NoverlayNotReady
      expr: 'noverlay_ready == 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.job }} on {{ $labels.instance }} is not ready: {{ $labels.condition }}'
        description: 'The daemon is running but cannot do its work. Check /readyz, the log and `noverlay status`.'
    - alert: NoverlayApiServerUnreachable
      expr: 'noverlay_api_watches_broken > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.job }} on {{ $labels.instance }} has {{ $value }} broken API server watches'
        description: 'Forwarding and BGP continue, but the daemon misses object changes and its reports are stale. Check the API server, the network path to it and the log.'
    - alert: NoverlayNoLeader
      expr: '(sum(noverlay_cluster_manager_leader) or vector(0)) == 0'
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: 'No cluster-manager is the leader'
        description: 'Existing FRRConfigurations remain, but nothing is validated or generated. Check the replica logs and the Lease noverlay-cluster-manager. Also fires if Prometheus has no targets in noverlay-system.'
    - alert: NoverlayConfigurationRefused
      expr: 'noverlay_configuration_refused > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.job }} on {{ $labels.instance }} has rejected {{ $value }} configuration settings'
        description: 'A setting is invalid or cannot change at run time. Find the key in the log. Correct its value, or restart the daemon if the key requires a restart.'
    - alert: NoverlayProblems
      expr: 'noverlay_cluster_manager_problems > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.kind }} objects have {{ $value }} problems with reason {{ $labels.reason }}'
        description: 'The cluster-manager cannot fully process an object. Read its conditions and events for the cause.'
    - alert: NoverlayObjectsRefused
      expr: 'noverlay_cluster_manager_refused_objects > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'The cluster-manager cannot write {{ $value }} objects'
        description: 'The API server rejected the writes or did not respond. Find the objects in the cluster-manager log, then check RBAC, CRDs and admission webhooks.'
    - alert: NoverlayKindMissing
      expr: 'noverlay_cluster_manager_kind_missing == 1'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: 'The cluster-manager cannot list {{ $labels.kind }} objects'
        description: 'The cluster-manager ignores objects of this kind. Install the CRD, or grant permission to list them.'
    - alert: NoverlayNodesExcluded
      expr: 'noverlay_excluded_nodes > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $value }} nodes are excluded from the managed fabric'
        description: 'Other nodes have no BGP routes to their pods. Read the events on these Nodes for the cause.'
    - alert: NoverlayNodeSubnetsShort
      expr: 'noverlay_node_subnets_allocated > 0.9 * noverlay_node_subnets'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: 'Network {{ $labels.network }} ({{ $labels.family }}) has allocated {{ $value }} node subnets, over 90% of its range'
        description: 'When the subnets run out, new nodes cannot run pods on this network. Add a cluster subnet.'
    # Without probes, missing routes count instead, but only in build mode, which alone connects to the Southbound database.
    - alert: NoverlayNodesUnreachable
      expr: >-
        noverlay_unreachable_node_subnets > 0
        or (
          (noverlay_missing_node_subnets > 0 unless on (instance, network) noverlay_unreachable_node_subnets)
          and on (instance) noverlay_ovsdb_session_up{database="south"}
        )
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: 'Pods on {{ $labels.instance }} cannot reach {{ $value }} node subnets of network {{ $labels.network }}'
        description: 'Pod traffic to these subnets is lost, at least at the pod MTU. Run `noverlay status` for the node at fault and the cause.'
    - alert: NoverlayRoutesMissing
      expr: 'noverlay_missing_node_subnets > 0'
      for: 2m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} has no route to {{ $value }} node subnets of network {{ $labels.network }}'
        description: 'Pods cannot reach these subnets, unless adopt mode or the fallback tunnel sends their traffic through Geneve. Run `noverlay status` to find the nodes, then check their BGP sessions.'
    - alert: NoverlayOvnStalled
      expr: 'noverlay_ovn_stalled == 1'
      for: 1m
      labels: {severity: warning}
      annotations:
        summary: 'OVN on {{ $labels.instance }} applies no changes: ovn-{{ $labels.component }} is stalled'
        description: 'Existing flows keep forwarding, but route changes and fallbacks take no effect. Check the process on the node, and restart it if it hangs.'
    - alert: NoverlayNetworkNotBuilt
      expr: 'noverlay_network_built == 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: 'Network {{ $labels.network }} is not configured as declared on {{ $labels.instance }}'
        description: 'The node-agent cannot fully set up the network. Read the Built condition in the NodeRoutes object of the node.'
    - alert: NoverlayPlanProblems
      expr: 'noverlay_plan_problems > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: 'The node-agent on {{ $labels.instance }} reports {{ $value }} network problems'
        description: 'Part of the network configuration is not applied. Check the node-agent log and the NodeRoutes object of the node.'
    - alert: NoverlayAnnotationsIgnored
      expr: 'noverlay_ignored_node_annotations > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} ignores {{ $value }} invalid values in Node annotations'
        description: 'A Node annotation has an invalid subnet or MTU. Find the Node and the value in the node-agent log, and correct it.'
    - alert: NoverlayDatabaseDown
      expr: 'noverlay_ovsdb_session_up == 0'
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: '{{ $labels.instance }} cannot reach OVSDB database {{ $labels.database }}'
        description: 'Existing routes remain, but route changes do not reach OVN. Check ovsdb-server on the node and the socket mounts of the node-agent.'
    - alert: NoverlayImportFailing
      expr: 'increase(noverlay_import_retries_total[5m]) > 10'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'Route import for network {{ $labels.network }} is failing on {{ $labels.instance }}: {{ $labels.cause }}'
        description: 'The node-agent keeps retrying the import. Check its log for the error.'
    - alert: NoverlayImportInputsStale
      expr: 'noverlay_import_inputs_stale == 1'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'Route import for network {{ $labels.network }} on {{ $labels.instance }} uses stale data'
        description: 'The node-agent cannot read its Node or the external bridge. Check /readyz and the log.'
    - alert: NoverlayRoutesRetained
      expr: 'noverlay_retained_destinations > 0'
      for: 30s
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} retains {{ $value }} withdrawn routes of network {{ $labels.network }}'
        description: 'FRR is down or restarting, or many routes were withdrawn together. The retained routes will expire. Check FRR and its BGP sessions.'
    - alert: NoverlayRoutesOverLimit
      expr: 'noverlay_skipped_destinations{reason="over_limit"} > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} skips {{ $value }} routes of network {{ $labels.network }} over the import limit'
        description: 'The network exceeds [limits] max-imported-routes. Raise the limit, or advertise fewer routes to the nodes.'
    - alert: NoverlayForeignRoutes
      expr: 'noverlay_foreign_imported_routes > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: 'Another controller imported {{ $value }} routes of network {{ $labels.network }} on {{ $labels.instance }}'
        description: 'OVN-Kubernetes also imports routes into this gateway router. Turn off its route advertisements, or stop noverlay.'
    - alert: NoverlayBfdDown
      expr: 'noverlay_bfd_down_sessions > 0'
      for: 2m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} has {{ $value }} BGP sessions whose BFD is down'
        description: 'If such a peer fails, its routes stay until graceful restart expires. Check bfdd on both ends, and UDP port 3784 between them.'
    - alert: NoverlayFrrOutOfSync
      expr: 'noverlay_frr_out_of_sync_seconds > 60'
      for: 2m
      labels: {severity: warning}
      annotations:
        summary: 'FRR on {{ $labels.instance }} has been out of sync for {{ $value }} s'
        description: 'A reload failed, FRRConfigurations conflict, or BFD is configured but bfdd is not running. Check the FRRNodeState and the frr-agent log.'
    - alert: NoverlayFrrMergeConflicts
      expr: 'noverlay_frr_merge_conflicts > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'FRRConfigurations for {{ $labels.instance }} have {{ $value }} conflicts'
        description: 'The FRRConfigurations of the node cannot be merged. Correct the objects and fields that its FRRNodeState lists.'
    - alert: NoverlayFrrChangedByOthers
      expr: 'increase(noverlay_frr_drift_corrections_total[15m]) > 3'
      for: 0s
      labels: {severity: warning}
      annotations:
        summary: 'The FRR configuration on {{ $labels.instance }} keeps being changed outside noverlay'
        description: 'frr-agent reverts each change. Find and stop the vtysh user or the other controller on the node.'
    - alert: NoverlayPathsFailing
      expr: 'noverlay_path_failures{cause!="DirectPathFiltered"} > 0'
      for: 2m
      labels: {severity: warning}
      annotations:
        summary: 'The {{ $labels.path }} path from {{ $labels.instance }} to {{ $value }} pod subnets of network {{ $labels.network }} fails: {{ $labels.cause }}'
        description: 'Pod traffic to these subnets is lost, unless adopt mode or the fallback tunnel gives it another path. Run `noverlay status` for the nodes and what to check.'
    - alert: NoverlayPathMtuNarrow
      expr: 'noverlay_path_mtu_bytes > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'The path MTU from {{ $labels.instance }} to {{ $labels.peer }} is {{ $value }} bytes, too small for pod traffic'
        description: 'Large packets are dropped silently. Raise the underlay MTU, or lower the pod MTU and [default] mtu.'
  # Graceful restart expires after 120 s. With a scrape every 15 s, this fires within 65 s.
  - name: noverlay-sessions
    interval: 10s
    rules:
    - alert: NoverlayBgpSessionsDown
      expr: 'sum by (job, instance, node) (noverlay_bgp_sessions{state!="Established"}) > 0'
      for: 40s
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} has {{ $value }} BGP sessions down'
        description: 'Graceful restart keeps their routes for at most 120 s. Find the peers with `noverlay status` or in BGPSessionStates, then check the peers and TCP port 179.'
  - name: noverlay-pod-network
    rules:
    - alert: NoverlayPodAddressesExhausted
      expr: 'noverlay_pod_addresses_available == 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'Network {{ $labels.network }} has no free pod address on {{ $labels.instance }}'
        description: 'New pods of this network cannot start on the node. Move or delete pods, and keep maxPods of the kubelet within the size of the node subnet.'
    - alert: NoverlayCniRequestsFailing
      expr: 'noverlay_cni_requests_failing > 0'
      for: 3m
      labels: {severity: warning}
      annotations:
        summary: 'CNI requests keep failing on {{ $labels.instance }}'
        description: 'New pods cannot start on the node. Run `noverlay status` for the error, and read the events of the pending pods.'
    - alert: NoverlayEgressIpLosesTraffic
      expr: 'noverlay_egress_ip_problem > 0'
      for: 3m
      labels: {severity: warning}
      annotations:
        summary: 'EgressIP {{ $labels.name }} loses traffic: {{ $labels.reason }} {{ $labels.address }}'
        description: 'External connections of the selected pods may fail. Run `noverlay status` for the cause.'
    - alert: NoverlayEvpnNetworkFailing
      expr: 'noverlay_evpn_networks_failing > 0'
      for: 3m
      labels: {severity: warning}
      annotations:
        summary: 'An EVPN network fails on {{ $labels.instance }}'
        description: 'Its pods may not reach other nodes or external hosts. Run `noverlay status` for the cause.'
    - alert: NoverlayWireGuardIncomplete
      expr: '0 < noverlay_wireguard_step < 3'
      for: 30m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} is stuck between the steps of encryption'
        description: 'Pod traffic may be in clear text. `noverlay status` names the nodes that it waits for.'
    - alert: NoverlayWireGuardFailing
      expr: 'noverlay_wireguard_peers_failing > 0'
      for: 3m
      labels: {severity: warning}
      annotations:
        summary: 'WireGuard carries nothing from {{ $labels.instance }} to some nodes'
        description: 'Pod traffic to those nodes is dropped. Run `noverlay status` for the cause.'
    - alert: NoverlayHostClientRulesMissing
      expr: 'noverlay_host_client_rules_missing > 0'
      for: 3m
      labels: {severity: warning}
      annotations:
        summary: 'The table noverlay-host-clients is missing on {{ $labels.instance }}'
        description: 'The kubelet cannot probe pods on user-defined networks. Install nft on the host, and start such a pod on the node.'
    - alert: NoverlayHostFault
      expr: 'noverlay_host_fault > 0'
      for: 3m
      labels: {severity: critical}
      annotations:
        summary: '{{ $labels.reason }} on {{ $labels.instance }}'
        description: 'Pods may lose traffic or bypass their policies. Run `noverlay status` for the affected pods and the commands that repair the host.'
    - alert: NoverlayServicesNotProgrammed
      expr: 'noverlay_ready{condition=~"services|node-ports"} == 0'
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: 'Services are not programmed on {{ $labels.instance }}: {{ $labels.condition }}'
        description: 'Changes to Services and endpoints take no effect on the node. Run `noverlay status` for the error, then check OVN, Open vSwitch, nftables and RBAC.'
    - alert: NoverlayNetworkPoliciesNotProgrammed
      expr: 'noverlay_ready{condition="network-policy"} == 0'
      for: 5m
      labels: {severity: critical}
      annotations:
        summary: 'NetworkPolicies are not programmed on {{ $labels.instance }}'
        description: 'The node enforces outdated policies, and new pods may not start. Run `noverlay status` for the error, then check the Northbound database and RBAC.'
