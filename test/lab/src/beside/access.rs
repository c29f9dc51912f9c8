//! Who reaches pods beside OVN-Kubernetes, and with which source address.
//!
//! In: a lab beside it or its imitation. Out: for each way in which a network may be run a line that holds, or the paths that do not.
//! Invariant: the outside host always has a route to pods, and paths that must be refused are tried together with paths to the same
//! server that must not. Not here: what a change costs (`failover`).

mod features;
mod paths;
mod router;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::json;

use self::features::Feature;
use self::paths::{End, Path};
use super::{follow, patience, steered, users, wait};
use crate::apiserver::{get, kubectl};
use crate::daemons::{self, MANAGERS};
use crate::look::rows;
use crate::networks::{self, Members};
use crate::node::ovs::{appctl, nbctl};
use crate::process;
use crate::run::{each, now, tell, until};
use crate::state::Lab;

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

    fn shown(self) -> String {
        let snat = self.snat_word();
        match self {
            Self::Tunnels => "in the tunnels".to_owned(),
            Self::NoOverlay { .. } => format!("past the tunnels, outbound SNAT {snat}"),
            Self::Advertised { .. } => format!("advertised overlay, outbound SNAT {snat}"),
        }
    }
}

/// Goes through all forms. The first line that does not hold is an error, and the lab stays as it is then, to be looked at.
pub(crate) fn check(lab: &Lab) -> Result<bool> {
    ensure!(
        lab.is_steered() && lab.outward.is_translated(),
        "check-access needs a lab that came up with --adopt or --ovn-kubernetes, and with --outbound-snat enabled"
    );
    let all = networks::members(lab);
    paths::serve(lab, &all)?;
    router::start(lab, &all)?;
    match all.as_slice() {
        [default] => OF_DEFAULT
            .into_iter()
            .try_for_each(|form| of_default(lab, default, form))?,
        _ => OF_USERS
            .into_iter()
            .try_for_each(|form| of_users(lab, &all, form))?,
    }
    router::stop(lab, &all)?;
    Ok(true)
}

fn of_default(lab: &Lab, network: &Members, form: Form) -> Result<()> {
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
            wait("pods do not take the tunnels", || {
                Ok(steered(lab, &node.name)?.is_empty())
            })?;
        }
    } else {
        follow(&configured)?;
    }
    router::has_pods(lab, network, form != Form::Tunnels)?;
    if form.is_advertised() && form.outbound_snat() {
        gives_way(lab)?;
    }
    let ends = End::all(lab, network)?;
    let plain = paths::plain(lab, &ends, form, true)?;
    hold(lab, &form.shown(), &plain, patience())?;
    for feature in Feature::ALL {
        feature.set(lab, &ends, true)?;
        let paths = feature.paths(lab, &ends, form)?;
        hold(
            lab,
            &format!("{}, {feature}", form.shown()),
            &paths,
            patience(),
        )?;
        if feature == Feature::Services
            && form
                == (Form::Advertised {
                    outbound_snat: false,
                })
        {
            restart(lab)?;
            hold(
                lab,
                "the same after a restart of the daemons",
                &[plain.clone(), paths].concat(),
                // Less than an agent waits that begins anew with pods' own addresses.
                Duration::from_secs(6),
            )?;
        }
        if feature == Feature::EgressIp && !configured.is_steered() {
            router::has(lab, &[features::egress_ip(lab).to_string()], true)?;
        }
        feature.set(lab, &ends, false)?;
    }
    Ok(())
}

fn of_users(lab: &Lab, all: &[Members], form: Form) -> Result<()> {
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
    let mut paths = Vec::new();
    for network in all.iter().skip(1) {
        router::has_pods(lab, network, form != Form::Tunnels)?;
        let ends = End::all(lab, network)?;
        paths.extend(paths::plain(lab, &ends, form, false)?);
        for other in all.iter().filter(|other| other.name != network.name) {
            paths.extend(paths::isolated(other, &ends));
        }
    }
    hold(
        lab,
        &format!("networks of users, {}", form.shown()),
        &paths,
        patience(),
    )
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
        wait(&format!("{node} has not followed `{words}`"), || {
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

/// Waits, for so long at most, until all paths are as they must be at once.
fn hold(lab: &Lab, name: &str, paths: &[Path], limit: Duration) -> Result<()> {
    let start = now();
    let mut wrong = Vec::new();
    let held = until(limit, Duration::from_millis(500), || {
        wrong = each(paths, Path::complaint).into_iter().flatten().collect();
        if !wrong.is_empty() && !lab.outward.by_kernel() && lab.ovn_kubernetes.is_none() {
            // Open vSwitch 3.1's userspace datapath may keep a cached flow with the actions of OpenFlow rules that were replaced, for as
            // long as packets meet it. One that does not answer shows in the paths.
            for node in &lab.nodes {
                drop(appctl(lab, &node.name).and_then(|ctl| ctl.words("revalidator/purge").run()));
            }
        }
        wrong.is_empty().then_some(())
    });
    ensure!(held.is_some(), "{name}:\n    {}", wrong.join("\n    "));
    let refused = paths.iter().filter(|path| path.is_refused()).count();
    let (seconds, count) = (start.elapsed().as_secs_f64(), paths.len());
    tell(&format!(
        "access  ok  {seconds:5.1} s  {name} ({count} paths, {refused} of them refused)"
    ));
    Ok(())
}
