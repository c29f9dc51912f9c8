//! The loop that sets up this node's addresses, and reports which addresses the node can serve.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use agent_core::Context;
use agent_core::readiness::Check;
use api::reports::egress as report;
use k8s_openapi::api::core::v1::Node;
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt};
use kube_edge::Cache;
use model::egress::{ASSIGNABLE, Hosted, Service};
use plan_egress::Site;
use plan_egress::claims::{Holder, State};
use plan_egress::host::Host;
use plan_egress::neighbor::Claim;
use telemetry::Condition;
use tokio::sync::Notify;

use crate::claiming::{Assignments, Claiming};
use crate::devices::Devices;
use crate::error::{Error, Outcomes, waiting};
use crate::inputs::Inputs;
use crate::survey;

/// How often the host is checked and repaired, and the addresses are announced.
const PERIOD: Duration = Duration::from_secs(5);

pub(crate) async fn run(context: &Context, mut inputs: Inputs, check: Check) {
    let mut outcomes = Outcomes::new(check);
    let mut node = EgressNode {
        context,
        devices: Devices::new(context.switch.clone(), context.transactions.clone()),
        claiming: Claiming::new(),
        label: None,
        relabeled: Arc::default(),
        assigned: BTreeSet::new(),
        unable: BTreeSet::new(),
        is_clean: false,
    };
    let mut last = None;
    loop {
        // The last assignment stays in force, and is repaired, while the EgressIPs cannot be read.
        let mut result = node.wanted(&inputs).map(|wanted| last = Some(wanted));
        if let Some(wanted) = &last {
            result = result.and(outcomes.check.during(node.pass(wanted, &inputs)).await);
        }
        let is_active = last
            .as_ref()
            .is_some_and(|wanted| !wanted.addresses.is_empty());
        let pause = outcomes.record(&result).or(is_active.then_some(PERIOD));
        let mut due = std::pin::pin!(tokio::time::sleep(pause.unwrap_or_default()));
        loop {
            tokio::select! {
                biased;
                () = node.claiming.changed() => break,
                () = &mut due, if pause.is_some() => break,
                () = node.devices.keeper.disturbed() => {
                    node.is_clean = false;
                    break;
                }
                () = node.relabeled.notified() => {}
                () = inputs.changed() => {}
            }
            if node.wanted(&inputs).ok() != last {
                break;
            }
        }
    }
}

#[derive(PartialEq)]
struct Wanted {
    site: Arc<Site>,
    exits: Vec<Hosted>,
    flows: Vec<survey::Flow>,
    /// The node's own addresses, and all others if it has the label.
    addresses: Assignments,
    /// The addresses of all EgressServices.
    balanced: BTreeSet<IpAddr>,
}

struct EgressNode<'a> {
    context: &'a Context,
    devices: Devices,
    claiming: Claiming,
    /// Whether the Node has the label. `None` without EgressIPs.
    label: Option<Cache<bool>>,
    relabeled: Arc<Notify>,
    /// The node's addresses in the last complete pass.
    assigned: BTreeSet<IpAddr>,
    /// The addresses for which the last pass reported an obstacle.
    unable: BTreeSet<IpAddr>,
    /// Whether the last pass left nothing on the host.
    is_clean: bool,
}

impl EgressNode<'_> {
    fn wanted(&mut self, inputs: &Inputs) -> Result<Wanted, Error> {
        let (site, requests) = (inputs.site()?, inputs.requests()?);
        let mut addresses = inputs.assignments(&self.context.node);
        if addresses.is_empty() {
            self.label = None;
        } else if !self.is_labeled()? {
            addresses.retain(|_, (holder, ..)| *holder == Holder::Own);
        }
        let services = requests
            .iter()
            .filter(|(name, _)| model::egress::is_service(name));
        let balanced =
            BTreeSet::from_iter(services.flat_map(|(_, request)| request.addresses.clone()));
        // A node that has lost an address by its own fault must keep reporting that, or the address would return.
        let unclaimed = (Holder::Nobody, Claim::new("", &self.context.node), true);
        addresses.extend(
            balanced
                .iter()
                .filter(|address| self.unable.contains(address))
                .map(|address| (*address, unclaimed)),
        );
        let exits = plan_egress::hosting::plan(&site, &requests);
        addresses.extend(
            exits
                .iter()
                .filter(|exit| balanced.contains(&exit.address))
                .map(|exit| (exit.address, unclaimed)),
        );
        Ok(Wanted {
            flows: survey::flows(&site, &requests),
            site,
            exits,
            addresses,
            balanced,
        })
    }

    fn is_labeled(&mut self) -> Result<bool, Error> {
        let cache = self.label.get_or_insert_with(|| {
            let nodes: Api<PartialObjectMeta<Node>> = Api::all(self.context.kube.clone());
            let (own, wake) = (
                format!("metadata.name={}", self.context.node),
                Arc::clone(&self.relabeled),
            );
            kube_edge::watch(
                nodes,
                Some(&own),
                |node| node.labels().contains_key(ASSIGNABLE),
                move |_| wake.notify_one(),
            )
        });
        let is_labeled = || cache.with(|all| all.values().any(|entry| entry.value));
        cache
            .ready()
            .then(is_labeled)
            .ok_or_else(|| waiting("the node's labels"))
    }

    async fn pass(&mut self, wanted: &Wanted, inputs: &Inputs) -> Result<(), Error> {
        let (host, configured) = if wanted.addresses.is_empty() {
            Default::default()
        } else {
            survey::read(&wanted.site, &wanted.flows).await?
        };
        let mut usable = wanted.addresses.clone();
        usable.retain(|address, _| host.refusal(&wanted.site, *address).is_none());
        let mut claimed = usable.clone();
        claimed.retain(|address, _| !wanted.balanced.contains(address));
        let listening = self.claiming.follow(&claimed, &host.links, &configured);
        let states = self.claiming.claims.states();
        inputs.set_successors(wanted.site.successors(&states));
        let mut exits = wanted.exits.clone();
        exits.retain(|exit| {
            usable.contains_key(&exit.address)
                && states
                    .get(&exit.address)
                    .is_none_or(|state| *state == State::Held)
        });
        let applied = self.apply(&exits, &host, &wanted.balanced).await;
        let hosted = BTreeSet::from_iter(exits.iter().map(|exit| exit.address));
        let is_served =
            |ip: &IpAddr| hosted.contains(ip) && (applied.is_ok() || self.assigned.contains(ip));
        self.claiming.announce(is_served);
        let services = wanted.addresses.keys().filter_map(|&address| {
            let service = (host.refusal(&wanted.site, address))
                .or_else(|| self.claiming.obstacle(address, *states.get(&address)?))
                .or_else(|| host.obstacle(address))
                .or_else(|| is_served(&address).then(|| self.claiming.served(address)));
            Some((address, service?))
        });
        let services = services.collect();
        self.report(&services);
        applied?;
        self.forget_connections(wanted.exits.iter().map(|exit| exit.address).collect())
            .await;
        listening.map_err(Error::Socket)
    }

    async fn apply(
        &mut self,
        exits: &[Hosted],
        host: &Host,
        balanced: &BTreeSet<IpAddr>,
    ) -> Result<(), Error> {
        let is_idle = exits.is_empty() && self.claiming.claims.held().next().is_none();
        if !(is_idle && self.is_clean) {
            self.is_clean = false;
            let routes = exits
                .iter()
                .map(|exit| (exit.address, host.link_routes(exit.address)));
            self.devices
                .apply(exits, &routes.collect(), balanced)
                .await?;
            self.claiming.write_rules(&mut self.devices.keeper).await;
            self.is_clean = is_idle;
        }
        Ok(())
    }

    fn report(&mut self, services: &BTreeMap<IpAddr, Service>) {
        self.unable = services
            .iter()
            .filter(|(_, service)| **service != Service::Served)
            .map(|(address, _)| *address)
            .collect();
        let conditions = report::conditions(services, Condition::new);
        self.context
            .readiness
            .faults()
            .set_conditions(report::PREFIX, conditions);
    }

    /// Deletes the conntrack entries of the addresses that have left this node.
    async fn forget_connections(&mut self, assigned: BTreeSet<IpAddr>) {
        let removed = &std::mem::replace(&mut self.assigned, assigned) - &self.assigned;
        if removed.is_empty() {
            return;
        }
        let delete =
            move || netlink::conntrack::delete(|entry| removed.contains(&entry.reply.1.ip()));
        if let Ok(Err(error)) = tokio::task::spawn_blocking(delete).await {
            tracing::warn!(%error, "cannot delete the connections of former egress addresses");
        }
    }
}
