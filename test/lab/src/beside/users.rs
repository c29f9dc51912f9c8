//! Networks of users beside the imitation of OVN-Kubernetes: those of layer 3 over tunnels, led past them by an annotation.
//!
//! In: a lab that came up with `--adopt` and such networks. Out: their rows in OVN-Kubernetes' forms; annotations, and how far nodes
//! have followed; how the underlay carries what goes between their pods. Not here: what it costs (`failover`).

pub(crate) mod no_tunnel;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::steering::{PodPath, Steering};
use super::{OWNER, owner, player, wait};
use crate::apiserver::{get, kubectl};
use crate::look::{Row, entry, router_rows, rows, word};
use crate::networks::{self, UserNetwork, Way};
use crate::node::link::BRIDGE;
use crate::node::ovs::{nbctl, wait_for_datapath};
use crate::proof::Capture;
use crate::run::{each, tool};
use crate::state::{Lab, Node};

/// Annotation of a ClusterUserDefinedNetwork.
pub(super) const NO_OVERLAY: &str = "noverlay.io/no-overlay";
/// What tunnels are sent to.
const GENEVE: &str = "udp port 6081";

/// The networks that can be led past the tunnels.
pub(crate) fn over_tunnels(lab: &Lab) -> Vec<&UserNetwork> {
    let all = lab.networks.iter();
    all.filter(|network| network.way == Way::Tunnels).collect()
}

/// Their cluster routers.
pub(super) fn cluster_router(network: &UserNetwork) -> String {
    format!("{}_ovn_cluster_router", network.network())
}

/// Has what leaves for the management port translated whatever its destination: our daemons exempt pods. OVN-Kubernetes' own row also has a
/// `match` (`eth.dst` of the management port), for which OVN 23.03 has no column.
pub(super) fn translate(lab: &Lab, node: &Node) -> Result<()> {
    for network in over_tunnels(lab) {
        let router = cluster_router(network);
        let mut changed = 0;
        for row in router_rows(lab, &node.name, &router, "nat", "nat")? {
            let uuid = word(&row, "_uuid");
            for column in ["exempted_ext_ips", "allowed_ext_ips"] {
                nbctl(lab, &node.name)
                    .args(["clear", "nat", &uuid, column])
                    .run()?;
            }
            changed += 1;
        }
        ensure!(changed > 0, "{}: {router} translates nothing", node.name);
    }
    Ok(())
}

/// Leads all of them past the tunnels, or back, and waits until every node has followed.
pub(crate) fn lead(lab: &Lab, past: bool) -> Result<()> {
    let asked = json!({"outboundSNAT": "Enabled", "routing": "Managed"}).to_string();
    let word = if past {
        format!("{NO_OVERLAY}={asked}")
    } else {
        format!("{NO_OVERLAY}-")
    };
    for network in over_tunnels(lab) {
        kubectl(lab)
            .args(["annotate", "--overwrite", "clusteruserdefinednetwork"])
            .args([&network.name, &word])
            .run()?;
    }
    if past {
        let what = format!("{:?}", unled(lab)?);
        return wait(&what, || Ok(unled(lab)?.is_empty())).with_context(|| {
            let now = unled(lab).unwrap_or_default();
            format!("now: {}", now.join("; "))
        });
    }
    wait("the user-defined networks have not rolled back", || {
        let left = each(&lab.nodes, |node| left(lab, node));
        let left = left.into_iter().collect::<Result<Vec<_>>>()?;
        Ok(left.iter().all(Vec::is_empty))
    })
}

/// Deletes the row by which a network is translated on its way to the host, and makes it anew: ours are made of it, and stay meanwhile.
pub(crate) fn translation(lab: &Lab, node: &Node) -> Result<()> {
    let mut made = Vec::new();
    let is_ours = |row: &Row| entry(row, "external_ids", OWNER).is_some();
    for network in over_tunnels(lab) {
        let router = cluster_router(network);
        let of_router = || router_rows(lab, &node.name, &router, "nat", "nat");
        let ours =
            || -> Result<usize> { Ok(of_router()?.iter().filter(|row| is_ours(row)).count()) };
        let all = of_router()?;
        let theirs = all.iter().find(|row| !is_ours(row));
        let theirs =
            theirs.with_context(|| format!("{router}: the simulator's NAT row is missing"))?;
        let before = ours()?;
        ensure!(before > 0, "{router} has no noverlay NAT row");
        let uuid = word(theirs, "_uuid");
        let columns = ["type", "external_ip", "logical_ip", "logical_port"];
        let columns = columns.map(|column| format!("{column}={:?}", word(theirs, column)));
        nbctl(lab, &node.name)
            .args(["remove", "logical_router", &router, "nat", &uuid])
            .run()?;
        std::thread::sleep(std::time::Duration::from_secs(3));
        ensure!(
            ours()? == before,
            "{router}: noverlay's NAT rows were deleted together with the simulator's"
        );
        let row = nbctl(lab, &node.name)
            .args(["--id=@row", "create", "nat"])
            .args(columns)
            .args(["options:stateless=false", "external_port_range=32768-60999"])
            .args(["--", "add", "logical_router", &router, "nat", "@row"])
            .run()?;
        made.push((router, row, before));
    }
    let led = || {
        // An agent that minds the new row has the time to show it.
        std::thread::sleep(std::time::Duration::from_secs(3));
        for (router, _, before) in &made {
            let all = router_rows(lab, &node.name, router, "nat", "nat")?;
            let ours = all.iter().filter(|row| is_ours(row)).count();
            ensure!(
                ours == *before && all.len() > ours,
                "{router}: {ours} of {} NAT rows are noverlay's, expected {before}",
                all.len()
            );
        }
        wait("the networks have not switched to no-overlay", || {
            Ok(unled(lab)?.is_empty())
        })
    };
    led()?;
    // The imitation knows its rows by their UUIDs, and would put them back beside these; so does the comparison with what was found.
    for (router, row, _) in &made {
        nbctl(lab, &node.name)
            .args(["remove", "logical_router", router, "nat", row.trim()])
            .run()?;
    }
    player::sync(lab, &node.name)?;
    led()
}

/// Real OVN-Kubernetes makes another network, which is annotated before it stands, and deletes it while it is led: then nodes and
/// FRRConfigurations have nothing more of ours than before.
pub(crate) fn passing(lab: &Lab) -> Result<()> {
    let ours = || -> Result<Vec<Vec<String>>> {
        each(&lab.nodes, |node| left(lab, node))
            .into_iter()
            .collect()
    };
    let is_announced = || -> Result<bool> {
        let all = get(lab, "/apis/frrk8s.metallb.io/v1beta1/frrconfigurations")?;
        Ok(all.to_string().contains("10.219."))
    };
    let before = ours()?;
    let more = Lab {
        networks: vec!["passing=geneve:10.219.0.0/16/24".parse()?],
        ..lab.clone()
    };
    networks::create(&more)?;
    lead(&more, true)?;
    ensure!(
        is_announced()? && ours()? != before,
        "noverlay has added nothing for the new network"
    );
    kubectl(lab)
        .words("delete clusteruserdefinednetwork passing")
        .run()?;
    let gone = wait("state of the deleted network remains", || {
        Ok(ours()? == before && !is_announced()?)
    });
    gone.with_context(|| format!("before: {before:?}; now: {:?}", ours()))
}

/// What nodes lack of leading them past the tunnels to all others.
fn unled(lab: &Lab) -> Result<Vec<String>> {
    let mut missing = Vec::new();
    for network in over_tunnels(lab) {
        let subnets = networks::subnets(lab, network)?;
        for node in &lab.nodes {
            if !subnets.contains_key(&node.name) {
                missing.push(format!("{}: no subnet of {}", node.name, network.name));
            }
            let steering = Steering::read(lab, &node.name, &network.network())?;
            let others = subnets.iter().filter(|(name, _)| **name != node.name);
            for subnet in others.flat_map(|(_, subnets)| subnets) {
                let problem = steering.problem(lab.outward.path.as_deref(), &subnet.to_string());
                missing.extend(problem.map(|problem| format!("{}: {problem}", node.name)));
            }
        }
    }
    Ok(missing)
}

/// What is left of them on a node, in words.
fn left(lab: &Lab, node: &Node) -> Result<Vec<String>> {
    let mut left = Vec::new();
    let of_users = |marker: &str| marker.starts_with("cluster_udn_");
    for table in [
        "logical_router",
        "logical_switch",
        "logical_router_policy",
        "port_group",
        "acl",
        "address_set",
        "nat",
    ] {
        let all = rows(lab, &node.name, table, &[])?;
        let ours = all
            .iter()
            .filter(|row| owner(row).is_some_and(|m| of_users(&m)));
        left.extend(ours.map(|_| format!("a row of {table}")));
    }
    let namespace = lab.namespace(&node.name);
    let inside = |program: &str, words: &str| tool(program).words(words).inside(&namespace).run();
    let rules = inside("ip", "rule show")? + &inside("ip", "-6 rule show")?;
    let into_vrf = |line: &&str| line.starts_with("2900:") && line.contains("iif br-ex");
    left.extend(rules.lines().filter(into_vrf).map(str::to_owned));
    let filter = inside("nft", "list ruleset")?;
    let sets = filter.lines().map(str::trim);
    let sets = sets.filter(|line| line.starts_with("set pods-") && !line.starts_with("set pods-v"));
    left.extend(sets.map(str::to_owned));
    let object = get(lab, &format!("/api/v1/nodes/{}", node.name))?;
    let said = object.pointer("/metadata/annotations/noverlay.io~1underlay-ready");
    let said = said.and_then(serde_json::Value::as_str).unwrap_or_default();
    if of_any(said) {
        left.push(format!("annotation {said}"));
    }
    Ok(left)
}

fn of_any(said: &str) -> bool {
    said.contains("cluster_udn_")
}

/// How the underlay carries echo requests between the pods of each: on the wire as they are, and in no tunnel, or the other way
/// round.
pub(crate) fn carried(lab: &Lab, past: bool) -> Result<()> {
    let mut all = over_tunnels(lab).into_iter();
    all.try_for_each(|network| carried_by(lab, network, past, None))
}

/// The same for one network. `size`: the size of the IP packets, which must not be fragmented.
fn carried_by(lab: &Lab, network: &UserNetwork, past: bool, size: Option<u32>) -> Result<()> {
    let filter = format!("icmp or icmp6 or {GENEVE}");
    let (sent, plain, tunneled) = captured(lab, network, &filter, size)?;
    let is_so = if past {
        plain >= sent && tunneled == 0
    } else {
        tunneled >= sent && plain == 0
    };
    let mut words = String::new();
    write!(
        words,
        "network {}: of {sent} echo requests, {plain} were unencapsulated and {tunneled} used Geneve",
        network.name
    )?;
    ensure!(is_so, "{words}");
    crate::run::tell(&format!("    {words}"));
    Ok(())
}

/// Pings between all of a network's pods. Returns the number of requests, and how many of them the filter captured on the underlay
/// unencapsulated and in Geneve.
fn captured(
    lab: &Lab,
    network: &UserNetwork,
    filter: &str,
    size: Option<u32>,
) -> Result<(usize, usize, usize)> {
    let capture = Capture::start(&lab.namespace("underlay"), BRIDGE, &[], filter)?;
    let pods = networks::attached(lab, network);
    let mut sent = 0;
    for (from, _) in &pods {
        let namespace = network.namespace(lab, &from.name);
        let others = pods.iter().filter(|(node, _)| node != from);
        for own in others.flat_map(|(_, pod)| &pod.addresses) {
            let headers = if own.address.is_ipv4() { 28 } else { 48 };
            let size = size.map(|size| format!("-M do -s {} ", size - headers));
            let words = format!(
                "-c 3 -i 0.3 -W 5 {}{}",
                size.unwrap_or_default(),
                own.address
            );
            let summary = tool("ping").words(&words).inside(&namespace).run()?;
            if !summary.contains(" 0% packet loss") {
                crate::run::tell(&format!("    from {}: {summary}", from.name));
            }
            sent += 3;
        }
    }
    ensure!(sent > 0, "network {} has fewer than two pods", network.name);
    let said = capture.stop()?;
    let all = pods.iter().flat_map(|(_, pod)| &pod.addresses);
    let (plain, tunneled) = counted(&said, &all.map(|own| own.address).collect());
    Ok((sent, plain, tunneled))
}

/// Checks that the networks over Geneve have switched to the direct path.
pub(crate) fn take_direct_path(lab: &Lab) -> Result<()> {
    let mut all = over_tunnels(lab).into_iter();
    all.try_for_each(|network| takes_direct_path(lab, network))
}

/// Waits until every node steers a network onto the direct path, and checks that its pods' frames have the MAC addresses that the
/// nodes publish. With `path = host`, it only waits for the host path.
fn takes_direct_path(lab: &Lab, network: &UserNetwork) -> Result<()> {
    let (name, subnets) = (network.network(), networks::subnets(lab, network)?);
    let path = match lab.outward.path.as_deref() {
        Some("host") => PodPath::Host,
        _ => PodPath::Direct,
    };
    for node in &lab.nodes {
        let others = subnets.iter().filter(|(other, _)| **other != node.name);
        let remote: Vec<_> = others.flat_map(|(_, subnets)| subnets).collect();
        wait(
            &format!("{}: {name} is not on path {path:?}", node.name),
            || {
                let steering = Steering::read(lab, &node.name, &name)?;
                Ok((remote.iter()).all(|subnet| steering.path_to(&subnet.to_string()) == path))
            },
        )?;
        // The flows follow the address sets.
        wait_for_datapath(lab, &node.name)?;
    }
    if path == PodPath::Host {
        return Ok(());
    }
    let mut sources = Vec::new();
    for node in &lab.nodes {
        let object = get(lab, &format!("/api/v1/nodes/{}", node.name))?;
        let ready = object.pointer("/metadata/annotations/noverlay.io~1underlay-ready");
        let ready: Value = serde_json::from_str(ready.and_then(Value::as_str).unwrap_or("{}"))?;
        let mac = ready.pointer(&format!("/direct/{name}"));
        let mac = mac.and_then(Value::as_str);
        let mac = mac.with_context(|| format!("{} has no MAC address for {name}", node.name))?;
        sources.push(format!("ether src {mac}"));
    }
    let (sent, direct, _) = captured(lab, network, &sources.join(" or "), None)?;
    let words = format!(
        "network {}: {direct} of {sent} echo requests took the direct path",
        network.name
    );
    ensure!(direct >= sent, "{words}");
    crate::run::tell(&format!("    {words}"));
    Ok(())
}

/// Echo requests between these addresses: as they are, and in tunnels.
fn counted(said: &str, pods: &BTreeSet<IpAddr>) -> (usize, usize) {
    let is_between = |line: &&str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        words.windows(3).any(|three| match three {
            [from, ">", to] => {
                let to = to.trim_end_matches(':');
                let is_pod = |text: &str| text.parse().is_ok_and(|ip: IpAddr| pods.contains(&ip));
                is_pod(from) && is_pod(to)
            }
            _ => false,
        })
    };
    let requests = said.lines().filter(|line| line.contains("echo request"));
    let between: Vec<&str> = requests.filter(is_between).collect();
    let tunneled = between.iter().filter(|line| line.contains("Geneve"));
    let tunneled = tunneled.count();
    (between.len() - tunneled, tunneled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn echo_requests_between_pods_are_told_by_how_they_are_carried() {
        let said = "\
12:00:00.1 IP 10.150.1.5 > 10.150.2.5: ICMP echo request, id 1, seq 1, length 64
12:00:00.2 IP 172.30.0.1.60000 > 172.30.0.2.6081: Geneve, Flags [C], vni 0x5, options [8 bytes]: IP 10.150.1.5 > 10.150.2.5: ICMP echo request, id 1, seq 2, length 64
12:00:00.3 IP 172.30.0.1.60000 > 172.30.0.2.6081: Geneve, Flags [C], vni 0x5, options [8 bytes]: IP 10.128.1.5 > 10.128.2.5: ICMP echo request, id 1, seq 2, length 64
12:00:00.4 IP 10.150.2.5 > 10.150.1.5: ICMP echo reply, id 1, seq 1, length 64
12:00:00.5 IP 172.30.0.1 > 10.150.2.5: ICMP echo request, id 1, seq 1, length 64
12:00:00.6 IP6 fd00::5 > fd01::5: ICMP6, echo request, id 1, seq 1, length 64
";
        let pods = ["10.150.1.5", "10.150.2.5", "fd00::5", "fd01::5"];
        let pods = pods.map(|pod| pod.parse().unwrap()).into();
        assert_eq!(counted(said, &pods), (2, 1));
    }
}
