//! The spine and the leaves: network namespaces with FRR. Each has its own AS number.

use std::net::IpAddr;

use anyhow::{Context, Result};

use super::layout::{GATEWAY, Leaf, subnet};
use super::wiring::{CORE, MULTIPATH, nft, plug, separate_segments, sysctl};
use crate::family::Family;
use crate::netns;
use crate::node::frr;
use crate::node::link::{addresses, batch};
use crate::run::each;
use crate::state::{Lab, Node};
use crate::values::nth;

const SPINE: &str = "spine";
/// The spine's address on the core segment.
const SPINE_INDEX: u32 = 101;

/// The BFD interval of all sessions in milliseconds.
pub(super) fn bfd_interval(lab: &Lab) -> u32 {
    lab.bfd_interval.unwrap_or(150)
}

/// The AS number of a router. It differs from that of the nodes, also with `--seed`.
pub(super) fn as_number(lab: &Lab, router: u32) -> u32 {
    let is_taken = (65000..65100).contains(&lab.values.as_number);
    router + if is_taken { 65100 } else { 65000 }
}

/// Starts the routers, if the lab has racks.
pub(crate) fn start(lab: &Lab) -> Result<()> {
    let leaves = lab.values.layout.leaves();
    if leaves.is_empty() {
        return Ok(());
    }
    separate_segments(lab)?;
    create(lab, SPINE)?;
    plug(lab, (SPINE, "core"), SPINE, CORE)?;
    batch(&lab.namespace(SPINE), &addresses(lab, SPINE_INDEX, "core"))?;
    for via in lab.values.addresses(SPINE_INDEX) {
        for host in ["underlay", "outside"] {
            batch(
                &lab.namespace(host),
                &format!("route add default via {via}"),
            )?;
        }
    }
    let started = each(&leaves, |leaf| {
        start_leaf(lab, leaf).with_context(|| format!("router {}", leaf.name))
    });
    started.into_iter().collect::<Result<()>>()?;
    let mut bgp = String::new();
    for leaf in &leaves {
        bgp += &format!(" neighbor {} interface peer-group FABRIC\n", leaf.name);
    }
    for family in lab.values.families() {
        bgp += &in_family(family, &["neighbor FABRIC default-originate"]);
    }
    run_frr(lab, SPINE, 0, &bgp).context("router spine")
}

fn create(lab: &Lab, name: &str) -> Result<()> {
    netns::add(&lab.namespace(name), true)?;
    // While routes converge, a packet can return from a leaf. Linux would then redirect its sender to a router on another link, and
    // has no sysctl against that for IPv6.
    let no_redirects = "table ip6 router {
        chain sent { type filter hook output priority 0; icmpv6 type nd-redirect drop; }
    }";
    nft(lab, name, no_redirects)?;
    let settings = "net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
        net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0 \
        net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.default.send_redirects=0";
    sysctl(lab, name, &format!("{settings} {MULTIPATH}"))
}

fn start_leaf(lab: &Lab, leaf: &Leaf) -> Result<()> {
    let (name, mtu) = (&leaf.name, lab.outward.underlay_mtu);
    let (namespace, spine) = (lab.namespace(name), lab.namespace(SPINE));
    create(lab, name)?;
    batch(
        &namespace,
        &format!(
            "link add {SPINE} mtu {mtu} type veth peer name {name} netns {spine} mtu {mtu}
             link set {SPINE} up"
        ),
    )?;
    batch(&spine, &format!("link set {name} up"))?;
    let mut bgp = format!(" neighbor {SPINE} interface peer-group FABRIC\n");
    let is_dual_homed = lab.values.layout.dual_homed;
    if is_dual_homed {
        bgp += &peer_group("NODES", &lab.values.families());
    } else {
        plug(lab, (name, "rack"), name, leaf.rack)?;
    }
    for core in &lab.values.underlays {
        let rack = subnet(*core, leaf.rack);
        let own: IpAddr = nth(rack, GATEWAY - leaf.side);
        if is_dual_homed {
            // The source of ICMP errors.
            batch(&namespace, &format!("address add {own} dev lo"))?;
            continue;
        }
        batch(
            &namespace,
            &format!("address add {own}/{} dev rack", rack.prefix_len()),
        )?;
        let family = Family::of(own);
        let group = format!("NODES-{}", family.afi());
        bgp += &peer_group(&group, &[family]);
        bgp += &format!(" bgp listen range {rack} peer-group {group}\n");
        bgp += &in_family(family, &[&format!("network {rack}")]);
    }
    run_frr(lab, name, leaf.number(), &bgp)
}

fn in_family(family: Family, lines: &[&str]) -> String {
    let (afi, lines) = (family.afi(), lines.join("\n  "));
    format!(" address-family {afi} unicast\n  {lines}\n exit-address-family\n")
}

fn peer_group(name: &str, families: &[Family]) -> String {
    let settings = [
        "peer-group",
        "remote-as external",
        "bfd",
        "bfd profile lab",
        "timers connect 2",
    ];
    let mut text = settings
        .map(|setting| format!(" neighbor {name} {setting}\n"))
        .concat();
    for family in families {
        text += &in_family(*family, &[&format!("neighbor {name} activate")]);
    }
    text
}

fn run_frr(lab: &Lab, name: &str, number: u32, bgp: &str) -> Result<()> {
    let (interval, asn) = (bfd_interval(lab), as_number(lab, number));
    let fabric = peer_group("FABRIC", &lab.values.families());
    let config = format!(
        "no zebra nexthop kernel enable
bfd
 profile lab
  receive-interval {interval}
  transmit-interval {interval}
 exit
exit
router bgp {asn}
 bgp router-id 192.0.2.{}
 bgp log-neighbor-changes
 no bgp ebgp-requires-policy
 no bgp default ipv4-unicast
 bgp bestpath as-path multipath-relax
{fabric}{bgp}exit
",
        100 + number
    );
    frr::up(
        lab,
        &Node {
            name: name.to_owned(),
            index: SPINE_INDEX + number,
        },
    )?;
    let file = lab.frr_dir(name).join("frr.conf");
    std::fs::write(&file, config)?;
    frr::load(lab, name, &file)
}
