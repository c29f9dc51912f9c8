# Each alert: silent while all is well, silent while its fault is younger than it allows or smaller than what it is for, and raised
# after that; and what the recording rules record.
# rules.yml is what is below `spec` of rules.yaml.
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
  alert_rule_test:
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
        summary: 'noverlay-system/node-agent on 192.0.2.1:9161 does not answer'
        description: 'What was written into OVN, the kernel and FRR goes on as it is; changes are not followed. See the pod''s state and log; with [metrics] secure Prometheus has to be let in (overlay monitoring-secure).'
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
        description: 'The daemon runs and cannot do its work; its log says why once. See /readyz and `noverlay status`.'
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
        summary: 'noverlay-system/node-agent on 192.0.2.1:9161: 3 watches of the API server are broken'
        description: 'Forwarding, BGP and routes go on; changes of objects are not followed, and reports about the node are old. See the API server, the way to it, and the daemon''s log.'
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
        summary: 'No cluster-manager leads'
        description: 'No object is validated, no FRRConfiguration generated; what is generated stays. See both replicas'' logs and Lease noverlay-cluster-manager. It is also raised where Prometheus has no targets in noverlay-system.'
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
        summary: 'noverlay-system/cluster-manager on 192.0.2.1:9160 does not work by 2 statements of its configuration'
        description: 'The file was changed to something that is wrong, or that cannot change while the daemon runs. Its log names section, key and value.'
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
        summary: '1 problems of Node: NoInternalIP'
        description: 'The condition or event of that reason on the object says what is wrong.'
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
        summary: 'The API server refuses or does not answer 3 writes'
        description: 'A right, a definition or an admission webhook stands in the way; the cluster-manager''s log names each object.'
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
        summary: 'The API server does not have, or does not show, EgressIP'
        description: 'Objects of that kind count as none. Install the definition, or give the cluster-manager the right to list them.'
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
        summary: '1 nodes are left out of the managed fabric'
        description: 'Their pods are reached by nobody whose network is without an overlay. Events on these Nodes say why.'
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
        summary: 'default (IPv4) has 231 node subnets given out, more than nine of ten'
        description: 'Nodes that join when none is left get none, and no pods of the network. Add a cluster subnet.'
- name: NoverlayNodesUnreachable
  interval: 30s
  input_series:
  - series: 'noverlay_missing_node_subnets{job="noverlay-system/node-agent", instance="192.0.2.1:9161", node="n1", network="default"}'
    values: '0+0x9 2+0x80'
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
        summary: '192.0.2.1:9161: 2 subnets of other nodes have no route (default)'
        description: 'Pods of this node do not reach pods of these nodes (with topology = adopt they take the tunnels). `noverlay status` names node and subnet; see sessions and routes there.'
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
        summary: 'blue is not built as declared on 192.0.2.1:9161'
        description: 'Condition Built in NodeRoutes of the node says why.'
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
        summary: '192.0.2.1:9161 has 1 problems in its plan'
        description: 'Part of the node''s networks is left as it was; the node-agent''s log and NodeRoutes name each.'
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
        summary: '192.0.2.1:9161 ignores 1 values in Nodes'' annotations'
        description: 'Somebody writes what cannot be right; the node-agent''s log names Node and value.'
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
        summary: '192.0.2.1:9161 does not reach OVSDB OVN_Northbound'
        description: 'Pods keep what they have; routes are not followed. See ovsdb-server on the node and the node-agent''s sockets.'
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
        summary: 'Routes of default are not imported on 192.0.2.1:9161: database'
        description: 'Passes fail and are tried again; the node-agent''s log has the error.'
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
        summary: '192.0.2.1:9161 imports default by what it knew last of its own Node and bridge'
        description: 'Its own Node or the bridge cannot be read. See /readyz and the node-agent''s log.'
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
        summary: '192.0.2.1:9161 retains 40 routes of default that its FRR does not have'
        description: 'FRR is gone or restarts, or too many routes went at once; they go when their time is over. See FRR and the sessions.'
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
        summary: '192.0.2.1:9161 leaves out 7 routes of default: over [limits] max-imported-routes'
        description: 'Raise the limit, or announce fewer routes to the nodes.'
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
        summary: '2 imported routes of default on 192.0.2.1:9161 are another writer''s'
        description: 'OVN-Kubernetes'' own route import is at work on the same gateway router: turn one of the two off.'
- name: NoverlayBgpSessionsDown
  interval: 30s
  input_series:
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Idle"}'
    values: '0+0x9 0+0x80'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Active"}'
    values: '0+0x9 1+0x80'
  - series: 'noverlay_bgp_sessions{job="noverlay-system/frr-agent", instance="192.0.2.1:9162", node="n1", state="Established"}'
    values: '2+0x9 1+0x80'
  alert_rule_test:
  - {alertname: NoverlayBgpSessionsDown, eval_time: 390s, exp_alerts: []}
  - alertname: NoverlayBgpSessionsDown
    eval_time: 420s
    exp_alerts:
    - exp_labels:
        job: noverlay-system/frr-agent
        instance: 192.0.2.1:9162
        node: n1
        severity: warning
      exp_annotations:
        summary: '192.0.2.1:9162: 1 BGP sessions are not established'
        description: '`noverlay status` and BGPSessionStates name peer and state.'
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
        summary: 'FRR on 192.0.2.1:9162 has not run what its objects say for 90 s'
        description: 'The reload fails, objects do not merge, or bfdd does not run although sessions are to be watched by BFD: see FRRNodeState of the node and the frr-agent''s log.'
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
        summary: '1 conflicts between FRRConfigurations of 192.0.2.1:9162'
        description: 'FRRNodeState of the node names objects and fields.'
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
        summary: 'Somebody keeps changing FRR on 192.0.2.1:9162'
        description: 'It is put back each time. Find who runs vtysh or another controller on the node.'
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
        summary: 'Packets to 192.0.2.3 from 192.0.2.1:9161 may have 1450 bytes, fewer than pods send'
        description: 'Large packets are lost without an answer. Raise the MTU of the way, or lower [default] mtu.'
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
        summary: 'No cluster-manager leads'
        description: 'No object is validated, no FRRConfiguration generated; what is generated stays. See both replicas'' logs and Lease noverlay-cluster-manager. It is also raised where Prometheus has no targets in noverlay-system.'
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
