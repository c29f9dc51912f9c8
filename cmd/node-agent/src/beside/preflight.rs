//! What is looked at before the first row of a network is written beside OVN-Kubernetes.
//! In: OVN_Northbound, the kernel's rules, the packet filter, the installed nft. Out: why a network does not begin.
//! Invariant: nothing is changed here; the host is looked at once for all networks that wait, and not again within [`SIGNS`].
//! Not here: what comes in the way later (the loops see it), what also ends what was begun (`signs`).

use std::collections::BTreeMap;

use ::host::nft::{self, NftError};
use model::gateway::GatewayMode;
use model::nft::Table;
use model::{NetworkName, Prefix};
use ovsdb::Client;
use plan_node::NetworkView;
use plan_node::beside::prerequisites::{self, IN_USE};
use plan_node::beside::{host, north};
use telemetry::Chain;
use tokio::time::Instant;

use super::words::{drops_forwarded, rules_in_use};
use super::{NOT_LOOKED_AT, SIGNS};
use crate::world::Unbuilt;

/// What the host showed last.
#[derive(Debug, Default)]
pub(super) struct Preflight {
    at: Option<Instant>,
    /// Of each network that waited then, why it may not begin.
    refusals: BTreeMap<NetworkName, Option<Unbuilt>>,
}

impl Preflight {
    /// Looks at the host for the networks that are about to begin.
    pub(super) async fn look(&mut self, waiting: &[NetworkView<'_>]) {
        let is_fresh = self.at.is_some_and(|at| at.elapsed() < SIGNS);
        let is_known = |view: &NetworkView<'_>| self.refusals.contains_key(view.name());
        if waiting.is_empty() {
            self.refusals.clear();
        } else if !is_fresh || !waiting.iter().all(is_known) {
            let names = waiting.iter().map(|view| view.name().clone());
            self.refusals = match of_the_host(waiting).await {
                Ok(mut each) => names
                    .map(|name| (name.clone(), each.remove(&name)))
                    .collect(),
                Err(all) => names.map(|name| (name, Some(all.clone()))).collect(),
            };
            self.at = Some(Instant::now());
        }
    }

    /// Why a network may not begin; `by_host`: its traffic to the outside is to go by the host.
    pub(super) fn refusal(
        &self,
        client: &Client,
        view: NetworkView<'_>,
        by_host: bool,
    ) -> Option<Unbuilt> {
        let keys = north::keys(view.name(), &view.node.name);
        let router = view.cluster_router();
        let read = |replica: &_| ovn::north::occupied(replica, router.as_str(), &keys);
        let found = match client.with_replica_in_step(read) {
            Some(Ok(found)) => found,
            Some(Err(error)) => return Some(unread("OVN_Northbound", &error)),
            None => {
                return Some(Unbuilt {
                    reason: NOT_LOOKED_AT,
                    message: "OVN_Northbound is not synced yet".to_owned(),
                });
            }
        };
        let has_policies = by_host && view.node.mode == GatewayMode::Shared;
        let of_rows = prerequisites::refusal(view, &found, has_policies).map(|problem| Unbuilt {
            reason: problem.reason,
            message: problem.message,
        });
        of_rows.or_else(|| self.refusals.get(view.name()).cloned().flatten())
    }
}

/// What keeps single networks back, or what keeps all.
async fn of_the_host(
    waiting: &[NetworkView<'_>],
) -> Result<BTreeMap<NetworkName, Unbuilt>, Unbuilt> {
    let rules = netlink::steering::foreign().await;
    if let Some(message) = rules_in_use(&rules.map_err(|error| unread("ip rules", &error))?) {
        let reason = IN_USE;
        return Err(Unbuilt { reason, message });
    }
    let held = nft::read(Table::Own).await.map_err(|e| unusable(&e))?;
    let mut refusals = BTreeMap::new();
    // Rules of networks in VRFs need more of nft and the kernel.
    for is_default in [true, false] {
        let of_kind = waiting.iter();
        let of_kind = of_kind.filter(|view| view.name().is_default() == is_default);
        let mut wanted = host::no_rules();
        for view in of_kind.clone() {
            wanted.extend(host::ruleset(*view, &[]));
        }
        if let Err(error) = nft::check(&held, &wanted).await {
            refusals.extend(of_kind.map(|view| (view.name().clone(), unusable(&error))));
        }
    }
    let subnets = |view: &NetworkView<'_>| host::between(&host::ruleset(*view, &[]));
    let all: Vec<Prefix> = waiting.iter().flat_map(subnets).collect();
    let dropping = nft::dropping_forwarded(&all).await;
    let dropping = dropping.map_err(|error| Unbuilt {
        message: format!(
            "cannot check for third-party nftables chains that drop forwarded traffic: {}",
            Chain(&error)
        ),
        ..unusable(&error)
    });
    for (chain, lacking) in dropping? {
        for view in waiting {
            if let Some(message) = drops_forwarded(&chain, &lacking, &subnets(view)) {
                let reason = "HostDoesNotForward";
                let refusal = refusals.entry(view.name().clone());
                refusal.or_insert(Unbuilt { reason, message });
            }
        }
    }
    Ok(refusals)
}

fn unread(what: &str, error: &(dyn std::error::Error + 'static)) -> Unbuilt {
    Unbuilt {
        reason: NOT_LOOKED_AT,
        message: format!("cannot read {what}: {}", Chain(error)),
    }
}

fn unusable(error: &NftError) -> Unbuilt {
    Unbuilt {
        reason: "PacketFilterUnusable",
        message: format!(
            "cannot write nftables table inet noverlay: {}; required: nft 1.0.6 or newer and a kernel with nftables nat, fib and ct support",
            Chain(error)
        ),
    }
}
