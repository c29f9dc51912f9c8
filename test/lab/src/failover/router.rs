//! What it costs when the link of one of several routers is cut, and mended.
//!
//! In: a running lab with routers beside its nodes. Out: under pings between all pods, how many were lost while the link was
//! away; `false` where pods did not reach each other over the routers that were left, or not all came back.

use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::outcome::{DETECTED, Outcome};
use super::pinger::Pinger;
use super::{AFTER, PATIENCE, watched};
use crate::example;
use crate::look::sessions;
use crate::node::link::{attach_port, detach_port};
use crate::reach::{attached, unreached};
use crate::run::{now, until};
use crate::state::Lab;

/// How long the link is away.
const AWAY: Duration = Duration::from_secs(10);
/// How soon the pods have to reach each other over what is left.
const SOON: Duration = Duration::from_secs(30);

/// Cuts the link of this router, or of the first.
pub(super) fn demonstrate(lab: &Lab, name: Option<&str>) -> Result<bool> {
    let routers = lab
        .example
        .as_ref()
        .map(|example| example.routers.as_slice());
    let routers = routers.unwrap_or_default();
    let router = match name {
        Some(name) => example::router(lab, name)?,
        None => routers
            .first()
            .context("only a lab started with --example has routers")?,
    };
    if routers.len() < 2 {
        bail!(
            "this scenario needs two routers, but {} is the only one",
            router.name
        );
    }
    watched(lab)?;
    let pods = attached(lab);
    let pinger = Pinger::start(lab, &pods)?;
    std::thread::sleep(Duration::from_secs(2));
    let start = now();
    detach_port(lab, router)?;
    let missing = unreached(lab, &pods, start + SOON);
    std::thread::sleep(AWAY.saturating_sub(start.elapsed()));
    attach_port(lab, router)?;
    let mended = now();
    let back = until(PATIENCE, Duration::from_millis(200), || {
        let up = |node: &str| {
            let all = sessions(lab, node).unwrap_or_default();
            !all.is_empty() && all.values().all(|session| session.state == "Established")
        };
        let all = lab.nodes.iter().all(|node| up(&node.name));
        all.then(|| mended.elapsed().as_secs_f64())
    });
    std::thread::sleep(AFTER);
    let text = format!(
        "the link of router {} is cut for {} s",
        router.name,
        AWAY.as_secs()
    );
    let mut outcome = Outcome::new("router-cut-off", &text, start.elapsed(), Some(DETECTED));
    outcome.pings(&pinger.stop()?);
    for (from, to) in missing.iter().chain(&unreached(lab, &pods, now() + SOON)) {
        outcome.fail(
            "unreachable",
            format!("the pod on {from} did not reach the pod on {to}"),
        );
    }
    let back = back.with_context(|| {
        format!(
            "BGP sessions are still down {} s after the link was restored",
            PATIENCE.as_secs()
        )
    })?;
    outcome.note(format!(
        "all BGP sessions were up {back:.1} s after the link was restored"
    ));
    Ok(outcome.report())
}
