//! Who reaches pods beside OVN-Kubernetes, and with which source address.
//!
//! In: a lab beside it or its imitation. Out: for each way in which a network may be run a line that holds, or the paths that do not.
//! Invariant: the outside host always has a route to pods, and paths that must be refused are tried together with paths to the same
//! server that must not. Not here: what a change costs (`failover`).

mod features;
mod of_users;
mod paths;
mod router;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::json;

use self::features::Feature;
use self::paths::{End, Path};
use super::{follow, patience, steered, users, wait};
use crate::apiserver::{get, kubectl, set_objects};
use crate::daemons::{self, MANAGERS};
use crate::look::rows;
use crate::networks::{self, Members};
use crate::node::link::BRIDGE;
use crate::node::ovs::{appctl, nbctl};
use crate::process;
use crate::proof::Capture;
use crate::report;
use crate::run::{each, now, tell, until};
use crate::state::Lab;

/// Name of that database's server among the daemons.
const NORTHBOUND: &str = "ovsdb-ovnnb";

/// How a network is run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// By OVN-Kubernetes alone.
    Tunnels,
    /// Past the tunnels.
    NoOverlay { outbound_snat: bool },
    /// In the tunnels, and advertised.
    Advertised { outbound_snat: bool },
}

/// From where a lab has its default network, and back there.
const OF_DEFAULT: [Form; 5] = [
    Form::NoOverlay {
        outbound_snat: false,
    },
    Form::Advertised {
        outbound_snat: false,
    },
    Form::Tunnels,
    Form::Advertised {
        outbound_snat: true,
    },
    Form::NoOverlay {
        outbound_snat: true,
    },
];
/// The same of its networks of users.
const OF_USERS: [Form; 4] = [
    Form::Advertised {
        outbound_snat: true,
    },
    Form::Advertised {
        outbound_snat: false,
    },
    Form::NoOverlay {
        outbound_snat: false,
    },
    Form::Tunnels,
];

impl Form {
    fn outbound_snat(self) -> bool {
        match self {
            Self::Tunnels => true,
            Self::NoOverlay { outbound_snat } | Self::Advertised { outbound_snat } => outbound_snat,
        }
    }

    /// As configuration and annotation say it.
    fn snat_word(self) -> &'static str {
        if self.outbound_snat() {
            "enabled"
        } else {
            "disabled"
        }
    }

    fn is_advertised(self) -> bool {
        matches!(self, Self::Advertised { .. })
    }

    /// Its name on the command line and in records.
    fn name(self) -> &'static str {
        match self {
            Self::Tunnels => "geneve",
            Self::NoOverlay {
                outbound_snat: true,
            } => "no-overlay",
            Self::NoOverlay {
                outbound_snat: false,
            } => "no-overlay-no-snat",
            Self::Advertised {
                outbound_snat: true,
            } => "advertised",
            Self::Advertised {
                outbound_snat: false,
            } => "advertised-no-snat",
        }
    }

    fn shown(self) -> String {
        let snat = self.snat_word();
        match self {
            Self::Tunnels => "Geneve overlay".to_owned(),
            Self::NoOverlay { .. } => format!("no-overlay, outbound SNAT {snat}"),
            Self::Advertised { .. } => format!("advertised overlay, outbound SNAT {snat}"),
        }
    }
}

/// The names of all forms.
pub(crate) fn names() -> [&'static str; 5] {
    OF_DEFAULT.map(Form::name)
}

/// Goes through the forms named in `only`, or through all. The first line that does not hold is an error, and the lab stays as it is then, to be looked at.
pub(crate) fn check(lab: &Lab, only: &[String]) -> Result<bool> {
    ensure!(
        lab.is_steered() && lab.outward.is_translated(),
        "check-access needs a lab started with --adopt or --ovn-kubernetes, and with --outbound-snat enabled"
    );
    let all = networks::members(lab);
    let forms = if all.len() == 1 {
        &OF_DEFAULT[..]
    } else {
        &OF_USERS
    };
    for name in only {
        ensure!(
            forms.iter().any(|form| form.name() == name),
            "--only {name} does not apply to a lab with user-defined networks"
        );
    }
    let selected = |form: &&Form| only.is_empty() || only.iter().any(|name| name == form.name());
    paths::serve(lab, &all)?;
    router::start(lab, &all)?;
    for form in forms.iter().filter(selected) {
        match all.as_slice() {
            [default] => of_default(lab, default, *form)?,
            _ => of_users(lab, &all, *form)?,
        }
    }
    // The last form is the one that the lab started in.
    if let Some(last) = forms.last().filter(|last| !selected(last)) {
        match all.as_slice() {
            [default] => drop(configure_default(lab, default, *last)?),
            _ => configure_users(lab, *last)?,
        }
    }
    router::stop(lab, &all)?;
    Ok(true)
}

/// Switches the default network to a form; returns the lab with that configuration.
fn configure_default(lab: &Lab, network: &Members, form: Form) -> Result<Lab> {
    let mut configured = lab.clone();
    form.snat_word()
        .clone_into(&mut configured.outward.outbound_snat);
    if !matches!(form, Form::NoOverlay { .. }) {
        configured.adopted = Some("geneve".to_owned());
    }
    // What is to come is asked for before what was is taken away: the network goes straight from one form to the other.
    if form.is_advertised() {
        router::advertise(lab, form)?;
    }
    daemons::configure_managers(&configured)?;
    daemons::configure_agents(&configured)?;
    if !configured.is_steered() {
        router::advertise(lab, form)?;
    }
    if form.is_advertised() {
        for node in &lab.nodes {
            wait("pod traffic has not returned to Geneve", || {
                Ok(steered(lab, &node.name)?.is_empty())
            })?;
        }
    } else {
        follow(&configured)?;
    }
    router::has_pods(lab, network, form != Form::Tunnels)?;
    Ok(configured)
}

fn of_default(lab: &Lab, network: &Members, form: Form) -> Result<()> {
    let configured = configure_default(lab, network, form)?;
    if form.is_advertised() && form.outbound_snat() {
        gives_way(lab)?;
    }
    let ends = End::all(lab, network)?;
    let plain = paths::plain(lab, &ends, form, true)?;
    let pods = (&paths::pods(&ends)[..], form);
    hold(lab, &form.shown(), &plain, pods)?;
    for feature in Feature::ALL {
        // With per-pod SNAT an EgressIP replaces the pod's NAT row, which the simulator would restore.
        let is_simulated = lab.ovn_kubernetes.is_none();
        if feature == Feature::EgressIp && is_simulated && lab.outward.disable_snat_multiple_gws {
            continue;
        }
        feature.set(lab, &ends, true)?;
        let paths = feature.paths(lab, &ends, form)?;
        hold(lab, &format!("{}, {feature}", form.shown()), &paths, pods)?;
        if feature == Feature::Services
            && form
                == (Form::Advertised {
                    outbound_snat: false,
                })
        {
            let all = [plain.clone(), paths].concat();
            throughout(("the same while the daemons restart", form), &all, || {
                restart(lab)
            })?;
            // In local gateway mode no row has the nodes' addresses.
            if lab.ovn_kubernetes.is_none() && !lab.outward.is_local() {
                let name = "the same while OVN_Northbound is down and a write is pending";
                throughout((name, form), &all, || without_database(lab))?;
            }
        }
        if feature == Feature::EgressIp && !configured.is_steered() {
            router::has(lab, &[features::egress_ip(lab).to_string()], true)?;
        }
        feature.set(lab, &ends, false)?;
    }
    Ok(())
}

/// Switches the user-defined networks to a form.
fn configure_users(lab: &Lab, form: Form) -> Result<()> {
    let word = match form {
        Form::NoOverlay { outbound_snat } => {
            let snat = if outbound_snat { "Enabled" } else { "Disabled" };
            format!("={}", json!({"outboundSNAT": snat, "routing": "Unmanaged"}))
        }
        Form::Tunnels | Form::Advertised { .. } => "-".to_owned(),
    };
    let annotate = kubectl(lab).words("annotate --overwrite --all clusteruserdefinednetwork");
    annotate
        .args([format!("{}{word}", users::NO_OVERLAY)])
        .run()?;
    router::advertise(lab, form)?;
    if form == Form::Tunnels {
        users::lead(lab, false)?;
    }
    Ok(())
}

fn of_users(lab: &Lab, all: &[Members], form: Form) -> Result<()> {
    configure_users(lab, form)?;
    let (mut paths, mut pods) = (Vec::new(), Vec::new());
    for network in all.iter().skip(1) {
        router::has_pods(lab, network, form != Form::Tunnels)?;
        let ends = End::all(lab, network)?;
        paths.extend(paths::plain(lab, &ends, form, false)?);
        pods.extend(paths::pods(&ends));
        for other in all.iter().filter(|other| other.name != network.name) {
            paths.extend(paths::isolated(other, &ends));
        }
    }
    hold(
        lab,
        &format!("user-defined networks, {}", form.shown()),
        &paths,
        (&pods, form),
    )?;
    // The imitation makes no rows of objects.
    let mut networks = all.iter().skip(1).filter(|_| lab.ovn_kubernetes.is_some());
    networks.try_for_each(|network| of_users::check(lab, network, form))
}

/// For as long as a node has the Address_Set by which OVN-Kubernetes advertises the network itself, nothing of ours leads there.
fn gives_way(lab: &Lab) -> Result<()> {
    let node = &lab.nodes.first().context("no node")?.name;
    let pods = lab
        .values
        .default_network()?
        .ranges
        .first()
        .context("no cluster subnet")?
        .subnet;
    let create = format!(
        "create address_set name=theirs addresses=\"{pods}\" external_ids:k8s.ovn.org/owner-type=AdvertisedNetwork"
    );
    for (words, is_theirs) in [
        (create.as_str(), true),
        ("destroy address_set theirs", false),
    ] {
        nbctl(lab, node).words(words).run()?;
        wait(&format!("{node} has not reacted to `{words}`"), || {
            let policies = rows(
                lab,
                node,
                "logical_router_policy",
                &["external_ids:noverlay.io/owner=default"],
            )?;
            let report = get(
                lab,
                &format!("/apis/noverlay.io/v1alpha1/noderoutes/{node}"),
            )?;
            Ok(policies.is_empty() == is_theirs
                && report.to_string().contains("OvnKubernetesRoutes") == is_theirs)
        })?;
    }
    Ok(())
}

/// Starts cluster-managers and node-agents anew, and gives them the time to undo what they would.
fn restart(lab: &Lab) -> Result<()> {
    for manager in MANAGERS {
        let record = process::record(lab, "underlay", manager)?;
        process::stop(lab, "underlay", manager, Signal::SIGTERM)?;
        process::start(lab, record.start, record.restarts)?;
    }
    crate::failover::again(lab, "node-agent", Signal::SIGKILL)
}

/// A Node comes, whose address belongs into a set, while the first node's database is away for longer than an agent waits for a repair.
fn without_database(lab: &Lab) -> Result<()> {
    let node = &lab.nodes.first().context("no node")?.name;
    let address = json!({"type": "InternalIP", "address": "198.18.0.9"});
    let passing = [
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "passing"}, "status": {"addresses": [address]}}),
    ];
    let record = process::record(lab, node, NORTHBOUND)?;
    process::stop(lab, node, NORTHBOUND, Signal::SIGTERM)?;
    let came = set_objects(lab, &passing, true);
    std::thread::sleep(Duration::from_secs(12));
    process::start(lab, record.start, record.restarts)?;
    came?;
    let is_in_a_set = |is: bool| {
        wait("the address sets were not updated", || {
            let sets = nbctl(lab, node).words("list address_set").run()?;
            Ok(sets.contains("198.18.0.9") == is)
        })
    };
    is_in_a_set(true)?;
    set_objects(lab, &passing, false)?;
    is_in_a_set(false)
}

/// Probes all paths repeatedly during a job and right after it; every probe must give the expected result.
fn throughout(
    (name, form): (&str, Form),
    paths: &[Path],
    job: impl FnOnce() -> Result<()> + Send,
) -> Result<()> {
    let (start, mut rounds, mut wrong) = (now(), 0, BTreeSet::new());
    std::thread::scope(|scope| {
        let job = scope.spawn(job);
        // Two rounds more, for what begins at its end.
        let mut left = 2;
        while left > 0 {
            left -= u8::from(job.is_finished());
            wrong.extend(each(paths, Path::complaint).into_iter().flatten());
            rounds += 1;
            std::thread::sleep(Duration::from_millis(500));
        }
        job.join().ok().context("the job panicked")?
    })?;
    let wrong: Vec<String> = wrong.into_iter().collect();
    judge((name, form), paths, start.elapsed(), &wrong)?;
    tell(&format!(
        "access  ok  {rounds:5} x  {name} ({} paths)",
        paths.len()
    ));
    Ok(())
}

/// Emits the record of one set of paths; wrong paths are an error.
fn judge(
    (name, form): (&str, Form),
    paths: &[Path],
    took: Duration,
    wrong: &[String],
) -> Result<()> {
    let refused = paths.iter().filter(|path| path.is_refused()).count();
    let fields = json!({
        "result": report::result(wrong.is_empty()), "seconds": took.as_secs_f64(), "text": name,
        "details": {"paths": paths.len(), "blocked": refused, "wrong": wrong},
    });
    report::emit("access", form.name(), fields);
    ensure!(wrong.is_empty(), "{name}:\n    {}", wrong.join("\n    "));
    Ok(())
}

/// What is wrong with the paths now, and with the way that packets between these pods take.
fn round(lab: &Lab, paths: &[Path], (pods, form): (&[IpAddr], Form)) -> Result<Vec<String>> {
    let capture = Capture::start(&lab.namespace("underlay"), BRIDGE, &[], "udp port 6081")?;
    let mut wrong: Vec<String> = each(paths, Path::complaint).into_iter().flatten().collect();
    let said = capture.stop()?;
    // Behind the tunnel's own ends, tcpdump shows those of the connection as `ADDRESS.PORT > ADDRESS.PORT:`.
    let is_pod = |word: &&str| {
        let address = word.rsplit_once('.').and_then(|(ip, _)| ip.parse().ok());
        address.is_some_and(|address| pods.contains(&address))
    };
    let mut lines = said.lines();
    let tunneled = lines.find(|line| line.split(' ').filter(is_pod).count() == 2);
    match (tunneled, matches!(form, Form::NoOverlay { .. })) {
        (Some(line), true) => wrong.push(format!("pod-to-pod traffic used Geneve: {line}")),
        (None, false) => wrong.push("no pod-to-pod traffic used Geneve".to_owned()),
        (Some(_), false) | (None, true) => {}
    }
    Ok(wrong)
}

/// Waits until all paths are as they must be at once.
fn hold(lab: &Lab, name: &str, paths: &[Path], pods: (&[IpAddr], Form)) -> Result<()> {
    let start = now();
    let (mut wrong, mut rounds) = (Vec::new(), 0);
    until(patience(), Duration::from_millis(500), || {
        wrong = round(lab, paths, pods).unwrap_or_else(|error| vec![format!("{error:#}")]);
        rounds += 1;
        if !wrong.is_empty() && !lab.outward.by_kernel() && lab.ovn_kubernetes.is_none() {
            // Open vSwitch 3.1's userspace datapath may keep a cached flow with the actions of OpenFlow rules that were replaced, for as
            // long as packets meet it. One that does not answer shows in the paths.
            for node in &lab.nodes {
                drop(appctl(lab, &node.name).and_then(|ctl| ctl.words("revalidator/purge").run()));
            }
        }
        wrong.is_empty().then_some(())
    });
    judge((name, pods.1), paths, start.elapsed(), &wrong)?;
    let refused = paths.iter().filter(|path| path.is_refused()).count();
    let (seconds, count) = (start.elapsed().as_secs_f64(), paths.len());
    tell(&format!(
        "access  ok  {seconds:5.1} s  {name} ({count} paths, {refused} of them blocked as intended; converged in round {rounds})"
    ));
    Ok(())
}
