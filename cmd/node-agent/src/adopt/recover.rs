//! Reads what an earlier process left on the node.
//! In: OVN_Northbound, nftables, ip rules, and this node's NodeRoutes. Out: the leftovers of each requested network.
//! Invariant: one read serves all requests, and a failed read fails them all. Not here: the step (`plan_node::adopt::recovery`).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::node_routes::{BUILT, NodeRoutes};
use host::nft::{self, Held};
use model::nb::{ByGateway, Columns, Owner};
use model::{Network, NetworkName, NodeName, Prefix};
use ovn::north::North;
use ovsdb::{Client, Replica};
use plan_node::adopt::host::sets_of;
use plan_node::adopt::recovery::Leftovers;
use plan_node::adopt::requests::{ByNetwork, Tagged};
use telemetry::Chain;

use super::reader;

const API_TIMEOUT: Duration = Duration::from_secs(5);
/// The time between two reads, and between two looks at a replica that is not synced.
const INTERVAL: Duration = Duration::from_secs(1);
const SYNC_INTERVAL: Duration = Duration::from_millis(50);

type Answers = ByNetwork<Result<Leftovers, String>>;
pub(super) type Reader = reader::Reader<ByNetwork<Network>, Answers>;

/// Answers recovery requests.
pub(super) async fn run(
    mut task: reader::Task<ByNetwork<Network>, Answers>,
    north: Client,
    kube: kube::Client,
    node: NodeName,
) {
    loop {
        let requests = task.requests();
        let mut interval = INTERVAL;
        let mut answers = Answers::new();
        if !requests.is_empty() {
            // Rows that the replica does not follow yet may exist.
            let found = match north.with_replica_in_step(Rows::read) {
                Some(Ok(rows)) => Found::read(rows, &kube, &node).await,
                Some(Err(error)) => Err(error),
                None => {
                    interval = SYNC_INTERVAL;
                    Err("OVN_Northbound is not synced yet".to_owned())
                }
            };
            for (name, Tagged { id, value: network }) in requests {
                let value = found.as_ref().map(|found| found.network(&network));
                let value = value.map_err(Clone::clone);
                answers.insert(name, Tagged { id, value });
            }
        }
        task.publish(answers);
        task.wait(interval).await;
    }
}

/// OVN_Northbound at one moment.
struct Rows {
    own: North,
    translations: BTreeMap<String, Vec<Columns>>,
    by_gateway: BTreeSet<ByGateway>,
}

impl Rows {
    fn read(replica: &Replica) -> Result<Self, String> {
        Ok(Self {
            own: ovn::north::decode(replica).map_err(text)?,
            translations: ovn::north::translations(replica).map_err(text)?,
            by_gateway: ovn::north::by_gateway(replica).map_err(text)?,
        })
    }
}

struct Found {
    rows: Rows,
    report: Option<NodeRoutes>,
    filter: Held,
    /// The destinations of noverlay's ip rules and routes.
    destinations: BTreeSet<Prefix>,
}

impl Found {
    async fn read(rows: Rows, kube: &kube::Client, node: &NodeName) -> Result<Self, String> {
        let api: kube::Api<NodeRoutes> = kube::Api::all(kube.clone());
        let report = tokio::time::timeout(API_TIMEOUT, api.get_opt(node.as_str())).await;
        let report =
            report.map_err(|_| "timed out reading this node's NodeRoutes from the API server")?;
        Ok(Self {
            rows,
            report: report.map_err(text)?,
            filter: nft::read(model::nft::Table::Own).await.map_err(text)?,
            destinations: netlink::steering::destinations().await.map_err(text)?,
        })
    }

    fn network(&self, network: &Network) -> Leftovers {
        let rows = self.rows.own.of(&Owner::Network(network.name.clone()));
        let report = self.report.as_ref();
        Leftovers {
            reported_reason: report.and_then(|report| built_reason(report, &network.name)),
            rows: rows.keys().cloned().collect(),
            has_nft_sets: (sets_of(network.id).iter()).any(|set| self.filter.has_set(set)),
            has_ip_rules: self.destinations.iter().any(|to| network.holds(to)),
            translations: self.rows.translations.clone(),
            by_gateway: self.rows.by_gateway.clone(),
        }
    }
}

/// The reason of a network's condition `Built`.
fn built_reason(report: &NodeRoutes, network: &NetworkName) -> Option<String> {
    let mut networks = report.status.as_ref()?.networks.iter();
    let routes = networks.find(|routes| routes.name == network.as_str())?;
    let mut conditions = routes.conditions.iter();
    let built = conditions.find(|condition| condition.type_ == BUILT)?;
    Some(built.reason.clone())
}

fn text(error: impl std::error::Error + 'static) -> String {
    Chain(&error).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reported_reason_is_that_of_the_networks_built_condition() {
        let condition = |kind: &str, reason: &str| {
            serde_json::json!({
                "type": kind, "status": "False", "reason": reason, "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let report = serde_json::json!({
            "apiVersion": "noverlay.io/v1alpha1", "kind": "NodeRoutes",
            "metadata": {"name": "n1"}, "spec": {},
            "status": {"networks": [{
                "name": "default", "expected": 0, "inKernel": 0, "inOvn": 0, "imported": 0, "digest": "",
                "conditions": [condition("other", "wrong"), condition(BUILT, "Drained")],
            }]},
        });
        let report = serde_json::from_value(report).unwrap();
        let reason = |network: &str| built_reason(&report, &network.into());
        assert_eq!(reason("default").as_deref(), Some("Drained"));
        assert_eq!(reason("red"), None);
    }
}
