//! The scenarios in `tests/adopt/scripts`, without random delays.
//! In: the commands below. Out: for each `show`, what happened on n1 since the last one, and the state of all nodes.
//! Invariant: the simulation's invariants hold throughout, except during `run-unchecked`. Not here: random faults (`seeded`).
//!
//! ```text
//!  start|stop|reboot NODE...       the agent or its node         run|run-unchecked SECONDS
//!  transport no-overlay|geneve     on all nodes                  restart-at-each-step NODE SECONDS
//!  drain|uninstall|takeover|bgpd-hung|ovn-kubernetes-routes NODE on|off
//!  probes on    underlay-drops all|direct|nothing                            network NAME ID    replaces the network on all nodes
//! ```

use std::fmt::Write;
use std::time::Duration;

use plan_node::adopt::Event;
use plan_node::adopt::selection::Probes;
use testkit::script::{Scenario, run_all_in};

use crate::cluster::{Cluster, NODES};
use crate::host::Path;

#[test]
fn every_script_has_its_recorded_outcome() {
    run_all_in("tests/adopt/scripts", || Script {
        cluster: Cluster::new(),
        log: String::new(),
        facts: [const { String::new() }; 3],
    });
}

struct Script {
    cluster: Cluster,
    log: String,
    /// What was last logged about n1's condition, advertisement and guard.
    facts: [String; 3],
}

fn node(name: &str) -> Result<usize, String> {
    let index = ["n1", "n2", "n3"].iter().position(|known| *known == name);
    index.ok_or_else(|| format!("there is no node {name}"))
}

impl Script {
    /// Runs for a time. `restart` is a node whose agent restarts when it has applied a new step.
    fn run(
        &mut self,
        seconds: &str,
        is_checked: bool,
        restart: Option<usize>,
    ) -> Result<(), String> {
        let seconds = seconds.parse().map_err(|_| "not a number")?;
        let end = self.cluster.now + Duration::from_secs(seconds);
        let mut restart_at = None;
        self.cluster.is_checked = is_checked;
        while self.cluster.now < end {
            self.cluster.tick()?;
            let (now, events) = (self.cluster.now, std::mem::take(&mut self.cluster.events));
            for (_, of, event) in events {
                if restart == Some(of) && matches!(event, Event::Moved(..)) {
                    restart_at = restart_at.or(Some(now + Duration::from_millis(250)));
                }
                if of == 0 {
                    self.note(&describe(&event));
                }
            }
            self.note_facts();
            if let (Some(node), Some(_)) = (restart, restart_at.take_if(|at| *at <= now)) {
                self.cluster.start(node);
            }
        }
        Ok(())
    }

    fn note(&mut self, text: &str) {
        writeln!(self.log, "{:6.2} {text}", self.cluster.now.as_secs_f32()).unwrap();
    }

    fn note_facts(&mut self) {
        let host = &self.cluster.hosts[0];
        let facts = [
            format!("condition {}", host.reason.unwrap_or("Built")),
            format!("advertised {}", host.is_advertising),
            format!("guard {}", host.has_guard()),
        ];
        let before = std::mem::replace(&mut self.facts, facts.clone());
        for (old, new) in before.iter().zip(&facts) {
            if old != new && !old.is_empty() {
                self.note(new);
            }
        }
    }

    fn switch(&mut self, what: &str, node: usize, is_on: bool) -> Result<(), String> {
        let host = &mut self.cluster.hosts[node];
        match what {
            "drain" => self.cluster.drain(node, is_on),
            "uninstall" => host.api.uninstall = is_on,
            "takeover" => host.api.node.takeover = is_on,
            "bgpd-hung" => host.is_bgpd_hung = is_on,
            "ovn-kubernetes-routes" => host.is_routed_by_ovn_kubernetes = is_on,
            _ => return Err("unknown command".to_owned()),
        }
        Ok(())
    }

    fn replace_network(&mut self, name: &str, id: u16) {
        for (host, agent) in self.cluster.hosts.iter_mut().zip(&mut self.cluster.agents) {
            let subnets = format!("10.{id}.0.0/16/24");
            host.share.network =
                testkit::mk_user_network(name, id, &[&subnets], &["100.65.0.0/16"]);
            host.share.host_subnets =
                vec![format!("10.{id}.{}.0/24", host.number).parse().unwrap()];
            // OVN-Kubernetes deletes the old network's router, and with it the policies.
            host.northbound
                .rows
                .retain(|row| row.table != model::nb::Table::Policy);
            host.northbound.sequence += 1;
            agent.iter_mut().for_each(|agent| agent.wake(true));
        }
    }
}

fn describe(event: &Event) -> String {
    match event {
        Event::Recovered(_, step) => format!("found at {step:?}"),
        Event::RecoveryFailed(_, why) => format!("left unchanged: {why}"),
        Event::Moved(_, from, to) => format!("{from:?} -> {to:?}"),
    }
}

impl Scenario for Script {
    fn apply(&mut self, words: &[&str], _: &str) -> Result<(), String> {
        let cluster = &mut self.cluster;
        match words {
            [verb @ ("start" | "stop" | "reboot"), names @ ..] => {
                for name in names {
                    match *verb {
                        "start" => cluster.start(node(name)?),
                        "stop" => cluster.agents[node(name)?] = None,
                        _ => cluster.reboot(node(name)?),
                    }
                }
            }
            ["run", seconds] => self.run(seconds, true, None)?,
            ["run-unchecked", seconds] => self.run(seconds, false, None)?,
            ["restart-at-each-step", name, seconds] => {
                self.run(seconds, true, Some(node(name)?))?
            }
            ["transport", transport @ ("no-overlay" | "geneve")] => {
                (0..NODES).for_each(|node| cluster.request(node, *transport != "geneve"));
            }
            ["probes", "on"] => cluster.probes = Some(Probes::default()),
            ["underlay-drops", "all"] => cluster.dropped = &[Path::Host, Path::Direct],
            ["underlay-drops", "direct"] => cluster.dropped = &[Path::Direct],
            ["underlay-drops", "nothing"] => cluster.dropped = &[],
            ["network", name, id] => {
                self.replace_network(name, id.parse().map_err(|_| "not an ID")?)
            }
            [what, name, state @ ("on" | "off")] => {
                self.switch(what, node(name)?, *state == "on")?
            }
            _ => return Err("unknown command".to_owned()),
        }
        Ok(())
    }

    fn plan(&mut self) -> String {
        let (mut text, cluster) = (std::mem::take(&mut self.log), &self.cluster);
        for (index, host) in cluster.hosts.iter().enumerate() {
            let step = cluster
                .step(index)
                .map_or("no step".to_owned(), |step| format!("{step:?}"));
            write!(
                text,
                "n{}: {step}, {}",
                host.number,
                host.reason.unwrap_or("Built")
            )
            .unwrap();
            for (other, peer) in cluster
                .hosts
                .iter()
                .enumerate()
                .filter(|(other, _)| *other != index)
            {
                let path = host.path_to(peer);
                let lost = if cluster.delivers(index, other, path) {
                    ""
                } else {
                    " (lost)"
                };
                write!(text, ", to n{} {path:?}{lost}", peer.number).unwrap();
            }
            text.push_str(if host.is_clean() { ", clean\n" } else { "\n" });
        }
        text
    }
}
