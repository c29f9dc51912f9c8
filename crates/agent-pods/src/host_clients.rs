//! Follows the CNI plugin's nftables table, which tells the kubelet from other host processes.
//!
//! Out: what locked ports admit, and the condition `HostClientsMarked`. Only the plugin can write the table.

use std::sync::Arc;
use std::time::Duration;

use agent_core::nft::Keeper;
use api::reports::HOST_CLIENTS_MARKED;
use cni_protocol::{HOST_CLIENTS_TABLE, TRUSTED_RULE};
use model::Cause;
use telemetry::{Chain, Condition};

use crate::isolation::Admit;
use crate::node::Node;
use crate::port::Role;

const RETRY: Duration = Duration::from_secs(5);

pub(crate) async fn run(node: Arc<Node>) {
    let (mut keeper, mut switch) = (Keeper::of(HOST_CLIENTS_TABLE), node.switch.watch());
    loop {
        let listing = host::nft::elements::listing("inet", HOST_CLIENTS_TABLE).await;
        let marks = match &listing {
            Ok(text) => supported(text).ok_or_else(|| "is missing".to_owned()),
            Err(error) => Err(format!("cannot be read ({})", Chain(error))),
        };
        loop {
            publish(&node, &marks);
            tokio::select! {
                () = keeper.disturbed() => break,
                () = tokio::time::sleep(RETRY), if listing.is_err() => break,
                Ok(()) = switch.changed() => {}
            }
        }
    }
}

/// The strictest mode in which the listed rules let the kubelet in.
fn supported(listing: &str) -> Option<Admit> {
    match (listing.contains("skuid"), listing.contains(TRUSTED_RULE)) {
        (true, true) => Some(Admit::Trusted),
        (true, false) => Some(Admit::Unmarked),
        (false, _) => None,
    }
}

fn publish(node: &Node, marks: &Result<Admit, String>) {
    let Ok(switch) = node.switch.now() else {
        return;
    };
    let Ok(bridge) = switch.bridge() else { return };
    let (admit, effect) = if bridge.is_userspace {
        (Admit::Unmarked, "")
    } else {
        let effect = ", so the kubelet cannot probe pods on user-defined networks";
        (marks.clone().unwrap_or(Admit::Trusted), effect)
    };
    node.admit
        .send_if_modified(|now| now.replace(admit) != Some(admit));
    let is_needed = switch
        .ports
        .values()
        .any(|row| row.port.role == Role::InfrastructureLocked);
    let fault = marks.as_ref().err().filter(|_| is_needed).map(|state| {
        let message = format!("the nftables table inet {HOST_CLIENTS_TABLE} {state}{effect}");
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
    fn only_an_older_plugins_rules_admit_unmarked_packets() {
        let older = "meta skuid != 0 meta mark set meta mark | 0x00200000";
        assert_eq!(supported(older), Some(Admit::Unmarked));
        assert_eq!(
            supported(&format!("{older}\ncomment \"{TRUSTED_RULE}\"")),
            Some(Admit::Trusted)
        );
        assert_eq!(supported("table inet noverlay-host-clients {\n}"), None);
    }
}
