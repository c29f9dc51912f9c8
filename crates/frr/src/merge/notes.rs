//! Lints that need an object as it was written, because the merge discards what they are about.
//! In: an object and one of its routers. Out: notes of the merged configuration.
//! Invariant: frr-agent loads such an object, so none of these is a conflict.
//! Not here: conflicts (`object`), lints of the merged configuration (`lint`).

use std::collections::BTreeSet;

use model::frr::{FrrConfiguration, Neighbor, Router};
use model::problem::Problem;

use crate::config::{DEFAULT_VRF, Families, subject, vrf_name};

const REJECTED: &str = "FrrK8sRejects";

pub(super) fn check(object: &FrrConfiguration, router: &Router, notes: &mut Vec<Problem>) {
    let mut note = |reason, field: &str, text: &str| {
        let (vrf, key) = (vrf_name(&router.vrf), &object.key);
        let text = format!("routers[vrf {vrf}].{field} of {key}: {text}");
        notes.push(Problem::new(subject(key), reason, text));
    };
    if imports_explicit_default(object, router) {
        let text = "frr-k8s resolves an import of VRF default only to a router without vrf, so it ignores the prefixes under vrf: default or rejects the object. Remove vrf: default";
        note(REJECTED, "imports", text);
    }
    for neighbor in &router.neighbors {
        let field = || format!("neighbors[{}]", neighbor.peer.as_str());
        for text in rejected_prefixes(neighbor) {
            note(REJECTED, &field(), &text);
        }
        let (advertise, receive) = (&neighbor.advertise, &neighbor.receive);
        for (filter, ignored) in [
            (
                "toAdvertise",
                advertise.all && !advertise.prefixes.is_empty(),
            ),
            ("toReceive", receive.all && !receive.prefixes.is_empty()),
        ] {
            if ignored {
                let text = format!(
                    "{filter}.allowed.prefixes is ignored because mode is all; use mode filtered, or remove the list"
                );
                note("NoEffect", &field(), &text);
            }
        }
    }
}

/// Whether the router needs a router with `vrf: default` that frr-k8s does not find.
fn imports_explicit_default(object: &FrrConfiguration, router: &Router) -> bool {
    if !router.imports.iter().any(|import| import == DEFAULT_VRF) {
        return false;
    }
    let has_plain = object.routers.iter().any(|other| other.vrf.is_empty());
    let mut explicit = object.routers.iter().filter(|r| r.vrf == DEFAULT_VRF);
    explicit.any(|other| !has_plain || !(other.prefixes.is_empty() || router.neighbors.is_empty()))
}

/// Prefixes in `withLocalPref` and `withCommunity` for which frr-k8s rejects the object.
fn rejected_prefixes(neighbor: &Neighbor) -> Vec<String> {
    let families = Families::of(&neighbor.peer, neighbor.session.dual_stack);
    let preferences = neighbor.advertise.local_prefs.iter();
    let communities = neighbor.advertise.communities.iter();
    let lists = preferences
        .map(|(value, prefixes)| (format!("withLocalPref {value}"), prefixes))
        .chain(communities.map(|(value, prefixes)| (format!("withCommunity {value}"), prefixes)));
    let mut out = Vec::new();
    for (list, prefixes) in lists {
        let mut seen = BTreeSet::new();
        for prefix in prefixes {
            let fault = if !families.has(prefix.family()) {
                format!(", but the session carries {} only", families.as_str())
            } else if seen.insert(prefix) {
                continue;
            } else {
                " twice".to_owned()
            };
            out.push(format!(
                "{list} names prefix {prefix}{fault}; frr-agent ignores the entry, but frr-k8s rejects the object"
            ));
        }
    }
    out
}
