//! `cut-links`: cuts a dual-homed node's links in turn, and then silences a leaf, under TCP traffic.
//!
//! In: a lab with `--dual-homed --pod-network`. Out: one record per fault, with the longest pause.
//! Invariant: a fault is repaired only after every connection has worked in spite of it.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use serde_json::json;

use super::layout::Leaf;
use super::routes::have_next_hops;
use super::streams::{self, PORT, Stream};
use super::wiring::{link_ports, nft};
use crate::family::Family;
use crate::look::bfd_not_up;
use crate::node::link::{BRIDGE, batch};
use crate::run::{now, tell, until};
use crate::state::{Lab, Node};
use crate::{report, supervisor};

const LIMIT: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// The number of link cuts. Two with a loss of carrier alternate with two that only BFD notices.
    #[arg(long, default_value_t = 10)]
    cuts: usize,
    /// Fail if a connection pauses for longer.
    #[arg(long, value_name = "MS")]
    limit: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Carrier,
    SilentLink,
    SilentLeaf,
}

impl Fault {
    fn name(self) -> &'static str {
        match self {
            Self::Carrier => "carrier",
            Self::SilentLink => "silent-link",
            Self::SilentLeaf => "silent-leaf",
        }
    }

    fn set(self, lab: &Lab, node: &Node, leaf: &Leaf, is_active: bool) -> Result<()> {
        let set_ports = |state: &str| {
            let lines = link_ports(node, leaf).map(|port| format!("link set {port} {state}"));
            batch(&lab.namespace("underlay"), &lines.join("\n"))
        };
        let silence = "table inet dead {
            chain received { type filter hook prerouting priority 0; policy drop; }
            chain sent { type filter hook output priority 0; policy drop; }
        }";
        match (self, is_active) {
            (Self::Carrier, true) => set_ports("down"),
            (Self::Carrier, false) => set_ports("up"),
            (Self::SilentLink, true) => set_ports("nomaster"),
            (Self::SilentLink, false) => set_ports(&format!("master {BRIDGE}")),
            (Self::SilentLeaf, true) => nft(lab, &leaf.name, silence).map(drop),
            (Self::SilentLeaf, false) => nft(lab, &leaf.name, "delete table inet dead").map(drop),
        }
    }
}

struct Trial<'a> {
    lab: &'a Lab,
    node: &'a Node,
    leaves: Vec<Leaf>,
    streams: Vec<Stream>,
}

/// Returns whether every connection survived every fault.
pub(crate) fn run(lab: &Lab, options: &Options) -> Result<bool> {
    let is_suitable = lab.values.layout.dual_homed && lab.outward.pod_network;
    let ([node, peer, ..], true) = (lab.nodes.as_slice(), is_suitable) else {
        bail!("cut-links needs two nodes, in a lab with --dual-homed and --pod-network");
    };
    let leaves = lab.values.layout.leaves_of(node.index);
    let streams = streams::start(lab, node, peer)?;
    let trial = Trial {
        lab,
        node,
        leaves,
        streams,
    };
    trial
        .wait_for_both_links()
        .context("before the first fault")?;
    trial.take_pause();
    let cuts = [
        Fault::Carrier,
        Fault::Carrier,
        Fault::SilentLink,
        Fault::SilentLink,
    ];
    let faults = cuts
        .into_iter()
        .cycle()
        .take(options.cuts)
        .chain([Fault::SilentLeaf]);
    let (mut longest, count) = (0, trial.streams.len());
    let is_allowed = |pause| options.limit.is_none_or(|limit| pause <= u128::from(limit));
    for (fault, leaf) in faults.zip(trial.leaves.iter().cycle()) {
        let title = format!("{} at {}", fault.name(), leaf.name);
        let [cut, repair] = trial.inject(fault, leaf).context(title.clone())?;
        tell(&format!(
            "{title}: longest pause {cut} ms, and {repair} ms after the repair"
        ));
        let pause = cut.max(repair);
        let fields = json!({
            "result": report::result(is_allowed(pause)), "outage_ms": pause, "limit_ms": options.limit,
            "details": {"leaf": leaf.name, "streams": count},
        });
        report::emit("event", fault.name(), fields);
        longest = longest.max(pause);
    }
    tell(&format!(
        "cut-links: all {count} connections survived, and both links carry traffic; longest pause {longest} ms"
    ));
    let passed = !supervisor::report_deaths(&lab.name) && is_allowed(longest);
    report::emit(
        "summary",
        "cut-links",
        json!({"result": report::result(passed), "outage_ms": longest}),
    );
    Ok(passed)
}

impl Trial<'_> {
    /// Returns the longest pauses during the fault and after it, in milliseconds.
    fn inject(&self, fault: Fault, leaf: &Leaf) -> Result<[u128; 2]> {
        fault.set(self.lab, self.node, leaf, true)?;
        let survived = self.wait_for_answers().and_then(|()| {
            let rerouted = || have_next_hops(self.lab, &self.node.name, 1).then_some(());
            until(LIMIT, POLL, rerouted)
                .context("the node still has routes over the failed link")?;
            self.wait_for_answers()
        });
        let during = self.take_pause();
        fault.set(self.lab, self.node, leaf, false)?;
        survived?;
        self.wait_for_both_links().context("after the repair")?;
        Ok([during, self.take_pause()])
    }

    fn take_pause(&self) -> u128 {
        let pauses = self
            .streams
            .iter()
            .map(|stream| std::mem::take(&mut stream.progress().pause));
        pauses.max().unwrap_or_default().as_millis()
    }

    /// Waits until every connection has an answer to a new message.
    fn wait_for_answers(&self) -> Result<()> {
        let start = now();
        let failure = |stream: &Stream| {
            let outcome = until(LIMIT, POLL, || {
                let progress = stream.progress();
                (progress.error.is_some() || progress.answered > start)
                    .then(|| progress.error.clone())
            });
            let error = outcome.unwrap_or_else(|| Some("no answer".to_owned()))?;
            Some(format!("{}: {error}", stream.name))
        };
        let broken: Vec<String> = self.streams.iter().filter_map(failure).collect();
        ensure!(
            broken.is_empty(),
            "{} connections broke: {}",
            broken.len(),
            broken.join("; ")
        );
        Ok(())
    }

    fn wait_for_both_links(&self) -> Result<()> {
        let lab = self.lab;
        let has_bfd = |host: &str| bfd_not_up(lab, host).is_ok_and(|down| down.is_empty());
        let is_ready = |node: &Node| have_next_hops(lab, &node.name, 2) && has_bfd(&node.name);
        let ready = || (lab.nodes.iter().all(is_ready) && has_bfd("spine")).then_some(());
        until(LIMIT, POLL, ready)
            .context("a node lacks a route or a BFD session on one of its links")?;
        self.wait_for_answers()?;
        self.wait_for_packets()?;
        self.wait_for_answers()
    }

    /// Waits until the connections use each link, in each direction and family.
    fn wait_for_packets(&self) -> Result<()> {
        let mut rules = String::new();
        for port in self
            .leaves
            .iter()
            .flat_map(|leaf| link_ports(self.node, leaf))
        {
            for family in self.lab.values.families() {
                let ip = if family == Family::V4 { "ip" } else { "ip6" };
                rules += &format!("iifname {port} meta protocol {ip} counter; ");
            }
        }
        let underlay = |commands: &str| nft(self.lab, "underlay", commands);
        underlay(&format!(
            "add table bridge used; delete table bridge used; table bridge used {{
                chain links {{ {rules} }}
                chain forward {{ type filter hook forward priority 1; tcp dport {PORT} jump links; tcp sport {PORT} jump links; }}
            }}"
        ))?;
        let mut counters = String::new();
        let used = until(LIMIT, POLL, || {
            counters = underlay("list chain bridge used links").ok()?;
            (!counters.contains("packets 0 ")).then_some(())
        });
        underlay("delete table bridge used")?;
        used.with_context(|| format!("a link carries no connection:\n{counters}"))
    }
}
