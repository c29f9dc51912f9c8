//! Tests the assignment by what nodes report, and by the addresses that others have.

use model::egress::Service;
use model::intent::NetworkSelector;
use model::node::Node;

use super::*;
use crate::samples::{add, add_advertisement, mk_source};

const ON_LINK: &str = "192.0.2.10";
const ROUTED: &str = "198.51.100.10";
const ROUTER: &str = "192.0.2.100";

/// Three healthy nodes, of which n1 and n2 have the label, and one EgressIP.
struct Cluster {
    world: World,
    observed: Observed,
    address: IpAddr,
}

impl Cluster {
    fn new(address: &str) -> Self {
        let (mut world, mut observed) = (cluster(), Observed::default());
        request(&mut world, "a", &[address]);
        add(&mut world, mk_source("router", &[ROUTER]));
        add_advertisement(&mut world, "out", 1, "");
        let ra = world.ras.get_mut("out").unwrap().as_mut().unwrap();
        (ra.egress_ip, ra.networks) = (true, vec![NetworkSelector::DefaultNetwork]);
        for (number, (name, node)) in world.nodes.iter_mut().enumerate() {
            let subnets = vec![format!("10.128.{number}.0/24").parse().unwrap()];
            node.subnets = Fact::Known([(NetworkName::default_network(), subnets)].into());
            observed.reports.entry(name.clone()).or_default().addresses = Some(BTreeMap::new());
            observed
                .sessions
                .get_or_insert_default()
                .insert((name.clone(), ROUTER.into()));
        }
        Self {
            world,
            observed,
            address: address.parse().unwrap(),
        }
    }

    fn served_by_n1(address: &str) -> Self {
        let mut cluster = Self::new(address);
        assert_eq!(cluster.settle(), "n1");
        cluster.says("n1", Service::Served);
        cluster
    }

    fn node(&mut self, name: &str) -> &mut Node {
        self.world.nodes.get_mut(&name.into()).unwrap()
    }

    fn report(&mut self, node: &str) -> &mut NodeReport {
        self.observed.reports.get_mut(&node.into()).unwrap()
    }

    fn says(&mut self, node: &str, service: Service) {
        self.report(node).addresses = Some([(self.address, service)].into());
    }

    /// The nodes, the problem and the faults, after a pass that a second one does not change.
    fn settle(&mut self) -> String {
        let answers = probe_targets(&self.world)
            .into_iter()
            .map(|ip| (ip, true))
            .collect();
        let liveness = Liveness {
            answers,
            local: None,
        };
        let plan = assign_observed(&self.world, &[], &liveness, &self.observed);
        let (assignment, faults) = plan["a"].clone();
        self.world.egress_requests.get_mut("a").unwrap().assignment = assignment.clone();
        assert_eq!(
            assign_observed(&self.world, &[], &liveness, &self.observed)["a"],
            plan["a"]
        );
        let faults = faults
            .values()
            .map(|(cause, message)| format!("{cause:?} {message}"));
        let nodes = assignment.nodes.values().map(ToString::to_string);
        Vec::from_iter(nodes.chain(assignment.problem).chain(faults)).join(" ")
    }
}

type Change = fn(&mut Cluster);

#[test]
fn a_fault_is_reported_until_a_healthier_node_takes_the_address() {
    let faults: [(&str, Change, &str); 5] = [
        (
            ON_LINK,
            |c| c.says("n1", Service::Unable("no link".into())),
            "no link",
        ),
        (
            ON_LINK,
            |c| c.report("n1").broken = Some("stalled".into()),
            "stalled",
        ),
        (
            ON_LINK,
            |c| c.report("n1").lost_peers = Some(["n2".into(), "n3".into()].into()),
            "tunnels",
        ),
        (
            ROUTED,
            |c| drop(c.observed.sessions.as_mut().unwrap().pop_first()),
            "BGP",
        ),
        (
            ROUTED,
            |c| {
                (c.observed.silent_frr, c.report("n1").has_lost_routes) =
                    (["n1".into()].into(), true)
            },
            "frr-agent",
        ),
    ];
    for (address, fault, word) in faults {
        let mut cluster = Cluster::served_by_n1(address);
        fault(&mut cluster);
        cluster.observed.silent.insert("n2".into());
        let alone = cluster.settle();
        assert!(
            alone.starts_with("n1 EgressIpNotServed") && alone.contains(word),
            "{alone}"
        );
        cluster.observed.silent.clear();
        assert!(cluster.settle().starts_with("n2"), "{word}");
    }
}

#[test]
fn a_working_address_moves_only_if_its_node_is_leaving() {
    let changes: [(Change, &str); 6] = [
        (|c| c.observed.silent = ["n1".into()].into(), "n1"),
        (|c| c.observed.silent_frr = ["n1".into()].into(), "n1"),
        (|c| c.report("n1").frozen = Some(String::new()), "n1"),
        (|c| c.observed.unlisted = Some(String::new()), "n1"),
        (|c| c.node("n1").ready = Some(false), "n2"),
        (
            |c| (c.node("n1").cordoned, c.node("n1").drain) = (true, true),
            "n2",
        ),
    ];
    for (change, node) in changes {
        let mut cluster = Cluster::served_by_n1(ROUTED);
        change(&mut cluster);
        assert_eq!(cluster.settle(), node);
    }
}

#[test]
fn a_silent_former_holder_is_reported() {
    let mut cluster = Cluster::served_by_n1(ON_LINK);
    cluster.observed.silent.insert("n1".into());
    cluster.node("n1").labels.clear();
    assert!(cluster.settle().starts_with("n2 EgressIpHeldTwice"));
}

#[test]
fn an_address_that_something_else_has_is_refused() {
    assert!(Cluster::new(ROUTER).settle().ends_with("BGP peer"));
    let conflicts: [(Change, &str); 3] = [
        (
            |c| c.observed.taken = [(c.address, "theirs".into())].into(),
            "spec.egressIPs",
        ),
        (
            |c| c.says("n1", Service::InUse("theirs".into())),
            "spec.egressIPs",
        ),
        (
            |c| c.observed.contested = [(c.address, "theirs".into())].into(),
            "n1 EgressIpInUse",
        ),
    ];
    for (conflict, if_assigned) in conflicts {
        for (mut cluster, start) in [
            (Cluster::new(ON_LINK), "spec.egressIPs"),
            (Cluster::served_by_n1(ON_LINK), if_assigned),
        ] {
            conflict(&mut cluster);
            let result = cluster.settle();
            assert!(
                result.starts_with(start) && result.contains("theirs"),
                "{result}"
            );
        }
    }
}

#[test]
fn addresses_spread_again_after_a_failover() {
    let mut cluster = Cluster::new(ON_LINK);
    request(&mut cluster.world, "a", &[ON_LINK, "192.0.2.11"]);
    cluster.observed.silent.insert("n1".into());
    assert_eq!(cluster.settle(), "n2 n2");
    cluster.observed.silent.clear();
    assert_eq!(cluster.settle(), "n1 n2");
}

#[test]
fn a_family_without_an_address_is_reported_unless_another_object_has_one() {
    let mut cluster = Cluster::served_by_n1(ON_LINK);
    let network = cluster.world.networks.values_mut().next().unwrap();
    network.subnets.push("fd01::/48/64".parse().unwrap());
    assert!(cluster.settle().contains("no IPv6 address"));
    request(&mut cluster.world, "b", &["2001:db8::1"]);
    assert_eq!(cluster.settle(), "n1");
}

#[test]
fn a_later_conflict_is_reported_and_moves_nothing() {
    let mut cluster = Cluster::served_by_n1(ON_LINK);
    cluster.says("n1", Service::Contested("theirs".into()));
    assert!(cluster.settle().starts_with("n1 EgressIpInUse"));
    cluster.observed.silent.insert("n1".into());
    assert!(cluster.settle().starts_with("n1 EgressIpInUse"));
}

#[test]
fn an_egress_nodes_own_probes_move_the_address() {
    let mut cluster = Cluster::served_by_n1(ON_LINK);
    cluster.report("n1").lost_tunnels = Some(["n2".into(), "n3".into()].into());
    cluster.report("n2").lost_tunnels = Some(["n1".into()].into());
    assert_eq!(cluster.settle(), "n2");
}

#[test]
fn a_node_that_lacks_the_probed_network_keeps_its_address() {
    let mut cluster = Cluster::served_by_n1(ON_LINK);
    for node in ["n2", "n3"] {
        cluster.report(node).lost_tunnels = Some(["n1".into()].into());
        cluster.report(node).probed_network = Some("shop_net".into());
    }
    assert_eq!(cluster.settle(), "n1");
    cluster.report("n1").probed_network = Some("shop_net".into());
    assert_eq!(cluster.settle(), "n2");
}

#[test]
fn lost_tunnels_that_a_report_only_counts_move_the_address() {
    let mut cluster = Cluster::served_by_n1(ON_LINK);
    cluster.report("n1").lost_tunnels = Some(["n2".into()].into());
    assert!(cluster.settle().starts_with("n1"));
    cluster.report("n1").unnamed_tunnels = 1;
    assert!(!cluster.settle().starts_with("n1"));
}

#[test]
fn counted_tunnels_to_nodes_that_are_down_do_not_move_the_address() {
    let mut cluster = Cluster::served_by_n1(ON_LINK);
    for name in ["n4", "n5", "n6"] {
        let mut node = cluster.node("n3").clone();
        node.name = name.into();
        node.internal_ips.clear();
        cluster.world.nodes.insert(name.into(), node);
        cluster.observed.reports.entry(name.into()).or_default();
        cluster.observed.silent.insert(name.into());
    }
    cluster.report("n1").lost_tunnels = Some(["n4".into()].into());
    cluster.report("n1").unnamed_tunnels = 2;
    assert_eq!(cluster.settle(), "n1");
    cluster.report("n1").unnamed_tunnels = 4;
    assert!(!cluster.settle().starts_with("n1"));
}
