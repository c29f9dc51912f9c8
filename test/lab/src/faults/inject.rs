//! Injects and repairs the parts that a fault consists of.
//!
//! In: an action, the faulty node and one of its peers. Out: signals, nftables rules, sysctls and API objects in the lab.
//! Invariant: `repair` and `clean_up` together restore the lab. Not here: which actions make up a fault (`catalog`).

use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::apiserver::set_objects;
use crate::beside::player::replace_flows;
use crate::beside::{steered, wait};
use crate::daemons::MANAGERS;
use crate::failover::path_faults::{self, filter};
use crate::look::imported;
use crate::node::frr::{DAEMONS, boot, vtysh};
use crate::node::link::{
    UPLINK, attach_port, batch, detach_port, no_internal_port_offload, underlay_port,
};
use crate::node::ovs::nbctl;
use crate::run::{tool, until};
use crate::state::{Lab, Node};
use crate::up::Steps;
use crate::values::Values;
use crate::{membership, objects, process};

const BGP: [&str; 2] = ["tcp sport 179", "tcp dport 179"];
const BFD: [&str; 1] = ["udp dport { 3784, 4784 }"];

#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    /// A fault that BGP does not notice.
    Path(path_faults::Fault),
    /// The node's switch port silently drops the largest pod packets.
    ShortMtu,
    /// The underlay drops BGP between the node and all peers.
    BlockBgp,
    /// The underlay drops BFD between the node and all peers.
    BlockBfd,
    /// The underlay drops both between the node and one peer.
    BlockPeer,
    /// The underlay drops Geneve between the node and all peers.
    BlockGeneve,
    /// The node's switch port leaves the underlay.
    CutLink,
    /// A daemon of the node gets SIGSTOP.
    Freeze(&'static str),
    /// Daemons of the node get SIGKILL.
    Kill(&'static [&'static str]),
    /// Both cluster-managers get SIGKILL.
    KillManagers,
    /// A sysctl of the node, with its faulty and its normal value.
    Sysctl(&'static str, [&'static str; 2]),
    /// An FRRConfiguration for the node conflicts with the fabric's.
    Conflict,
    /// The node's bgpd rejects the peer's routes until `RestoreRoute`. The frr-agent is frozen meanwhile, or it would undo that.
    WithdrawRoute,
    /// The node's bgpd accepts the peer's routes again.
    RestoreRoute,
    /// A node joins. The simulator cannot set up a node, so there it is only a Node object, which the repair deletes.
    Join,
}

/// Where a fault is injected.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) lab: &'a Lab,
    pub(super) node: &'a Node,
    pub(super) peer: &'a Node,
}

impl Target<'_> {
    pub(super) fn inject(self, action: Action) -> Result<()> {
        self.set(action, true)
    }

    pub(super) fn repair(self, action: Action) -> Result<()> {
        self.set(action, false)
    }

    /// Removes a node that has joined; returns whether there was one.
    pub(super) fn clean_up(self) -> Result<bool> {
        let mut current = Lab::running(&self.lab.name)?;
        let name = self.new_node()?.name;
        if current.node(&name).is_err() {
            return Ok(false);
        }
        membership::remove(&mut current, &name, Steps::begin()).map(|()| true)
    }

    fn set(self, action: Action, is_active: bool) -> Result<()> {
        let Self { lab, node, peer } = self;
        let all_peers: Vec<&Node> = lab.nodes.iter().filter(|other| *other != node).collect();
        match (action, is_active) {
            (Action::Path(fault), _) => fault.set(lab, node, peer, is_active),
            (Action::ShortMtu, true) => self.set_port_mtu(lab.outward.mtu() - 100),
            (Action::ShortMtu, false) => self.set_port_mtu(lab.outward.underlay_mtu),
            (Action::BlockBgp, _) => self.block(&all_peers, &BGP, is_active),
            (Action::BlockBfd, _) => self.block(&all_peers, &BFD, is_active),
            (Action::BlockGeneve, _) => self.block(&all_peers, &["udp dport 6081"], is_active),
            (Action::BlockPeer, _) => self.block(&[peer], &[&BGP[..], &BFD].concat(), is_active),
            (Action::CutLink, true) => detach_port(lab, node),
            (Action::CutLink, false) => attach_port(lab, node),
            (Action::Freeze(daemon), true) => self.signal(daemon, Signal::SIGSTOP),
            (Action::Freeze(daemon), false) => self.signal(daemon, Signal::SIGCONT),
            (Action::Kill(daemons), _) => set_killed(lab, &node.name, daemons, is_active),
            (Action::KillManagers, _) => set_killed(lab, "underlay", &MANAGERS, is_active),
            (Action::Sysctl(key, [value, _]), true) | (Action::Sysctl(key, [_, value]), false) => {
                let link = if lab.outward.no_uplink {
                    UPLINK
                } else {
                    "br-ex"
                };
                let key = key.replace("br-ex", link);
                let sysctl = tool("sysctl").words(&format!("-qw {key}={value}"));
                sysctl.inside(&lab.namespace(&node.name)).run().map(drop)
            }
            (Action::Conflict, _) => set_objects(lab, &[self.conflict()], is_active),
            (Action::WithdrawRoute, true) => self.withdraw_route(),
            (Action::RestoreRoute, true) => self.restore_route(),
            // If the injection stopped halfway, the frr-agent removes the filter.
            (Action::WithdrawRoute, false) => self.signal(lab.applier(), Signal::SIGCONT),
            (Action::Join, true) if has_simulator(lab) => {
                objects::create_nodes(lab, &[self.new_node()?])
            }
            (Action::Join, false) if has_simulator(lab) => {
                objects::delete_node(lab, &self.new_node()?.name)
            }
            (Action::Join, true) => {
                membership::start(&mut lab.clone(), &self.new_node()?.name, Steps::begin())
                    .map(drop)
            }
            (Action::RestoreRoute | Action::Join, false) => Ok(()),
        }
    }

    fn signal(self, daemon: &str, signal: Signal) -> Result<()> {
        process::send(&process::record(self.lab, &self.node.name, daemon)?, signal)
    }

    fn set_port_mtu(self, mtu: u32) -> Result<()> {
        let command = format!("link set {} mtu {mtu}", underlay_port(self.node));
        batch(&self.lab.namespace("underlay"), &command)
    }

    /// Makes the underlay drop matching packets between the node and these peers, in both directions.
    fn block(self, peers: &[&Node], matches: &[&str], is_active: bool) -> Result<()> {
        let lab = self.lab;
        let mut rules = Vec::new();
        for peer in peers {
            let pairs = lab
                .addresses(self.node)
                .into_iter()
                .zip(lab.addresses(peer));
            for (from, to) in pairs.flat_map(|(own, other)| [(own, other), (other, own)]) {
                let ip = if from.is_ipv4() { "ip" } else { "ip6" };
                let rule = |ports: &&str| format!("{ip} saddr {from} {ip} daddr {to} {ports} drop");
                rules.extend(matches.iter().map(rule));
            }
        }
        let ports: Vec<String> = lab.nodes.iter().map(underlay_port).collect();
        let hook = format!("ingress devices = {{ {} }}", ports.join(", "));
        let rules = is_active.then(|| rules.join("\n"));
        let underlay = lab.namespace("underlay");
        filter(&underlay, "netdev", &hook, rules.as_deref())
    }

    fn conflict(self) -> Value {
        json!({
            "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
            "metadata": {"name": "other-as-number", "namespace": "frr-k8s-system"},
            "spec": {
                "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": self.node.name}},
                "bgp": {"routers": [{"asn": self.lab.values.as_number + 1}]},
            },
        })
    }

    /// Returns once the route has left the node's flows.
    fn withdraw_route(self) -> Result<()> {
        let Self { lab, node, peer } = self;
        process::freeze_when_idle(&process::record(lab, &node.name, lab.applier())?)?;
        self.configure_filter("")?;
        let pod = lab.pod(&peer.name).context("the peer has no pod")?;
        wait("the withdrawn route is still in OVN", || {
            let routed: Vec<String> = if lab.is_steered() {
                steered(lab, &node.name)?
            } else {
                let routes = imported(lab, &node.name)?;
                routes.iter().map(|(to, _)| to.to_string()).collect()
            };
            let mut subnets = pod.addresses.iter().map(|own| own.subnet.to_string());
            Ok(!subnets.any(|subnet| routed.contains(&subnet)))
        })?;
        let sync = nbctl(lab, &node.name).words("--wait=hv sync");
        sync.run().map(drop)
    }

    fn restore_route(self) -> Result<()> {
        self.configure_filter("no ")?;
        self.signal(self.lab.applier(), Signal::SIGCONT)
    }

    /// Adds or removes an inbound prefix-list that does not exist, and therefore rejects everything.
    fn configure_filter(self, negation: &str) -> Result<()> {
        let values = &self.lab.values;
        for family in values.families() {
            let neighbor = values.address_of(self.peer.index, family)?;
            let commands = [
                "configure terminal",
                &format!("router bgp {}", values.as_number),
                &format!("address-family {} unicast", family.afi()),
                &format!("{negation}neighbor {neighbor} prefix-list lab-fault in"),
            ];
            // Only bgpd: vtysh would wait for a frozen zebra.
            let vtysh = vtysh(self.lab, &self.node.name, &commands);
            vtysh.words("-d bgpd").run()?;
        }
        Ok(())
    }

    fn new_node(self) -> Result<Node> {
        let used: Vec<u32> = self.lab.nodes.iter().map(|node| node.index).collect();
        let index = Values::free_index(&used).context("the underlay has no free address")?;
        let name = self.lab.values.node_name(index);
        Ok(Node { name, index })
    }
}

fn has_simulator(lab: &Lab) -> bool {
    lab.outward.adopt && lab.ovn_kubernetes.is_none()
}

fn set_killed(lab: &Lab, node: &str, daemons: &[&str], is_killed: bool) -> Result<()> {
    daemons.iter().try_for_each(|daemon| {
        if is_killed {
            process::stop(lab, node, daemon, Signal::SIGKILL)
        } else {
            restart(lab, node, daemon)
        }
    })
}

/// Starts a daemon, and does what watchfrr and OVN-Kubernetes do after a restart.
fn restart(lab: &Lab, node: &str, daemon: &str) -> Result<()> {
    let record = process::record(lab, node, daemon)?;
    process::start(lab, record.start, record.restarts)?;
    if DAEMONS.contains(&daemon) {
        boot(lab, node, daemon)?;
    }
    if daemon == "ovs-vswitchd" {
        no_internal_port_offload(lab, node)?;
        if has_simulator(lab) {
            let (limit, pause) = (Duration::from_secs(10), Duration::from_millis(100));
            until(limit, pause, || replace_flows(lab, node).ok())
                .context("br-ex accepts no flows after the restart of ovs-vswitchd")?;
        }
    }
    Ok(())
}
