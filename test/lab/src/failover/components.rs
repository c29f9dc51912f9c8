//! What still works while a component is away, and how long it takes until all works again.
//!
//! In: a running lab. Each component of one node and of the control plane is killed, and started again after 20 s, or stands still
//! as long. Meanwhile pods ping each other, a router outside announces a prefix and withdraws another, an FRRConfiguration and a
//! RouteAdvertisements are created. Out: a table of what was lost, when each of the four had its effect, and what our daemons said of their readiness.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::outside::{self, Outside};
use super::pinger::{Losses, Pinger};
use super::{PATIENCE, load, watched};
use crate::apiserver::{get, kubectl};
use crate::daemons::{MANAGERS, answers, not_ready};
use crate::look::{imported, kernel_routes, last_reset, sessions};
use crate::node::frr::boot;
use crate::node::link::{attach_port, detach_port};
use crate::object_to_route::{NAME, PATH, object, unused};
use crate::process;
use crate::reach::{attached, unreached};
use crate::report;
use crate::run::{each, now, tell, until};
use crate::state::{Lab, Node};

/// How long a component is away: longer than any hold time, and than the leader's lease.
const AWAY: Duration = Duration::from_secs(20);
/// When changes are made, after the fault.
const CHANGES: Duration = Duration::from_secs(2);
/// How long after a component is back it is looked at all, at least: some things come back, go, and come again.
const SETTLED: Duration = Duration::from_secs(20);
/// How often effects are looked for.
const PACE: Duration = Duration::from_millis(100);
/// Where RouteAdvertisements are.
const ADVERTISEMENTS: &str = "/apis/k8s.ovn.org/v1/routeadvertisements";
/// The one that is created: no FRRConfiguration has its label, which its status has to say.
const ADVERTISEMENT: &str = "lab-failover";

/// What is broken.
enum Fault {
    /// Processes of the node are killed. The second ones are started again with them, and were not away: watchfrr does so with bgpd
    /// after zebra.
    Node(&'static [&'static str], &'static [&'static str]),
    /// Processes of the control plane are killed.
    Control(&'static [&'static str]),
    /// A process of the node stands still (SIGSTOP).
    NodeHangs(&'static str),
    /// A process of the control plane stands still.
    ControlHangs(&'static str),
    /// The cluster-manager that leads is killed.
    Leader,
    /// It stands still.
    LeaderHangs,
    /// The node's link is cut.
    Link,
}

/// Daemons of FRR.
const FRR: [&str; 4] = ["zebra", "bgpd", "bfdd", "staticd"];

const FAULTS: [(&str, Fault); 25] = [
    ("cluster-manager leader", Fault::Leader),
    ("cluster-manager leader hangs", Fault::LeaderHangs),
    ("cluster-manager, both", Fault::Control(&MANAGERS)),
    ("kube-apiserver", Fault::Control(&["kube-apiserver"])),
    (
        "kube-apiserver hangs",
        Fault::ControlHangs("kube-apiserver"),
    ),
    ("etcd", Fault::Control(&["etcd"])),
    ("node-agent", Fault::Node(&["node-agent"], &[])),
    ("node-agent hangs", Fault::NodeHangs("node-agent")),
    ("frr-agent", Fault::Node(&["frr-agent"], &[])),
    ("frr-agent hangs", Fault::NodeHangs("frr-agent")),
    ("bgpd", Fault::Node(&["bgpd"], &[])),
    ("bgpd hangs", Fault::NodeHangs("bgpd")),
    ("zebra", Fault::Node(&["zebra"], &["bgpd"])),
    ("zebra hangs", Fault::NodeHangs("zebra")),
    ("bfdd", Fault::Node(&["bfdd"], &[])),
    ("bfdd hangs", Fault::NodeHangs("bfdd")),
    ("zebra, bgpd, bfdd, staticd", Fault::Node(&FRR, &[])),
    ("ovn-northd", Fault::Node(&["ovn-northd"], &[])),
    ("ovn-controller", Fault::Node(&["ovn-controller"], &[])),
    (
        "ovsdb-server, OVN_Northbound",
        Fault::Node(&["ovsdb-ovnnb"], &[]),
    ),
    (
        "ovsdb-server, OVN_Northbound, hangs",
        Fault::NodeHangs("ovsdb-ovnnb"),
    ),
    (
        "ovsdb-server, OVN_Southbound",
        Fault::Node(&["ovsdb-ovnsb"], &[]),
    ),
    (
        "ovsdb-server, Open_vSwitch",
        Fault::Node(&["ovsdb-conf"], &[]),
    ),
    ("ovs-vswitchd", Fault::Node(&["ovs-vswitchd"], &[])),
    ("ovs-vswitchd hangs", Fault::NodeHangs("ovs-vswitchd")),
];
/// One more, which is no process.
const LINK: (&str, Fault) = ("the node's link is cut", Fault::Link);

/// When something had its effect.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Effect {
    /// While the component was away: so long after it was asked for.
    Meanwhile(Duration),
    /// So long after the component was started again.
    After(Duration),
}

impl Effect {
    fn shown(effect: Option<Self>) -> String {
        match effect {
            Some(Self::Meanwhile(time)) => format!("{:.1} s", time.as_secs_f64()),
            Some(Self::After(time)) => format!("back + {:.1} s", time.as_secs_f64()),
            None => format!("not within {} s", PATIENCE.as_secs()),
        }
    }
}

/// What is changed under each fault.
const CHANGED: [&str; 4] = [
    "New route reaches OVN",
    "Withdrawn route leaves OVN",
    "New FRRConfiguration reaches another node's kernel",
    "New RouteAdvertisements gets a status",
];

/// All of them; `false` where something did not come back.
pub(super) fn demonstrate(lab: &Lab, node: &Node) -> Result<bool> {
    let other = lab.nodes.iter().find(|other| *other != node);
    let other = other.context("no other node")?;
    let prefixes = [outside::prefix(0), outside::prefix(1)];
    let [announced, _] = &prefixes;
    // Before there is one of the router outside, too.
    let object = object(lab, node, unused(lab, 0)?)?;
    let router = Outside::start(lab, node, std::slice::from_ref(announced))?;
    let mut scene = Scene {
        lab,
        node,
        other,
        router,
        prefixes,
        object,
    };
    let all: Vec<&str> = CHANGED.into_iter().collect();
    tell(&format!(
        "\n{} nodes, load {}; each component is down for {} s on {}\n\n| Component | Pings lost | Longest outage | {} | Healthy again after | Reported during the fault |\n|---|---|---|---|---|---|---|---|---|",
        lab.nodes.len(),
        load(),
        AWAY.as_secs(),
        node.name,
        all.join(" | ")
    ));
    // An earlier run may have been ended in its middle.
    scene.clean()?;
    scene.announced()?;
    let mut good = true;
    for (name, fault) in FAULTS.iter().chain([&LINK]) {
        let row = scene.row(fault).with_context(|| (*name).to_owned());
        // Whether it went well or not.
        let clean = scene.clean();
        let row = row?;
        clean?;
        // What was announced is withdrawn under the next fault.
        scene.prefixes.reverse();
        good &= row.whole();
        tell(&row.shown(name));
        let details = json!({"pings": {"pairs": row.lost.pairs, "sent": row.lost.sent, "lost": row.lost.lost}, "recovery_seconds": row.well.map(|time| time.as_secs_f64())});
        report::emit(
            "component",
            name,
            json!({"result": report::result(row.whole()), "outage_ms": row.lost.outage().as_millis(), "details": details}),
        );
    }
    Ok(good)
}

/// When changes were asked for, when the component was back, whether to look no more.
type Clocks<'a> = (Instant, &'a OnceLock<Instant>, &'a AtomicBool);
/// Mends a fault.
type Mend<'a> = Box<dyn FnOnce() -> Result<()> + 'a>;
/// Effects of the changes, when all was well, what was said.
type Seen = ([Option<Effect>; CHANGED.len()], Option<Duration>, String);

/// What came of one fault.
struct Row {
    lost: Losses,
    effects: [Option<Effect>; CHANGED.len()],
    well: Option<Duration>,
    said: String,
}

impl Row {
    fn whole(&self) -> bool {
        self.well.is_some() && self.effects.iter().all(Option::is_some)
    }

    fn shown(&self, name: &str) -> String {
        let effects: Vec<String> = self.effects.iter().copied().map(Effect::shown).collect();
        format!(
            "| {name} | {} of {} | {:.1} s | {} | {} | {} |",
            self.lost.lost,
            self.lost.sent,
            self.lost.longest.0,
            effects.join(" | "),
            Effect::shown(self.well.map(Effect::After)).replace("back + ", ""),
            self.said
        )
    }
}

struct Scene<'a> {
    lab: &'a Lab,
    node: &'a Node,
    other: &'a Node,
    router: Outside<'a>,
    /// The one that is announced, and the one that is not yet.
    prefixes: [String; 2],
    /// The FRRConfiguration.
    object: Value,
}

impl Scene<'_> {
    /// One fault, from a lab where all is well to one where all is well.
    fn row(&self, fault: &Fault) -> Result<Row> {
        if !self.is_well_within(PATIENCE) {
            bail!("the lab is unhealthy before the fault");
        }
        watched(self.lab)?;
        self.announced()?;
        let pinger = Pinger::start(self.lab, &attached(self.lab))?;
        std::thread::sleep(Duration::from_secs(1));
        let start = now();
        let mend = self.make(fault)?;
        let seen = self.seen(start, mend);
        let lost = pinger.stop()?;
        let (effects, well, said) = seen?;
        Ok(Row {
            lost,
            effects,
            well,
            said,
        })
    }

    /// What came of the changes, how long after the component was back all was well, and what was said before.
    fn seen(&self, start: Instant, mend: Mend<'_>) -> Result<Seen> {
        std::thread::sleep(CHANGES.saturating_sub(start.elapsed()));
        let [announced, new] = &self.prefixes;
        let changed = (self.router.announce(new)).and_then(|()| self.router.withdraw(announced));
        if let Err(error) = changed {
            mend()?;
            return Err(error);
        }
        let (asked, back, stop) = (now(), OnceLock::new(), AtomicBool::new(false));
        let clocks = (asked, &back, &stop);
        std::thread::scope(|scope| {
            // Calls of an API server that hangs hold up nothing else.
            let objects = scope.spawn(move || self.objects(clocks));
            let routes = scope.spawn(move || self.routes(clocks));
            let unwell = scope.spawn(move || self.last_unwell(clocks));
            std::thread::sleep((start + AWAY).saturating_duration_since(now()));
            let said = self.said();
            let mended = mend();
            let since = *back.get_or_init(now);
            let finished = || (objects.is_finished() && routes.is_finished()).then_some(());
            until(PATIENCE, PACE, finished);
            // What comes back may go once more, as sessions of BFD begin.
            std::thread::sleep((since + SETTLED).saturating_duration_since(now()));
            let is_well = self.is_well_within(PATIENCE);
            stop.store(true, Ordering::Relaxed);
            let [comes, goes] = routes.join().unwrap_or_default();
            let [object, judged] = objects.join().unwrap_or_default();
            let well = unwell.join().ok().filter(|_| is_well);
            mended.map(|()| ([comes, goes, object, judged], well, said))
        })
    }

    /// How long after the component was back something was not well for the last time, until it is told to stop.
    fn last_unwell(&self, (_, back, stop): Clocks<'_>) -> Duration {
        let mut last = Duration::ZERO;
        while !stop.load(Ordering::Relaxed) {
            if let Some(back) = back.get()
                && !self.is_well()
            {
                last = back.elapsed();
            }
            std::thread::sleep(PACE);
        }
        last
    }

    /// When the prefix that came is in the node's OVN, and the one that went is not.
    fn routes(&self, clocks: Clocks<'_>) -> [Option<Effect>; 2] {
        let (lab, node) = (self.lab, self.node);
        let [announced, new] = &self.prefixes;
        effects(
            clocks,
            [&mut || has(lab, node, new) == Some(true), &mut || {
                has(lab, node, announced) == Some(false)
            }],
        )
    }

    /// Creates both objects, as soon as the API server takes them: when the prefix of one is in another node's kernel, and the other has
    /// conditions.
    fn objects(&self, clocks: Clocks<'_>) -> [Option<Effect>; 2] {
        let object = self.object.pointer("/spec/bgp/routers/0/prefixes/0");
        let object = object.and_then(Value::as_str).unwrap_or_default();
        let advertisement = advertisement();
        let (mut configured, mut advertised) = (false, false);
        effects(
            clocks,
            [
                &mut || {
                    configured = configured || create(self.lab, PATH, &self.object);
                    configured && routed(self.lab, self.other, object) == Some(true)
                },
                &mut || {
                    advertised = advertised || create(self.lab, ADVERTISEMENTS, &advertisement);
                    advertised && judged(self.lab)
                },
            ],
        )
    }

    /// Breaks it; what is given mends it.
    fn make(&self, fault: &Fault) -> Result<Mend<'_>> {
        match fault {
            Fault::Node(processes, also) => self.kill(&self.node.name, processes, also),
            Fault::Control(processes) => self.kill("underlay", processes, &[]),
            Fault::Leader => {
                let leader = self.leader()?;
                self.kill("underlay", &[leader], &[])
            }
            Fault::NodeHangs(process) => self.freeze(&self.node.name, process),
            Fault::ControlHangs(process) => self.freeze("underlay", process),
            Fault::LeaderHangs => self.freeze("underlay", self.leader()?),
            Fault::Link => {
                detach_port(self.lab, self.node)?;
                Ok(Box::new(|| attach_port(self.lab, self.node)))
            }
        }
    }

    /// Has a process stand still.
    fn freeze(&self, node: &str, name: &str) -> Result<Mend<'_>> {
        let record = process::record(self.lab, node, name)?;
        process::send(&record, Signal::SIGSTOP)?;
        Ok(Box::new(move || process::send(&record, Signal::SIGCONT)))
    }

    fn kill(&self, node: &str, processes: &[&str], also: &[&str]) -> Result<Mend<'_>> {
        let all = processes.iter().chain(also);
        let records: Vec<process::Record> = all
            .map(|name| process::record(self.lab, node, name))
            .collect::<Result<_>>()?;
        let kill = |name: &&str| process::stop(self.lab, node, name, Signal::SIGKILL);
        each(processes, kill)
            .into_iter()
            .collect::<Result<Vec<_>>>()?;
        let also: Vec<String> = also.iter().map(|name| (*name).to_owned()).collect();
        Ok(Box::new(move || {
            for record in records {
                let (node, name) = (record.start.node.clone(), record.start.name.clone());
                if also.contains(&name) {
                    process::stop(self.lab, &node, &name, Signal::SIGKILL)?;
                }
                process::start(self.lab, record.start, record.restarts)?;
                if FRR.contains(&name.as_str()) {
                    boot(self.lab, &node, &name)?;
                }
            }
            Ok(())
        }))
    }

    fn leader(&self) -> Result<&'static str> {
        let path = "/apis/coordination.k8s.io/v1/namespaces/noverlay-system/leases/noverlay-cluster-manager";
        let lease = get(self.lab, path)?;
        let holder = lease
            .pointer("/spec/holderIdentity")
            .and_then(Value::as_str);
        let found = MANAGERS.into_iter().find(|name| holder == Some(*name));
        found.with_context(|| format!("the lease is held by {holder:?}"))
    }

    /// What our daemons say that is not as it is while all is well: of the node, of another one, and of the control plane.
    fn said(&self) -> String {
        let mut all = Vec::new();
        for place in [&self.node.name, &self.other.name, "underlay"] {
            let not = not_ready(self.lab, place).into_iter();
            let mut said: Vec<String> = not
                .map(|(daemon, said)| format!("{daemon}: {said}"))
                .collect();
            let answers = answers(self.lab, place, "/metrics");
            let lines = answers
                .iter()
                .flat_map(|(_, text)| text.iter().flat_map(|text| text.lines()));
            let series: BTreeSet<&str> = lines.filter(|line| is_worth_telling(line)).collect();
            said.extend(series.iter().map(|line| format!("`{line}`")));
            // Of two managers one leads.
            let leads = answers.iter().any(|(_, text)| {
                text.as_ref()
                    .is_some_and(|text| text.lines().any(|line| line == LEADS))
            });
            if place == "underlay" && !leads {
                said.push("no leader".to_owned());
            }
            if !said.is_empty() {
                all.push(format!("{place}: {}", said.join(", ")));
            }
        }
        for other in self.lab.nodes.iter().filter(|other| *other != self.node) {
            let all_sessions = sessions(self.lab, &other.name).unwrap_or_default();
            let with = all_sessions.get(&self.lab.address(self.node).to_string());
            if with.is_some_and(|session| session.state != "Established")
                && let Ok(why) = last_reset(self.lab, &other.name, self.lab.address(self.node))
            {
                all.push(format!(
                    "{}'s session with {} ended: {why}",
                    other.name, self.node.name
                ));
            }
        }
        if all.is_empty() {
            all.push("nothing".to_owned());
        }
        all.join("<br>")
    }

    /// Whether all sessions are up, all our daemons ready, and all pods reach each other, or do within this time.
    fn is_well_within(&self, limit: Duration) -> bool {
        let deadline = now() + limit;
        let well = until(limit, PACE, || self.is_well().then_some(()));
        well.is_some() && unreached(self.lab, &attached(self.lab), deadline).is_empty()
    }

    /// Whether all sessions are up, and all our daemons ready.
    fn is_well(&self) -> bool {
        let ready = |node: &str| not_ready(self.lab, node).is_empty();
        let nodes = self.lab.nodes.iter().map(|node| node.name.as_str());
        let up = self.lab.nodes.iter().all(|node| self.all_up(node));
        up && nodes.chain(["underlay"]).all(ready)
    }

    /// Waits until the node's OVN has the prefix that is announced.
    fn announced(&self) -> Result<()> {
        let [announced, _] = &self.prefixes;
        let there = until(PATIENCE, PACE, || {
            (has(self.lab, self.node, announced) == Some(true)).then_some(())
        });
        there.with_context(|| format!("OVN of {} has no {announced}", self.node.name))
    }

    fn all_up(&self, node: &Node) -> bool {
        let wanted = self.lab.nodes.len() - 1 + usize::from(node == self.node);
        let all = sessions(self.lab, &node.name).unwrap_or_default();
        all.len() == wanted && all.values().all(|session| session.state == "Established")
    }

    /// Prefixes and objects as they were.
    fn clean(&self) -> Result<()> {
        for path in [
            format!("{PATH}/{NAME}"),
            format!("{ADVERTISEMENTS}/{ADVERTISEMENT}"),
        ] {
            let deleted = kubectl(self.lab).args(["delete", "--raw", &path]).run();
            match deleted {
                Err(error) if !format!("{error:#}").contains("NotFound") => return Err(error),
                _ => {}
            }
        }
        let deadline = now() + PATIENCE;
        let text = self.object.pointer("/spec/bgp/routers/0/prefixes/0");
        let text = text.and_then(Value::as_str).unwrap_or_default().to_owned();
        while routed(self.lab, self.other, &text) != Some(false) {
            if now() >= deadline {
                bail!("{text} is still in the kernel of {}", self.other.name);
            }
            std::thread::sleep(PACE);
        }
        Ok(())
    }
}

/// What is said of the RouteAdvertisements that is created here.
const PENDING: &str = r#"noverlay_cluster_manager_problems{kind="RouteAdvertisements",reason="ConfigurationPending"} 1"#;
/// What the manager that leads says.
const LEADS: &str = "noverlay_cluster_manager_leader 1";
/// Series by which alerts of manifests/overlays/monitoring know of faults like these, and their values while there is none.
const WELL: [(&str, &str); 16] = [
    ("noverlay_api_watches_broken", "0"),
    ("noverlay_bgp_sessions{", "0"),
    ("noverlay_cluster_manager_kind_missing{", "0"),
    ("noverlay_cluster_manager_problems{", "0"),
    ("noverlay_cluster_manager_refused_objects", "0"),
    ("noverlay_excluded_nodes", "0"),
    ("noverlay_frr_merge_conflicts", "0"),
    ("noverlay_frr_out_of_sync_seconds", "0"),
    ("noverlay_import_inputs_stale{", "0"),
    ("noverlay_missing_node_subnets{", "0"),
    ("noverlay_network_built{", "1"),
    ("noverlay_ovsdb_session_up{", "1"),
    ("noverlay_path_failures{", ""),
    ("noverlay_path_mtu_bytes{", ""),
    ("noverlay_plan_problems", "0"),
    ("noverlay_retained_destinations{", "0"),
];

/// Whether a line of metrics says what it does not say while all is well.
fn is_worth_telling(line: &str) -> bool {
    let Some((series, value)) = line.rsplit_once(' ') else {
        return false;
    };
    // What our own RouteAdvertisements is told, which is the only one that waits.
    if line == PENDING {
        return false;
    }
    let well = WELL.iter().find(|(name, _)| series.starts_with(name));
    !series.contains("state=\"Established\"") && well.is_some_and(|(_, well)| value != *well)
}

/// Whether a node's gateway router has an imported route; `None` where its database does not answer.
fn has(lab: &Lab, node: &Node, prefix: &str) -> Option<bool> {
    let all = imported(lab, &node.name).ok()?;
    Some(all.iter().any(|(to, _)| to.to_string() == prefix))
}

/// Whether a node's kernel has a route of BGP; `None` where it cannot be asked.
fn routed(lab: &Lab, node: &Node, prefix: &str) -> Option<bool> {
    let all = kernel_routes(lab, &node.name).ok()?;
    Some(all.iter().any(|(to, _)| to.to_string() == prefix))
}

/// Looks until all effects are there, or it is told to stop; `back`: when the component was started again.
fn effects(
    (asked, back, stop): Clocks<'_>,
    mut looks: [&mut dyn FnMut() -> bool; 2],
) -> [Option<Effect>; 2] {
    let mut seen = [None; 2];
    while !stop.load(Ordering::Relaxed) && seen.iter().any(Option::is_none) {
        for (effect, look) in seen.iter_mut().zip(&mut looks) {
            if effect.is_none() && look() {
                *effect = Some(match back.get() {
                    None => Effect::Meanwhile(asked.elapsed()),
                    Some(back) => Effect::After(back.elapsed()),
                });
            }
        }
        std::thread::sleep(PACE);
    }
    seen
}

/// Creates an object; whether it is there.
fn create(lab: &Lab, path: &str, object: &Value) -> bool {
    let words = ["create", "--request-timeout=2s", "--raw", path, "-f", "-"];
    match kubectl(lab).args(words).input(object.to_string()).run() {
        Ok(_) => true,
        // It was taken, and nobody was told.
        Err(error) => format!("{error:#}").contains("AlreadyExists"),
    }
}

/// One that no FRRConfiguration has the label for, which its status has to say.
fn advertisement() -> Value {
    json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": "RouteAdvertisements",
        "metadata": {"name": ADVERTISEMENT},
        "spec": {
            "nodeSelector": {}, "advertisements": ["PodNetwork"],
            "frrConfigurationSelector": {"matchLabels": {"lab-failover": "none"}},
            "networkSelectors": [{"networkSelectionType": "DefaultNetwork"}],
        },
    })
}

/// Whether the RouteAdvertisements has conditions.
fn judged(lab: &Lab) -> bool {
    let path = format!("{ADVERTISEMENTS}/{ADVERTISEMENT}");
    let read = kubectl(lab).args(["get", "--request-timeout=2s", "--raw", &path]);
    let object = read.run().ok();
    let object = object.and_then(|text| serde_json::from_str::<Value>(&text).ok());
    let conditions = object
        .as_ref()
        .and_then(|o| o.pointer("/status/conditions"));
    conditions
        .and_then(Value::as_array)
        .is_some_and(|all| !all.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_metrics_are_told_where_they_differ_from_a_lab_where_all_is_well() {
        let told = [
            "noverlay_bgp_sessions{state=\"Active\"} 2",
            "noverlay_ovsdb_session_up{database=\"OVN_Northbound\"} 0",
            "noverlay_retained_destinations{network=\"default\"} 3",
            "noverlay_frr_out_of_sync_seconds 7",
            "noverlay_cluster_manager_problems{kind=\"RouteAdvertisements\",reason=\"ConfigurationPending\"} 2",
        ];
        let not = [
            "noverlay_bgp_sessions{state=\"Established\"} 2",
            "noverlay_bgp_sessions{state=\"Active\"} 0",
            "noverlay_ovsdb_session_up{database=\"OVN_Northbound\"} 1",
            "noverlay_retained_destinations{network=\"default\"} 0",
            "noverlay_frr_out_of_sync_seconds 0",
            PENDING,
            "noverlay_kernel_routes{network=\"default\"} 5",
            "# TYPE noverlay_retained_destinations gauge",
            "",
        ];
        assert!(told.into_iter().all(is_worth_telling));
        assert!(!not.into_iter().any(is_worth_telling));
    }
}
