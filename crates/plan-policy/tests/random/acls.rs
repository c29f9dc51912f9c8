//! Evaluates the planned ACLs for one packet. It understands the part of OVN's match language that the planner uses, and
//! panics on anything else, including a reference to an address set that does not exist.

use std::collections::BTreeSet;

use model::{Family, Prefix};
use plan_policy::{Acl, Direction, Planner, PortId};

use crate::cluster::{Packet, port_name};

type Test = Box<dyn Fn(&Packet<'_>) -> bool>;

/// Every ACL with its terms.
pub(crate) struct Compiled(Vec<(Acl, Vec<Test>)>);

impl Compiled {
    pub(crate) fn of(planner: &Planner) -> Self {
        let shared = crate::shared::rules(planner);
        let acls = planner.port_groups().values().flat_map(|group| &group.acls);
        let acls = acls.chain(shared.values().map(|rule| &rule.acl));
        let compile = |acl: &Acl| {
            let terms = acl
                .matches
                .split(" && ")
                .map(|text| term(planner, acl.direction, text));
            (acl.clone(), terms.collect())
        };
        Self(acls.map(compile).collect())
    }

    pub(crate) fn allows(&self, packet: &Packet<'_>, has_tiers: bool) -> bool {
        self.deciding(packet, has_tiers)
            .iter()
            .all(|acl| acl.verdict.action() != "drop")
    }

    /// The ACLs of which OVN takes one for the final verdict on a new connection.
    pub(crate) fn deciding(&self, packet: &Packet<'_>, has_tiers: bool) -> Vec<&Acl> {
        let matching = (self.0.iter()).filter(|(acl, terms)| {
            acl.direction == packet.direction && terms.iter().all(|term| term(packet))
        });
        let matching = Vec::from_iter(matching.map(|(acl, _)| acl));
        for tier in 0..=3 {
            let verdicts = matching
                .iter()
                .filter(|v| !has_tiers || v.verdict.tier() == tier);
            let highest = verdicts.clone().map(|v| v.verdict.priority()).max();
            let winners = verdicts.filter(|v| Some(v.verdict.priority()) == highest);
            let actions = BTreeSet::from_iter(winners.clone().map(|v| v.verdict.action()));
            assert!(actions.len() <= 1, "OVN may choose any of {actions:?}");
            assert!(
                tier > 0 || highest < Some(1050),
                "network isolation comes first"
            );
            match actions.first().copied() {
                None => {}
                Some("pass") => assert!(has_tiers),
                Some(_) => return winners.copied().collect(),
            }
        }
        Vec::new()
    }
}

fn term(planner: &Planner, direction: Direction, text: &str) -> Test {
    if let Some(inner) = text
        .strip_prefix("((")
        .and_then(|text| text.strip_suffix("))"))
    {
        let terms: Vec<Test> = inner
            .split(") || (")
            .map(|text| term(planner, direction, text))
            .collect();
        return Box::new(move |packet| terms.iter().any(|term| term(packet)));
    }
    if let Some((field, values)) = text.split_once(" == ") {
        let values = values.trim_matches(['{', '}']).split(", ");
        return comparison(planner, direction, field, values.collect());
    }
    let text = text.to_owned();
    match *text.split(" <= ").collect::<Vec<_>>() {
        [first, field, last] => destination(
            field,
            (first.parse().unwrap()..=last.parse().unwrap()).collect(),
        ),
        ["ip"] => Box::new(|_| true),
        ["nd" | "ip.first_frag"] => Box::new(|_| false),
        ["ip4" | "ip6"] => Box::new(move |packet| Family::of(packet.peer).ovn_protocol() == text),
        ["tcp" | "udp" | "sctp"] => Box::new(move |packet| {
            packet
                .destination
                .is_some_and(|(p, _)| p.ovn_name() == text)
        }),
        _ => panic!("unknown term {text}"),
    }
}

fn comparison(planner: &Planner, direction: Direction, field: &str, values: Vec<&str>) -> Test {
    match (field, direction) {
        ("flags.loopback" | "pkt.mark" | "ct_mark.blocked", _) => Box::new(|_| false),
        ("ct_state[0]", _) => {
            let is_new = values == ["1"];
            Box::new(move |_| is_new)
        }
        ("outport", Direction::Ingress) | ("inport", Direction::Egress) => {
            let groups = values.iter().filter_map(|value| value.strip_prefix('@'));
            let ids: BTreeSet<PortId> = groups
                .flat_map(|name| match planner.shared_rule(name) {
                    Some(rule) => rule.users.into_values().flatten().collect(),
                    None => planner.port_groups()[name].ports.clone(),
                })
                .collect();
            let names: Vec<String> = values
                .iter()
                .map(|value| value.trim_matches('"').to_owned())
                .collect();
            Box::new(move |packet| {
                ids.contains(&packet.port.id) || names.contains(&port_name(packet.pod))
            })
        }
        ("ip4.dst" | "ip6.dst", Direction::Ingress)
        | ("ip4.src" | "ip6.src", Direction::Egress) => members(planner, field, &values),
        ("ip4.src" | "ip6.src", Direction::Ingress)
        | ("ip4.dst" | "ip6.dst", Direction::Egress) => {
            let prefixes = values
                .iter()
                .flat_map(|value| match value.strip_prefix('$') {
                    Some(name) => planner.address_sets()[name]
                        .addresses
                        .iter()
                        .copied()
                        .map(Prefix::host)
                        .collect(),
                    None => vec![prefix(value)],
                });
            let prefixes: Vec<Prefix> = prefixes.collect();
            assert!(
                prefixes
                    .iter()
                    .all(|prefix| field.starts_with(prefix.family().ovn_protocol()))
            );
            Box::new(move |packet| {
                prefixes
                    .iter()
                    .any(|prefix| prefix.contains_ip(packet.peer))
            })
        }
        ("tcp.dst" | "udp.dst" | "sctp.dst", _) => {
            destination(field, values.iter().map(|v| v.parse().unwrap()).collect())
        }
        _ => panic!("unknown field {field} in direction {direction:?}"),
    }
}

/// Matches the address set that OVN derives from a shared port group.
fn members(planner: &Planner, field: &str, values: &[&str]) -> Test {
    let (group, ip) = values[0].rsplit_once('_').unwrap();
    assert!(values.len() == 1 && field.starts_with(ip));
    let rule = planner.shared_rule(&group[1..]).unwrap();
    let (ids, ip) = (
        BTreeSet::from_iter(rule.users.into_values().flatten()),
        ip.to_owned(),
    );
    Box::new(move |packet| {
        ids.contains(&packet.port.id) && Family::of(packet.peer).ovn_protocol() == ip
    })
}

fn destination(field: &str, numbers: BTreeSet<u16>) -> Test {
    let protocol = field.strip_suffix(".dst").unwrap().to_owned();
    Box::new(move |packet| {
        packet
            .destination
            .is_some_and(|(p, n)| p.ovn_name() == protocol && numbers.contains(&n))
    })
}

/// A prefix, or a single IPv4 address with its mask.
fn prefix(value: &str) -> Prefix {
    value.replace("/255.255.255.255", "/32").parse().unwrap()
}
