//! Decides which steps lie between two endpoints.
//! In: a snapshot and two endpoints. Out: the answer, with both directions.
//! Invariant: every answer has two directions with all eight steps.
//! Not here: the steps between pods (`walk`) and to external hosts (`external`).

use anyhow::{Context as _, bail};
use model::{Family, NetworkName};

use super::Section;
use super::answer::{Answer, Delivery, Direction, Step, StepName, listed};
use super::causes;
use super::endpoint::{Endpoint, Place};
use super::network::{self, Network};
use super::walk::{Context, End, Walk};
use crate::diagnosis::Diagnosis;
use crate::diagnosis::encryption::Encryption;
use crate::snapshot::Snapshot;

pub(super) fn explain(
    snapshot: &Snapshot,
    diagnosis: &Diagnosis<'_>,
    source: &Endpoint,
    destination: &Endpoint,
) -> anyhow::Result<Answer> {
    let ends = [source, destination];
    if ends.iter().all(|end| end.place == Place::External) {
        let (source, destination) = (&source.label, &destination.label);
        bail!("neither {source} nor {destination} is an address of a pod or a node");
    }
    let mut notes: Vec<String> = ends.iter().filter_map(|end| end.note.clone()).collect();
    notes.dedup();
    notes.extend(super::egress::dscp_note(snapshot, source, destination));
    notes.extend(
        diagnosis
            .encryption
            .as_ref()
            .and_then(|state| encryption_note(state, ends)),
    );
    if ends.iter().any(|end| end.place == Place::External) && snapshot.egress_ips.is_none() {
        notes.push(external_note(snapshot).to_owned());
    }
    let malformed = listed(snapshot.malformed.iter().map(|object| &object.message));
    if !malformed.is_empty() {
        notes.push(format!("Malformed objects are left out: {malformed}"));
    }
    let directions = match decided_by_network(snapshot, ends) {
        Some((step, delivery)) => [(source, destination), (destination, source)].map(|(a, b)| {
            let steps = std::slice::from_ref(&step);
            Direction::new((&a.label, &b.label), steps, "not reached", delivery)
        }),
        None => walk(snapshot, diagnosis, source, destination)?,
    };
    Ok(Answer::new(directions, notes))
}

fn encryption_note(cluster: &Encryption, ends: [&Endpoint; 2]) -> Option<String> {
    let node = |end: &Endpoint| match &end.place {
        Place::Pod { node, .. } | Place::Node(node) | Place::Host(node) => Some(node.clone()),
        Place::Service | Place::External | Place::Nowhere { .. } => None,
    };
    let is_plain = |end: &&Endpoint| matches!(&end.place, Place::Pod { network, .. } if cluster.unencrypted_networks.iter().any(|name| name == network.as_str()));
    let text = if ends.iter().any(|end| end.place == Place::External) {
        "Packets between a node and an external host are not encrypted."
    } else if node(ends[0])? == node(ends[1])? {
        return None;
    } else if ends.iter().all(|end| matches!(end.place, Place::Host(_))) {
        "Packets between hosts are not encrypted."
    } else if ends.iter().any(is_plain) {
        "The packets are not encrypted, because the network uses VRF-lite or EVPN."
    } else if cluster.is_enforced() {
        "WireGuard encrypts the packets between the nodes."
    } else {
        return Some(format!(
            "The packets may not be encrypted: WireGuard is {}.",
            cluster.message
        ));
    };
    Some(text.to_owned())
}

fn external_note(snapshot: &Snapshot) -> &'static str {
    if snapshot.settings.is_none() {
        "The Service range is not known. If the address is a Service's, name one of its pods."
    } else if network::is_adopt_mode(snapshot) {
        "New connections to pods also need external access. EgressIPs are not evaluated."
    } else {
        "EgressIPs are not evaluated."
    }
}

fn families(ends: [&Endpoint; 2]) -> Vec<Family> {
    let has = |end: &Endpoint, family: Family| {
        end.addresses.is_empty() || end.addresses.iter().any(|ip| Family::of(*ip) == family)
    };
    let shared = |family: &Family| ends.iter().all(|end| has(end, *family));
    Family::ALL.into_iter().filter(shared).collect()
}

/// The first step and the delivery, if no route between pod subnets is involved.
fn decided_by_network(snapshot: &Snapshot, ends: [&Endpoint; 2]) -> Option<(Step, Delivery)> {
    let step = StepName::Network;
    let [first, second] = ends.map(|end| &end.label);
    for end in ends {
        if let Place::Nowhere {
            cause,
            evidence,
            fix,
        } = &end.place
        {
            let step = step.failed(cause, evidence).fix(fix);
            return Some((step.docs(Section::POD), Delivery::Lost));
        }
    }
    if let Some(service) = ends.iter().find(|end| end.place == Place::Service) {
        let step = step.unknown(format!("{} is in the Service range", service.label));
        let fix = "Use the Service as the destination, and add --port.";
        let delivery = Delivery::Unknown("a Service needs --port");
        return Some((step.fix(fix), delivery));
    }
    if families(ends).is_empty() {
        let step = step.failed(
            "NoCommonFamily",
            format!("{first} and {second} have no IP family in common"),
        );
        let step = step.fix("Use addresses of the same IP family.");
        return Some((step.docs(Section::START), Delivery::Lost));
    }
    if ends
        .iter()
        .all(|e| e.is_host() || e.place == Place::External)
    {
        let step = step.unknown(format!("neither {first} nor {second} is in a pod network"));
        let delivery = Delivery::Unknown("the underlay alone carries traffic between hosts");
        return Some((step.fix("Run ping on the host."), delivery));
    }
    isolated(snapshot, ends)
}

/// A host reaches only the default network.
fn network_of(end: &Endpoint) -> Option<NetworkName> {
    let host = end.is_host().then(NetworkName::default_network);
    end.network().cloned().or(host)
}

/// The user-defined network whose management port a pod of another network addresses, in build mode.
fn management_network(snapshot: &Snapshot, [source, to]: [&Endpoint; 2]) -> Option<NetworkName> {
    let (own, address) = (source.network()?, *to.addresses.first()?);
    if !to.is_host() || !super::doubts::is_build_mode(snapshot) {
        return None;
    }
    let mut found = None;
    for node in snapshot
        .nodes
        .iter()
        .map(agent_policy::decode::node_addresses)
    {
        // Networks may overlap.
        if node.seen_from(own, &[]).any(|ip| ip == address)
            || node
                .subnets_of(own)
                .iter()
                .any(|subnet| subnet.contains_ip(address))
        {
            return None;
        }
        let mut networks = node.subnets.keys();
        let network = networks.find(|network| node.management(network).any(|ip| ip == address));
        found = found.or(network.cloned());
    }
    found
}

fn isolated(snapshot: &Snapshot, ends: [&Endpoint; 2]) -> Option<(Step, Delivery)> {
    let [source, destination] = ends;
    let first = network_of(source)?;
    let second = management_network(snapshot, ends).or_else(|| network_of(destination))?;
    if first == second {
        return None;
    }
    let place = |end: &Endpoint, network: &NetworkName| {
        if end.is_host() && !network.is_default() {
            format!("{} is a management port of network {network}", end.label)
        } else if end.is_host() {
            format!("{} is on a host network", end.label)
        } else {
            format!("{} is in network {network}", end.label)
        }
    };
    let evidence = [place(source, &first), place(destination, &second)].join(", and ");
    if destination.is_host() && second.is_default() {
        let step = StepName::Network.unknown(evidence + "; only the pod can open connections");
        let delivery = Delivery::Unknown("no probe tests traffic to a node's address");
        return Some((step, delivery));
    }
    let is_advertised = |name| !Network::of(snapshot, name).advertisements.is_empty();
    let settings = snapshot.settings.as_ref();
    let may_be_loose = settings.is_none_or(|settings| settings.features.loose_isolation);
    if may_be_loose && is_advertised(&first) && is_advertised(&second) {
        let step = StepName::Network.unknown(evidence + "; both are advertised");
        let reason =
            "different networks are isolated, unless advertised-udn-isolation-mode is loose";
        return Some((step, Delivery::Unknown(reason)));
    }
    let step = StepName::Network.failed("NetworksIsolated", evidence + "; they are isolated");
    let fix = if destination.is_host() {
        "Use the node's InternalIP."
    } else {
        "Put both pods in one network. A ClusterNetworkConnect is not evaluated."
    };
    Some((step.fix(fix).docs(Section::START), Delivery::Lost))
}

fn walk(
    snapshot: &Snapshot,
    diagnosis: &Diagnosis<'_>,
    source: &Endpoint,
    destination: &Endpoint,
) -> anyhow::Result<[Direction; 2]> {
    let name = network_of(source).or_else(|| network_of(destination));
    let findings = causes::findings(snapshot, diagnosis);
    let context = Context {
        snapshot,
        diagnosis,
        findings: &findings,
        network: Network::of(snapshot, &name.unwrap_or_else(NetworkName::default_network)),
        families: families([source, destination]),
        is_adopt_mode: network::is_adopt_mode(snapshot),
        is_inbound: source.place == Place::External,
    };
    let end = |endpoint| {
        End::of(&context, endpoint)
            .with_context(|| format!("the node of {} is not part of the network", endpoint.label))
    };
    if destination.place == Place::External {
        return Ok(context.external(&end(source)?, &destination.label));
    }
    if source.place == Place::External {
        let [outbound, inbound] = context.external(&end(destination)?, &source.label);
        return Ok([inbound, outbound]);
    }
    let (first, second) = (end(source)?, end(destination)?);
    let context = &context;
    Ok([(&first, &second), (&second, &first)]
        .map(|(from, to)| Walk { context, from, to }.direction()))
}
