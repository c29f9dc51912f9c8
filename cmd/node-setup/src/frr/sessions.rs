//! The startup probe of the `frr` pod, which makes a rollout wait for BGP.
//! In: the configuration that frr-agent saved, and bgpd's sessions. Out: whether the next node may restart.
//! Invariant: a minority of dead peers does not stop a rollout.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::system::{command, output};

pub(crate) fn check() -> Result<()> {
    let summary = output(command("vtysh -d bgpd -c").arg("show bgp vrf all summary json"))?;
    let summary = serde_json::from_str(&summary).context("bgpd's summary is not JSON")?;
    // A new node has no file yet.
    let configuration = std::fs::read_to_string(super::daemons::CONFIGURATION).unwrap_or_default();
    evaluate(&configuration, &summary)
}

fn evaluate(configuration: &str, summary: &Value) -> Result<()> {
    let declared = |line| {
        let words: Vec<&str> = str::split_whitespace(line).collect();
        match words.as_slice() {
            ["neighbor", name, .., "remote-as" | "peer-group", _] => Some((*name, true)),
            ["neighbor", name, "peer-group"] => Some((*name, false)),
            _ => None,
        }
    };
    // The first line about a name shows whether it is a peer or a group.
    let names: BTreeMap<&str, bool> = configuration.lines().rev().filter_map(declared).collect();
    let configured = names.values().filter(|is_peer| **is_peer).count();
    let configured = configured.saturating_sub(peers_in(summary, "Idle (Admin)").len());
    let up = peers_in(summary, "Established");
    ensure!(
        2 * up.len() >= configured,
        "{} of {configured} BGP sessions are established; at least half must be",
        up.len()
    );
    Ok(())
}

fn peers_in<'a>(summary: &'a Value, state: &str) -> BTreeSet<&'a String> {
    members(summary)
        .flat_map(|(_, vrf)| members(vrf))
        .filter_map(|(_, family)| family.get("peers"))
        .flat_map(members)
        .filter(|(_, peer)| peer.get("state").is_some_and(|found| found == state))
        .map(|(name, _)| name)
        .collect()
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_peer_that_is_shut_down_does_not_count() {
        for (state, passes) in [("Idle (Admin)", true), ("Idle", false)] {
            let family = json!({"peers": {"192.0.2.2": {"state": state}}});
            let summary = json!({"default": {"ipv4Unicast": family}});
            assert_eq!(
                evaluate("neighbor 192.0.2.2 remote-as 1", &summary).is_ok(),
                passes
            );
        }
    }

    #[test]
    fn half_of_the_configured_peers_must_be_established() {
        let two = "neighbor rack peer-group\n neighbor rack remote-as 1\n\
            neighbor 192.0.2.2 peer-group rack\n neighbor eth1 interface remote-as external\n";
        let family =
            json!({"peers": {"192.0.2.2": {"state": "Established"}, "eth1": {"state": "Active"}}});
        let one_up = json!({"default": {"ipv4Unicast": family, "ipv6Unicast": family}});
        assert!(evaluate("", &json!({})).is_ok());
        assert!(evaluate(two, &json!({})).is_err());
        assert!(evaluate(two, &one_up).is_ok());
        let error = evaluate(&format!("{two} neighbor 192.0.2.3 remote-as 1"), &one_up);
        assert!(error.unwrap_err().to_string().starts_with("1 of 3"));
    }
}
