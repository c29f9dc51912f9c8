//! Keeps the kernel routes from which FRR advertises a border node's ranges and the addresses of Layer 2 pods.
//!
//! Invariant: nothing is removed when the process ends, or while its source is unreadable.

mod border;
mod pods;
pub(crate) mod site;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use api::reports::host::{BORDER, POD_ROUTES, SWITCH};
use daemon::Daemon;
use model::originated::MAX_POD_ROUTES;
use model::route::{KernelRoute, MAIN_TABLE};
use telemetry::{Faults, WarnOnce};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use self::site::Site;
use crate::PlannedReceiver;
use crate::lazy_session::Session;
use crate::sources::Sources;

/// Merges the events of a burst.
const PAUSE: Duration = Duration::from_millis(20);
/// Restores deleted routes, and notices a stopped Open vSwitch.
const POLL: Duration = Duration::from_secs(2);

pub(crate) fn start(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: &PlannedReceiver,
) -> Result<()> {
    if sources.is_beside() {
        return Ok(());
    }
    let (sender, sites) = watch::channel(None);
    let publish =
        crate::pod_network::publish(planned.clone(), sender, |plan| plan.originated.clone());
    daemon.spawn_source("border nodes and Layer 2 networks", publish);
    let task = Task {
        north: Session::of_pods(sources)?,
        faults: daemon.readiness.faults().clone(),
        sources: sources.clone(),
    };
    daemon.spawn_source("originated routes", task.run(sites));
    Ok(())
}

struct Task {
    sources: Sources,
    north: Session,
    faults: Faults,
}

/// One pass's routes, and the messages of both conditions.
#[derive(Default)]
struct Outcome {
    routes: Vec<KernelRoute>,
    withdrawn: Vec<String>,
    incomplete: Vec<String>,
}

impl Task {
    async fn run(mut self, mut sites: watch::Receiver<Option<Arc<Site>>>) {
        let (mut probes, mut warned) = (self.sources.probes.subscribe(), WarnOnce::default());
        while let Ok(Some(site)) = sites.wait_for(Option::is_some).await.map(|s| s.clone()) {
            let result = self.pass(&site).await;
            match &result {
                Ok(outcome) => {
                    let both = [
                        (BORDER, &outcome.withdrawn),
                        (POD_ROUTES, &outcome.incomplete),
                    ];
                    for (check, messages) in both {
                        let message = (!messages.is_empty()).then(|| messages.join("; "));
                        match &message {
                            Some(text) => drop(warned.warn(check.0, text.clone())),
                            None => warned.clear(&check.0),
                        }
                        agent_core::faults::report(&self.faults, check, message);
                    }
                }
                Err(error) => drop(warned.warn("", format!("cannot update routes: {error:#}"))),
            }
            sleep(PAUSE).await;
            tokio::select! {
                _ = sites.changed() => {}
                Some(()) = self.north.changed() => {}
                Ok(()) = probes.changed(), if !site.ranges.is_empty() => {}
                () = sleep(POLL), if !site.is_empty() || result.is_err() => {}
            }
        }
    }

    async fn pass(&mut self, site: &Arc<Site>) -> Result<Outcome> {
        if site.segments.is_empty() {
            self.north.close();
        } else {
            self.north.connect().await;
        }
        let existing = spawn_blocking(netlink::originated::read).await??;
        let (mut outcome, site) = (self.plan(site, &existing), Arc::clone(site));
        let write = move || {
            let (missing, surplus) = diff(&site, &outcome.routes, &existing);
            for route in missing {
                if let Err(error) = netlink::originated::add(&route) {
                    let messages = match route.table {
                        MAIN_TABLE => &mut outcome.withdrawn,
                        _ => &mut outcome.incomplete,
                    };
                    let text = format!("cannot add the route to {}: {error}", route.prefix);
                    messages.extend(messages.is_empty().then_some(text));
                }
            }
            surplus.iter().try_for_each(netlink::originated::delete)?;
            Ok(outcome)
        };
        spawn_blocking(write).await?
    }

    fn plan(&self, site: &Site, existing: &[KernelRoute]) -> Outcome {
        let mut outcome = Outcome::default();
        let (results, conditions) = (self.sources.probes.borrow(), self.faults.conditions());
        let interval = self.sources.configuration.config().paths.probe_interval;
        let evidence = border::Evidence {
            probes: interval.map(|_| &*results),
            is_switch_stopped: conditions.get(SWITCH.0).is_some_and(|all| !all.is_empty()),
            is_encrypted: site.is_encrypted,
        };
        for range in &site.ranges {
            let (route, obstacle) = border::plan(range, evidence, existing);
            let (network, prefix) = (&range.network, range.prefix);
            let text =
                |why| format!("network {network}: {prefix} is not advertised, because {why}");
            outcome.withdrawn.extend(obstacle.map(text));
            outcome.routes.push(route);
        }
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        for segment in &site.segments {
            let Ok(stations) = self.north.pods(&segment.network) else {
                let own = existing.iter().filter(|route| route.table == segment.table);
                outcome.routes.extend(own.cloned());
                continue;
            };
            let addresses = Vec::from_iter(stations.into_values().flatten());
            let newest = pods::metric_at(now.as_secs());
            let (routes, is_limited) = pods::plan(segment, &addresses, existing, newest);
            outcome.routes.extend(routes);
            outcome.incomplete.extend(is_limited.then(|| {
                format!(
                    "network {}: only {MAX_POD_ROUTES} pods of this node have host routes",
                    segment.network
                )
            }));
        }
        outcome
    }
}

/// The routes to add, and then those to delete.
fn diff(
    site: &Site,
    wanted: &[KernelRoute],
    existing: &[KernelRoute],
) -> (Vec<KernelRoute>, Vec<KernelRoute>) {
    let key = |route: &KernelRoute| (route.table, route.prefix, route.metric);
    let (keys, present) = (
        BTreeSet::from_iter(wanted.iter().map(key)),
        BTreeSet::from_iter(existing),
    );
    let is_known = |route: &KernelRoute| {
        let (mut ranges, mut segments) = (site.ranges.iter(), site.segments.iter());
        !site.is_partial
            || route.table == MAIN_TABLE && ranges.any(|range| range.prefix == route.prefix)
            || segments.any(|segment| segment.table == route.table)
    };
    let missing = wanted.iter().filter(|route| !present.contains(route));
    let surplus = existing
        .iter()
        .filter(|route| !keys.contains(&key(route)) && is_known(route));
    (missing.cloned().collect(), surplus.cloned().collect())
}
