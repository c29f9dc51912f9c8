//! Exempts pod-to-pod traffic from conntrack on the management port and in the host, in local gateway mode.
//!
//! The pods' own ports still track it, for Services and policies.

use model::address::Prefix;
use model::nb::{self, RowKey, Rows, Table, Value, priority};
use model::nft::{Chain, Hook, Ruleset};

use super::nft_syntax::nft_family;
use super::north::rows_builder::{RowsBuilder, text};
use crate::datapath::Bypass;
use crate::prefixes::except;
use crate::snapshot::{NetworkView, PodBypass};

const CHAIN: &str = "noverlay-untracked";

impl crate::Plan {
    /// Whether the plan has the conntrack bypass of either gateway mode.
    #[must_use]
    pub fn has_pod_bypass(&self) -> bool {
        self.nft.chains.contains_key(CHAIN)
            || self
                .learn
                .values()
                .any(|inputs| inputs.bypass == PodBypass::On)
    }
}

/// The node's subnets, if nothing on the host translates their traffic with remote pods.
fn subnets(view: NetworkView<'_>) -> impl Iterator<Item = Prefix> {
    let is_exempt = view.datapath().bypass == Some(Bypass::Untracked);
    let subnets = view.share.host_subnets.iter().copied();
    subnets.filter(move |_| is_exempt)
}

fn cluster_subnets(view: NetworkView<'_>, own: Prefix) -> impl Iterator<Item = Prefix> {
    let all = view.share.network.prefixes();
    all.filter(move |subnet| subnet.family() == own.family())
}

pub(super) fn rows(view: NetworkView<'_>) -> Rows {
    let mut rows = RowsBuilder::of(view);
    let port = view.name().management_lsp(&view.node.name);
    for own in subnets(view) {
        let ip = own.family().ovn_protocol();
        let all = Vec::from_iter(cluster_subnets(view, own));
        for (direction, field, local, remote) in [
            ("to-lport", "outport", "src", "dst"),
            ("from-lport", "inport", "dst", "src"),
        ] {
            let matches = format!(
                "{field} == \"{port}\" && {ip}.{local} == {own} && {}",
                except(remote, &all, &[own])
            );
            let id = nb::acl_id(direction, priority::ACL, &matches);
            rows.put(
                RowKey::child(Table::Acl, view.switch(), id),
                [
                    ("direction", text(direction)),
                    ("priority", Value::Number(priority::ACL)),
                    ("match", text(matches)),
                    ("action", text("allow-stateless")),
                ],
            );
        }
    }
    rows.into_rows()
}

pub(super) fn ruleset(view: NetworkView<'_>) -> Ruleset {
    let mut rules = Vec::new();
    for (own, host) in subnets(view).filter_map(|own| Some((own, own.nth(2)?))) {
        let ip = nft_family(own.family());
        for all in cluster_subnets(view, own) {
            rules.extend([
                format!("{ip} saddr {own} {ip} daddr {all} {ip} daddr != {own} notrack accept"),
                format!("{ip} daddr {own} {ip} daddr != {host} {ip} saddr {all} {ip} saddr != {own} notrack accept"),
            ]);
        }
    }
    let hook = Some(Hook {
        kind: "filter",
        hook: "prerouting",
        priority: -300,
    });
    let chain = (!rules.is_empty()).then(|| (CHAIN.to_owned(), Chain { hook, rules }));
    Ruleset {
        chains: chain.into_iter().collect(),
        ..Ruleset::default()
    }
}
