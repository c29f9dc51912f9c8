//! What it costs to change the fabric's topology while it is used: between a mesh and route reflectors, forth by another
//! configuration file and back by managers that start again, and another reflector in the place of one that is drained.
//!
//! In: a running lab of at least five nodes, with either topology. Out: after each step its time, and how many pings between all pods were lost.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::sys::signal::Signal;

use super::outcome::{HITLESS, Outcome};
use super::pinger::Pinger;
use super::watch::Watch;
use crate::apiserver::kubectl;
use crate::daemons::{MANAGERS, configure_managers, start_managers};
use crate::look::{bfd_downs, sessions};
use crate::objects::reflectors;
use crate::process;
use crate::reach::{Attached, attached};
use crate::run::{now, until};
use crate::state::{Lab, Node};

/// BFD sessions that went down, by the node that counts and the one at the other end.
type Downs = BTreeMap<(String, String), u64>;

/// How long a step may take: another leader, a reload on each node, sessions.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);
/// How long pings go on after a step.
const AFTER: Duration = Duration::from_secs(3);
/// So many reflectors are chosen.
pub(super) const REFLECTORS: usize = 3;

/// All steps under pings; `false` where one of them cost a pair of pods its way.
pub(super) fn demonstrate(lab: &Lab) -> Result<bool> {
    if lab.nodes.len() < REFLECTORS + 2 {
        bail!("this scenario needs at least five nodes");
    }
    let pods = attached(lab);
    // First by another file, then by managers that start with what they had.
    let steps = match lab.topology.as_str() {
        "full-mesh" => [
            reflected(lab, &pods, configure_managers)?,
            drained(lab, &pods)?,
            meshed(lab, &pods, restart)?,
        ],
        "route-reflector" => [
            meshed(lab, &pods, configure_managers)?,
            reflected(lab, &pods, restart)?,
            drained(lab, &pods)?,
        ],
        other => bail!("this scenario needs --topology full-mesh or route-reflector, not {other}"),
    };
    Ok(steps.iter().all(|good| *good))
}

fn reflected(lab: &Lab, pods: &[Attached], configure: fn(&Lab) -> Result<()>) -> Result<bool> {
    step(
        (lab, pods),
        "to-reflectors",
        "the full mesh changes to route reflectors",
        || {
            configure(&with(lab, "route-reflector"))?;
            stands(lab, Some(REFLECTORS), None)
        },
    )
}

fn drained(lab: &Lab, pods: &[Attached]) -> Result<bool> {
    let drained = reflectors(lab)?.into_iter().next().context("a reflector")?;
    let name = format!("reflector {drained} is drained and replaced");
    let good = step((lab, pods), "reflector-drained", &name, || {
        kubectl(lab).args(["cordon", &drained]).run()?;
        stands(lab, Some(REFLECTORS), Some(&drained))
    })?;
    kubectl(lab).args(["uncordon", &drained]).run()?;
    Ok(good)
}

fn meshed(lab: &Lab, pods: &[Attached], configure: fn(&Lab) -> Result<()>) -> Result<bool> {
    step(
        (lab, pods),
        "to-mesh",
        "route reflectors change to a full mesh",
        || {
            configure(&with(lab, "full-mesh"))?;
            stands(lab, None, None)
        },
    )
}

/// One step, under pings between these pods; `false` where one of them lost its way, or OVN on a node of theirs a route to
/// another one's pods.
pub(super) fn step(
    (lab, pods): (&Lab, &[Attached]),
    name: &'static str,
    text: &str,
    change: impl FnOnce() -> Result<()>,
) -> Result<bool> {
    let names: Vec<&str> = pods.iter().map(|(node, _)| node.name.as_str()).collect();
    let before = downs(lab, &names)?;
    let pinger = Pinger::start(lab, pods)?;
    let watch = Watch::between(lab, &names)?;
    let start = now();
    change().with_context(|| format!("{name}: {text}"))?;
    let mut outcome = Outcome::new(name, text, start.elapsed(), Some(HITLESS));
    std::thread::sleep(AFTER);
    outcome.pings(&pinger.stop()?);
    outcome.routes(&watch.stop()?, true);
    for (one, other) in ended(&before, &downs(lab, &names)?) {
        outcome.note(format!(
            "the BFD session between {one} and {other} went down"
        ));
    }
    Ok(outcome.report())
}

/// How often each BFD session between these nodes has gone down, by the node that counts and the one at the other end.
fn downs(lab: &Lab, names: &[&str]) -> Result<Downs> {
    let nodes: Vec<&Node> = (lab.nodes.iter())
        .filter(|node| names.contains(&node.name.as_str()))
        .collect();
    let mut downs = Downs::new();
    for node in &nodes {
        let counted = bfd_downs(lab, &node.name)?;
        for other in &nodes {
            if let Some(count) = counted.get(&lab.address(other)) {
                downs.insert((node.name.clone(), other.name.clone()), *count);
            }
        }
    }
    Ok(downs)
}

/// Sessions that BFD has ended between these two times: both ends have had the session all the time, and count it down once more.
/// Where a daemon takes a session away or makes it anew, that end does not.
fn ended(before: &Downs, after: &Downs) -> Vec<(String, String)> {
    let is_down = |pair: &(String, String)| {
        let (before, after) = (before.get(pair), after.get(pair));
        matches!((before, after), (Some(before), Some(after)) if after > before)
    };
    let pairs = after.keys().filter(|(one, other)| {
        one < other
            && is_down(&(one.clone(), other.clone()))
            && is_down(&(other.clone(), one.clone()))
    });
    pairs.cloned().collect()
}

/// The lab with another topology in its configuration.
fn with(lab: &Lab, topology: &str) -> Lab {
    Lab {
        topology: topology.to_owned(),
        ..lab.clone()
    }
}

/// Both managers start again with the configuration of this lab.
fn restart(lab: &Lab) -> Result<()> {
    for identity in MANAGERS {
        process::stop(lab, "underlay", identity, Signal::SIGTERM)?;
    }
    start_managers(lab)
}

/// Waits until every node has the sessions of this topology and no other: with so many reflectors, none of which is this
/// one, or with every other node.
pub(super) fn stands(lab: &Lab, reflecting: Option<usize>, without: Option<&str>) -> Result<()> {
    let all = lab.nodes.len();
    let mut seen = String::new();
    let done = until(PATIENCE, Duration::from_millis(500), || {
        let chosen = reflectors(lab).ok()?;
        seen = format!("reflectors {chosen:?}");
        let is_right = chosen.len() == reflecting.unwrap_or(0)
            && without.is_none_or(|name| !chosen.iter().any(|other| other == name));
        let has_its_own = lab.nodes.iter().all(|node| {
            let wanted = match reflecting {
                Some(count) if !chosen.contains(&node.name) => count,
                _ => all.saturating_sub(1),
            };
            let sessions = sessions(lab, &node.name).unwrap_or_default();
            let up = sessions.values().filter(|s| s.state == "Established");
            let up = up.count();
            seen.push_str(&format!(", {} has {up} of {wanted}", node.name));
            up == wanted && sessions.len() == wanted
        });
        (is_right && has_its_own).then_some(())
    });
    done.with_context(|| format!("after {} s: {seen}", PATIENCE.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bfd_ended_a_session_where_both_ends_kept_it_and_count_once_more() {
        let counts = |of: &[(&str, &str, u64)]| -> Downs {
            let of = of.iter();
            of.map(|(one, other, count)| (((*one).to_owned(), (*other).to_owned()), *count))
                .collect()
        };
        let before = counts(&[("n1", "n2", 0), ("n2", "n1", 1)]);
        let down = counts(&[("n1", "n2", 1), ("n2", "n1", 2)]);
        let pair = ("n1".to_owned(), "n2".to_owned());
        assert_eq!(ended(&before, &down), [pair]);
        for other in [
            before.clone(),
            // Made anew at one end, gone at one end.
            counts(&[("n1", "n2", 1), ("n2", "n1", 0)]),
            counts(&[("n1", "n2", 1)]),
            Downs::new(),
        ] {
            assert_eq!(ended(&before, &other), [], "{other:?}");
        }
        // Young sessions have no earlier count.
        assert_eq!(ended(&Downs::new(), &down), []);
    }
}
