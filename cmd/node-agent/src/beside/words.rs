//! Why networks beside OVN-Kubernetes are not where they are to be, in words.
//! In: a step, what was seen. Out: sentences for the condition `Built`. Invariant: of a network that is where it is to be nothing is said.
//! Not here: what follows.

use model::Prefix;
use model::steering::TABLE;
use netlink::steering::Steered;
use plan_node::beside::steps::{Part, Seen, Step};

/// Why nothing is left to be done, and not nothing is left.
pub(super) const STILL_ROUTED: &str = "two ip rules remain to keep host traffic on Geneve while other nodes advertise their pod subnets; to finish the cleanup, roll back all nodes ([default] transport = geneve, or noverlay uninstall-node --all)";

/// Why a network is not where it is to be, in words; `None`: it is.
pub(super) fn why(step: Step, wanted: bool, seen: Seen, trouble: Option<String>) -> Option<String> {
    let waits = match (step, wanted) {
        (Step::Steering, true) | (Step::Absent, false) => return None,
        (Step::Absent | Step::Untracked, true) => match seen.untracked {
            Some(Part::Whole) => "the switch to no-overlay is in progress".to_owned(),
            _ => {
                "the flows for the management port's ACLs are not programmed yet (NB_Global hv_cfg)"
                    .to_owned()
            }
        },
        (Step::Filtered | Step::Host | Step::Ready, true) => match (trouble, seen.untracked) {
            (Some(trouble), _) => trouble,
            (None, Some(Part::Whole)) if is_whole(seen) => {
                "the switch to no-overlay is in progress".to_owned()
            }
            (None, Some(Part::Whole)) => {
                "the host's ip rules and nftables rules are not fully applied yet".to_owned()
            }
            (None, _) => "the management port's ACLs are not in effect".to_owned(),
        },
        (Step::Host, false) if seen.announced == Some(true) => {
            let detail = trouble.map(|trouble| format!("; {trouble}"));
            let detail = detail.unwrap_or_default();
            return Some(format!(
                "rolling back to Geneve: waiting until the pod subnets are no longer advertised (check the Node's annotation noverlay.io/underlay-ready and the networks in FRR's bgpd){detail}"
            ));
        }
        (_, false) => return Some(format!("rolling back to Geneve, at step {step:?}")),
    };
    Some(format!("pod traffic uses Geneve: {waits}"))
}

/// What of others keeps our rules and routes from being written.
pub(crate) fn rules_in_use(steered: &Steered) -> Option<String> {
    if steered.is_table_taken {
        return Some(format!(
            "routing table {TABLE} contains routes with a protocol other than {}; find out what uses the table and remove them",
            model::steering::PROTOCOL
        ));
    }
    let taken: Vec<String> = steered.taken.iter().map(ToString::to_string).collect();
    (!taken.is_empty()).then(|| {
        format!(
            "third-party ip rules use preference {}; move them out of the range 2898 to 2901",
            taken.join(", ")
        )
    })
}

/// What a chain of others drops of a network with subnets `own`; `lacking`: the subnets that the chain does not accept.
pub(crate) fn drops_forwarded(chain: &str, lacking: &[Prefix], own: &[Prefix]) -> Option<String> {
    let of_it = lacking.iter().filter(|subnet| own.contains(subnet));
    let of_it: Vec<String> = of_it.map(ToString::to_string).collect();
    (!of_it.is_empty()).then(|| {
        format!(
            "nftables chain {chain} drops forwarded traffic; add rules that accept all traffic to and from {}",
            of_it.join(", ")
        )
    })
}

fn is_whole(seen: Seen) -> bool {
    let mut parts = [seen.filter, seen.rules].into_iter();
    parts.all(|part| part == Some(Part::Whole))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_that_is_where_it_is_to_be_has_nothing_said_of_it() {
        let whole = Seen {
            untracked: Some(Part::Whole),
            filter: Some(Part::Whole),
            rules: Some(Part::Whole),
            ..Seen::default()
        };
        assert_eq!(why(Step::Steering, true, whole, None), None);
        assert_eq!(why(Step::Absent, false, whole, None), None);
        let said = |step, wanted, seen, trouble: Option<&str>| {
            why(step, wanted, seen, trouble.map(str::to_owned)).unwrap()
        };
        for (text, word) in [
            (said(Step::Untracked, true, Seen::default(), None), "hv_cfg"),
            (
                said(Step::Host, true, whole, Some("nft failed")),
                "nft failed",
            ),
            (said(Step::Ready, false, whole, None), "step Ready"),
        ] {
            assert!(text.contains(word), "{text}");
        }
    }
}
