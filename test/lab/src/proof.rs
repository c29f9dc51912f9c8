//! The proof: eight lines, each of which holds or says where it stops.
//!
//! In: a running lab. Out: a line of output per line of the proof, with its time; for
//! one that fails what was expected, what was seen, and at which layer the path from
//! object to packet is broken. Everything is read with foreign tools.

mod beside;
mod bulk;
mod capture;
pub(crate) mod diagnose;
mod join;
mod matrix;
mod networks;
mod paths;
mod pings;
mod quiet;
mod rows;
mod services;
mod withdraw;
mod workload;

use std::fmt;

use std::time::Duration;

use anyhow::{Result, bail};
use serde_json::{Map, Value, json};

pub(crate) use self::capture::Capture;
use crate::run::{now, tell};
use crate::state::{Lab, Node};
use crate::{report, supervisor};

/// Where a path from object to packet is broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Layer {
    /// An API object is missing or wrong.
    Object,
    /// FRR has not what the objects say.
    Frr,
    /// The kernel has not what FRR has.
    Kernel,
    /// OVN has not what the kernel has.
    Ovn,
    /// All of these are right, but packets are not.
    Packets,
    /// The lab itself could not look.
    Lab,
}

impl fmt::Display for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Object => "object",
            Self::Frr => "FRR",
            Self::Kernel => "kernel",
            Self::Ovn => "OVN",
            Self::Packets => "packets",
            Self::Lab => "lab",
        })
    }
}

/// Why a line does not hold.
#[derive(Debug, Clone)]
struct Failure {
    layer: Layer,
    expected: String,
    seen: String,
    /// A stable name for the failed step of a check that has several.
    cause: Option<&'static str>,
}

impl Failure {
    fn new(layer: Layer, expected: impl Into<String>, seen: impl Into<String>) -> Self {
        Self {
            layer,
            expected: expected.into(),
            seen: seen.into(),
            cause: None,
        }
    }

    fn caused_by(mut self, cause: &'static str) -> Self {
        self.cause = Some(cause);
        self
    }
}

/// What a line gives: a remark (numbers, times), or why it does not hold.
type Verdict = std::result::Result<String, Failure>;

/// Which lines are asked for, and how long they may take.
pub(crate) struct Wanted {
    /// Numbers of lines; all, where it is empty.
    pub(crate) only: Vec<u8>,
    /// Length of line 7's quiet time in seconds.
    pub(crate) quiet: u64,
    /// How long line 6's node gets to join, and to be forgotten; by the number of nodes, where it is not given.
    pub(crate) patience: Option<Duration>,
}

impl Default for Wanted {
    fn default() -> Self {
        Self {
            only: Vec::new(),
            quiet: 60,
            patience: None,
        }
    }
}

/// What the lines share.
struct World<'a> {
    lab: &'a mut Lab,
    /// Lines 1 and 2 look at the same pings.
    pings: Option<pings::Pings>,
    wanted: &'a Wanted,
    /// Structured findings of the running check, for `--json`.
    details: Map<String, Value>,
}

/// Why a claim about pairs of nodes says nothing here; `None` where there are two.
fn lonely(lab: &Lab) -> Option<Failure> {
    let nodes = lab.nodes.len();
    (nodes < 2).then(|| {
        let seen = format!("{nodes}: there is no pair to look at");
        Failure::new(Layer::Lab, "two nodes or more", seen)
    })
}

/// A phrase that names the families where the lab has several.
fn in_families(lab: &Lab) -> String {
    let families = lab.values.families();
    match families.len() {
        0 | 1 => String::new(),
        number => format!(" in {number} families"),
    }
}

/// A check's number, name, claim and function.
type Line = (
    u8,
    &'static str,
    &'static str,
    fn(&mut World<'_>) -> Result<Verdict>,
);

const LINES: [Line; 10] = [
    (
        1,
        "pod-to-pod",
        "every pod can ping every other pod, without SNAT",
        pings::every_pair,
    ),
    (
        2,
        "encapsulation",
        "pod traffic crosses the underlay unencapsulated (overlay network: only as Geneve)",
        pings::underlay,
    ),
    (
        3,
        "source-addresses",
        "traffic between pods, nodes and the external host has the expected source address",
        paths::table,
    ),
    (
        4,
        "bulk-tcp",
        "a 10 MB TCP transfer arrives intact in each direction",
        bulk::whole,
    ),
    (
        5,
        "routes",
        "OVN has one route per remote subnet, the SNAT exemption and no transit switch (adopt mode: the steering policy and its address sets)",
        rows::right,
    ),
    (
        6,
        "node-join",
        "a new node joins, reaches all pods, leaves, and is removed from all other nodes",
        join::and_leave,
    ),
    (
        7,
        "steady-state",
        "no node peers with itself, FRR runs the intended configuration, and an idle cluster makes no writes",
        quiet::time,
    ),
    (
        8,
        "withdrawal",
        "a withdrawn subnet is unreachable within 2 s (adopt mode: falls back to Geneve within 10 s) and is then restored",
        withdraw::and_restore,
    ),
    (
        NETWORKS,
        "network-isolation",
        "pods of each network reach their own network and the external host, but no other network",
        networks::apart,
    ),
    (
        WORKLOAD,
        "workload",
        "a Deployment on three nodes answers through its Service, obeys a NetworkPolicy and passes full-size packets, with no Geneve on the underlay",
        workload::serves,
    ),
];

/// Parses a check's name or number on the command line.
pub(crate) fn number_of(word: &str) -> std::result::Result<u8, String> {
    let is_it = |(number, name, ..): &&Line| word == *name || word.parse() == Ok(*number);
    let found = LINES.iter().find(is_it).map(|(number, ..)| *number);
    found.ok_or_else(|| {
        let all = LINES.map(|(number, name, ..)| format!("{name} ({number})"));
        format!("no such check; the checks are {}", all.join(", "))
    })
}

/// The list of checks for `--help`.
pub(crate) fn help() -> String {
    let all = LINES.map(|(number, name, claim, _)| format!("  {number}  {name:18} {claim}\n"));
    format!("Checks:\n{}", all.concat())
}

/// The line that only a lab with networks of users has.
const NETWORKS: u8 = 9;

/// The check that only a lab with kubelets has.
const WORKLOAD: u8 = 10;

/// The line of a quiet time.
const QUIET: u8 = 7;

/// The lines that speak of a default network whose pods are routed.
const ROUTED: [u8; 4] = [5, 6, 8, WORKLOAD];

/// Checks the lines; `true` when every one holds. That no line was checked is an error.
pub(crate) fn prove(lab: &mut Lab, wanted: &Wanted) -> Result<bool> {
    let start = now();
    let name = lab.name.clone();
    let mut world = World {
        lab,
        pings: None,
        wanted,
        details: Map::new(),
    };
    let note = world.lab.applier_note();
    let (mut held, mut failed) = (0, 0);
    for line @ (number, name, ..) in LINES {
        if !wanted.only.is_empty() && !wanted.only.contains(&number) {
            continue;
        }
        if number == NETWORKS && world.lab.networks.is_empty() {
            continue;
        }
        if number == WORKLOAD && !world.lab.outward.kubelets {
            continue;
        }
        if let Some(why) = left_out(world.lab, number) {
            tell(&format!("line {number}  --  {name}: skipped, {why}"));
            report::emit(
                "check",
                name,
                json!({"number": number, "result": "skipped", "text": why}),
            );
        } else if run(&mut world, line) {
            held += 1;
        } else {
            failed += 1;
        }
    }
    if held + failed == 0 {
        bail!("none of the selected checks applies to this lab");
    }
    failed += usize::from(supervisor::report_deaths(&name));
    let seconds = start.elapsed().as_secs_f64();
    tell(&format!(
        "proof: {held} ok, {failed} failed, {seconds:.1} s{note}"
    ));
    let details = json!({"ok": held, "failed": failed, "frr_applier": world.lab.applier()});
    let fields =
        json!({"result": report::result(failed == 0), "seconds": seconds, "details": details});
    report::emit("summary", "prove", fields);
    Ok(failed == 0)
}

/// Runs one check and reports it; returns whether it passed.
fn run(world: &mut World<'_>, (number, name, claim, check): Line) -> bool {
    let begin = now();
    let state = check(world).unwrap_or_else(|error| {
        Err(Failure::new(
            Layer::Lab,
            "the check runs to its end",
            format!("{error:#}"),
        ))
    });
    let seconds = begin.elapsed().as_secs_f64();
    match &state {
        Ok(remark) => tell(&format!(
            "line {number}  ok    {seconds:5.1} s  {name}: {claim} ({remark})"
        )),
        Err(failure) => {
            tell(&format!(
                "line {number}  FAIL  {seconds:5.1} s  {name}: {claim}"
            ));
            print_failure(failure);
        }
    }
    let failure = state.as_ref().err();
    let fields = json!({
        "number": number, "result": report::result(state.is_ok()), "seconds": seconds,
        "text": state.as_ref().ok(), "details": std::mem::take(&mut world.details),
        "layer": failure.map(|failure| failure.layer.to_string()),
        "cause": failure.and_then(|failure| failure.cause),
        "expected": failure.map(|failure| &failure.expected),
        "seen": failure.map(|failure| &failure.seen),
    });
    report::emit("check", name, fields);
    state.is_ok()
}

/// Why a line says nothing of this lab.
fn left_out(lab: &Lab, number: u8) -> Option<&'static str> {
    if ROUTED.contains(&number) && lab.outward.is_overlay() && !lab.is_steered() {
        return Some("applies only to no-overlay networks");
    }
    if [6, 8].contains(&number) && lab.outward.overlay.is_some() {
        return Some("needs daemons that the lab starts itself");
    }
    if number == 8 && lab.values.layout.has_racks() && !lab.is_steered() {
        return Some("needs the external host as the default router");
    }
    if number == QUIET && lab.outward.kubelets {
        return Some("kubelets and controllers make writes of their own");
    }
    let writes = number == QUIET && lab.ovn_kubernetes.is_some();
    writes.then_some("OVN-Kubernetes makes writes of its own")
}

/// Whether what translates on a node is what the lab's configuration asks for.
pub(crate) fn translates_as_asked(lab: &Lab, node: &Node) -> bool {
    matches!(diagnose::exemption(lab, node), Ok(None))
}

fn print_failure(failure: &Failure) {
    tell(&format!("        expected: {}", failure.expected));
    tell(&format!("        seen:     {}", failure.seen));
    tell(&format!("        layer:    {}", failure.layer));
}

/// So many complaints are printed.
const SHOWN: usize = 8;

/// Several complaints as one text: the first few, and how many more.
fn listed(complaints: &[String]) -> String {
    let mut text = complaints
        .iter()
        .take(SHOWN)
        .cloned()
        .collect::<Vec<_>>()
        .join("; ");
    if complaints.len() > SHOWN {
        text.push_str(&format!("; and {} more", complaints.len() - SHOWN));
    }
    text
}
