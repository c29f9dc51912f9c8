//! The prober on a simulated clock and network.

use model::path::PodPath;

use super::*;

const INTERVAL: Duration = Duration::from_millis(500);
const NO_REPLY: Verdict = Verdict::Failed(Cause::NoReply);

fn seconds(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds)
}

fn target(index: u128) -> Key {
    let cluster: Prefix = "10.0.0.0/8".parse().unwrap();
    (
        cluster.subnet(index, 24).unwrap(),
        Kind::Path(PodPath::Host),
    )
}

/// What the simulated network does with a probe.
type Network<'a> = &'a dyn Fn(&Probe) -> &'static [Sighting];

fn healthy(_: &Probe) -> &'static [Sighting] {
    &[Sighting::EnteredHost, Sighting::LeftHost, Sighting::Reply]
}

fn filtered(_: &Probe) -> &'static [Sighting] {
    &[Sighting::EnteredHost, Sighting::LeftHost]
}

struct Simulation {
    prober: Prober,
    now: Duration,
    round_trip: Duration,
    captured: VecDeque<(Duration, u64, Sighting)>,
    requests: Vec<Duration>,
}

impl Simulation {
    fn new(networks: usize, peers: u128) -> Self {
        let mut prober = Prober::new(INTERVAL, u64::MAX - 3);
        let targets = (0..peers).map(|index| (target(index), None)).collect();
        for index in 0..networks {
            let name = NetworkName::from(format!("n{index}").as_str());
            prober.set_targets(&name, &targets, Duration::ZERO);
        }
        Self {
            prober,
            now: Duration::ZERO,
            round_trip: Duration::from_millis(1),
            captured: VecDeque::new(),
            requests: Vec::new(),
        }
    }

    fn step(&mut self, network: Network<'_>) {
        let now = self.now;
        while let Some((_, sequence, sighting)) = self.captured.pop_front_if(|(at, ..)| *at <= now)
        {
            self.prober.observe(sequence, sighting, now);
        }
        self.prober.expire(now);
        self.prober.send_due(now, |probe| {
            self.requests.push(now);
            let frames = network(probe).iter();
            let arrival = now + self.round_trip;
            self.captured
                .extend(frames.map(|sighting| (arrival, probe.sequence, *sighting)));
            Some(Sent {
                at: now,
                is_egress_captured: true,
            })
        });
        self.now = self.prober.next_wake(now).unwrap();
        assert!(self.now > now, "the caller would spin");
    }

    fn run(&mut self, time: Duration, network: Network<'_>) {
        let end = self.now + time;
        while self.now < end {
            self.step(network);
        }
    }

    fn verdict(&self, target: Key) -> Verdict {
        self.prober.networks[&NetworkName::from("n0")][&target].verdict()
    }

    /// How long it takes until the target has the verdict.
    fn until(&mut self, target: Key, verdict: Verdict, network: Network<'_>) -> Duration {
        let start = self.now;
        loop {
            let elapsed = self.now - start;
            self.step(network);
            if self.verdict(target) == verdict {
                return elapsed;
            }
            assert!(elapsed < seconds(600.0), "never became {verdict:?}");
        }
    }
}

#[test]
fn a_new_target_works_after_its_first_reply() {
    let mut simulation = Simulation::new(1, 1);
    assert_eq!(simulation.verdict(target(0)), Verdict::Unknown);
    assert_eq!(
        simulation.until(target(0), Verdict::Working, &healthy),
        POLL
    );
}

#[test]
fn a_new_target_that_never_answers_is_avoided_before_it_is_reported() {
    let mut simulation = Simulation::new(1, 1);
    let avoided = simulation.until(target(0), Verdict::Silent, &filtered);
    let reported = avoided + simulation.until(target(0), NO_REPLY, &filtered);
    assert_eq!(avoided, seconds(1.5));
    assert!((seconds(4.0)..seconds(5.5)).contains(&reported));
}

#[test]
fn a_failure_is_detected_within_one_round_and_five_timeouts() {
    // A round takes the interval, or 20 ms per target if that is longer.
    for (peers, limit) in [(1, 2.0), (25, 2.3), (50, 2.8), (200, 5.8), (2000, 41.8)] {
        let mut simulation = Simulation::new(1, peers);
        simulation.until(target(peers - 1), Verdict::Working, &healthy);
        let broken = target(peers - 1);
        let took = simulation.until(broken, NO_REPLY, &|probe| {
            if probe.target == broken {
                filtered(probe)
            } else {
                healthy(probe)
            }
        });
        assert!(took <= seconds(limit), "{peers} peers: {took:?}");
    }
}

#[test]
fn a_longer_interval_tolerates_a_longer_stall() {
    for (interval, tolerated) in [(0.1, 1.5), (0.5, 1.5), (2.0, 6.0), (60.0, 15.0)] {
        let mut simulation = Simulation::new(1, 1);
        simulation.prober.set_interval(seconds(interval));
        simulation.until(target(0), Verdict::Working, &healthy);
        let took = simulation.until(target(0), NO_REPLY, &filtered);
        assert_eq!(took, seconds(tolerated), "interval {interval}");
    }
}

#[test]
fn a_failure_of_all_targets_takes_five_probes_each() {
    // The rate limit confirms 15 targets in the 1.5 s that five timeouts take.
    for (peers, limit) in [(15, 2.5), (30, 4.0), (1000, 103.0)] {
        let mut simulation = Simulation::new(1, peers);
        simulation.until(target(peers - 1), Verdict::Working, &healthy);
        simulation.run(seconds(limit), &filtered);
        let mut verdicts = (0..peers).map(|index| simulation.verdict(target(index)));
        assert!(verdicts.all(|verdict| verdict == NO_REPLY), "{peers} peers");
    }
}

#[test]
fn a_thousand_nodes_with_many_networks_get_fifty_requests_a_second() {
    let mut simulation = Simulation::new(8, 1000);
    simulation.run(seconds(10.0), &healthy);
    simulation.run(seconds(10.0), &filtered);
    // A stall earns no credit.
    simulation.now += seconds(30.0);
    simulation.run(seconds(10.0), &healthy);
    assert!(simulation.requests.len() >= 1490);
    for window in simulation.requests.windows(51) {
        assert!(window[50] - window[0] >= seconds(1.0));
    }
}

#[test]
fn the_cause_follows_where_and_at_which_size_probes_are_lost() {
    let narrow = |probe: &Probe| match probe.size {
        Size::Small => healthy(probe),
        Size::Full => &[Sighting::EnteredHost],
    };
    let mut simulation = Simulation::new(1, 1);
    simulation.run(seconds(1.0), &healthy);
    let cases: [(Network<'_>, Cause); 4] = [
        (&|_| &[Sighting::EnteredHost], Cause::DroppedOnHost),
        (&narrow, Cause::LargePacketsLost),
        (&filtered, Cause::NoReply),
        // OVN dropped it, so the host is not to blame.
        (&|_| &[], Cause::NoReply),
    ];
    for (network, cause) in cases {
        // Two small probes, and the full-size probe after them.
        simulation.run(12 * INTERVAL, network);
        assert_eq!(simulation.verdict(target(0)), Verdict::Failed(cause));
    }
}

#[test]
fn recovery_takes_longer_after_each_flap_until_the_target_is_stable() {
    let mut simulation = Simulation::new(1, 1);
    let flap = |simulation: &mut Simulation| {
        simulation.until(target(0), NO_REPLY, &filtered);
        let took = simulation.until(target(0), Verdict::Working, &healthy);
        took.as_secs()
    };
    simulation.run(seconds(1.0), &healthy);
    let holds: Vec<u64> = (0..8).map(|_| flap(&mut simulation)).collect();
    assert_eq!(holds, [1, 2, 4, 8, 16, 32, 60, 60]);
    simulation.run(seconds(60.0), &healthy);
    assert_eq!(flap(&mut simulation), 1);
}

#[test]
fn stalls_slow_replies_and_occasional_loss_change_no_verdict() {
    let mut simulation = Simulation::new(1, 4);
    simulation.run(seconds(1.0), &healthy);
    simulation.prober.take_changed();
    for _ in 0..20 {
        simulation.step(&healthy);
        simulation.now += seconds(30.0);
    }
    simulation.run(seconds(20.0), &|probe| match probe.sequence % 7 {
        0 => filtered(probe),
        _ => healthy(probe),
    });
    simulation.round_trip = seconds(1.0);
    simulation.run(seconds(20.0), &healthy);
    assert_eq!(simulation.prober.take_changed(), BTreeSet::new());
}

#[test]
fn a_probe_that_was_not_sent_is_not_lost() {
    let mut simulation = Simulation::new(1, 1);
    simulation.run(seconds(1.2), &healthy);
    for second in 2..20 {
        let now = Duration::from_secs(second);
        simulation.prober.send_due(now, |_| None);
        assert_eq!(simulation.prober.expire(now + TIMEOUT), 0);
    }
    assert_eq!(simulation.verdict(target(0)), Verdict::Working);
}

#[test]
fn a_blocked_target_fails_without_probes_and_must_answer_afterwards() {
    let mut simulation = Simulation::new(1, 1);
    simulation.step(&healthy);
    let (network, now) = (NetworkName::from("n0"), simulation.now);
    let blocked = [(target(0), Some(Cause::ForeignRoute))].into();
    simulation.prober.set_targets(&network, &blocked, now);
    let (_, sequence, sighting) = simulation.captured.pop_back().unwrap();
    simulation.prober.observe(sequence, sighting, now);
    let failed = Verdict::Failed(Cause::ForeignRoute);
    assert_eq!(simulation.verdict(target(0)), failed);
    assert_eq!(simulation.prober.next_wake(now), None);

    let open = [(target(0), None)].into();
    simulation.prober.set_targets(&network, &open, now);
    assert_eq!(simulation.verdict(target(0)), Verdict::Silent);
    assert_eq!(
        simulation.until(target(0), Verdict::Working, &healthy),
        POLL
    );
}

#[test]
fn a_held_path_is_no_longer_a_failure_after_a_second() {
    let mut simulation = Simulation::new(1, 1);
    for _ in 0..5 {
        simulation.until(target(0), Verdict::Working, &healthy);
        simulation.until(target(0), NO_REPLY, &filtered);
    }
    assert!(simulation.until(target(0), Verdict::Held, &healthy) <= seconds(1.6));
    // No traffic uses a held path, so its five probes are a whole interval apart.
    assert_eq!(
        simulation.until(target(0), NO_REPLY, &filtered),
        4 * INTERVAL + TIMEOUT
    );
    assert!(simulation.until(target(0), Verdict::Working, &healthy) >= seconds(16.0));
}

#[test]
fn without_damping_a_flapping_path_recovers_after_a_second() {
    let mut simulation = Simulation::new(1, 1);
    simulation.prober = simulation.prober.with_damping(false);
    for _ in 0..5 {
        assert!(simulation.until(target(0), Verdict::Working, &healthy) <= seconds(1.6));
        simulation.until(target(0), NO_REPLY, &filtered);
    }
}

#[test]
fn a_probe_along_the_pods_route_has_neither_grace_nor_damping() {
    let mut simulation = Simulation::new(1, 0);
    let (network, pods) = (NetworkName::from("n0"), (target(0).0, Kind::Pods));
    let targets = [(pods, None)].into();
    simulation
        .prober
        .set_targets(&network, &targets, Duration::ZERO);
    assert_eq!(simulation.until(pods, NO_REPLY, &filtered), seconds(1.5));
    assert_eq!(simulation.prober.verdicts(&network), Verdicts::new());
    assert_eq!(
        simulation.prober.pod_verdicts(&network),
        [(pods.0, NO_REPLY)].into()
    );
    for _ in 0..5 {
        assert!(simulation.until(pods, Verdict::Working, &healthy) <= seconds(1.6));
        simulation.until(pods, NO_REPLY, &filtered);
    }
}

#[test]
fn one_odd_probe_blames_neither_the_mtu_nor_the_host() {
    let cases: [(Size, &'static [Sighting]); 2] = [
        (Size::Small, &[Sighting::Reply]),
        (Size::Full, &[Sighting::EnteredHost]),
    ];
    for (size, sightings) in cases {
        for odd in 0..10 {
            let mut simulation = Simulation::new(1, 1);
            simulation.run(seconds(1.0), &healthy);
            while simulation.now < seconds(20.0) {
                simulation.step(&|probe| {
                    let is_odd = probe.size == size && probe.sequence % 10 == odd;
                    if is_odd { sightings } else { &[] }
                });
                let verdict = simulation.verdict(target(0));
                assert!(
                    matches!(verdict, Verdict::Working | NO_REPLY),
                    "{verdict:?}"
                );
            }
            assert_eq!(simulation.verdict(target(0)), NO_REPLY);
        }
    }
}

#[test]
fn a_working_tunnel_is_probed_every_tenth_round() {
    let mut simulation = Simulation::new(1, 0);
    let (network, tunnel) = (NetworkName::from("n0"), (target(0).0, Kind::Tunnel));
    let targets = [(tunnel, None)].into();
    simulation
        .prober
        .set_targets(&network, &targets, Duration::ZERO);
    simulation.run(seconds(12.0), &healthy);
    assert_eq!(simulation.requests[..3], [0.0, 5.0, 10.0].map(seconds));
    assert_eq!(simulation.prober.failed_tunnels(&network).count(), 0);
    simulation.run(seconds(7.0), &filtered);
    assert!(simulation.prober.failed_tunnels(&network).eq([tunnel.0]));
    simulation.run(seconds(2.0), &healthy);
    assert_eq!(simulation.prober.failed_tunnels(&network).count(), 0);
}

/// A path that answered by an expiring route, at the moment when that route is removed or replaced.
fn after_an_expiring_route() -> Simulation {
    let (mut simulation, network) = (Simulation::new(1, 2), NetworkName::from("n0"));
    simulation.run(seconds(1.0), &healthy);
    let expiring = [target(0).0].into();
    simulation.prober.set_expiring(&network, &expiring);
    assert_eq!(simulation.verdict(target(0)), Verdict::Held);
    simulation.run(seconds(100.0), &healthy);
    assert_eq!(simulation.verdict(target(0)), Verdict::Held);
    assert_eq!(simulation.verdict(target(1)), Verdict::Working);
    simulation.prober.set_expiring(&network, &BTreeSet::new());
    simulation
}

#[test]
fn a_path_works_a_second_after_its_expiring_route_is_replaced() {
    let took = after_an_expiring_route().until(target(0), Verdict::Working, &healthy);
    assert!((seconds(1.0)..=seconds(1.6)).contains(&took), "{took:?}");
}

#[test]
fn a_path_never_works_if_its_route_expires() {
    let mut simulation = after_an_expiring_route();
    // OVN still has the route's flows for a moment.
    simulation.run(seconds(0.6), &healthy);
    while simulation.verdict(target(0)) == Verdict::Held && simulation.now < seconds(200.0) {
        simulation.step(&filtered);
    }
    assert_eq!(simulation.verdict(target(0)), NO_REPLY);
}
