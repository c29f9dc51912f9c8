//! The step `probe`, and whether packets pass.
//! In: the probe results in both nodes' NodeRoutes. Out: one step, and a delivery.
//! Invariant: only a current probe result says that packets pass between nodes.
//! Not here: which node is at fault, which the diagnosis decides.

use api::node_routes::{BUILT, NetworkRoutes, PATHS_VERIFIED, PathFailure, Paths};
use api::reports;
use model::{Cause, Prefix};

use super::answer::{Delivery, Step, StepName, listed};
use super::network::Carrier;
use super::routes::{Presence, Table};
use super::walk::Walk;

const STEP: StepName = StepName::Probe;
/// NodeRoutes names at most this many unreachable nodes.
const NAMED: usize = 10;

fn exceeds(count: i32, listed: usize) -> bool {
    usize::try_from(count).is_ok_and(|count| count > listed)
}

fn is_filtered(failure: &PathFailure) -> bool {
    failure.cause == Cause::DirectPathFiltered.name()
}

/// The path to one subnet that answers probes, and why it is not the direct one.
fn path_to(subnet: Prefix, report: &NetworkRoutes, paths: &Paths) -> String {
    let filtered: Vec<&PathFailure> = paths.failures.iter().filter(|f| is_filtered(f)).collect();
    let own = filtered
        .iter()
        .find(|failure| failure.subnet == subnet.to_string());
    let gaps = reports::gaps(report);
    let is_unsteered = paths.tunnel > 0 && gaps.iter().any(|gap| gap.subnet == subnet);
    // A path remains possible unless the lists name all of its subnets.
    let possible = [
        (
            "the direct path",
            !is_unsteered && own.is_none() && paths.direct > 0,
        ),
        (
            "the host path",
            !is_unsteered
                && paths.host > 0
                && (own.is_some() || paths.tunnel > 0 || exceeds(paths.host, filtered.len())),
        ),
        (
            "the tunnel",
            is_unsteered || exceeds(paths.tunnel, gaps.len()),
        ),
    ];
    let names: Vec<&str> = possible
        .into_iter()
        .filter_map(|(name, is)| is.then_some(name))
        .collect();
    let general = reports::unused_direct_path(report).filter(|_| paths.direct == 0);
    let cause = own.map(|f| &f.cause).or(general.map(|c| &c.reason));
    let cause = cause.map(|cause| format!(" ({cause})")).unwrap_or_default();
    if names.is_empty() {
        return format!("the path to {subnet} is not reported{cause}");
    }
    format!("{subnet} takes {}{cause}", names.join(" or "))
}

impl<'a> Walk<'a> {
    fn reversed(&self) -> Walk<'a> {
        Walk {
            context: self.context,
            from: self.to,
            to: self.from,
        }
    }

    fn paths(&self) -> Option<&'a Paths> {
        self.from.report?.paths.as_ref()
    }

    /// The failed paths to the destination. A filtered direct path is not one, because the host path replaces it.
    fn subnet_failures(&self) -> impl Iterator<Item = &'a PathFailure> {
        let subnets: Vec<String> = self.to.subnets.iter().map(ToString::to_string).collect();
        let failures = self.paths().into_iter().flat_map(|paths| &paths.failures);
        failures.filter(move |f| subnets.contains(&f.subnet) && !is_filtered(f))
    }

    /// The failed paths that the two endpoints depend on.
    pub(super) fn failures(&self) -> impl Iterator<Item = &'a PathFailure> {
        self.subnet_failures()
            .filter(|f| f.diverted.is_empty() || self.is_diverted(f))
    }

    /// Whether an endpoint is in a diverted prefix. An endpoint without addresses stands for all pods of its node.
    fn is_diverted(&self, failure: &PathFailure) -> bool {
        let mut prefixes = failure
            .diverted
            .iter()
            .filter_map(|p| p.parse::<Prefix>().ok());
        prefixes.any(|prefix| {
            self.ends()
                .iter()
                .any(|end| match &*end.endpoint.addresses {
                    [] => end.subnets.iter().any(|subnet| subnet.contains(&prefix)),
                    addresses => addresses.iter().any(|ip| prefix.contains_ip(*ip)),
                })
        })
    }

    /// Whether a non-BGP route diverts only other addresses of the two nodes. That can include those of the probes.
    fn diverts_others(&self) -> bool {
        self.subnet_failures().count() > self.failures().count()
    }

    /// Filtered direct paths come last, so a list that ends with one has all other failures.
    fn has_unlisted_failures(&self) -> bool {
        self.paths().is_some_and(|paths| {
            exceeds(paths.failed, paths.failures.len())
                && !paths.failures.last().is_some_and(is_filtered)
        })
    }

    /// Whether the source has no results yet, or cannot get any.
    fn is_probing(&self) -> bool {
        let mut conditions = self.from.report.iter().flat_map(|r| &r.conditions);
        conditions.any(|c| {
            c.type_ == PATHS_VERIFIED
                && (c.status == "Unknown" || c.reason == Cause::CannotProbe.name())
        })
    }

    /// Whether the source's probes reach the destination by the path in effect, if its report shows that.
    fn reaches(&self) -> Option<bool> {
        let paths = self.paths().filter(|_| !self.is_probing())?;
        let has_failed = self.failures().next().is_some();
        let named = &paths.unreachable_nodes;
        if self.failures().any(|failure| self.is_diverted(failure)) {
            return Some(false);
        }
        if named.iter().any(|node| node == self.to.name) {
            let is_evidence = !self.diverts_others() && !self.reversed().diverts_others();
            return is_evidence.then(|| self.fails_in_another_family(paths));
        }
        if self.awaited_report().is_some() {
            return None;
        }
        let is_older = self.from.node.routes.is_some_and(|r| r.version.is_none());
        let is_cut = exceeds(paths.unreachable, named.len()) && !(1..NAMED).contains(&named.len());
        if !is_older && !is_cut {
            return Some(true);
        }
        // Without a complete list, only the failed paths and the routes are evidence.
        if has_failed {
            return (!self.context.has_tunnel()).then_some(false);
        }
        let is_routed = self.presence(Table::Ovn) == Presence::Present;
        (is_older && is_routed && !self.has_unlisted_failures()).then_some(true)
    }

    /// Whether the report names the destination only for a subnet that the endpoints do not use.
    fn fails_in_another_family(&self, paths: &Paths) -> bool {
        let network = &self.context.network.name;
        let all = self
            .to
            .node
            .node
            .subnets
            .known()
            .and_then(|s| s.get(network));
        let others = all.into_iter().flatten();
        let mut others = others.filter(|subnet| !self.to.subnets.contains(subnet));
        let gaps = self.from.report.map(reports::gaps).unwrap_or_default();
        let has_other = others.any(|subnet| {
            paths
                .failures
                .iter()
                .any(|f| f.subnet == subnet.to_string())
                || gaps.iter().any(|gap| gap.subnet == *subnet)
        });
        has_other
            && self.failures().next().is_none()
            && !self.has_unlisted_failures()
            && self.presence(Table::Ovn) == Presence::Present
    }

    /// The source's report that the path MTU to the destination is too small, if the diagnosis still counts it.
    fn too_narrow(&self) -> Option<&'a str> {
        let narrow = reports::narrow_paths(self.from.report?)?;
        let is_counted = self
            .context
            .findings
            .iter()
            .any(|f| f.kind() == Cause::PathTooNarrow);
        (is_counted && narrow.nodes.contains(&self.to.name)).then_some(narrow.message)
    }

    /// The paths to the destination's subnets. Empty if the node's totals leave no question.
    fn own_paths(&self, paths: &Paths) -> String {
        let used = [paths.direct, paths.host, paths.tunnel]
            .into_iter()
            .filter(|count| *count > 0)
            .count();
        let report = self
            .from
            .report
            .filter(|r| used > 1 || reports::unused_direct_path(r).is_some());
        let describe = |subnet: &Prefix| Some(format!("; {}", path_to(*subnet, report?, paths)));
        self.to.subnets.iter().filter_map(describe).collect()
    }

    fn why_inconclusive(&self) -> String {
        let from = self.from.name;
        self.awaited_report()
            .unwrap_or_else(|| format!("the report of {from} does not name all paths that fail"))
    }

    pub(super) fn probe(&self) -> Step {
        let (from, to) = (self.from.name, self.to.name);
        let reaches = self.reaches();
        if let Some(first) = self
            .failures()
            .find(|f| f.cause != Cause::CannotProbe.name())
        {
            let failed = |f: &PathFailure| format!("{} path to {}: {}", f.path, f.subnet, f.cause);
            let tunnel = match reaches {
                _ if first.cause == Cause::TunnelDown.name() && self.context.is_adopt_mode => {
                    "; hosts' traffic and fragments are lost"
                }
                Some(true) => "; another path carries the traffic",
                Some(false) | None => "",
            };
            let failures = listed(self.failures().map(failed));
            let evidence = format!("probes from {from} fail ({failures}){tunnel}");
            return STEP.failed(&first.cause, evidence).on(from);
        }
        if let Some(message) = self.too_narrow() {
            return STEP.failed(Cause::PathTooNarrow.name(), message).on(from);
        }
        let back = self.reversed();
        if reaches.is_none()
            && back
                .failures()
                .any(|f| f.cause == Cause::LargePacketsLost.name())
        {
            return back.probe();
        }
        let reason = match (reaches, self.paths()) {
            (Some(false), _) => {
                let evidence = format!("the pods of {from} do not reach those of {to}");
                return STEP.failed(Cause::NoReply.name(), evidence).on(to);
            }
            (Some(true), _) if back.reaches() == Some(false) => {
                format!("{from} reports no loss, but the probes of {to} do not reach it")
            }
            (Some(true), Some(paths)) if !self.has_unlisted_failures() => {
                let mut counts = format!("{} direct, {} host", paths.direct, paths.host);
                if self.context.has_tunnel() {
                    counts += &format!(", {} tunnel", paths.tunnel);
                }
                return STEP.passed(format!(
                    "{to} answers {from} at the pod MTU (peer subnets by path: {counts}){}",
                    self.own_paths(paths)
                ));
            }
            _ if self.diverts_others() => "a non-BGP route may divert the probes".to_owned(),
            _ if self.is_probing() => format!("{from} has no probe results"),
            (_, Some(_)) => self.why_inconclusive(),
            (_, None) if self.from.report.is_some() => format!("{from} does not probe the network"),
            (_, None) => self.from.without_routes(),
        };
        self.unknown_probe(reason)
    }

    /// The step without a probe result, with a way to test the path by hand.
    fn unknown_probe(&self, reason: String) -> Step {
        let (from, to) = (self.from.name, self.to.name);
        let target = self.to.endpoint.addresses.first().copied();
        let router = || model::path::probe_target(*self.to.subnets.first()?);
        let target = target.or_else(router).map(|ip| ip.to_string());
        let target = target.unwrap_or_else(|| "POD_IP".to_owned());
        let ping = format!("In a pod on {from}, run: ping -c 3 {target}");
        let network = &self.context.network;
        if network.carrier == Carrier::Overlay && network.evpn.is_none() {
            let reason =
                format!("no current probe covers this path through Geneve between {from} and {to}");
            let fix = format!("{ping}. If that fails, allow UDP 6081 between the nodes.");
            return STEP.unknown(reason).fix(fix);
        }
        STEP.unknown(reason).fix(ping)
    }

    /// A probe is a round trip, so either node's result counts for both directions.
    pub(super) fn delivery(&self) -> Delivery {
        let back = self.reversed();
        let results = [self.reaches(), back.reaches()];
        if results.contains(&Some(false)) {
            let failures: Vec<_> = self.failures().chain(back.failures()).collect();
            let is_large = failures
                .iter()
                .any(|f| f.cause == Cause::LargePacketsLost.name());
            return if is_large {
                Delivery::LargeLost
            } else {
                Delivery::Lost
            };
        }
        let is_overlay = self.context.network.carrier == Carrier::Overlay;
        let evidence = &self.context.diagnosis.evidence;
        if (self.ends().iter()).any(|end| evidence.is_unverifiable(end.node)) {
            Delivery::Unknown("a node-agent is silent, and probes do not test its node's rules")
        } else if !results.contains(&Some(true)) {
            Delivery::Unknown(if self.context.snapshot.node_routes.is_empty() {
                "no node-agent probes the path"
            } else if is_overlay {
                "the network is an overlay, which no probe tests"
            } else {
                "neither node reports a current probe result"
            })
        } else if is_overlay || self.uses_tunnel() || back.uses_tunnel() {
            Delivery::Tunnel
        } else {
            Delivery::Underlay
        }
    }

    /// No probe goes from a pod to a node's address, but those between the nodes cross the same underlay.
    pub(super) fn host_delivery(&self) -> Delivery {
        match self.delivery() {
            Delivery::SameNode | Delivery::Underlay | Delivery::Tunnel => Delivery::Underlay,
            Delivery::Unknown(_) | Delivery::LargeLost | Delivery::Lost => {
                Delivery::Unknown("no probe tests traffic to a node's address")
            }
        }
    }

    fn uses_tunnel(&self) -> bool {
        let only_tunnels = |paths: &Paths| paths.direct == 0 && paths.host == 0;
        self.context.has_tunnel()
            && (self.from.failing(BUILT).is_some()
                || self.paths().is_some_and(only_tunnels)
                || !self.context.is_adopt_mode
                    && self.failures().any(|f| f.cause != Cause::TunnelDown.name())
                || matches!(self.presence(Table::Ovn), Presence::Missing(_)))
    }
}
