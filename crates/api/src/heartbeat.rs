//! The Leases by which each node's agents show that their reports are current.
//! In: a Lease and the time, or the number of nodes. Out: names, the Lease's age, the renewal interval.
//! Invariant: the age does not depend on the node's clock if the API server recorded the write.
//! Not here: renewing a Lease (`kube-edge`), the cluster-manager's leader Lease.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::jiff::Timestamp;

/// The namespace of the Leases.
pub const NAMESPACE: &str = "noverlay-system";
/// The label that names the daemon.
pub const DAEMON_LABEL: &str = "app.kubernetes.io/name";
/// A value of [`DAEMON_LABEL`].
pub const NODE_AGENT: &str = "node-agent";
/// A value of [`DAEMON_LABEL`].
pub const FRR_AGENT: &str = "frr-agent";
/// Selects the heartbeats of both daemons, and no other Lease.
pub const SELECTOR: &str = "app.kubernetes.io/name in (node-agent,frr-agent)";

const SHORTEST_INTERVAL: Duration = Duration::from_secs(3);
/// With two daemons on each node, this many nodes cause 100 writes.
const NODES_PER_SECOND: usize = 50;
/// The interval of a kubelet's Lease. Only small clusters renew more often.
const KUBELET_SECONDS: usize = 10;
/// Such clusters cause at most 20 writes a second.
const SMALL_NODES_PER_SECOND: usize = 10;

/// The name of a daemon's Lease on a node.
#[must_use]
pub fn name(daemon: &str, node: &str) -> String {
    format!("{daemon}-{node}")
}

/// The daemon and the node of a heartbeat, or `None` for any other Lease.
#[must_use]
pub fn holder(lease: &Lease) -> Option<(&str, &str)> {
    let daemon = lease.metadata.labels.as_ref()?.get(DAEMON_LABEL)?.as_str();
    let node = lease.spec.as_ref()?.holder_identity.as_deref()?;
    let is_heartbeat = [NODE_AGENT, FRR_AGENT].contains(&daemon)
        && lease.metadata.name.as_ref() == Some(&name(daemon, node));
    is_heartbeat.then_some((daemon, node))
}

/// The time between renewals in a cluster with this many nodes.
#[must_use]
pub fn interval(nodes: usize) -> Duration {
    let small = nodes.div_ceil(SMALL_NODES_PER_SECOND).min(KUBELET_SECONDS);
    let seconds = u64::try_from(nodes.div_ceil(NODES_PER_SECOND).max(small)).unwrap_or(u64::MAX);
    Duration::from_secs(seconds).max(SHORTEST_INTERVAL)
}

/// How long the other nodes treat a new node's missing routes and failed probes as routine.
pub const JOINING: Duration = Duration::from_secs(180);

/// How long a routine change of a NodeRoutes report may wait in a cluster with this many nodes. It is zero below 50.
#[must_use]
pub fn report_period(nodes: usize) -> Duration {
    Duration::from_secs(u64::try_from(nodes / NODES_PER_SECOND).unwrap_or(0))
}

/// The lease duration for a renewal interval: one renewal may be lost, and the next one late.
#[must_use]
pub fn duration_for(interval: Duration) -> Duration {
    interval.saturating_mul(3)
}

/// The time of the last renewal: by the API server's clock (whole seconds) if it is recorded, otherwise by the node's.
#[must_use]
pub fn renewed(lease: &Lease) -> Option<Timestamp> {
    let entries = lease.metadata.managed_fields.iter().flatten();
    let renewals = entries.filter(|entry| {
        let fields = entry.fields_v1.as_ref();
        fields.is_some_and(|fields| fields.0.pointer("/f:spec/f:renewTime").is_some())
    });
    let recorded = renewals.filter_map(|entry| Some(entry.time.as_ref()?.0));
    let claimed = || Some(lease.spec.as_ref()?.renew_time.as_ref()?.0);
    recorded.max().or_else(claimed)
}

/// The time since the last renewal, or `None` if there was none. A renewal after `now` has age zero.
#[must_use]
pub fn age(lease: &Lease, now: Timestamp) -> Option<Duration> {
    let age = now.duration_since(renewed(lease)?);
    Some(Duration::try_from(age).unwrap_or_default())
}

/// The age above which the Lease is stale.
#[must_use]
pub fn duration(lease: &Lease) -> Duration {
    let seconds = lease.spec.as_ref().and_then(|s| s.lease_duration_seconds);
    let seconds = seconds.and_then(|seconds| u64::try_from(seconds).ok());
    seconds.map_or(duration_for(SHORTEST_INTERVAL), Duration::from_secs)
}

/// Whether the Lease is older than its duration.
#[must_use]
pub fn is_stale(lease: &Lease, now: Timestamp) -> bool {
    age(lease, now).is_some_and(|age| age > duration(lease))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn lease(name: &str, managed_fields: &Value) -> Lease {
        serde_json::from_value(json!({
            "metadata": {"name": name, "labels": {DAEMON_LABEL: NODE_AGENT}, "managedFields": managed_fields},
            "spec": {"holderIdentity": "n1", "leaseDurationSeconds": 9, "renewTime": "2026-01-01T01:00:00.000000Z"},
        }))
        .unwrap()
    }

    fn at(time: &str) -> Timestamp {
        format!("2026-01-01T{time}Z").parse().unwrap()
    }

    #[test]
    fn age_uses_the_api_servers_record_of_the_renewal() {
        let entries = json!([
            {"time": "2026-01-01T00:00:00Z", "fieldsV1": {"f:spec": {"f:renewTime": {}}}},
            {"time": "2026-01-01T00:00:08Z", "fieldsV1": {"f:metadata": {"f:labels": {}}}},
        ]);
        let lease = lease("node-agent-n1", &entries);
        assert_eq!(age(&lease, at("00:00:09")), Some(Duration::from_secs(9)));
        assert!(!is_stale(&lease, at("00:00:09")));
        assert!(is_stale(&lease, at("00:00:10")));
    }

    #[test]
    fn age_falls_back_to_the_renew_time_and_is_never_negative() {
        let lease = lease("node-agent-n1", &json!([]));
        assert_eq!(age(&lease, at("01:00:05")), Some(Duration::from_secs(5)));
        assert_eq!(age(&lease, at("00:00:00")), Some(Duration::ZERO));
        assert_eq!(age(&Lease::default(), at("00:00:00")), None);
    }

    #[test]
    fn a_lease_cannot_speak_for_another_node() {
        let own = lease("node-agent-n1", &json!([]));
        assert_eq!(holder(&own), Some((NODE_AGENT, "n1")));
        assert_eq!(holder(&lease("node-agent-n2", &json!([]))), None);
    }

    #[test]
    fn all_agents_together_write_at_most_100_times_a_second() {
        assert_eq!(interval(0), SHORTEST_INTERVAL);
        assert_eq!(interval(30), SHORTEST_INTERVAL);
        assert_eq!([100, 500].map(|nodes| interval(nodes).as_secs()), [10, 10]);
        for nodes in [151, 1000, 5000] {
            let seconds = usize::try_from(interval(nodes).as_secs()).unwrap();
            assert!(2 * nodes <= 100 * seconds, "{nodes}");
        }
    }
}
