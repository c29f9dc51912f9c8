//! The Northbound rows of EgressQoS.
//!
//! OVN applies one QoS row to a packet. Each rule therefore repeats the marks of EgressIP that it would hide.

use std::collections::{BTreeMap, BTreeSet};

use model::egress::Pod;
use model::egress_qos::{EgressQos, MAX_RULES};
use model::numbers::qos::{DSCP, EXEMPT, UNMARKED};
use model::{NetworkName, Prefix, hash};

use crate::site::{Network, Site};
use crate::steering::{Plan, Row};

/// One priority for the rule, and one for each priority of a mark.
const LEVELS: i64 = 2 + UNMARKED - EXEMPT;

/// A `to-lport` QoS row.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Marking {
    /// The network.
    pub network: NetworkName,
    /// Its switch.
    pub switch: String,
    /// The priority.
    pub priority: i64,
    /// The match.
    pub matches: String,
    /// The column `action`.
    pub actions: Vec<(&'static str, i64)>,
}

/// Adds the port groups to `steering`, and returns the QoS rows. `objects` is by namespace.
pub fn plan<P: Ord + Copy>(
    site: &Site,
    objects: &BTreeMap<String, EgressQos>,
    pods: &BTreeMap<P, Pod>,
    steering: &mut Plan<P>,
) -> Vec<Marking> {
    let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (port, pod) in pods {
        members
            .entry((&pod.network, &pod.key.namespace))
            .or_default()
            .push((*port, &pod.labels));
    }
    let mut markings = Vec::new();
    for ((name, namespace), mut pods) in members {
        let Some((network, object)) = site.networks.get(name).zip(objects.get(namespace)) else {
            continue;
        };
        let (rows, mut groups) = (
            steering.rows.entry(name.clone()).or_default(),
            BTreeMap::new(),
        );
        for (index, rule) in &object.rules {
            let ports = BTreeSet::from_iter(
                pods.iter()
                    .filter(|(_, labels)| rule.pods.matches(labels))
                    .map(|(port, _)| *port),
            );
            if ports.is_empty() {
                continue;
            }
            // No later rule can apply to these pods.
            pods.retain(|(port, _)| rule.destination.is_some() || !ports.contains(port));
            let is_steered = !ports.is_disjoint(&steering.selected);
            // The namespace is spelled out, so that no tenant can collide with another one.
            let new = || {
                format!(
                    "noverlay_qos_{}_{}_{index}",
                    namespace.replace('-', "."),
                    hash::fnv1a64(name.as_str())
                )
            };
            let group = groups.entry(ports).or_insert_with(new);
            for (ip, matches) in matches(network, group, rule.destination) {
                let plain = Marking {
                    network: name.clone(),
                    switch: network.switch.clone(),
                    priority: DSCP + LEVELS * i64::from(MAX_RULES.saturating_sub(*index)),
                    matches,
                    actions: vec![("dscp", rule.dscp.into())],
                };
                markings.extend(
                    rows.iter()
                        .filter(|_| is_steered)
                        .filter_map(|row| with_mark(&plain, ip, row)),
                );
                markings.push(plain);
            }
        }
        rows.extend(
            groups
                .into_iter()
                .map(|(ports, name)| Row::Group { name, ports }),
        );
    }
    markings
}

/// The protocol and the match for each IP family.
fn matches(network: &Network, group: &str, to: Option<Prefix>) -> Vec<(&'static str, String)> {
    let mut families = BTreeSet::from_iter(network.subnets.iter().map(Prefix::family));
    families.retain(|family| to.is_none_or(|to| to.family() == *family));
    let each = families.into_iter().map(|family| {
        let ip = family.ovn_protocol();
        let mut matches = format!(
            "outport == \"{}\" && {ip}.src == ${group}_{ip}",
            network.switch_port
        );
        matches.extend(
            to.filter(|to| !to.is_default())
                .map(|to| format!(" && {ip}.dst == {to}")),
        );
        (ip, matches)
    });
    each.collect()
}

fn with_mark<P>(plain: &Marking, ip: &str, row: &Row<P>) -> Option<Marking> {
    let Row::Mark {
        priority,
        matches,
        mark,
        ..
    } = row
    else {
        return None;
    };
    let traffic = matches.get(matches.find(&format!(" && {ip}.src"))?..)?;
    let mut both = plain.clone();
    both.priority += 1 + priority - EXEMPT;
    both.matches += traffic;
    both.actions.push(("mark", *mark));
    Some(both)
}
