//! The steps `kernel-route` and `ovn-route`.
//! In: the source node's NodeRoutes. Out: one step each.
//! Invariant: a subnet that the list of missing routes omits has a route only if the list is complete.
//! Not here: whether OVN has applied its rows, which the diagnosis decides.

use api::node_routes::{AGENT_READY, BUILT, NetworkRoutes, WITHIN_LIMITS};
use model::gap::Absence;
use model::gateway::GatewayMode;
use model::{Cause, Family, Prefix, bypass};
use settings::{OvnTopology, Settings};

use super::Section;
use super::answer::{Step, StepName, listed};
use super::walk::Walk;
use crate::diagnosis::skip_advice;

/// Whether the destination's subnets have routes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Presence {
    Present,
    Missing(Vec<Prefix>),
    /// The reason.
    Unknown(String),
}

/// Where a route must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Table {
    Kernel,
    Ovn,
}

impl Table {
    fn count(self, report: &NetworkRoutes) -> i32 {
        match self {
            Self::Kernel => report.in_kernel,
            Self::Ovn => report.in_ovn,
        }
    }

    fn lacks(self, absence: Absence) -> bool {
        match self {
            Self::Kernel => absence != Absence::Ovn,
            Self::Ovn => absence != Absence::Kernel,
        }
    }
}

/// Whether the default network's pod traffic takes the bypass router, which copies the gateway router's routes or forwards to it.
fn has_bypass_router(settings: &Settings) -> bool {
    let gateway = &settings.gateway;
    gateway.pod_bypass && gateway.mode == GatewayMode::Shared && settings.pod_network.services
}

/// Whether the bridge may lack an uplink. The node-agent then copies no route into OVN, and reports the kernel's routes for it.
fn host_routes_everything(settings: &Settings) -> bool {
    let gateway = &settings.gateway;
    gateway.allow_no_uplink
        && gateway.mode == GatewayMode::Local
        && settings.ovn.topology == OvnTopology::Build
}

impl Walk<'_> {
    /// The source's report, if its counts are current.
    fn counted(&self) -> Option<&NetworkRoutes> {
        let report = self.from.report.filter(|report| report.expected > 0);
        report.filter(|_| self.from.failing(AGENT_READY).is_none())
    }

    pub(super) fn presence(&self, table: Table) -> Presence {
        let Some(report) = self.counted() else {
            return Presence::Unknown(self.from.without_routes());
        };
        let entries = api::reports::gaps(report)
            .into_iter()
            .filter(|gap| table.lacks(gap.absence));
        let mut gaps: Vec<Prefix> = entries.map(|gap| gap.subnet).collect();
        let total = report.expected.saturating_sub(table.count(report));
        let named = gaps.len();
        gaps.retain(|subnet| self.to.subnets.contains(subnet));
        if !gaps.is_empty() {
            Presence::Missing(gaps)
        } else if usize::try_from(total).is_ok_and(|total| total > named) {
            let name = self.from.name;
            Presence::Unknown(format!(
                "{name} lacks {total} routes and names only {named}"
            ))
        } else if let Some(reason) = self.awaited_report() {
            Presence::Unknown(reason)
        } else {
            Presence::Present
        }
    }

    pub(super) fn has_kernel_routes(&self) -> bool {
        self.presence(Table::Kernel) == Presence::Present
    }

    fn counts(&self, table: Table) -> String {
        let counts = |r| format!("{} of {} peer subnets", table.count(r), r.expected);
        self.counted().map(counts).unwrap_or_default()
    }

    pub(super) fn kernel_route(&self) -> Step {
        let (step, from) = (StepName::KernelRoute, self.from.name);
        let counts = self.counts(Table::Kernel);
        if let Some(failure) = self
            .failures()
            .find(|f| f.cause == Cause::ForeignRoute.name())
        {
            let subnet = match failure.diverted.as_slice() {
                [] => failure.subnet.clone(),
                parts => listed(parts),
            };
            let evidence = format!("a non-BGP route on {from} overrides the route to {subnet}");
            return step.failed(&failure.cause, evidence).on(from);
        }
        match (self.presence(Table::Kernel), self.not_switched()) {
            (Presence::Present, _) => {
                let subnets = listed(&self.to.subnets);
                step.passed(format!("{from} has a route to {subnets} ({counts})"))
            }
            (Presence::Missing(_), Some(reason)) => {
                step.skipped(format!("{from} gets no route: {reason}"))
            }
            (Presence::Missing(subnets), _) => {
                let subnets = listed(subnets);
                let evidence = format!("{from} has no route to {subnets} ({counts})");
                step.failed(Cause::RouteMissing.name(), evidence).on(from)
            }
            (Presence::Unknown(reason), _) => {
                let commands = self.to.subnets.iter().map(|subnet| match subnet.family() {
                    Family::V4 => format!("ip route show table all match {subnet}"),
                    Family::V6 => format!("ip -6 route show table all match {subnet}"),
                });
                let commands = commands.collect::<Vec<_>>().join("; ");
                step.unknown(reason).run_on(from, &commands)
            }
        }
    }

    pub(super) fn ovn_route(&self) -> Step {
        let (step, from) = (StepName::OvnRoute, self.from.name);
        let router = format!("GR_{}{from}", self.context.network.name.scope());
        let settings = self.context.snapshot.settings.as_ref();
        let (rows, command) = if self.context.is_adopt_mode {
            let command = "ovn-nbctl --columns=name,addresses list address_set";
            (format!("a reroute policy on {from}"), command.to_owned())
        } else if self.context.network.name.is_default() && settings.is_some_and(has_bypass_router)
        {
            let copy = bypass::ROUTER;
            let command = format!("ovn-nbctl lr-route-list {router} -- lr-route-list {copy}");
            (
                format!("a route on {router}, which {copy} follows,"),
                command,
            )
        } else {
            let command = format!("ovn-nbctl lr-route-list {router}");
            (format!("a route on {router}"), command)
        };
        let counts = self.counts(Table::Ovn);
        match self.presence(Table::Ovn) {
            Presence::Present if settings.is_some_and(host_routes_everything) => step.passed(
                format!("OVN on {from} passes the traffic to the host, and needs no route"),
            ),
            Presence::Present => {
                let subnets = listed(&self.to.subnets);
                step.passed(format!("{rows} covers {subnets} ({counts})"))
            }
            Presence::Missing(subnets) => match self.not_imported_because() {
                Some(reason) => step.skipped(format!("{from} imports no route: {reason}")),
                None => {
                    let advice = subnets
                        .iter()
                        .find_map(|s| skip_advice(self.counted()?, *s));
                    let subnets = listed(subnets);
                    let evidence = format!("OVN on {from} has no route to {subnets} ({counts})");
                    let step = step.failed(Cause::RouteMissing.name(), evidence).on(from);
                    let step = step.run_on(from, &command).docs(Section::OVN_ROUTE);
                    match advice {
                        Some((_, fix)) => step.fix(fix),
                        None => step,
                    }
                }
            },
            Presence::Unknown(reason) => step.unknown(reason).run_on(from, &command),
        }
    }

    /// Why the node-agent is right to leave the route out.
    fn not_imported_because(&self) -> Option<String> {
        if matches!(self.presence(Table::Kernel), Presence::Missing(_)) {
            return Some("the kernel has none".to_owned());
        }
        if let Some(reason) = self.not_switched() {
            return Some(reason);
        }
        let is_probed = self.from.report.is_some_and(|r| r.paths.is_some());
        let is_limited = self.from.failing(WITHIN_LIMITS).is_some();
        let reason = "Geneve carries the traffic until probes have verified the path";
        (self.context.has_tunnel() && is_probed && !is_limited).then(|| reason.to_owned())
    }

    /// In adopt mode, why one of the nodes takes no part in the routing.
    fn not_switched(&self) -> Option<String> {
        let reasons = self.ends().map(|end| {
            let condition = end.failing(BUILT).filter(|_| self.context.is_adopt_mode)?;
            Some(format!("{} reports {}", end.name, condition.reason))
        });
        reasons.into_iter().flatten().next()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_overlay_with_a_shared_gateway_has_a_bypass_router() {
        let cni = include_str!("../../../../manifests/overlays/cni/noverlay.conf");
        let routed = include_str!("../../../../manifests/overlays/cni-routed/noverlay.conf");
        for (text, expected) in [(cni, true), (routed, false), ("", false)] {
            let read = settings::parse_for("a.conf", text, settings::Daemon::NodeAgent).unwrap();
            assert_eq!(has_bypass_router(&read), expected);
        }
    }
}
