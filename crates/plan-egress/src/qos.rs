//! The Northbound rows of EgressQoS.
//!
//! OVN applies one QoS row to a packet. Each rule therefore repeats the marks of EgressIP that it would hide.

use std::collections::{BTreeMap, BTreeSet};

use model::egress::Pod;
use model::egress_qos::{EgressQos, MAX_RULES};
use model::numbers::qos::{DSCP, EXEMPT, UNMARKED};
use model::{Family, NetworkName, Prefix, hash};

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
            let marking = |matches| Marking {
                network: name.clone(),
                switch: network.switch.clone(),
                priority: DSCP + LEVELS * i64::from(MAX_RULES.saturating_sub(*index)),
                matches,
                actions: vec![("dscp", rule.dscp.into())],
            };
            for (ip, matches) in matches(network, group, rule.destination) {
                let plain = marking(matches);
                let marks = rows.iter().filter(|_| is_steered);
                markings.extend(marks.filter_map(|row| with_mark(&plain, ip, row)));
                markings.push(plain);
            }
            markings.extend(bridged(network, group, rule.destination).map(marking));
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

/// The matches for the external hosts of a bridged network, which pods reach without the router.
fn bridged(network: &Network, group: &str, to: Option<Prefix>) -> impl Iterator<Item = String> {
    Family::ALL.into_iter().filter_map(move |family| {
        let (port, external) = network.segment.as_ref()?;
        let (ip, to) = (family.ovn_protocol(), to.unwrap_or(Prefix::all(family)));
        let own = external.iter().filter(|part| part.family() == family);
        let hosts = own.filter_map(|part| part.intersection(&to));
        let hosts = Vec::from_iter(hosts.map(|part| part.to_string())).join(", ");
        (!hosts.is_empty()).then(|| {
            format!("outport == \"{port}\" && {ip}.src == ${group}_{ip} && {ip}.dst == {{{hosts}}}")
        })
    })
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

#[cfg(test)]
mod tests {
    use model::ObjectKey;
    use model::egress_qos::Rule;
    use model::network::Transport;
    use model::selector::Labels;

    use super::*;

    /// The destinations that one rule marks on the port of a Layer 2 network's segment.
    fn marked_hosts(transport: Transport, destination: Option<&str>) -> Vec<String> {
        let mut network = testkit::mk_layer2_network("plant", 2, &["10.171.0.0/24", "fd71::/64"]);
        network.transport = transport;
        network.layer2.as_mut().unwrap().excluded = vec![
            "10.171.0.128/25".parse().unwrap(),
            "fd71::200/120".parse().unwrap(),
        ];
        let shares = [testkit::mk_layer2_share(network)];
        let site = Site::of(&testkit::mk_snapshot(&testkit::mk_node_view(1), &shares)).unwrap();
        let (mut rule, mut object) = (Rule::default(), EgressQos::default());
        rule.destination = destination.map(|text| text.parse().unwrap());
        object.rules.insert(0, rule);
        let pod = Pod {
            key: ObjectKey::new("plant", "a"),
            network: "plant".into(),
            labels: Labels::new(),
            namespace_labels: Labels::new(),
        };
        let pods = BTreeMap::from([(1_u8, pod)]);
        let mut steering = crate::steering::plan(&site, &BTreeMap::new(), &pods);
        let objects = BTreeMap::from([("plant".to_owned(), object)]);
        let markings = plan(&site, &objects, &pods, &mut steering);
        let bridged = markings
            .iter()
            .filter(|row| row.matches.starts_with("outport == \"macvrf-"));
        bridged
            .map(|row| row.matches.rsplit(" && ").next().unwrap().to_owned())
            .collect()
    }

    #[test]
    fn a_bridged_network_marks_packets_to_its_external_hosts_but_not_to_pods() {
        let marked = |to| marked_hosts(testkit::mk_network().transport, to);
        let (v4, v6) = ("ip4.dst == {10.171.0.128/25}", "ip6.dst == {fd71::200/120}");
        assert_eq!(marked(None), [v4, v6]);
        assert_eq!(marked(Some("10.0.0.0/8")), [v4]);
        assert_eq!(
            marked(Some("10.171.0.200/32")),
            ["ip4.dst == {10.171.0.200/32}"]
        );
        assert!(marked(Some("10.171.0.0/25")).is_empty());
        assert!(marked_hosts(Transport::Geneve, None).is_empty());
    }
}
