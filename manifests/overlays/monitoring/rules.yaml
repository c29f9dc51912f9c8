# For promtool: what is below `spec` alone is a file of rules. Each alert has a test in rules.test.yaml and a row in docs/monitoring.md.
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
        summary: '{{ $labels.job }} on {{ $labels.instance }} does not answer'
        description: 'What was written into OVN, the kernel and FRR goes on as it is; changes are not followed. See the pod''s state and log; with [metrics] secure Prometheus has to be let in (overlay monitoring-secure).'
    - alert: NoverlayNotReady
      expr: 'noverlay_ready == 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.job }} on {{ $labels.instance }} is not ready: {{ $labels.condition }}'
        description: 'The daemon runs and cannot do its work; its log says why once. See /readyz and `noverlay status`.'
    - alert: NoverlayApiServerUnreachable
      expr: 'noverlay_api_watches_broken > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.job }} on {{ $labels.instance }}: {{ $value }} watches of the API server are broken'
        description: 'Forwarding, BGP and routes go on; changes of objects are not followed, and reports about the node are old. See the API server, the way to it, and the daemon''s log.'
    - alert: NoverlayNoLeader
      expr: '(sum(noverlay_cluster_manager_leader) or vector(0)) == 0'
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: 'No cluster-manager leads'
        description: 'No object is validated, no FRRConfiguration generated; what is generated stays. See both replicas'' logs and Lease noverlay-cluster-manager. It is also raised where Prometheus has no targets in noverlay-system.'
    - alert: NoverlayConfigurationRefused
      expr: 'noverlay_configuration_refused > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.job }} on {{ $labels.instance }} does not work by {{ $value }} statements of its configuration'
        description: 'The file was changed to something that is wrong, or that cannot change while the daemon runs. Its log names section, key and value.'
    - alert: NoverlayProblems
      expr: 'noverlay_cluster_manager_problems > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $value }} problems of {{ $labels.kind }}: {{ $labels.reason }}'
        description: 'The condition or event of that reason on the object says what is wrong.'
    - alert: NoverlayObjectsRefused
      expr: 'noverlay_cluster_manager_refused_objects > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'The API server refuses or does not answer {{ $value }} writes'
        description: 'A right, a definition or an admission webhook stands in the way; the cluster-manager''s log names each object.'
    - alert: NoverlayKindMissing
      expr: 'noverlay_cluster_manager_kind_missing == 1'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: 'The API server does not have, or does not show, {{ $labels.kind }}'
        description: 'Objects of that kind count as none. Install the definition, or give the cluster-manager the right to list them.'
    - alert: NoverlayNodesExcluded
      expr: 'noverlay_excluded_nodes > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $value }} nodes are left out of the managed fabric'
        description: 'Their pods are reached by nobody whose network is without an overlay. Events on these Nodes say why.'
    - alert: NoverlayNodeSubnetsShort
      expr: 'noverlay_node_subnets_allocated > 0.9 * noverlay_node_subnets'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.network }} ({{ $labels.family }}) has {{ $value }} node subnets given out, more than nine of ten'
        description: 'Nodes that join when none is left get none, and no pods of the network. Add a cluster subnet.'
    - alert: NoverlayNodesUnreachable
      expr: 'noverlay_missing_node_subnets > 0'
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: '{{ $labels.instance }}: {{ $value }} subnets of other nodes have no route ({{ $labels.network }})'
        description: 'Pods of this node do not reach pods of these nodes (with topology = adopt they take the tunnels). `noverlay status` names node and subnet; see sessions and routes there.'
    - alert: NoverlayNetworkNotBuilt
      expr: 'noverlay_network_built == 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.network }} is not built as declared on {{ $labels.instance }}'
        description: 'Condition Built in NodeRoutes of the node says why.'
    - alert: NoverlayPlanProblems
      expr: 'noverlay_plan_problems > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} has {{ $value }} problems in its plan'
        description: 'Part of the node''s networks is left as it was; the node-agent''s log and NodeRoutes name each.'
    - alert: NoverlayAnnotationsIgnored
      expr: 'noverlay_ignored_node_annotations > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} ignores {{ $value }} values in Nodes'' annotations'
        description: 'Somebody writes what cannot be right; the node-agent''s log names Node and value.'
    - alert: NoverlayDatabaseDown
      expr: 'noverlay_ovsdb_session_up == 0'
      for: 2m
      labels: {severity: critical}
      annotations:
        summary: '{{ $labels.instance }} does not reach OVSDB {{ $labels.database }}'
        description: 'Pods keep what they have; routes are not followed. See ovsdb-server on the node and the node-agent''s sockets.'
    - alert: NoverlayImportFailing
      expr: 'increase(noverlay_import_retries_total[5m]) > 10'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'Routes of {{ $labels.network }} are not imported on {{ $labels.instance }}: {{ $labels.cause }}'
        description: 'Passes fail and are tried again; the node-agent''s log has the error.'
    - alert: NoverlayImportInputsStale
      expr: 'noverlay_import_inputs_stale == 1'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} imports {{ $labels.network }} by what it knew last of its own Node and bridge'
        description: 'Its own Node or the bridge cannot be read. See /readyz and the node-agent''s log.'
    - alert: NoverlayRoutesRetained
      expr: 'noverlay_retained_destinations > 0'
      for: 30s
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} retains {{ $value }} routes of {{ $labels.network }} that its FRR does not have'
        description: 'FRR is gone or restarts, or too many routes went at once; they go when their time is over. See FRR and the sessions.'
    - alert: NoverlayRoutesOverLimit
      expr: 'noverlay_skipped_destinations{reason="over_limit"} > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }} leaves out {{ $value }} routes of {{ $labels.network }}: over [limits] max-imported-routes'
        description: 'Raise the limit, or announce fewer routes to the nodes.'
    - alert: NoverlayForeignRoutes
      expr: 'noverlay_foreign_imported_routes > 0'
      for: 10m
      labels: {severity: warning}
      annotations:
        summary: '{{ $value }} imported routes of {{ $labels.network }} on {{ $labels.instance }} are another writer''s'
        description: 'OVN-Kubernetes'' own route import is at work on the same gateway router: turn one of the two off.'
    - alert: NoverlayBgpSessionsDown
      expr: 'sum by (job, instance, node) (noverlay_bgp_sessions{state!="Established"}) > 0'
      for: 2m
      labels: {severity: warning}
      annotations:
        summary: '{{ $labels.instance }}: {{ $value }} BGP sessions are not established'
        description: '`noverlay status` and BGPSessionStates name peer and state.'
    - alert: NoverlayFrrOutOfSync
      expr: 'noverlay_frr_out_of_sync_seconds > 60'
      for: 2m
      labels: {severity: warning}
      annotations:
        summary: 'FRR on {{ $labels.instance }} has not run what its objects say for {{ $value }} s'
        description: 'The reload fails, objects do not merge, or bfdd does not run although sessions are to be watched by BFD: see FRRNodeState of the node and the frr-agent''s log.'
    - alert: NoverlayFrrMergeConflicts
      expr: 'noverlay_frr_merge_conflicts > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: '{{ $value }} conflicts between FRRConfigurations of {{ $labels.instance }}'
        description: 'FRRNodeState of the node names objects and fields.'
    - alert: NoverlayFrrChangedByOthers
      expr: 'increase(noverlay_frr_drift_corrections_total[15m]) > 3'
      for: 0s
      labels: {severity: warning}
      annotations:
        summary: 'Somebody keeps changing FRR on {{ $labels.instance }}'
        description: 'It is put back each time. Find who runs vtysh or another controller on the node.'
    - alert: NoverlayPathMtuNarrow
      expr: 'noverlay_path_mtu_bytes > 0'
      for: 5m
      labels: {severity: warning}
      annotations:
        summary: 'Packets to {{ $labels.peer }} from {{ $labels.instance }} may have {{ $value }} bytes, fewer than pods send'
        description: 'Large packets are lost without an answer. Raise the MTU of the way, or lower [default] mtu.'
