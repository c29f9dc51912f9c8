//! Lines 1 and 2: pods ping pods, and the underlay is watched meanwhile.
//!
//! In: attached pods. Out: whether every ping was answered, which source addresses the
//! receivers saw (tcpdump inside each pod), and what the underlay carried.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use anyhow::Result;

use super::capture::{Capture, GENEVE, echo_request, is_geneve};
use super::{Failure, Layer, Verdict, World, diagnose, in_families, listed, lonely};
use crate::beside::steering::{DEFAULT, Steering};
use crate::family::Family;
use crate::node::link::BRIDGE;
use crate::reach::{Attached, attached};
use crate::run::{each, tool};
use crate::state::{Lab, Node, PodAddress};

/// Echo requests per pair.
const COUNT: usize = 3;
/// What the pings and the captures showed.
pub(super) struct Pings {
    /// Pairs that lost some: from, to, how many came back.
    lost: Vec<(Node, Node, String)>,
    /// Receivers that saw a source which is no pod: to, source.
    foreign: Vec<(Node, IpAddr)>,
    /// Pairs whose packets a receiver never saw from the sender's address.
    unseen: Vec<(Node, Node)>,
    /// Echo requests sent from one node to another.
    sent: usize,
    /// Echo requests with pod source and pod destination on the underlay, as tcpdump shows them.
    plain: Vec<String>,
    /// Geneve packets on the underlay, except path probes, as tcpdump shows them.
    geneve: Vec<String>,
    /// Adopt mode: how many echo requests between pods crossed a management port.
    through_host: usize,
}

/// So many of the packets that were counted are printed.
const SHOWN: usize = 3;

/// Line 1.
pub(super) fn every_pair(world: &mut World<'_>) -> Result<Verdict> {
    if let Some(failure) = lonely(world.lab) {
        return Ok(Err(failure));
    }
    let expected = "every ping is answered and arrives with the sender's pod IP";
    if let Some(node) = world
        .lab
        .nodes
        .iter()
        .find(|node| world.lab.pod(&node.name).is_none())
    {
        let (layer, seen) = diagnose::missing_pod(world.lab, node);
        return Ok(Err(Failure::new(
            layer,
            format!("a pod on {}", node.name),
            seen,
        )));
    }
    let lab = &*world.lab;
    let pings = pinged(&mut world.pings, lab)?;
    let foreign = pings.foreign.iter();
    let lost = pings.lost.iter();
    let unseen = pings.unseen.iter();
    let complaints: Vec<String> = foreign
        .map(|(to, source)| format!("the pod on {} received packets from {source}", to.name))
        .chain(lost.map(|(from, to, came)| format!("{} -> {}: {came}", from.name, to.name)))
        .chain(unseen.map(|(from, to)| {
            format!(
                "the pod on {} received nothing from the pod on {}",
                to.name, from.name
            )
        }))
        .collect();
    if !complaints.is_empty() {
        let lost = pings.lost.first().map(|(from, to, _)| (from, to));
        let pair = lost.or_else(|| pings.unseen.first().map(|(from, to)| (from, to)));
        let (layer, why) = match pair {
            Some((from, to)) => diagnose::pods(lab, from, to),
            None => (Layer::Packets, "no cause found at any layer".to_owned()),
        };
        let seen = format!("{}; {why}", listed(&complaints));
        return Ok(Err(Failure::new(layer, expected, seen)));
    }
    let nodes = lab.nodes.len();
    let pairs = nodes * nodes.saturating_sub(1);
    for (key, count) in [
        ("pairs", pairs),
        ("families", lab.values.families().len()),
        ("pings", pings.sent),
    ] {
        world.details.insert(key.to_owned(), count.into());
    }
    Ok(Ok(format!(
        "{} pairs{}, {} pings",
        pairs,
        in_families(lab),
        pings.sent
    )))
}

/// Line 2.
pub(super) fn underlay(world: &mut World<'_>) -> Result<Verdict> {
    let lab = &*world.lab;
    if let Some(failure) = lonely(lab) {
        return Ok(Err(failure));
    }
    let pings = pinged(&mut world.pings, lab)?;
    let (geneve, plain) = (pings.geneve.len(), pings.plain.len());
    let remark = format!(
        "{geneve} Geneve packets and {plain} unencapsulated echo requests for {} pings{}",
        pings.sent,
        shown(&pings.geneve)
    );
    let right = if lab.is_tunneled() {
        plain == 0 && geneve >= pings.sent
    } else {
        geneve == 0 && plain >= pings.sent
    };
    if right && pings.sent > 0 && lab.is_steered() {
        let path = match adopted_path(lab, pings)? {
            Ok(path) => path,
            Err(failure) => return Ok(Err(failure)),
        };
        world.details.insert("path".to_owned(), path.into());
        return Ok(Ok(format!("{path} path, {remark}{}", first(&pings.plain))));
    }
    if right && pings.sent > 0 {
        return Ok(Ok(remark + &first(&pings.plain)));
    }
    if lab.is_tunneled() {
        let expected = "one Geneve packet per ping, and no unencapsulated pod traffic";
        return Ok(Err(Failure::new(Layer::Packets, expected, remark)));
    }
    let expected =
        format!("no Geneve (UDP port {GENEVE}), and one echo request between pod IPs per ping");
    let lost = pings.lost.first().map(|(from, to, _)| (from, to));
    let pair = lost.or_else(|| pings.unseen.first().map(|(from, to)| (from, to)));
    let (layer, why) = match pair {
        Some((from, to)) if geneve == 0 => diagnose::pods(lab, from, to),
        _ => (Layer::Packets, "no cause found at any layer".to_owned()),
    };
    let seen = format!("{remark}; {why}");
    Ok(Err(Failure::new(layer, expected, seen)))
}

/// The path that the pings took in adopt mode, if it is the one that the nodes selected.
fn adopted_path(lab: &Lab, pings: &Pings) -> Result<std::result::Result<&'static str, Failure>> {
    let mut is_direct = true;
    for node in &lab.nodes {
        is_direct &= Steering::read(lab, &node.name, DEFAULT)?.has_direct_path();
    }
    let (crossed, sent) = (pings.through_host, pings.sent);
    let rack = |node: &Node| lab.values.segment(node.index);
    let in_other_racks = |node| {
        lab.nodes
            .iter()
            .filter(|other| rack(other) != rack(node))
            .count()
    };
    let pairs: usize = lab.nodes.iter().map(in_other_racks).sum();
    let between_racks = pairs * COUNT * lab.values.families().len();
    let expected = match is_direct {
        true if pairs > 0 && crossed >= between_racks => return Ok(Ok("direct and host")),
        true if pairs > 0 => "every ping between racks crosses a management port",
        true if crossed == 0 => return Ok(Ok("direct")),
        false if crossed >= sent => return Ok(Ok("host")),
        true => "no ping between pods crosses a management port on the direct path",
        false => "every ping between pods crosses a management port on the host path",
    };
    let seen = format!("{crossed} crossings for {sent} pings");
    Ok(Err(Failure::new(Layer::Packets, expected, seen)))
}

/// Starts a capture on each node's management port, in adopt mode.
fn capture_management_ports(lab: &Lab, filter: &str) -> Result<Vec<Capture>> {
    if !lab.is_steered() {
        return Ok(Vec::new());
    }
    let start =
        |node: &Node| Capture::start(&lab.namespace(&node.name), "ovn-k8s-mp0", &["-p"], filter);
    each(&lab.nodes, start).into_iter().collect()
}

/// Whether a line shows a path probe or its reply. Older node-agents answer probes through the tunnel.
fn is_probe(line: &str, pods: &[Attached]) -> bool {
    let all = pods.iter().flat_map(|(_, pod)| &pod.addresses);
    all.map(PodAddress::gateway).any(|router| {
        (line.contains("echo request") && line.contains(&format!("> {router}: ")))
            || (line.contains("echo reply") && line.contains(&format!(" {router} > ")))
    })
}

/// The first packet of those that were counted.
fn first(packets: &[String]) -> String {
    let first = packets.first();
    first.map_or_else(String::new, |line| format!(", the first: {line}"))
}

/// The first few, each on a line of its own; nothing where there is none.
fn shown(packets: &[String]) -> String {
    let lines = packets.iter().take(SHOWN);
    lines.map(|line| format!("\n          {line}")).collect()
}

/// Pings every pair once, for both lines.
fn pinged<'a>(kept: &'a mut Option<Pings>, lab: &Lab) -> Result<&'a Pings> {
    let pings = match kept.take() {
        Some(pings) => pings,
        None => ping(lab)?,
    };
    Ok(kept.insert(pings))
}

#[expect(clippy::too_many_lines, reason = "one sequence of events")]
fn ping(lab: &Lab) -> Result<Pings> {
    let pods = attached(lab);
    let echo = echo_filter(lab);
    let filter = format!("{echo} or udp port {GENEVE}");
    let outer = Capture::start(&lab.namespace("underlay"), BRIDGE, &[], &filter)?;
    let inner: Vec<Capture> = each(&pods, |(node, _)| {
        let namespace = lab.pod_namespace(&node.name);
        Capture::start(&namespace, "eth0", &["-Q", "in"], &echo)
    })
    .into_iter()
    .collect::<Result<_>>()?;
    let hosts = capture_management_ports(lab, &echo)?;
    let pinged = each(&pods, |from| pinged_from(lab, &pods, from));
    let lost = pinged.into_iter().flatten().collect();
    let seen: Vec<BTreeSet<IpAddr>> = inner
        .into_iter()
        .map(|capture| {
            Ok(capture
                .stop()?
                .lines()
                .filter_map(echo_request)
                .map(|(source, _)| source)
                .collect())
        })
        .collect::<Result<_>>()?;
    let wire = outer.stop()?;
    let addresses = pods.iter().flat_map(|(_, pod)| &pod.addresses);
    let addresses: BTreeSet<IpAddr> = addresses.map(|a| a.address).collect();
    let (mut foreign, mut unseen) = (Vec::new(), Vec::new());
    for ((to, _), sources) in pods.iter().zip(&seen) {
        foreign.extend(
            sources
                .iter()
                .filter(|s| !addresses.contains(s))
                .map(|s| (to.clone(), *s)),
        );
        let others = pods.iter().filter(|(from, _)| from != to);
        unseen.extend(
            others
                .filter(|(_, pod)| {
                    let mut all = pod.addresses.iter();
                    !all.all(|a| sources.contains(&a.address))
                })
                .map(|(from, _)| (from.clone(), to.clone())),
        );
    }
    let plain = |line: &str| {
        echo_request(line).is_some_and(|(s, d)| addresses.contains(&s) && addresses.contains(&d))
    };
    let counted = |wanted: &dyn Fn(&str) -> bool| {
        let lines = wire.lines().filter(|line| wanted(line));
        lines.map(str::to_owned).collect::<Vec<String>>()
    };
    let mut through_host = 0;
    for capture in hosts {
        through_host += capture.stop()?.lines().filter(|line| plain(line)).count();
    }
    let geneve = counted(&|line| is_geneve(line) && !is_probe(line, &pods));
    let mut plain = counted(&plain);
    // A pair without answers sends more requests, which must not make up for those of another pair.
    let mut per_pair = BTreeMap::new();
    plain.retain(|line| {
        let count = per_pair.entry(echo_request(line)).or_insert(0);
        *count += 1;
        *count <= COUNT
    });
    let families = lab.values.families().len();
    let sent = pods.len() * pods.len().saturating_sub(1) * COUNT * families;
    Ok(Pings {
        lost,
        foreign,
        unseen,
        sent,
        plain,
        geneve,
        through_host,
    })
}

/// tcpdump's filter for echo requests of all families of the lab.
fn echo_filter(lab: &Lab) -> String {
    let families = lab.values.families().into_iter();
    let filters: Vec<&str> = families.map(Family::echo_filter).collect();
    filters.join(" or ")
}

/// The pairs that lost a ping, each with ping's summary.
fn pinged_from(lab: &Lab, pods: &[Attached], (from, _): &Attached) -> Vec<(Node, Node, String)> {
    let namespace = lab.pod_namespace(&from.name);
    let others = pods.iter().filter(|(to, _)| to != from);
    let each_address = others.flat_map(|(to, pod)| pod.addresses.iter().map(move |a| (to, a)));
    let lost = each_address.filter_map(|(to, PodAddress { address, .. })| {
        Some((from.clone(), to.clone(), loss(&namespace, *address)?))
    });
    lost.collect()
}

/// Returns ping's summary unless each of the first [`COUNT`] requests is answered exactly once.
fn loss(namespace: &str, to: IpAddr) -> Option<String> {
    // Without a deadline, ping waits only one interval for the last answer and counts a late one as lost.
    let ping = tool("ping").words(&format!("-n -c {COUNT} -i 0.1 -w 2 {to}"));
    let shown = match ping.inside(namespace).output() {
        Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
        Err(error) => format!("{error:#}"),
    };
    let answered_once = |sequence| shown.matches(&format!("icmp_seq={sequence} ttl=")).count() == 1;
    let summary = shown.lines().find(|line| line.contains("transmitted"));
    (!(1..=COUNT).all(answered_once)).then(|| format!("{to}: {}", summary.unwrap_or("no answer")))
}
