//! Sends packets through the planned rows of random clusters, and compares the result with what the EgressIPs ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::egress::{Pod, Request, Requests, Slot};
use model::qos::Rule;
use model::{Family, LabelSelector, Mac, NetworkName, ObjectKey, Prefix};
use plan_node::snapshot::RemoteNode;
use testkit::rng::Rng;

use crate::steering::{Row, plan};
use crate::{Site, hosting};

const NODES: [&str; 2] = ["172.30.0.2", "fd00::2"];
/// Each network's name, and the start of its pods' addresses. The last one is Layer 2.
const NETWORKS: [(&str, &[&str]); 3] = [
    ("default", &["10.128.1.", "fd01:0:0:1::"]),
    ("cluster_udn_red", &["10.150.1."]),
    ("cluster_udn_blue", &["10.160.0."]),
];

/// Node n1, which knows n2 but not n3. The join subnet of `red` covers external addresses.
pub(crate) fn site() -> Site {
    let testkit::View {
        mut node,
        mut share,
    } = testkit::mk_dual_view(1);
    let remote = RemoteNode {
        id: 3,
        chassis: "n2".into(),
        encap_ips: BTreeSet::new(),
    };
    node.remotes.insert("n2".into(), remote);
    share.network.transport = model::network::Transport::Geneve;
    let mut red = share.clone();
    red.network = testkit::mk_user_network("red", 1, &["10.150.0.0/16/24"], &["203.0.0.0/8"]);
    red.network.transport = share.network.transport;
    let blue = testkit::mk_layer2_share(testkit::mk_layer2_network("blue", 2, &["10.160.0.0/16"]));
    let mut shares = [share, red, blue];
    for (share, (name, _)) in shares.iter_mut().zip(NETWORKS) {
        share.network.name = name.into();
    }
    Site::of(&testkit::mk_snapshot(&node, &shares)).unwrap()
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Fate {
    Unchanged,
    Dropped,
    /// The egress node, and the MAC address that stands for the source address.
    Leaves(String, String),
}

#[derive(Debug)]
struct Packet<'a> {
    rows: &'a [Row<u8>],
    pod: u8,
    to: IpAddr,
    is_reply: bool,
    inport: String,
    outport: String,
    mark: i64,
}

impl Packet<'_> {
    fn matches(&self, text: &str) -> bool {
        let ip = Family::of(self.to).ovn_protocol();
        text.split(" && ").all(|term| match term.split_once(" == ").unwrap_or((term, "")) {
            ("ct.trk", _) => self.rows.iter().any(|row| matches!(row, Row::Tracking { .. })),
            ("ct.rpl", _) => self.is_reply,
            ("pkt.mark", mark) => mark == self.mark.to_string(),
            ("inport", name) => name.trim_matches('"') == self.inport,
            ("outport", name) => name.trim_matches('"') == self.outport,
            ("ip4.src" | "ip6.src", set) => self.rows.iter().any(|row| {
                matches!(row, Row::Group { name, ports } if set == format!("${name}_{ip}") && ports.contains(&self.pod))
            }),
            ("ip4.dst" | "ip6.dst", list) => list.trim_matches(['{', '}']).split(", ").any(|entry| {
                if entry.starts_with('$') {
                    return NODES.contains(&self.to.to_string().as_str());
                }
                entry.parse::<Prefix>().unwrap().contains_ip(self.to)
            }),
            _ => panic!("unknown term {term}"),
        })
    }

    /// Applies one QoS rule per direction, for a pod with both bandwidth limits.
    fn pass_switch(&mut self) {
        let limits = [Rule::egress_limit("pod", 1), Rule::ingress_limit("pod", 1)];
        let mut rules = Vec::from_iter(
            limits
                .iter()
                .map(|rule| (rule.priority, rule.direction, &rule.matches, None)),
        );
        for row in self.rows {
            if let Row::Mark {
                priority,
                direction,
                matches,
                mark,
                ..
            } = row
            {
                rules.push((*priority, *direction, matches, Some(*mark)));
            }
        }
        let mut meters = 0;
        for stage in ["from-lport", "to-lport"] {
            let first = rules
                .iter()
                .filter(|rule| rule.1 == stage && self.matches(rule.2))
                .max();
            meters += usize::from(first.is_some_and(|rule| rule.3.is_none()));
            self.mark = first.and_then(|rule| rule.3).unwrap_or(self.mark);
        }
        assert_eq!(meters, 1, "{self:?}");
    }

    fn pass_router(&self) -> Fate {
        let mut policies = BTreeMap::new();
        for row in self.rows {
            if let Row::Policy {
                priority,
                matches,
                action,
                next_hop,
                ..
            } = row
                && self.matches(matches)
            {
                assert!(
                    policies.insert(priority, (*action, *next_hop)).is_none(),
                    "a tie: {self:?}"
                );
            }
        }
        let hop = match policies.into_values().next_back() {
            Some(("drop", _)) => return Fate::Dropped,
            Some(("reroute", Some(hop))) => format!(" {hop}"),
            _ => return Fate::Unchanged,
        };
        let port = self.rows.iter().find_map(|row| {
            let Row::Port {
                addresses, chassis, ..
            } = row
            else {
                return None;
            };
            Some(Fate::Leaves(
                chassis.as_deref().unwrap_or("n1").into(),
                addresses.strip_suffix(&hop)?.into(),
            ))
        });
        port.unwrap()
    }
}

/// The packet's fate, and its mark in the router.
fn send(rows: &[Row<u8>], network: &NetworkName, pod: u8, to: &str, is_reply: bool) -> (Fate, i64) {
    let (switch, out, back) = if network.as_str() == NETWORKS[2].0 {
        (network.layer2_switch(), "stotr", "trtos")
    } else {
        (network.switch(&"n1".into()), "stor", "rtos")
    };
    let (to, outport) = (to.parse().unwrap(), format!("{out}-{switch}"));
    let mut packet = Packet {
        rows,
        pod,
        to,
        is_reply,
        inport: "pod".into(),
        outport,
        mark: 0,
    };
    packet.pass_switch();
    packet.inport = format!("{back}-{switch}");
    (packet.pass_router(), packet.mark)
}

fn requests(rng: &mut Rng) -> Requests {
    let mut slots = (0..).map_while(Slot::new);
    let mut all = Requests::new();
    for number in 0..rng.below(4) {
        let mut request = Request {
            created: -number.cast_signed(),
            namespaces: Some(LabelSelector::default()),
            pods: LabelSelector::label("app", &rng.below(2).to_string()),
            ..Request::default()
        };
        let own = request.assignment.slots.insert(BTreeMap::new());
        for index in 0..rng.below(4) {
            let start = rng.pick(&["192.0.2.1", "2001:db8::1"]);
            let address = format!("{start}{number}{index}").parse().unwrap();
            request.addresses.insert(address);
            let node = *rng.pick(&[None, Some("n1"), Some("n2"), Some("n3")]);
            request
                .assignment
                .nodes
                .extend(node.map(|node| (address, node.into())));
            own.extend(
                NETWORKS[..2]
                    .iter()
                    .map(|(name, _)| ((address, (*name).into()), slots.next().unwrap())),
            );
        }
        all.insert(format!("e{number}"), request);
    }
    all
}

/// What may become of a new connection to an external address.
fn allowed(requests: &Requests, pod: &Pod, is_ipv4: bool) -> Vec<Fate> {
    let mut fates = vec![Fate::Unchanged];
    // From the newest object to the oldest.
    for request in requests
        .values()
        .filter(|request| request.pods.match_labels == pod.labels)
    {
        let assigned = request
            .assignment
            .nodes
            .iter()
            .filter(|(ip, _)| ip.is_ipv4() == is_ipv4);
        let exits = Vec::from_iter(assigned.map(|(ip, node)| {
            if node.as_str() == "n3" || pod.network.as_str() == NETWORKS[2].0 {
                return Fate::Dropped;
            }
            Fate::Leaves(node.to_string(), Mac::of_ip(*ip).to_string())
        }));
        if !exits.is_empty() {
            fates = exits;
        } else if fates == [Fate::Unchanged] {
            fates = vec![Fate::Dropped];
        }
    }
    fates
}

fn pods() -> BTreeMap<u8, Pod> {
    let pod = |number: u8| Pod {
        key: ObjectKey::new("shop", format!("p{number}")),
        network: NETWORKS[usize::from(number % 3)].0.into(),
        labels: [("app".to_owned(), (number / 6).to_string())].into(),
        namespace_labels: BTreeMap::new(),
    };
    (0..15).map(|number| (number, pod(number))).collect()
}

#[test]
fn only_new_external_connections_leave_with_an_egress_address_or_are_dropped() {
    let (site, pods, mut rng, mut exits) = (site(), pods(), Rng::of_this_run(), 0);
    for _ in 0..200 {
        let requests = requests(&mut rng);
        let plan = plan(&site, &requests, &pods);
        for (number, pod) in &pods {
            let rows = plan.rows.get(&pod.network).map_or(&[][..], Vec::as_slice);
            let send = |to: &str, is_reply| send(rows, &pod.network, *number, to, is_reply);
            for (family, start) in NETWORKS[usize::from(number % 3)].1.iter().enumerate() {
                let server = ["203.0.113.9", "2001:db8:77::1"][family];
                let (fate, _) = send(server, false);
                assert!(
                    allowed(&requests, pod, family == 0).contains(&fate),
                    "{fate:?} {pod:?} {requests:?}"
                );
                exits += usize::from(matches!(fate, Fate::Leaves(..)));
                assert_eq!(send(server, true).0, Fate::Unchanged);
                for is_reply in [false, true] {
                    assert_eq!(send(NODES[family], is_reply).0, Fate::Unchanged);
                    assert_eq!(send(&format!("{start}9"), is_reply), (Fate::Unchanged, 0));
                }
            }
            // The client of a node port on n2. Its replies enter a tunnel.
            let join = ["100.64.0.3", "203.0.0.3", "100.65.0.3"][usize::from(number % 3)];
            assert_eq!(send(join, true), (Fate::Unchanged, 0));
        }
    }
    assert!(exits > 100, "{exits}");
}

#[test]
fn each_local_port_has_a_device_that_translates_to_its_address() {
    let (site, mut rng) = (site(), Rng::of_this_run());
    for _ in 0..200 {
        let requests = requests(&mut rng);
        let hosted = hosting::plan(&site, &requests);
        let mut devices = BTreeMap::from_iter(
            hosted
                .iter()
                .map(|one| (&one.link.as_ref().unwrap().port, one)),
        );
        for row in plan(&site, &requests, &pods()).rows.values().flatten() {
            if let Row::Port {
                name,
                addresses,
                chassis: None,
                ..
            } = row
            {
                let device = devices.remove(name).unwrap();
                assert!(addresses.starts_with(&Mac::of_ip(device.address).to_string()));
                let [.., (_, _, snat), _] = hosting::chains(&hosted);
                assert!(snat.concat().contains(&format!(
                    "{} : {}",
                    device.slot.mark(),
                    device.address
                )));
            }
        }
        assert!(devices.is_empty(), "{devices:?}");
    }
}
