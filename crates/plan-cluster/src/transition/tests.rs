//! The steps of a change, with injected time.

use model::ObjectKey;
use model::user_network::UserTransport;

use super::*;
use crate::samples::mk_world;
use crate::{fabric, in_force};

fn routed(routing: Routing) -> Transport {
    UserTransport::NoOverlay {
        outbound_snat: true,
        routing,
    }
    .transport()
}

/// A managed default network.
struct Cluster {
    world: World,
    evidence: Evidence,
    transitions: Transitions,
    requested: Transport,
    now: Duration,
}

impl Cluster {
    fn new() -> Self {
        let mut world = mk_world();
        in_force::apply(
            &mut world,
            &ObjectKey::new("a", "b"),
            &in_force::Memory::new(),
        );
        let evidence = Evidence {
            has_probes: true,
            reports: Some(BTreeMap::new()),
            ..Evidence::default()
        };
        let requested = routed(Routing::Managed);
        let mut cluster = Self {
            world,
            evidence,
            transitions: Transitions::default(),
            requested,
            now: Duration::ZERO,
        };
        cluster.state().transport = requested;
        cluster
    }

    fn state(&mut self) -> &mut InForce {
        &mut self.world.running.values_mut().next().unwrap().in_force
    }

    /// Returns the last message.
    fn run(&mut self, seconds: u32, routing: Option<Routing>, role: Option<Role>) -> String {
        let mut waiting = None;
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            let mut outcomes =
                self.transitions
                    .advance(&self.world, self.requested, &self.evidence, self.now);
            let outcome = outcomes.pop_first().unwrap().1;
            (*self.state(), waiting) = (outcome.in_force, outcome.waiting);
        }
        let state = *self.state();
        assert_eq!(
            (
                state.transport.routing(),
                state.tunneling.step.map(|step| step.role)
            ),
            (routing, role),
            "{waiting:?}"
        );
        waiting.unwrap_or_default()
    }

    fn report(&mut self, waiting: Option<&str>) {
        let step = self.state().tunneling.step.unwrap();
        let report = Report::from([(
            NetworkName::default_network(),
            (step, waiting.map(str::to_owned)),
        )]);
        self.evidence.reports = Some(
            self.world
                .nodes
                .keys()
                .map(|node| (node.clone(), report.clone()))
                .collect(),
        );
    }
}

const MANAGED: Option<Routing> = Some(Routing::Managed);
const UNMANAGED: Option<Routing> = Some(Routing::Unmanaged);
const PREFERRED: Option<Role> = Some(Role::Preferred);
const STANDBY: Option<Role> = Some(Role::Standby);

#[test]
fn each_step_needs_an_uninterrupted_confirmation_of_its_own() {
    let mut cluster = Cluster::new();
    cluster.requested = Transport::Geneve;
    assert!(
        cluster
            .run(60, MANAGED, PREFERRED)
            .contains("n1 has not confirmed")
    );
    cluster.report(None);
    cluster.run(9, MANAGED, PREFERRED);
    cluster.report(Some("no tunnel"));
    assert!(
        cluster
            .run(1, MANAGED, PREFERRED)
            .ends_with("on node n1, no tunnel")
    );
    cluster.report(None);
    cluster.run(9, MANAGED, PREFERRED);
    assert_eq!(cluster.run(3, None, None), "");

    cluster.requested = routed(Routing::Managed);
    cluster.run(60, None, PREFERRED);
    cluster.report(None);
    cluster.run(60, MANAGED, STANDBY);
    cluster.report(None);
    assert_eq!(cluster.run(12, MANAGED, None), "");
    assert_eq!(
        cluster.state().tunneling.original,
        Some(Original::NoOverlay)
    );
}

#[test]
fn a_step_outlasts_the_time_that_slow_probes_need_to_fail() {
    for (millis, seconds) in [(100, 10), (500, 10), (5000, 28)] {
        let mut cluster = Cluster::new();
        let interval = Duration::from_millis(millis);
        cluster.transitions.set_probe_interval(Some(interval));
        cluster.requested = Transport::Geneve;
        cluster.run(1, MANAGED, PREFERRED);
        cluster.report(None);
        cluster.run(seconds, MANAGED, PREFERRED);
        cluster.run(1, None, None);
    }
}

#[test]
fn tunnels_stay_until_rate_limited_probes_have_covered_every_subnet() {
    let mut cluster = Cluster::new();
    let interval = Duration::from_millis(500);
    cluster.transitions.set_probe_interval(Some(interval));
    let mut node = cluster.world.nodes.pop_first().unwrap().1;
    let subnets = node.subnets.known().unwrap().values().flatten().count();
    cluster.world.nodes.clear();
    for index in 0..1000 / subnets {
        node.name = format!("n{index}").as_str().into();
        cluster.world.nodes.insert(node.name.clone(), node.clone());
    }
    cluster.evidence.has_fallback = true;
    cluster.run(1, MANAGED, STANDBY);
    cluster.evidence.has_fallback = false;
    cluster.report(None);
    assert!(cluster.run(50, MANAGED, STANDBY).contains("ready for 50 s"));
    cluster.run(1, MANAGED, None);
}

#[test]
fn unmanaged_routing_waits_for_an_advertisement_and_for_the_end_of_the_old_sessions() {
    let mut cluster = Cluster::new();
    cluster.requested = routed(Routing::Unmanaged);
    assert!(
        cluster
            .run(60, MANAGED, None)
            .contains("no RouteAdvertisements")
    );
    let (_, mut own) = fabric::plan(&cluster.world)
        .advertisements
        .pop_first()
        .unwrap();
    own.name = "own".to_owned();
    cluster.world.ras.insert(own.name.clone(), Ok(own));
    cluster.run(1, MANAGED, PREFERRED);
    cluster.report(None);
    let peer = cluster.world.nodes.values().last().unwrap().internal_ips[0];
    cluster.evidence.sessions.push(("n1".into(), peer));
    assert!(cluster.run(60, UNMANAGED, PREFERRED).contains("still has"));
    cluster.evidence.sessions.clear();
    cluster.run(60, UNMANAGED, STANDBY);

    cluster.requested = routed(Routing::Managed);
    cluster.run(1, UNMANAGED, PREFERRED);
    cluster.report(None);
    assert!(
        cluster
            .run(60, UNMANAGED, PREFERRED)
            .contains("delete RouteAdvertisements own")
    );
    cluster.world.ras.clear();
    cluster.run(60, MANAGED, STANDBY);
}

#[test]
fn tunnels_outlast_the_fallback_and_a_drain_until_no_ready_node_needs_them() {
    for is_drain in [false, true] {
        let mut cluster = Cluster::new();
        let set = |cluster: &mut Cluster, on: bool| {
            let node = cluster.world.nodes.values_mut().next().unwrap();
            (node.cordoned, node.drain) = (true, on && is_drain);
            cluster.evidence.has_fallback = on && !is_drain;
        };
        set(&mut cluster, true);
        assert_eq!(cluster.run(1, MANAGED, STANDBY), "");
        cluster.report(None);
        assert_eq!(cluster.run(60, MANAGED, STANDBY), "");
        set(&mut cluster, false);
        let (node, _) = cluster
            .evidence
            .reports
            .as_mut()
            .unwrap()
            .pop_last()
            .unwrap();
        cluster.run(60, MANAGED, STANDBY);
        cluster.world.nodes.get_mut(&node).unwrap().ready = Some(false);
        cluster.run(11, MANAGED, None);
    }
}

#[test]
fn a_network_that_overlaps_a_routed_one_stays_on_geneve() {
    let mut cluster = Cluster::new();
    cluster.state().transport = Transport::Geneve;
    let mut other = cluster.world.default_network().unwrap().clone();
    (other.name, other.transport) = ("other".into(), routed(Routing::Managed));
    cluster.world.networks.insert(other.name.clone(), other);
    assert!(
        cluster
            .run(60, None, None)
            .contains("overlaps network other")
    );
}

#[test]
fn a_network_without_attachments_takes_no_steps() {
    let mut cluster = Cluster::new();
    cluster.evidence.has_fallback = true;
    cluster
        .world
        .cudns
        .insert("red".to_owned(), crate::samples::mk_cudn("red", 1));
    in_force::apply(
        &mut cluster.world,
        &ObjectKey::new("a", "b"),
        &in_force::Memory::new(),
    );
    let outcomes = cluster.transitions.advance(
        &cluster.world,
        cluster.requested,
        &cluster.evidence,
        cluster.now,
    );
    assert_eq!((cluster.world.running.len(), outcomes.len()), (2, 1));
}
