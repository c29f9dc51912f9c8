//! Random rollouts, rollbacks, crashes, reboots and delays.
//! In: `NOVERLAY_SEED`, or seed 1. Out: failed tests that name the seed and the faults.
//! Invariant: after the faults, the cluster converges and an uninstall leaves nothing. Not here: the invariants (`datapath`).

use std::time::Duration;

use plan_node::adopt::Event;
use plan_node::adopt::selection::Probes;
use testkit::rng::Rng;

use crate::cluster::{Cluster, NODES, Sabotage};
use crate::host::Path;

const FAULTS: usize = 30;
/// The chance, in percent, that an agent crashes or its node reboots right after a step.
const CRASH: u64 = 15;
const REBOOT: u64 = 4;

struct Run {
    cluster: Cluster,
    rng: Rng,
    /// Each bgpd hangs once.
    has_hung: [bool; NODES],
}

impl Run {
    fn new(seed: u64, probes: Option<Probes>, sabotage: Option<Sabotage>) -> Self {
        let (mut cluster, mut rng) = (Cluster::new(), Rng::new(seed));
        (cluster.delays, cluster.probes, cluster.sabotage) = (Some(rng.fork()), probes, sabotage);
        (0..NODES).for_each(|node| cluster.start(node));
        Self {
            cluster,
            rng,
            has_hung: [false; NODES],
        }
    }

    fn all(&mut self) -> Result<(), String> {
        for _ in 0..FAULTS {
            self.fault()?;
        }
        self.converge()?;
        self.uninstall()
    }

    /// Runs for up to `seconds`, with crashes and reboots right after steps.
    fn wait(&mut self, seconds: u64) -> Result<(), String> {
        let end = self.cluster.now + Duration::from_millis(self.rng.below(seconds * 1000));
        while self.cluster.now < end {
            self.cluster.tick()?;
            for (now, node, event) in std::mem::take(&mut self.cluster.events) {
                println!("{now:?} n{} {event:?}", node + 1);
                if !matches!(event, Event::Moved(..)) {
                    continue;
                }
                if self.rng.percent(REBOOT) {
                    println!("n{} reboots", node + 1);
                    self.cluster.reboot(node);
                } else if self.rng.percent(CRASH) {
                    println!("n{} crashes", node + 1);
                    self.cluster.agents[node] = None;
                }
            }
            for node in 0..NODES {
                if self.cluster.agents[node].is_none() && self.rng.percent(10) {
                    self.cluster.start(node);
                }
            }
        }
        Ok(())
    }

    fn fault(&mut self) -> Result<(), String> {
        let node = *self.rng.pick(&[0, 1, 2]);
        let kinds = [
            "drain",
            "disable",
            "uninstall",
            "restore",
            "restore",
            "restore",
            "crash",
            "reboot",
            "hang",
            "drop",
        ];
        let (kind, cluster) = (*self.rng.pick(&kinds), &mut self.cluster);
        println!("{:?} {kind} n{}", cluster.now, node + 1);
        match kind {
            "drain" => cluster.drain(node, true),
            "disable" => cluster.request(node, false),
            "uninstall" => cluster.hosts[node].api.uninstall = true,
            "restore" => restore(cluster, node),
            "crash" => cluster.agents[node] = None,
            "reboot" => cluster.reboot(node),
            "hang" if !std::mem::replace(&mut self.has_hung[node], true) => {
                cluster.hosts[node].is_bgpd_hung = true;
                cluster.drain(node, true);
                self.wait(50)?;
                self.cluster.hosts[node].is_bgpd_hung = false;
            }
            "drop" if cluster.probes.is_some() => {
                let dropped: [&[Path]; 3] =
                    [&[Path::Host], &[Path::Direct], &[Path::Host, Path::Direct]];
                (cluster.dropped, cluster.checker.disturbed) =
                    (self.rng.pick(&dropped), cluster.now);
                self.wait(40)?;
                self.cluster.dropped = &[];
            }
            _ => {}
        }
        self.wait(25)
    }

    fn converge(&mut self) -> Result<(), String> {
        let cluster = &mut self.cluster;
        for node in 0..NODES {
            restore(cluster, node);
            if cluster.agents[node].is_none() {
                cluster.start(node);
            }
        }
        cluster.run(Duration::from_secs(45))?;
        let best = if cluster.probes.is_some() {
            Path::Direct
        } else {
            Path::Host
        };
        for from in &cluster.hosts {
            let mut peers = cluster.hosts.iter().filter(|to| to.number != from.number);
            if from.reason.is_some() || peers.any(|to| from.path_to(to) != best) {
                return Err(format!(
                    "n{} does not use {best:?}: {:?}",
                    from.number, from.reason
                ));
            }
        }
        Ok(())
    }

    fn uninstall(&mut self) -> Result<(), String> {
        let cluster = &mut self.cluster;
        for host in &mut cluster.hosts {
            host.api.uninstall = true;
        }
        cluster.run(Duration::from_secs(60))?;
        let left = cluster.hosts.iter().find(|host| !host.is_clean());
        left.map_or(Ok(()), |host| Err(format!("n{} is not clean", host.number)))
    }
}

fn restore(cluster: &mut Cluster, node: usize) {
    cluster.drain(node, false);
    cluster.request(node, true);
    cluster.hosts[node].api.uninstall = false;
}

fn simulate(probes: Option<Probes>) {
    let seed = std::env::var("NOVERLAY_SEED").map_or(1, |text| text.parse().unwrap());
    let mut run = Run::new(seed, probes, None);
    if let Err(error) = run.all() {
        panic!("NOVERLAY_SEED={seed}: {error}");
    }
    println!("turns with loss: {:?}", run.cluster.checker.windows);
}

#[test]
fn pods_keep_a_path_and_a_guard_if_bgp_alone_steers() {
    simulate(None);
}

#[test]
fn pods_keep_a_path_and_a_guard_if_probes_steer() {
    simulate(Some(Probes::default()));
}

#[test]
fn a_wrong_order_of_steps_is_detected() {
    for (sabotage, expected) in [
        (Sabotage::RulesAfterReady, "has no path"),
        (Sabotage::GuardAfterHost, "without the guard"),
    ] {
        let error = Run::new(0, None, Some(sabotage)).all().unwrap_err();
        assert!(error.contains(expected), "{sabotage:?}: {error}");
    }
}
