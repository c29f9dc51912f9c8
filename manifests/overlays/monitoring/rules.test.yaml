# Each alert must stay silent on a healthy cluster and below its threshold or duration, then fire.
# The recording rules are tested too. rules.yml is the content of `spec` in rules.yaml.
rule_files: [rules.yml]
evaluation_interval: 30s
tests:
- name: nothing is raised where all is well
  interval: 30s
  input_series:
  - series: 'up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '1+0x120'
  - series: 'noverlay_ready{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", condition="import"}'
    values: '1+0x120'
  - series: 'noverlay_api_watches_broken{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x120'
  - series: 'noverlay_cluster_manager_leader{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '1+0x120'
  - series: 'noverlay_configuration_refused{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '0+0x120'
  - series: 'noverlay_cluster_manager_problems{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", kind="Node", reason="NoInternalIP"}'
    values: '0+0x120'
  - series: 'noverlay_cluster_manager_refused_objects{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '0+0x120'
  - series: 'noverlay_cluster_manager_kind_missing{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", kind="EgressIP"}'
    values: '0+0x120'
  - series: 'noverlay_excluded_nodes{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '0+0x120'
  - series: 'noverlay_node_subnets_allocated{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", network="default", family="IPv4"}'
    values: '230+0x120'
  - series: 'noverlay_node_subnets{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", network="default", family="IPv4"}'
    values: '256+0x120'
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x120'
  - series: 'noverlay_network_built{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="blue"}'
    values: '1+0x120'
  - series: 'noverlay_plan_problems{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x120'
  - series: 'noverlay_ignored_node_annotations{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x120'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="OVN_Northbound"}'
    values: '1+0x120'
  - series: 'noverlay_import_retries_total{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", cause="database"}'
    values: '0+0x120'
  - series: 'noverlay_import_inputs_stale{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x120'
  - series: 'noverlay_retained_destinations{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x120'
  - series: 'noverlay_skipped_destinations{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", reason="over_limit"}'
    values: '0+0x120'
  - series: 'noverlay_foreign_imported_routes{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x120'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Idle"}'
    values: '0+0x120'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Active"}'
    values: '0+0x120'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Established"}'
    values: '2+0x120'
  - series: 'noverlay_frr_out_of_sync_seconds{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '3+0x120'
  - series: 'noverlay_frr_merge_conflicts{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '0+0x120'
  - series: 'noverlay_frr_drift_corrections_total{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '1+0x120'
  - series: 'noverlay_unreachable_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x120'
  - series: 'noverlay_ovn_stalled{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", component="controller"}'
    values: '0+0x120'
  - series: 'noverlay_bfd_down_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '0+0x120'
  alert_rule_test:
  - {alertname: NoverlayRoutesMissing, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayOvnStalled, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayBfdDown, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayDaemonDown, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayNotReady, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayApiServerUnreachable, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayNoLeader, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayConfigurationRefused, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayProblems, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayObjectsRefused, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayKindMissing, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayNodesExcluded, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayNodeSubnetsShort, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayNodesUnreachable, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayNetworkNotBuilt, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayPlanProblems, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayAnnotationsIgnored, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayDatabaseDown, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayImportFailing, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayImportInputsStale, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayRoutesRetained, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayRoutesOverLimit, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayForeignRoutes, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayBgpSessionsDown, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayFrrOutOfSync, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayFrrMergeConflicts, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayFrrChangedByOthers, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayPathsFailing, eval_time: 55m, exp_alerts: []}
  - {alertname: NoverlayPathMtuNarrow, eval_time: 55m, exp_alerts: []}
- name: NoverlayDaemonDown
  interval: 30s
  input_series:
  - series: 'up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '1+0x9 0+0x80'
  alert_rule_test:
  - {alertname: NoverlayDaemonDown, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayDaemonDown
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: critical
      exp_annotations:
        summary: 'noverlay-system/node-agent on 192.0.2.1:9161 is down'
        description: 'Existing routes keep forwarding, but the daemon applies no changes. Check the pod and its log. With [metrics] secure, apply the monitoring-secure overlay.'
- name: NoverlayNotReady
  interval: 30s
  input_series:
  - series: 'noverlay_ready{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", condition="import"}'
    values: '1+0x9 0+0x80'
  alert_rule_test:
  - {alertname: NoverlayNotReady, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayNotReady
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        condition: import
        severity: warning
      exp_annotations:
        summary: 'noverlay-system/node-agent on 192.0.2.1:9161 is not ready: import'
        description: 'The daemon is running but cannot do its work. Check /readyz, the log and `noverlay status`.'
- name: NoverlayApiServerUnreachable
  interval: 30s
  input_series:
  - series: 'noverlay_api_watches_broken{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x9 3+0x80'
  alert_rule_test:
  - {alertname: NoverlayApiServerUnreachable, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayApiServerUnreachable
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: 'noverlay-system/node-agent on 192.0.2.1:9161 has 3 broken API server watches'
        description: 'Forwarding and BGP continue, but the daemon misses object changes and its reports are stale. Check the API server, the network path to it and the log.'
- name: NoverlayNoLeader
  interval: 30s
  input_series:
  - series: 'noverlay_cluster_manager_leader{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '1+0x9 0+0x80'
  alert_rule_test:
  - {alertname: NoverlayNoLeader, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayNoLeader
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        severity: critical
      exp_annotations:
        summary: 'No cluster-manager is the leader'
        description: 'Existing FRRConfigurations remain, but nothing is validated or generated. Check the replica logs and the Lease noverlay-cluster-manager. Also fires if Prometheus has no targets in noverlay-system.'
- name: NoverlayConfigurationRefused
  interval: 30s
  input_series:
  - series: 'noverlay_configuration_refused{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '0+0x9 2+0x80'
  alert_rule_test:
  - {alertname: NoverlayConfigurationRefused, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayConfigurationRefused
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/cluster-manager
        instance: 192.0.2.1:9160
        node: n1
        severity: warning
      exp_annotations:
        summary: 'noverlay-system/cluster-manager on 192.0.2.1:9160 has rejected 2 configuration settings'
        description: 'A setting is invalid or cannot change at run time. Find the key in the log. Correct its value, or restart the daemon if the key requires a restart.'
- name: NoverlayProblems
  interval: 30s
  input_series:
  - series: 'noverlay_cluster_manager_problems{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", kind="Node", reason="NoInternalIP"}'
    values: '0+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayProblems, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayProblems
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/cluster-manager
        instance: 192.0.2.1:9160
        node: n1
        kind: Node
        reason: NoInternalIP
        severity: warning
      exp_annotations:
        summary: 'Node objects have 1 problems with reason NoInternalIP'
        description: 'The cluster-manager cannot fully process an object. Read its conditions and events for the cause.'
- name: NoverlayObjectsRefused
  interval: 30s
  input_series:
  - series: 'noverlay_cluster_manager_refused_objects{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '0+0x9 3+0x80'
  alert_rule_test:
  - {alertname: NoverlayObjectsRefused, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayObjectsRefused
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/cluster-manager
        instance: 192.0.2.1:9160
        node: n1
        severity: warning
      exp_annotations:
        summary: 'The cluster-manager cannot write 3 objects'
        description: 'The API server rejected the writes or did not respond. Find the objects in the cluster-manager log, then check RBAC, CRDs and admission webhooks.'
- name: NoverlayKindMissing
  interval: 30s
  input_series:
  - series: 'noverlay_cluster_manager_kind_missing{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", kind="EgressIP"}'
    values: '0+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayKindMissing, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayKindMissing
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/cluster-manager
        instance: 192.0.2.1:9160
        node: n1
        kind: EgressIP
        severity: warning
      exp_annotations:
        summary: 'The cluster-manager cannot list EgressIP objects'
        description: 'The cluster-manager ignores objects of this kind. Install the CRD, or grant permission to list them.'
- name: NoverlayNodesExcluded
  interval: 30s
  input_series:
  - series: 'noverlay_excluded_nodes{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1"}'
    values: '0+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayNodesExcluded, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayNodesExcluded
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/cluster-manager
        instance: 192.0.2.1:9160
        node: n1
        severity: warning
      exp_annotations:
        summary: '1 nodes are excluded from the managed fabric'
        description: 'Other nodes have no BGP routes to their pods. Read the events on these Nodes for the cause.'
- name: NoverlayNodeSubnetsShort
  interval: 30s
  input_series:
  - series: 'noverlay_node_subnets_allocated{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", network="default", family="IPv4"}'
    values: '230+0x9 231+0x80'
  - series: 'noverlay_node_subnets{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", network="default", family="IPv4"}'
    values: '256+0x9 256+0x80'
  alert_rule_test:
  - {alertname: NoverlayNodeSubnetsShort, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayNodeSubnetsShort
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/cluster-manager
        instance: 192.0.2.1:9160
        node: n1
        network: default
        family: IPv4
        severity: warning
      exp_annotations:
        summary: 'Network default (IPv4) has allocated 231 node subnets, over 90% of its range'
        description: 'When the subnets run out, new nodes cannot run pods on this network. Add a cluster subnet.'
- name: pods are unreachable although no route is missing
  interval: 30s
  input_series:
  - series: 'noverlay_unreachable_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x90'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="north"}'
    values: '1+0x90'
  alert_rule_test:
  - {alertname: NoverlayNodesUnreachable, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayNodesUnreachable
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: critical
      exp_annotations:
        summary: 'Pods on 192.0.2.1:9161 cannot reach 2 node subnets of network default'
        description: 'Pod traffic to these subnets is lost, at least at the pod MTU. Run `noverlay status` for the node at fault and the cause.'
  - {alertname: NoverlayRoutesMissing, eval_time: 20m, exp_alerts: []}
- name: a missing route that loses packets raises each alert once
  interval: 30s
  input_series:
  - series: 'noverlay_unreachable_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 1+0x80'
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="south"}'
    values: '1+0x90'
  alert_rule_test:
  - alertname: NoverlayNodesUnreachable
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: critical
      exp_annotations:
        summary: 'Pods on 192.0.2.1:9161 cannot reach 1 node subnets of network default'
        description: 'Pod traffic to these subnets is lost, at least at the pod MTU. Run `noverlay status` for the node at fault and the cause.'
  - {alertname: NoverlayRoutesMissing, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayRoutesMissing
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9161 has no route to 2 node subnets of network default'
        description: 'Pods cannot reach these subnets, unless adopt mode or the fallback tunnel sends their traffic through Geneve. Run `noverlay status` to find the nodes, then check their BGP sessions.'
- name: the tunnel carries the subnets without a route
  interval: 30s
  input_series:
  - series: 'noverlay_unreachable_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x90'
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="north"}'
    values: '1+0x90'
  alert_rule_test:
  - {alertname: NoverlayNodesUnreachable, eval_time: 20m, exp_alerts: []}
  - alertname: NoverlayRoutesMissing
    eval_time: 20m
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9161 has no route to 2 node subnets of network default'
        description: 'Pods cannot reach these subnets, unless adopt mode or the fallback tunnel sends their traffic through Geneve. Run `noverlay status` to find the nodes, then check their BGP sessions.'
- name: probes overrule missing routes in build mode
  interval: 30s
  input_series:
  - series: 'noverlay_unreachable_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x90'
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="south"}'
    values: '1+0x90'
  alert_rule_test:
  - {alertname: NoverlayNodesUnreachable, eval_time: 20m, exp_alerts: []}
- name: a network without probes falls back to missing routes in build mode
  interval: 30s
  input_series:
  - series: 'noverlay_unreachable_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="red"}'
    values: '0+0x90'
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="south"}'
    values: '1+0x90'
  alert_rule_test:
  - {alertname: NoverlayNodesUnreachable, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayNodesUnreachable
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: critical
      exp_annotations:
        summary: 'Pods on 192.0.2.1:9161 cannot reach 2 node subnets of network default'
        description: 'Pod traffic to these subnets is lost, at least at the pod MTU. Run `noverlay status` for the node at fault and the cause.'
- name: a network without probes is not unreachable in adopt mode
  interval: 30s
  input_series:
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="north"}'
    values: '1+0x90'
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.2:9161", node="n2", database="south"}'
    values: '1+0x90'
  alert_rule_test:
  - {alertname: NoverlayNodesUnreachable, eval_time: 20m, exp_alerts: []}
  - alertname: NoverlayRoutesMissing
    eval_time: 20m
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9161 has no route to 2 node subnets of network default'
        description: 'Pods cannot reach these subnets, unless adopt mode or the fallback tunnel sends their traffic through Geneve. Run `noverlay status` to find the nodes, then check their BGP sessions.'
- name: NoverlayOvnStalled
  interval: 30s
  input_series:
  - series: 'noverlay_ovn_stalled{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", component="controller"}'
    values: '0+0x9 1+0x80'
  - series: 'noverlay_ovn_stalled{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", component="northd"}'
    values: '0+0x90'
  alert_rule_test:
  - {alertname: NoverlayOvnStalled, eval_time: 330s, exp_alerts: []}
  - alertname: NoverlayOvnStalled
    eval_time: 360s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        component: controller
        severity: warning
      exp_annotations:
        summary: 'OVN on 192.0.2.1:9161 applies no changes: ovn-controller is stalled'
        description: 'Existing flows keep forwarding, but route changes and fallbacks take no effect. Check the process on the node, and restart it if it hangs.'
- name: NoverlayNetworkNotBuilt
  interval: 30s
  input_series:
  - series: 'noverlay_network_built{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="blue"}'
    values: '1+0x9 0+0x80'
  alert_rule_test:
  - {alertname: NoverlayNetworkNotBuilt, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayNetworkNotBuilt
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: blue
        severity: warning
      exp_annotations:
        summary: 'Network blue is not configured as declared on 192.0.2.1:9161'
        description: 'The node-agent cannot fully set up the network. Read the Built condition in the NodeRoutes object of the node.'
- name: NoverlayPlanProblems
  interval: 30s
  input_series:
  - series: 'noverlay_plan_problems{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayPlanProblems, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayPlanProblems
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: 'The node-agent on 192.0.2.1:9161 reports 1 network problems'
        description: 'Part of the network configuration is not applied. Check the node-agent log and the NodeRoutes object of the node.'
- name: NoverlayAnnotationsIgnored
  interval: 30s
  input_series:
  - series: 'noverlay_ignored_node_annotations{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayAnnotationsIgnored, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayAnnotationsIgnored
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9161 ignores 1 invalid values in Node annotations'
        description: 'A Node annotation has an invalid subnet or MTU. Find the Node and the value in the node-agent log, and correct it.'
- name: NoverlayDatabaseDown
  interval: 30s
  input_series:
  - series: 'noverlay_ovsdb_session_up{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", database="OVN_Northbound"}'
    values: '1+0x9 0+0x80'
  alert_rule_test:
  - {alertname: NoverlayDatabaseDown, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayDatabaseDown
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        database: OVN_Northbound
        severity: critical
      exp_annotations:
        summary: '192.0.2.1:9161 cannot reach OVSDB database OVN_Northbound'
        description: 'Existing routes remain, but route changes do not reach OVN. Check ovsdb-server on the node and the socket mounts of the node-agent.'
- name: NoverlayImportFailing
  interval: 30s
  input_series:
  - series: 'noverlay_import_retries_total{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", cause="database"}'
    values: '0+2x80'
  alert_rule_test:
  - alertname: NoverlayImportFailing
    eval_time: 1800s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        cause: database
        severity: warning
      exp_annotations:
        summary: 'Route import for network default is failing on 192.0.2.1:9161: database'
        description: 'The node-agent keeps retrying the import. Check its log for the error.'
- name: NoverlayImportInputsStale
  interval: 30s
  input_series:
  - series: 'noverlay_import_inputs_stale{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayImportInputsStale, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayImportInputsStale
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: warning
      exp_annotations:
        summary: 'Route import for network default on 192.0.2.1:9161 uses stale data'
        description: 'The node-agent cannot read its Node or the external bridge. Check /readyz and the log.'
- name: NoverlayRoutesRetained
  interval: 30s
  input_series:
  - series: 'noverlay_retained_destinations{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 40+0x80'
  alert_rule_test:
  - {alertname: NoverlayRoutesRetained, eval_time: 300s, exp_alerts: []}
  - alertname: NoverlayRoutesRetained
    eval_time: 330s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9161 retains 40 withdrawn routes of network default'
        description: 'FRR is down or restarting, or many routes were withdrawn together. The retained routes will expire. Check FRR and its BGP sessions.'
- name: NoverlayRoutesOverLimit
  interval: 30s
  input_series:
  - series: 'noverlay_skipped_destinations{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", reason="over_limit"}'
    values: '0+0x9 7+0x80'
  alert_rule_test:
  - {alertname: NoverlayRoutesOverLimit, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayRoutesOverLimit
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        reason: over_limit
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9161 skips 7 routes of network default over the import limit'
        description: 'The network exceeds [limits] max-imported-routes. Raise the limit, or advertise fewer routes to the nodes.'
- name: NoverlayForeignRoutes
  interval: 30s
  input_series:
  - series: 'noverlay_foreign_imported_routes{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
  alert_rule_test:
  - {alertname: NoverlayForeignRoutes, eval_time: 870s, exp_alerts: []}
  - alertname: NoverlayForeignRoutes
    eval_time: 900s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: warning
      exp_annotations:
        summary: 'Another controller imported 2 routes of network default on 192.0.2.1:9161'
        description: 'OVN-Kubernetes also imports routes into this gateway router. Turn off its route advertisements, or stop noverlay.'
- name: a session that is lost at 286 s alerts before graceful restart expires at 406 s
  interval: 15s
  input_series:
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Idle"}'
    values: '0+0x19 1 0+0x40'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Active"}'
    values: '0+0x20 1+0x40'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Established"}'
    values: '2+0x19 1+0x41'
  alert_rule_test:
  - {alertname: NoverlayBgpSessionsDown, eval_time: 330s, exp_alerts: []}
  - alertname: NoverlayBgpSessionsDown
    eval_time: 360s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/frr-agent
        instance: 192.0.2.1:9162
        node: n1
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9162 has 1 BGP sessions down'
        description: 'Graceful restart keeps their routes for at most 120 s. Find the peers with `noverlay status` or in BGPSessionStates, then check the peers and TCP port 179.'
- name: an FRR restart that takes 30 s does not alert
  interval: 15s
  input_series:
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Active"}'
    values: '0+0x19 1 1 0+0x40'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Established"}'
    values: '2+0x19 1 1 2+0x40'
  alert_rule_test:
  - {alertname: NoverlayBgpSessionsDown, eval_time: 330s, exp_alerts: []}
  - {alertname: NoverlayBgpSessionsDown, eval_time: 360s, exp_alerts: []}
- name: NoverlayBfdDown
  interval: 30s
  input_series:
  - series: 'noverlay_bfd_down_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '0+0x9 2+0x80'
  alert_rule_test:
  - {alertname: NoverlayBfdDown, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayBfdDown
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/frr-agent
        instance: 192.0.2.1:9162
        node: n1
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9162 has 2 BGP sessions whose BFD is down'
        description: 'If such a peer fails, its routes stay until graceful restart expires. Check bfdd on both ends, and UDP port 3784 between them.'
- name: NoverlayFrrOutOfSync
  interval: 30s
  input_series:
  - series: 'noverlay_frr_out_of_sync_seconds{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '3+0x9 90+0x80'
  alert_rule_test:
  - {alertname: NoverlayFrrOutOfSync, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayFrrOutOfSync
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/frr-agent
        instance: 192.0.2.1:9162
        node: n1
        severity: warning
      exp_annotations:
        summary: 'FRR on 192.0.2.1:9162 has been out of sync for 90 s'
        description: 'A reload failed, FRRConfigurations conflict, or BFD is configured but bfdd is not running. Check the FRRNodeState and the frr-agent log.'
- name: NoverlayFrrMergeConflicts
  interval: 30s
  input_series:
  - series: 'noverlay_frr_merge_conflicts{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '0+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayFrrMergeConflicts, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayFrrMergeConflicts
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/frr-agent
        instance: 192.0.2.1:9162
        node: n1
        severity: warning
      exp_annotations:
        summary: 'FRRConfigurations for 192.0.2.1:9162 have 1 conflicts'
        description: 'The FRRConfigurations of the node cannot be merged. Correct the objects and fields that its FRRNodeState lists.'
- name: NoverlayFrrChangedByOthers
  interval: 30s
  input_series:
  - series: 'noverlay_frr_drift_corrections_total{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '0+1x80'
  alert_rule_test:
  - alertname: NoverlayFrrChangedByOthers
    eval_time: 1800s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/frr-agent
        instance: 192.0.2.1:9162
        node: n1
        severity: warning
      exp_annotations:
        summary: 'The FRR configuration on 192.0.2.1:9162 keeps being changed outside noverlay'
        description: 'frr-agent reverts each change. Find and stop the vtysh user or the other controller on the node.'
- name: NoverlayPathsFailing
  interval: 30s
  input_series:
  - series: 'noverlay_path_failures{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", path="host", cause="NoReply"}'
    values: '_x10 2+0x80'
  - series: 'noverlay_path_failures{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", path="direct", cause="DirectPathFiltered"}'
    values: '3+0x90'
  alert_rule_test:
  - {alertname: NoverlayPathsFailing, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayPathsFailing
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        path: host
        cause: NoReply
        severity: warning
      exp_annotations:
        summary: 'The host path from 192.0.2.1:9161 to 2 pod subnets of network default fails: NoReply'
        description: 'Pod traffic to these subnets is lost, unless adopt mode or the fallback tunnel gives it another path. Run `noverlay status` for the nodes and what to check.'
- name: NoverlayPathMtuNarrow
  interval: 30s
  input_series:
  - series: 'noverlay_path_mtu_bytes{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", peer="192.0.2.3", family="IPv4"}'
    values: '_x10 1450+0x80'
  alert_rule_test:
  - {alertname: NoverlayPathMtuNarrow, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayPathMtuNarrow
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        peer: 192.0.2.3
        family: IPv4
        severity: warning
      exp_annotations:
        summary: 'The path MTU from 192.0.2.1:9161 to 192.0.2.3 is 1450 bytes, too small for pod traffic'
        description: 'Large packets are dropped silently. Raise the underlay MTU, or lower the pod MTU and [default] mtu.'
- name: what is smaller than what alerts are for raises none
  interval: 30s
  input_series:
  - series: 'noverlay_import_retries_total{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", cause="database"}'
    values: '0+1x80'
  - series: 'noverlay_frr_drift_corrections_total{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '0x9 1 2 3 3x60'
  - series: 'noverlay_frr_out_of_sync_seconds{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1"}'
    values: '60+0x80'
  - series: 'noverlay_skipped_destinations{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", reason="own_subnet"}'
    values: '7+0x80'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Active"}'
    values: '0+0x80'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Established"}'
    values: '5+0x80'
  - series: 'up{job="somebody-elses"}'
    values: '0+0x80'
  alert_rule_test:
  - {alertname: NoverlayImportFailing, eval_time: 30m, exp_alerts: []}
  - {alertname: NoverlayFrrChangedByOthers, eval_time: 8m, exp_alerts: []}
  - {alertname: NoverlayFrrChangedByOthers, eval_time: 12m, exp_alerts: []}
  - {alertname: NoverlayFrrOutOfSync, eval_time: 30m, exp_alerts: []}
  - {alertname: NoverlayRoutesOverLimit, eval_time: 30m, exp_alerts: []}
  - {alertname: NoverlayBgpSessionsDown, eval_time: 30m, exp_alerts: []}
  - {alertname: NoverlayDaemonDown, eval_time: 30m, exp_alerts: []}
- name: NoverlayPodAddressesExhausted
  interval: 30s
  input_series:
  - series: 'noverlay_pod_addresses_available{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '1+0x9 0+0x19 1+0x9'
  alert_rule_test:
  - {alertname: NoverlayPodAddressesExhausted, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayPodAddressesExhausted
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        network: default
        severity: warning
      exp_annotations:
        summary: 'Network default has no free pod address on 192.0.2.1:9161'
        description: 'New pods of this network cannot start on the node. Move or delete pods, and keep maxPods of the kubelet within the size of the node subnet.'
  - {alertname: NoverlayPodAddressesExhausted, eval_time: 900s, exp_alerts: []}
- name: NoverlayCniRequestsFailing
  interval: 30s
  input_series:
  - series: 'noverlay_cni_requests_failing{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x9 1+0x19 0+0x9'
  alert_rule_test:
  - {alertname: NoverlayCniRequestsFailing, eval_time: 450s, exp_alerts: []}
  - alertname: NoverlayCniRequestsFailing
    eval_time: 480s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: 'CNI requests keep failing on 192.0.2.1:9161'
        description: 'New pods cannot start on the node. Run `noverlay status` for the error, and read the events of the pending pods.'
  - {alertname: NoverlayCniRequestsFailing, eval_time: 900s, exp_alerts: []}
- name: NoverlayEgressIpLosesTraffic
  interval: 30s
  input_series:
  - series: 'noverlay_egress_ip_problem{job="noverlay-system/cluster-manager", instance="192.0.2.1:9160", node="n1", name="shop", address="192.0.2.9", reason="EgressIpNotServed"}'
    values: '_x10 1+0x19 stale'
  alert_rule_test:
  - {alertname: NoverlayEgressIpLosesTraffic, eval_time: 450s, exp_alerts: []}
  - alertname: NoverlayEgressIpLosesTraffic
    eval_time: 480s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/cluster-manager
        instance: 192.0.2.1:9160
        node: n1
        name: shop
        address: 192.0.2.9
        reason: EgressIpNotServed
        severity: warning
      exp_annotations:
        summary: 'EgressIP shop loses traffic: EgressIpNotServed 192.0.2.9'
        description: 'External connections of the selected pods may fail. Run `noverlay status` for the cause.'
  - {alertname: NoverlayEgressIpLosesTraffic, eval_time: 900s, exp_alerts: []}
- name: NoverlayEvpnNetworkFailing
  interval: 30s
  input_series:
  - series: 'noverlay_evpn_networks_failing{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x9 1+0x19 0+0x9'
  alert_rule_test:
  - {alertname: NoverlayEvpnNetworkFailing, eval_time: 450s, exp_alerts: []}
  - alertname: NoverlayEvpnNetworkFailing
    eval_time: 480s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: 'An EVPN network fails on 192.0.2.1:9161'
        description: 'Its pods may not reach other nodes or external hosts. Run `noverlay status` for the cause.'
  - {alertname: NoverlayEvpnNetworkFailing, eval_time: 900s, exp_alerts: []}
- name: NoverlayWireGuardIncomplete
  interval: 1m
  input_series:
  - series: 'noverlay_wireguard_step{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x39 1+0x39 3+0x39'
  alert_rule_test:
  - {alertname: NoverlayWireGuardIncomplete, eval_time: 4140s, exp_alerts: []}
  - alertname: NoverlayWireGuardIncomplete
    eval_time: 4200s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9161 is stuck between the steps of encryption'
        description: 'Pod traffic may be in clear text. `noverlay status` names the nodes that it waits for.'
  - {alertname: NoverlayWireGuardIncomplete, eval_time: 7000s, exp_alerts: []}
- name: NoverlayWireGuardFailing
  interval: 30s
  input_series:
  - series: 'noverlay_wireguard_peers_failing{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x9 1+0x19 0+0x9'
  alert_rule_test:
  - {alertname: NoverlayWireGuardFailing, eval_time: 450s, exp_alerts: []}
  - alertname: NoverlayWireGuardFailing
    eval_time: 480s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: 'WireGuard carries nothing from 192.0.2.1:9161 to some nodes'
        description: 'Pod traffic to those nodes is dropped. Run `noverlay status` for the cause.'
  - {alertname: NoverlayWireGuardFailing, eval_time: 900s, exp_alerts: []}
- name: NoverlayHostClientRulesMissing
  interval: 30s
  input_series:
  - series: 'noverlay_host_client_rules_missing{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1"}'
    values: '0+0x9 1+0x19 0+0x9'
  alert_rule_test:
  - {alertname: NoverlayHostClientRulesMissing, eval_time: 450s, exp_alerts: []}
  - alertname: NoverlayHostClientRulesMissing
    eval_time: 480s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        severity: warning
      exp_annotations:
        summary: 'The table noverlay-host-clients is missing on 192.0.2.1:9161'
        description: 'The kubelet cannot probe pods on user-defined networks. Install nft on the host, and start such a pod on the node.'
  - {alertname: NoverlayHostClientRulesMissing, eval_time: 900s, exp_alerts: []}
- name: NoverlayHostFault
  interval: 30s
  input_series:
  - series: 'noverlay_host_fault{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", reason="PodsNotAttached"}'
    values: '0+0x9 1+0x19 0+0x9'
  alert_rule_test:
  - {alertname: NoverlayHostFault, eval_time: 450s, exp_alerts: []}
  - alertname: NoverlayHostFault
    eval_time: 480s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        reason: PodsNotAttached
        severity: critical
      exp_annotations:
        summary: 'PodsNotAttached on 192.0.2.1:9161'
        description: 'Pods may lose traffic or bypass their policies. Run `noverlay status` for the affected pods and the commands that repair the host.'
  - {alertname: NoverlayHostFault, eval_time: 900s, exp_alerts: []}
- name: NoverlayServicesNotProgrammed
  interval: 30s
  input_series:
  - series: 'noverlay_ready{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", condition="services"}'
    values: '1+0x9 0+0x19 1+0x9'
  - series: 'noverlay_ready{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", condition="node-ports"}'
    values: '1+0x9 0+0x19 1+0x9'
  - series: 'noverlay_ready{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", condition="import"}'
    values: '0+0x39'
  alert_rule_test:
  - {alertname: NoverlayServicesNotProgrammed, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayServicesNotProgrammed
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        condition: services
        severity: critical
      exp_annotations:
        summary: 'Services are not programmed on 192.0.2.1:9161: services'
        description: 'Changes to Services and endpoints take no effect on the node. Run `noverlay status` for the error, then check OVN, Open vSwitch, nftables and RBAC.'
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        condition: node-ports
        severity: critical
      exp_annotations:
        summary: 'Services are not programmed on 192.0.2.1:9161: node-ports'
        description: 'Changes to Services and endpoints take no effect on the node. Run `noverlay status` for the error, then check OVN, Open vSwitch, nftables and RBAC.'
  - {alertname: NoverlayServicesNotProgrammed, eval_time: 900s, exp_alerts: []}
- name: NoverlayNetworkPoliciesNotProgrammed
  interval: 30s
  input_series:
  - series: 'noverlay_ready{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", condition="network-policy"}'
    values: '1+0x9 0+0x19 1+0x9'
  - series: 'noverlay_ready{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", condition="import"}'
    values: '0+0x39'
  alert_rule_test:
  - {alertname: NoverlayNetworkPoliciesNotProgrammed, eval_time: 570s, exp_alerts: []}
  - alertname: NoverlayNetworkPoliciesNotProgrammed
    eval_time: 600s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/node-agent
        instance: 192.0.2.1:9161
        node: n1
        condition: network-policy
        severity: critical
      exp_annotations:
        summary: 'NetworkPolicies are not programmed on 192.0.2.1:9161'
        description: 'The node enforces outdated policies, and new pods may not start. Run `noverlay status` for the error, then check the Northbound database and RBAC.'
  - {alertname: NoverlayNetworkPoliciesNotProgrammed, eval_time: 900s, exp_alerts: []}
- name: a fault that is younger than NoverlayImportFailing allows
  interval: 30s
  input_series:
  - series: 'noverlay_import_retries_total{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default", cause="database"}'
    values: '0+0x20 2+2x80'
  alert_rule_test:
  - {alertname: NoverlayImportFailing, eval_time: 16m, exp_alerts: []}
- name: no cluster-manager has been seen at all
  interval: 30s
  input_series:
  - series: 'up{job="noverlay-system/node-agent"}'
    values: '1+0x90'
  alert_rule_test:
  - alertname: NoverlayNoLeader
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        severity: critical
      exp_annotations:
        summary: 'No cluster-manager is the leader'
        description: 'Existing FRRConfigurations remain, but nothing is validated or generated. Check the replica logs and the Lease noverlay-cluster-manager. Also fires if Prometheus has no targets in noverlay-system.'
- name: rules that record
  interval: 30s
  input_series:
  - series: 'noverlay_missing_node_subnets{node="n1", network="default"}'
    values: '1+0x40'
  - series: 'noverlay_missing_node_subnets{node="n2", network="default"}'
    values: '2+0x40'
  - series: 'noverlay_programmed_routes{node="n1", network="red"}'
    values: '4+0x40'
  - series: 'noverlay_programmed_routes{node="n2", network="red"}'
    values: '5+0x40'
  - series: 'noverlay_bgp_sessions{node="n1", state="Established"}'
    values: '6+0x40'
  - series: 'noverlay_bgp_sessions{node="n2", state="Established"}'
    values: '1+0x40'
  - series: 'noverlay_import_duration_seconds_bucket{node="n1", network="default", le="0.1"}'
    values: '0+10x40'
  - series: 'noverlay_import_duration_seconds_bucket{node="n1", network="default", le="1"}'
    values: '0+10x40'
  - series: 'noverlay_import_duration_seconds_bucket{node="n1", network="default", le="+Inf"}'
    values: '0+10x40'
  promql_expr_test:
  - expr: noverlay:missing_node_subnets:sum
    eval_time: 10m
    exp_samples: [{labels: 'noverlay:missing_node_subnets:sum{network="default"}', value: 3}]
  - expr: noverlay:programmed_routes:sum
    eval_time: 10m
    exp_samples: [{labels: 'noverlay:programmed_routes:sum{network="red"}', value: 9}]
  - expr: noverlay:bgp_sessions:sum
    eval_time: 10m
    exp_samples: [{labels: 'noverlay:bgp_sessions:sum{state="Established"}', value: 7}]
  - expr: noverlay:import_duration_seconds:p99
    eval_time: 10m
    exp_samples: [{labels: 'noverlay:import_duration_seconds:p99{network="default"}', value: 0.099}]
