//! Labels that keep a generated FRRConfiguration away from the frr-agents that would not load it.
//!
//! An agent needs its own objects and all unlabeled ones, but a label selector has no "or", and two watches would lose an object
//! for a moment when it gets its labels. So a hash of the hostname is spread over three labels, and the agent excludes all other
//! values of each.
//!
//! Invariant: if a node selector matches a node, the node's [`selector`] matches the object's [`labels`].

use kube::ResourceExt;
use model::frr::FrrConfiguration;
use model::node::HOSTNAME_LABEL;
use model::selector::Labels;
use model::{LabelSelector, hash};

use crate::frr_configuration::FRRConfiguration;

const ROLE: &str = "noverlay.io/audience";
const HOST: [&str; 3] = [
    "noverlay.io/audience-1",
    "noverlay.io/audience-2",
    "noverlay.io/audience-3",
];
/// The Node label of the managed fabric's route reflectors.
const REFLECTOR: (&str, &str) = ("noverlay.io/bgp-fabric", "route-reflector");
const VALUES: u64 = 32;

fn is_reflector(labels: &Labels) -> bool {
    labels
        .get(REFLECTOR.0)
        .is_some_and(|role| role == REFLECTOR.1)
}

fn digits(hostname: &str) -> impl Iterator<Item = (&'static str, u64)> {
    let quotients =
        std::iter::successors(Some(hash::fnv1a64(hostname)), |rest| Some(rest / VALUES));
    HOST.into_iter().zip(quotients.map(|rest| rest % VALUES))
}

/// The labels for an object with this `spec.nodeSelector`.
#[must_use]
pub fn labels(nodes: &LabelSelector) -> Labels {
    let hostname = nodes.match_labels.get(HOSTNAME_LABEL);
    let host = hostname.into_iter().flat_map(|name| digits(name));
    let role = is_reflector(&nodes.match_labels).then(|| (ROLE.to_owned(), REFLECTOR.1.to_owned()));
    host.map(|(key, digit)| (key.to_owned(), digit.to_string()))
        .chain(role)
        .collect()
}

/// Encodes an object, and adds its [`labels`].
#[must_use]
pub fn labeled(object: &FrrConfiguration) -> FRRConfiguration {
    let mut encoded = FRRConfiguration::from(object);
    encoded.labels_mut().extend(labels(&object.node_selector));
    encoded
}

/// The label selector for the watch of a node with these labels.
#[must_use]
pub fn selector(node: &Labels) -> String {
    let hostname = node.get(HOSTNAME_LABEL).map_or("", String::as_str);
    let host = digits(hostname).map(|(key, own)| {
        let others = (0..VALUES)
            .filter(|digit| *digit != own)
            .map(|digit| digit.to_string());
        format!("{key} notin ({})", Vec::from_iter(others).join(","))
    });
    let role = (!is_reflector(node)).then(|| format!("{ROLE}!={}", REFLECTOR.1));
    Vec::from_iter(host.chain(role)).join(",")
}
