//! Follows the CNI plugin's nftables table, which tells the kubelet from other host processes.
//!
//! Out: what locked ports admit, and the condition `HostClientsMarked`. Only the plugin can create the table.

use std::sync::Arc;
use std::time::Duration;

use agent_core::nft::Keeper;
use api::reports::HOST_CLIENTS_MARKED;
use cni_protocol::{HOST_CLIENTS_TABLE, TRUSTED_RULE, trusted_rule};
use host::nft::{NftError, elements};
use model::Cause;
use telemetry::{Chain, Condition, WarnOnce};

use crate::isolation::Admit;
use crate::node::Node;
use crate::port::Role;

const RETRY: Duration = Duration::from_secs(5);

pub(crate) async fn run(node: Arc<Node>) {
    let (mut keeper, mut switch) = (Keeper::of(HOST_CLIENTS_TABLE), node.switch.watch());
    let mut warned = WarnOnce::<&str>::default();
    loop {
        let listing = read_upgraded().await;
        if let Err(error) = &listing {
            warned.warn(
                "list",
                format!(
                    "cannot read or upgrade table inet {HOST_CLIENTS_TABLE}: {}",
                    Chain(error)
                ),
            );
        }
        loop {
            publish(&node, listing.as_deref().ok());
            tokio::select! {
                () = keeper.disturbed() => break,
                () = tokio::time::sleep(RETRY), if listing.is_err() => break,
                Ok(()) = switch.changed() => {}
            }
        }
    }
}

/// Lists the table. An older plugin's table first gets the trusted rule, which names no cgroup. Without it, the ports could not
/// require a mark, and a firewall reload would open them.
async fn read_upgraded() -> Result<String, NftError> {
    let listing = elements::listing("inet", HOST_CLIENTS_TABLE).await?;
    if supported(&listing) != Some(Admit::Unmarked) {
        return Ok(listing);
    }
    elements::append(HOST_CLIENTS_TABLE, "output", &trusted_rule()).await?;
    elements::listing("inet", HOST_CLIENTS_TABLE).await
}

/// The strictest mode in which the listed rules let the kubelet in.
fn supported(listing: &str) -> Option<Admit> {
    match (listing.contains("skuid"), listing.contains(TRUSTED_RULE)) {
        (true, true) => Some(Admit::Trusted),
        (true, false) => Some(Admit::Unmarked),
        (false, _) => None,
    }
}

/// A missing or unreadable table changes nothing, so a port that requires the trusted mark stays closed.
fn decide(listing: Option<&str>, is_userspace: bool) -> Option<Admit> {
    if is_userspace {
        Some(Admit::Unmarked)
    } else {
        listing.and_then(supported)
    }
}

fn publish(node: &Node, listing: Option<&str>) {
    let Ok(switch) = node.switch.now() else {
        return;
    };
    let Ok(bridge) = switch.bridge() else { return };
    if let Some(admit) = decide(listing, bridge.is_userspace) {
        node.admit
            .send_if_modified(|now| now.replace(admit) != Some(admit));
    }
    let Some(listing) = listing else { return };
    let effect = if bridge.is_userspace {
        ""
    } else {
        ", so pods on user-defined networks cannot recognize the kubelet"
    };
    let is_needed = switch
        .ports
        .values()
        .any(|row| row.port.role == Role::InfrastructureLocked);
    let fault = (is_needed && supported(listing).is_none()).then(|| {
        let message = format!("the nftables table inet {HOST_CLIENTS_TABLE} is missing{effect}");
        Condition::new(
            HOST_CLIENTS_MARKED,
            false,
            Cause::HostClientRulesMissing.name(),
            message,
        )
    });
    node.metrics.rules_missing.set(i64::from(fault.is_some()));
    node.faults
        .set_conditions(HOST_CLIENTS_MARKED, Vec::from_iter(fault));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_unreadable_table_neither_opens_nor_closes_a_port() {
        for listing in [None, Some("")] {
            assert_eq!(decide(listing, false), None);
            assert_eq!(decide(listing, true), Some(Admit::Unmarked));
        }
        let current = format!("skuid {TRUSTED_RULE}");
        assert_eq!(decide(Some(&current), false), Some(Admit::Trusted));
    }

    #[test]
    fn only_an_older_plugins_rules_admit_unmarked_packets() {
        let older = "meta skuid != 0 meta mark set meta mark | 0x00200000";
        assert_eq!(supported(older), Some(Admit::Unmarked));
        assert_eq!(
            supported(&format!("{older}\n{}", trusted_rule())),
            Some(Admit::Trusted)
        );
        assert_eq!(supported("table inet noverlay-host-clients {\n}"), None);
    }
}
