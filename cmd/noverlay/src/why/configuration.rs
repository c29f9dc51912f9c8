//! The steps `advertisement` and `frr-configuration`.
//! In: RouteAdvertisements, FRRConfigurations and FRRNodeStates. Out: one step each.
//! Invariant: of raw FRR configuration only the managed fabric's is interpreted, so a filter that it may change is unknown.
//! Not here: conflicts between FRRConfigurations, which FRRNodeState reports.

use std::collections::BTreeSet;

use api::frr_configuration::{AllowMode, FRRConfiguration, Neighbor, Router};
use api::node_routes::BUILT;
use kube::ResourceExt;
use model::Prefix;
use plan_cluster::fabric::members::LIST as FABRIC_LIST;

use super::Section;
use super::answer::{Step, StepName, StepState, listed};
use super::network::Carrier;
use super::walk::{Context, End, Walk};
use crate::snapshot::Kind;

const STEP: StepName = StepName::FrrConfiguration;
const NOT_ACCEPTED: &str = "SubnetNotAccepted";

impl Context<'_> {
    pub(super) fn advertisement(&self) -> Step {
        let (step, network) = (StepName::Advertisement, &self.network.name);
        let objects = self.network.advertisements.iter();
        let is = |accepted: Option<bool>| {
            let objects = objects.clone();
            objects.filter(move |ra| api::read_pod_advertisement(ra).accepted == accepted)
        };
        let accepted = listed(is(Some(true)).map(|ra| ra.name_any()));
        if !accepted.is_empty() {
            let verbs = match is(Some(true)).count() {
                1 => "is accepted and advertises",
                _ => "are accepted and advertise",
            };
            return step.passed(format!(
                "RouteAdvertisements {accepted} {verbs} network {network}"
            ));
        }
        if let Some(object) = is(Some(false)).next() {
            let name = object.name_any();
            let mut conditions = object.status.iter().flat_map(|status| &status.conditions);
            let condition = conditions.find(|condition| condition.type_ == "Accepted");
            let message = condition.map_or("", |condition| &condition.message);
            let evidence = format!("RouteAdvertisements {name} is not accepted: {message}");
            let fix = format!("Correct the object: kubectl describe routeadvertisements {name}");
            return step.failed("AdvertisementNotAccepted", evidence).fix(fix);
        }
        if let Some(object) = is(None).next() {
            let name = object.name_any();
            let evidence = format!("no controller has judged RouteAdvertisements {name} yet");
            return step.unknown(evidence);
        }
        let evidence = format!("no RouteAdvertisements advertises the pods of network {network}");
        if self.network.carrier == Carrier::Unknown {
            return step.unknown(evidence + ", so it probably uses Geneve");
        }
        let fix = "Create one that selects the network and advertises PodNetwork. \
                   With managed routing, read the cluster-manager's log.";
        step.failed("NoRouteAdvertisements", evidence).fix(fix)
    }

    /// The FRRConfigurations that select the node, and those of its bootstrap file.
    fn configurations<'e>(&'e self, end: &End<'e>) -> Vec<&'e FRRConfiguration> {
        let selects = |object: &&FRRConfiguration| {
            object.spec.node_selector.as_ref().is_none_or(|selector| {
                api::selector::decode(selector).is_ok_and(|s| s.matches(&end.node.node.labels))
            })
        };
        let objects = self.snapshot.frr_configurations.iter();
        objects.filter(selects).chain(&end.node.bootstrap).collect()
    }

    /// Whether the node advertises each of its subnets to a neighbor that `wanted` selects.
    pub(super) fn advertising(&self, end: &End<'_>, wanted: impl Fn(&Neighbor) -> bool) -> Step {
        let (name, subnets) = (end.name, listed(&end.subnets));
        if !self.snapshot.has(Kind::FrrConfiguration) {
            let step = STEP.unknown("FRRConfigurations cannot be listed");
            return step.run_on(name, "vtysh -d bgpd -c 'show running-config'");
        }
        if let Some(condition) = end.failing(BUILT).filter(|_| self.is_adopt_mode) {
            let reason = &condition.reason;
            return STEP.skipped(format!("{name} is not ready to advertise ({reason})"));
        }
        let objects = self.configurations(end);
        if let Some(evpn) = &self.network.evpn {
            return Self::evpn_configuration(evpn, name, &objects)
                .unwrap_or_else(|| not_advertised(name, &self.network.name, false));
        }
        let (mut names, mut peers) = (BTreeSet::new(), BTreeSet::new());
        for subnet in &end.subnets {
            let originates = |router: &&Router| includes(router.prefixes.as_ref(), subnet);
            let origins = objects.iter().copied();
            let origins = origins.filter(|object| routers(object).any(|r| originates(&r)));
            let origins: Vec<&FRRConfiguration> = origins.collect();
            let own = origins.iter().flat_map(|object| routers(object));
            let own = own.filter(originates).flat_map(neighbors);
            let mut receivers: Vec<&Neighbor> = own.filter(|n| sends(n, subnet)).collect();
            if origins.iter().any(|object| fabric_lists(object, subnet)) {
                receivers.extend(objects.iter().flat_map(|object| fabric_neighbors(object)));
            }
            receivers.retain(|neighbor| wanted(neighbor));
            if receivers.is_empty() {
                return not_advertised(name, subnet, !origins.is_empty() && has_filters(&objects));
            }
            names.extend(origins.iter().map(|object| object.name_any()));
            peers.extend(
                receivers
                    .into_iter()
                    .flat_map(|n| n.address.iter().chain(&n.interface)),
            );
        }
        let (names, peers) = (listed(names), listed(peers));
        STEP.passed(format!("{name} advertises {subnets} to {peers} ({names})"))
    }

    /// `None` if FRR has loaded the node's configuration.
    pub(super) fn not_loaded(end: &End<'_>) -> Option<Step> {
        let name = end.name;
        let unknown = |evidence: String| {
            let step = STEP.unknown(evidence);
            Some(step.run_on(name, "vtysh -d bgpd -c 'show running-config'"))
        };
        let Some(status) = end.node.frr.and_then(|state| state.status.as_ref()) else {
            return unknown(format!("no FRRNodeState shows whether {name} loaded it"));
        };
        if end.node.sessions_are_stale() || end.is_lost {
            return unknown(format!("the FRRNodeState of {name} is stale"));
        }
        // The diagnosis tells a rejected configuration from a daemon that does not respond.
        let results = [&status.last_conversion_result, &status.last_reload_result];
        let mut results = results
            .into_iter()
            .map(|r| r.as_deref().unwrap_or("nothing"));
        let result = results.find(|result| *result != "success")?;
        unknown(format!("the FRRNodeState of {name} reports {result}"))
    }
}

impl Walk<'_> {
    pub(super) fn frr_configuration(&self) -> Step {
        let mut step = self.context.advertising(self.to, |_| true);
        // toReceive does not filter EVPN routes.
        if step.state == StepState::Passed && self.context.network.evpn.is_none() {
            step = self.receiving(&step.evidence);
        }
        if step.has_failed() && self.has_kernel_routes() {
            return STEP.unknown(step.evidence + ", but the route exists");
        }
        let is_filtered = step.cause.as_deref() == Some(NOT_ACCEPTED);
        if is_filtered && self.context.network.carrier == Carrier::Unknown {
            return STEP.unknown(step.evidence + ", which matters only without an overlay");
        }
        match self.ends().into_iter().find_map(Context::not_loaded) {
            Some(mut unknown) if step.state == StepState::Passed => {
                unknown.evidence = format!("{}; {}", step.evidence, unknown.evidence);
                unknown
            }
            Some(_) | None => step,
        }
    }

    fn receiving(&self, advertised: &str) -> Step {
        let name = self.from.name;
        let objects = self.context.configurations(self.from);
        let mut names = BTreeSet::new();
        for subnet in &self.to.subnets {
            let accepting = objects.iter().filter(|object| {
                let mut neighbors = routers(object).flat_map(neighbors);
                neighbors.any(|neighbor| accepts(neighbor, subnet))
            });
            let accepting: Vec<String> = accepting.map(|object| object.name_any()).collect();
            if accepting.is_empty() {
                return self.not_accepted(&objects, subnet);
            }
            names.extend(accepting);
        }
        STEP.passed(format!(
            "{advertised}; {name} accepts it ({})",
            listed(names)
        ))
    }

    fn not_accepted(&self, objects: &[&FRRConfiguration], subnet: &Prefix) -> Step {
        let name = self.from.name;
        let evidence = format!("no FRRConfiguration of {name} accepts {subnet}");
        if let Some(condition) = self.from.failing(BUILT) {
            return STEP.skipped(format!("{evidence} ({})", condition.reason));
        }
        if has_filters(objects) {
            let step = STEP.unknown(evidence + ", unless its raw configuration does");
            return step.run_on(name, "vtysh -d bgpd -c 'show route-map'");
        }
        let fix = "Allow the pod subnets in toReceive of the neighbor that sends them, \
                   and check that the FRRConfiguration selects the node.";
        let step = STEP.failed(NOT_ACCEPTED, evidence);
        step.on(name).fix(fix).docs(Section::KERNEL_ROUTE)
    }
}

/// `may_be_raw`: raw configuration could advertise the subnet.
fn not_advertised(node: &str, subnet: &impl std::fmt::Display, may_be_raw: bool) -> Step {
    let evidence = format!("no FRRConfiguration of {node} advertises {subnet}");
    if may_be_raw {
        let step = STEP.unknown(evidence + ", unless its raw configuration does");
        return step.run_on(node, "vtysh -d bgpd -c 'show route-map'");
    }
    let fix = "Read why the node or its neighbors are left out: \
               kubectl describe routeadvertisements";
    let step = STEP.failed("SubnetNotAdvertised", evidence);
    step.on(node).fix(fix).docs(Section::KERNEL_ROUTE)
}

/// The name of adopt mode's filter between BGP and the kernel, which changes nothing that is advertised or accepted.
const NO_RULES: &str = "noverlay-no-host-rules";

fn raw(object: &FRRConfiguration) -> &str {
    let raw = object.spec.raw.as_ref();
    raw.and_then(|raw| raw.raw_config.as_deref())
        .unwrap_or_default()
}

/// Whether raw configuration other than the managed fabric's may change what is advertised or accepted.
fn has_filters(objects: &[&FRRConfiguration]) -> bool {
    let texts = objects.iter().map(|object| raw(object));
    let mut others = texts.filter(|text| !text.contains(FABRIC_LIST) && !text.contains(NO_RULES));
    others.any(|text| text.contains("route-map") || text.contains("prefix-list"))
}

/// Whether the subnet is in the prefix list that the managed fabric advertises.
fn fabric_lists(object: &FRRConfiguration, subnet: &Prefix) -> bool {
    let entry = format!(" permit {subnet}");
    let mut lines = raw(object).lines();
    lines.any(|line| line.contains(FABRIC_LIST) && line.ends_with(&entry))
}

/// The neighbors whose outbound route-map refers to that list.
fn fabric_neighbors(object: &FRRConfiguration) -> impl Iterator<Item = &Neighbor> {
    let text = raw(object);
    routers(object).flat_map(neighbors).filter(move |neighbor| {
        let has_map = |address| text.contains(&format!("route-map {address}-out permit "));
        text.contains(FABRIC_LIST) && neighbor.address.as_ref().is_some_and(has_map)
    })
}

fn routers(object: &FRRConfiguration) -> impl Iterator<Item = &Router> {
    let bgp = object.spec.bgp.iter();
    bgp.flat_map(|bgp| bgp.routers.iter().flatten())
}

fn neighbors(router: &Router) -> impl Iterator<Item = &Neighbor> {
    router.neighbors.iter().flatten()
}

fn includes(prefixes: Option<&Vec<String>>, subnet: &Prefix) -> bool {
    let mut prefixes = prefixes.into_iter().flatten();
    prefixes.any(|text| text.parse::<Prefix>().is_ok_and(|p| p.contains(subnet)))
}

fn sends(neighbor: &Neighbor, subnet: &Prefix) -> bool {
    let mut allowed = neighbor.to_advertise.iter().flat_map(|a| &a.allowed);
    allowed.any(|a| matches!(a.mode, AllowMode::All) || includes(a.prefixes.as_ref(), subnet))
}

/// Whether the filter passes the subnet, or a route that covers it.
fn accepts(neighbor: &Neighbor, subnet: &Prefix) -> bool {
    let mut allowed = neighbor.to_receive.iter().flat_map(|r| &r.allowed);
    allowed.any(|allowed| {
        let mut selectors = allowed.prefixes.iter().flatten();
        matches!(allowed.mode, AllowMode::All)
            || selectors.any(|selector| {
                let prefix = selector.prefix.as_deref().map(str::parse::<Prefix>);
                matches!(prefix, Some(Ok(prefix)) if prefix.contains(subnet))
                    && selector.ge.is_none_or(|ge| ge <= i32::from(subnet.bits()))
            })
    })
}
