//! Follows a connection to a port through a Service, both ends' policies and the routes.
//! In: two endpoints and a port. Out: an answer with one flow for each address that the connection may reach.
//! Invariant: the answer is healthy only if every flow is allowed and routed.
//! Not here: the single checks (`service`, `policies`, `explain`).

use std::net::SocketAddr;

use anyhow::{bail, ensure};
use model::{Family, Prefix};
use plan_policy::Direction;

use super::answer::Answer;
use super::doubts;
use super::endpoint::{self, Endpoint, Place};
use super::explain;
use super::flow::{Check, Flow, Port};
use super::frontend::{Entry, Frontend};
use super::outcome::{self, Outcome};
use super::policies::{EGRESS, INGRESS, Policies};
use super::real_ends;
use super::service::{Balancer, SERVICE};
use crate::diagnosis::Diagnosis;
use crate::snapshot::{Kind, Snapshot};

const OWN_NODE: &str = "connections from a pod's own node always pass";
const SERVICE_INPUTS: [Kind; 3] = [Kind::Service, Kind::EndpointSlice, Kind::Pod];

struct Tracer<'a> {
    snapshot: &'a Snapshot,
    diagnosis: &'a Diagnosis<'a>,
    policies: Policies<'a>,
    source: &'a Endpoint,
    port: Port,
}

/// `namespace` is that of `svc/NAME`.
pub(super) fn explain(
    snapshot: &Snapshot,
    [source, destination]: [&Endpoint; 2],
    namespace: &str,
    port: Port,
    lookup: super::dns_names::Lookup,
) -> anyhow::Result<Answer> {
    ensure!(
        source.place != Place::Service,
        "{} is a Service and opens no connections; name one of its pods",
        source.label
    );
    for end in [source, destination] {
        if let Place::Node(node) = &end.place {
            bail!(
                "--port needs a pod or an address, but {node} means all pods of that node; for the host, use its IP address"
            );
        }
    }
    let unreadable = doubts::unreadable(snapshot, &SERVICE_INPUTS);
    let may_be_service = matches!(
        destination.place,
        Place::Service | Place::Host(_) | Place::External
    );
    let frontend = match destination.service_name() {
        _ if unreadable.is_some() || !may_be_service => None,
        Some(name) => Some(Frontend::named(snapshot, name, namespace)?),
        None => Frontend::at(snapshot, destination, port),
    };
    let diagnosis = &Diagnosis::of(snapshot);
    let policies = Policies::new(snapshot, diagnosis, source, lookup);
    let tracer = Tracer {
        snapshot,
        diagnosis,
        policies,
        source,
        port,
    };
    let label = frontend
        .as_ref()
        .map_or_else(|| destination.label.clone(), Frontend::label);
    let outcomes = match (frontend, unreadable) {
        (Some(frontend), _) => tracer.through(&frontend)?,
        (None, Some(reason)) if destination.place == Place::Service => {
            vec![tracer.stopped(&label, Check::unknown(SERVICE, reason))]
        }
        (None, None) if destination.place == Place::Service => {
            bail!("{label} is in the Service range, but no Service has that address")
        }
        (None, reason) => {
            let reason = reason.filter(|_| may_be_service);
            tracer.direct(
                destination,
                reason.map(|text| format!("{label} may belong to a Service: {text}")),
            )?
        }
    };
    let mut answer = outcome::combine([&source.label, &label], port, outcomes)?;
    let mut notes = tracer.policies.notes.take();
    notes.dedup();
    answer.notes.extend(notes);
    Ok(answer)
}

impl Tracer<'_> {
    fn source_address(&self, family: Family) -> Option<Prefix> {
        let mut addresses = self.source.addresses.iter().copied().map(Prefix::host);
        addresses.find(|address| address.family() == family)
    }

    fn is_own_node(&self, to: &Endpoint) -> bool {
        self.source.is_host()
            && self.source.node() == to.node()
            && to.network().is_some_and(|n| n.is_default())
    }

    fn routes(&self, to: &Endpoint) -> anyhow::Result<Answer> {
        explain::explain(self.snapshot, self.diagnosis, self.source, to)
    }

    /// A connection that is not followed beyond the Service.
    fn stopped(&self, label: &str, check: Check) -> Outcome {
        Outcome {
            flow: Flow::new(label, None, vec![check]),
            routes: Answer::without_routes([&self.source.label, label], "no endpoint is selected"),
        }
    }

    /// A connection for which the step `network` fails, because an end has no suitable address.
    fn unaddressed(&self, to: &Endpoint) -> anyhow::Result<Vec<Outcome>> {
        let (flow, routes) = (Flow::new(&to.label, None, Vec::new()), self.routes(to)?);
        Ok(vec![Outcome { flow, routes }])
    }

    fn direct(&self, to: &Endpoint, doubt: Option<String>) -> anyhow::Result<Vec<Outcome>> {
        let mut outcomes = Vec::new();
        for &ip in &to.addresses {
            let Some(mut client) = self.source_address(Family::of(ip)) else {
                continue;
            };
            if self.source.is_host() {
                client = Prefix::all(client.family());
            }
            let to = Endpoint {
                addresses: vec![ip],
                ..to.clone()
            };
            if let Some(pod) = real_ends::host_port(self.snapshot, [self.source, &to], self.port) {
                outcomes.push(self.to_host_port(client, pod, doubt.clone())?);
                continue;
            }
            let address = SocketAddr::new(ip, self.port.number);
            let [egress, mut ingress] = if to.pod.is_some() && to.pod == self.source.pod {
                [EGRESS, INGRESS]
                    .map(|name| Check::allowed(name, "a pod's connections to itself always pass"))
            } else {
                self.checks(&to, [address; 2], client)
            };
            if self.is_own_node(&to) {
                ingress = Check::allowed(INGRESS, OWN_NODE);
            }
            let checks = vec![egress.unless(doubt.clone()), ingress];
            outcomes.push(Outcome {
                flow: Flow::new(&to.label, Some(address), checks),
                routes: self.routes(&to)?,
            });
        }
        if outcomes.is_empty() || self.source.is_nowhere() || to.is_nowhere() {
            return self.unaddressed(to);
        }
        Ok(outcomes)
    }

    fn to_host_port(
        &self,
        client: Prefix,
        pod: SocketAddr,
        doubt: Option<String>,
    ) -> anyhow::Result<Outcome> {
        let to = endpoint::of_address(self.snapshot, pod.ip())?;
        let checks = self.checks(&to, [pod; 2], client);
        let mut flow = Flow::new(&to.label, Some(pod), checks.into());
        let evidence = format!("hostPort {} leads to {pod}", self.port);
        flow.prepend(Check::allowed(SERVICE, evidence).unless(doubt));
        let routes = self.routes(&to)?;
        Ok(Outcome { flow, routes })
    }

    /// The source's policies see the destination `sent`. Those of `to` see `received`, and `client` as the source.
    fn checks(
        &self,
        to: &Endpoint,
        [sent, received]: [SocketAddr; 2],
        client: Prefix,
    ) -> [Check; 2] {
        let port = |address: SocketAddr| Port {
            number: address.port(),
            ..self.port
        };
        [
            self.policies.check(
                Direction::Egress,
                self.source,
                Prefix::host(sent.ip()),
                port(sent),
            ),
            self.policies
                .check(Direction::Ingress, to, client, port(received)),
        ]
    }

    fn through(&self, frontend: &Frontend<'_>) -> anyhow::Result<Vec<Outcome>> {
        let label = frontend.label();
        if self.source.is_nowhere() {
            return self.unaddressed(&Endpoint::new(label, Place::Service, Vec::new()));
        }
        let balancer = Balancer::new(self.snapshot, frontend, self.source);
        if let Some(reason) = balancer.unsupported() {
            return Ok(vec![self.stopped(&label, Check::unknown(SERVICE, reason))]);
        }
        let mut outcomes = Vec::new();
        for client in balancer
            .families()
            .into_iter()
            .filter_map(|f| self.source_address(f))
        {
            if let Some(check) = frontend.excludes(client) {
                let is_host = self
                    .source
                    .is_host()
                    .then(|| "a host may connect from another of its addresses".to_owned());
                outcomes.push(self.stopped(
                    &label,
                    check.unless(is_host.or(self.service_doubt(frontend, &balancer))),
                ));
                continue;
            }
            let (check, backends) = balancer.select(self.port, client.family());
            let check = check.unless(doubts::malformed(self.snapshot, &SERVICE_INPUTS));
            if backends.is_empty() {
                outcomes.push(self.stopped(&label, check));
                continue;
            }
            let check = check.unless(self.service_doubt(frontend, &balancer));
            for backend in backends {
                for mut outcome in self.to_backend(frontend, &balancer, client, backend)? {
                    outcome.flow.prepend(check.clone());
                    outcomes.push(outcome);
                }
            }
        }
        if outcomes.is_empty() {
            let evidence = format!(
                "{} and {label} have no IP family in common",
                self.source.label
            );
            let fix = "Use a source address in one of the Service's ipFamilies.".to_owned();
            outcomes.push(self.stopped(
                &label,
                Check::denied(SERVICE, "NoCommonFamily", evidence, fix),
            ));
        }
        Ok(outcomes)
    }

    fn service_doubt(&self, frontend: &Frontend<'_>, balancer: &Balancer<'_>) -> Option<String> {
        if frontend.addresses.is_empty() {
            return None;
        }
        if !doubts::is_build_mode(self.snapshot) {
            return Some(
                "OVN-Kubernetes implements Services, and its load balancers are not read"
                    .to_owned(),
            );
        }
        if frontend.entry == Entry::ClusterIp && self.source.place == Place::External {
            return Some("external hosts usually have no route to a cluster IP".to_owned());
        }

        doubts::disabled(self.snapshot, "services", |on| on.services)
            .or_else(|| doubts::outdated(self.diagnosis, balancer.node?))
    }

    fn to_backend(
        &self,
        frontend: &Frontend<'_>,
        balancer: &Balancer<'_>,
        client: Prefix,
        backend: SocketAddr,
    ) -> anyhow::Result<Vec<Outcome>> {
        let to = balancer.owner(backend.ip())?;
        let source = self.source;
        // Only the client's own switch balances before the egress rules, and without SNAT.
        let is_on_switch = balancer.is_on_switch_of(source)
            && (source.node() == balancer.node || doubts::is_build_mode(self.snapshot));
        if is_on_switch && source.network() != to.network() && to.network().is_some() {
            // The switch of another network skips the endpoints that are pods.
            return Ok(Vec::new());
        }
        let vip = frontend
            .addresses
            .iter()
            .find(|ip| Family::of(**ip) == client.family());
        let Some(vip) = vip else {
            // The client of a headless Service connects to the endpoint itself.
            return self.direct(&to, None);
        };
        let checks = if is_on_switch {
            self.checks(&to, [backend; 2], client)
        } else {
            let sent = SocketAddr::new(*vip, self.port.number);
            let [egress, mut ingress] =
                self.checks(&to, [sent, backend], Prefix::all(client.family()));
            if self.is_own_node(&to) && source.node() == balancer.node {
                ingress = Check::allowed(INGRESS, OWN_NODE);
            }
            [egress, ingress]
        };
        let mut checks = Vec::from(checks);
        checks.extend(balancer.refusal(
            source,
            &to,
            Port {
                number: backend.port(),
                ..self.port
            },
        ));
        // The routes also show that other networks cannot reach the cluster IPs of a user-defined network.
        let is_private = frontend.entry == Entry::ClusterIp && !balancer.network.is_default();
        let routes = if is_on_switch || (is_private && source.node().is_some()) {
            self.routes(&to)?
        } else {
            Answer::without_routes(
                [&source.label, &to.label],
                "no probe tests a Service's path through a node's gateway",
            )
        };
        let flow = Flow::new(&to.label, Some(backend), checks);
        Ok(vec![Outcome { flow, routes }])
    }
}
