//! Flows by which the host, networks of users and the default network's gateway router meet for Services.
//! In: what the other flows are made of. Out: flows of tables 0 and 2 to 5. Invariant: there are no flows unless the node has
//! a user-defined network or `[pod-network] services` is on; a user-defined network reaches only its allowed Services, and traffic
//! for the Service CIDR never leaves through the uplink.
//! Not here: which Services a load balancer knows.
//!
//! ```text
//!  host H: range of Services             500  from .2 -> table 2        (550: masquerade and pods' addresses as they are)
//!  H: .1, or a network's gateway router  500  back to what it was -> table 5 -> table 2
//!  T: from Services, to masquerade       500  back to what it was -> table 3
//!  T: from the node, to .2               500  to the node -> table 4, from .1 -> table 3
//!
//!  table 2  whose gateway router: allowed Services: the default network's; by mark: that network's; other networks: none
//!  table 3  to the host;  4  from whom;  5  to whom it was translated
//! ```
//! Forms: OVN-Kubernetes `go-controller/pkg/node/bridgeconfig/bridgeflows.go`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::address::{Family, Prefix};
use model::ovs::Flow;

use super::ingress::{FROM_HOST, FRONTEND_TABLE};
use super::{BridgeInput, BridgeNetwork, mark, output, words};
use crate::kernel;
use crate::snapshot::{NodeView, Reserved};

/// Conntrack zone of what the host sends to OVN (OVN-Kubernetes: 64001).
pub(super) const HOST_ZONE: u16 = model::numbers::zone::HOST;
/// Conntrack zone of what OVN sends to the host (OVN-Kubernetes: 64002).
const OVN_ZONE: u16 = model::numbers::zone::OVN;
/// Translates the connections that the host forwards.
const FORWARDED_TABLE: u8 = 15;

/// What the flows are made of beside the networks; one for each family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceInput {
    /// Ranges of Services.
    pub ranges: Vec<Prefix>,
    /// The masquerade subnet.
    pub masquerade: Prefix,
    /// Its reserved addresses of OVN and of the host.
    pub ovn: IpAddr,
    /// The host's.
    pub host: IpAddr,
    /// The node's address.
    pub node: IpAddr,
    /// Services that networks of users may use.
    pub allowed: BTreeSet<IpAddr>,
    /// Whether the node-agent writes the load balancers.
    pub load_balancers: bool,
    /// The host's addresses on other interfaces, which may be endpoints of those load balancers.
    pub other_addresses: BTreeSet<IpAddr>,
}

/// What the flows are made of.
pub(super) fn input(node: &NodeView) -> Vec<ServiceInput> {
    let Some(services) = &node.services else {
        return Vec::new();
    };
    let of = |family| {
        let ranges = node.service_cidrs.iter().copied();
        let on_bridge = |ip: &IpAddr| node.gateway.addresses.iter().any(|a| a.ip == *ip);
        let others = node
            .host_addresses
            .union(&node.host_paths.addresses)
            .copied();
        let others = others.filter(|ip| Family::of(*ip) == family && !on_bridge(ip));
        Some(ServiceInput {
            ranges: ranges.filter(|range| range.family() == family).collect(),
            masquerade: node.masquerade_subnet(family)?,
            ovn: node.reserved(Reserved::Ovn, family)?.ip,
            host: node.reserved(Reserved::Host, family)?.ip,
            node: node.gateway.address(family)?,
            allowed: services.addresses(family).collect(),
            load_balancers: services.load_balancers,
            other_addresses: others.filter(|_| services.load_balancers).collect(),
        })
    };
    Family::ALL.into_iter().filter_map(of).collect()
}

/// The flows of all families.
pub(super) fn flows(input: &BridgeInput) -> Vec<Flow> {
    let mut flows = Vec::new();
    let default = input.networks.iter().find(|n| n.network_id == 0);
    for services in &input.services {
        let maker = Maker { input, services };
        maker.host(&mut flows);
        for network in &input.networks {
            maker.patch(network, &mut flows);
            if network.network_id > 0 {
                maker.network_of_users(network, &mut flows);
            }
        }
        if let Some(default) = default {
            maker.default_network(default, &mut flows);
        }
    }
    if !input.services.is_empty() {
        let mac = input.mac;
        // The two are at one address of the link: what the one sends bears the other's as its source.
        let to_host =
            format!("move:NXM_OF_ETH_DST[]->NXM_OF_ETH_SRC[],set_field:{mac}->eth_dst,LOCAL");
        flows.push(Flow::new(3, 0, "", to_host));
        if let Some(default) = default {
            let from = |services: &ServiceInput| {
                let (ip, source, _) = words(services.masquerade.family());
                format!("{ip},{source}={}", services.host)
            };
            // Whoever comes by, but where a network is not known yet: nothing keeps it from Services that are not for it.
            let forwarded = input
                .services
                .iter()
                .any(|s| s.load_balancers)
                .then(|| FROM_HOST.to_owned());
            let who: Vec<String> = match input.is_complete {
                true => vec![String::new()],
                false => input.services.iter().map(from).chain(forwarded).collect(),
            };
            flows.extend(
                who.into_iter()
                    .map(|who| Flow::new(2, 100, who, to_patch(input, default))),
            );
        }
    }
    flows
}

/// Sends to the host what the gateway routers would send to an uplink, such as ICMP errors and later fragments.
pub(super) fn to_host(input: &BridgeInput) -> Vec<Flow> {
    let mut flows = Vec::new();
    for network in &input.networks {
        for address in input.addresses.iter().chain(&network.masquerade) {
            let (ip, source, _) = words(Family::of(*address));
            let matches = format!("{ip},in_port={},{source}={address}", network.patch);
            flows.push(Flow::new(
                0,
                100,
                matches,
                format!("ct(table=4,zone={HOST_ZONE})"),
            ));
        }
    }
    flows
}

fn to_patch(input: &BridgeInput, network: &BridgeNetwork) -> String {
    // A rejection returns to the request's source MAC address, which must therefore not be the router's own.
    let has_load_balancers = input.services.iter().any(|s| s.load_balancers);
    let source = if has_load_balancers {
        "move:NXM_OF_ETH_DST[]->NXM_OF_ETH_SRC[],"
    } else {
        ""
    };
    let patch = output(network.patch);
    format!("{source}set_field:{}->eth_dst,{patch}", input.mac)
}

struct Maker<'a> {
    input: &'a BridgeInput,
    services: &'a ServiceInput,
}

impl Maker<'_> {
    fn words(&self) -> (&'static str, &'static str, &'static str) {
        words(self.family())
    }

    fn family(&self) -> Family {
        self.services.masquerade.family()
    }

    /// Commits a connection, with the NAT action `nat` unless that is empty, and continues in `table`.
    ///
    /// The userspace datapath drops a packet after six recirculations, and a load balancer on the gateway router can need all of
    /// them. The node-agent's own load balancers therefore get flows that do not recirculate.
    fn commit(&self, zone: u16, nat: &str, table: u8) -> String {
        let nat = if nat.is_empty() {
            String::new()
        } else {
            format!(",nat({nat})")
        };
        if self.services.load_balancers {
            format!("ct(commit,zone={zone}{nat}),resubmit(,{table})")
        } else {
            format!("ct(commit,table={table},zone={zone}{nat})")
        }
    }

    /// Gives a connection from the host its masquerade address.
    fn masquerade_host(&self) -> String {
        let host = self.services.host;
        if !self.services.load_balancers {
            return self.commit(HOST_ZONE, &format!("src={host}"), 2);
        }
        // Without a recirculation, later flows would still match the old source.
        let field = match self.family() {
            Family::V4 => "ip_src",
            Family::V6 => "ipv6_src",
        };
        format!(
            "ct(commit,zone={HOST_ZONE},nat(src={host})),set_field:{host}->{field},resubmit(,2)"
        )
    }

    /// Gives a connection that the host forwards another address, so that NetworkPolicies can distinguish the two.
    ///
    /// The source field is not set, so that a connection that already has the host's address keeps it.
    fn masquerade_forwarded(&self, flows: &mut Vec<Flow>) -> Option<String> {
        let source = self.services.masquerade.nth(Reserved::Forwarded as u128);
        let source = source.filter(|_| self.services.load_balancers)?;
        let (ip, ..) = self.words();
        let translate = self.commit(HOST_ZONE, &format!("src={source}"), 2);
        let keep = self.commit(HOST_ZONE, "", 2);
        flows.extend([
            Flow::new(FORWARDED_TABLE, 10, format!("{ip},reg4=0x1"), keep),
            Flow::new(FORWARDED_TABLE, 0, ip, translate),
        ]);
        Some(format!(
            "set_field:0x2->reg1,resubmit(,{FRONTEND_TABLE}),resubmit(,{FORWARDED_TABLE})"
        ))
    }

    /// Open vSwitch hides the ports of fragments, and a port decides whether a connection keeps its source address.
    fn reassemble_forwarded(&self, to: &str, forwarded: &str) -> Vec<Flow> {
        if self.input.exit().is_host() {
            return Vec::new();
        }
        let (ip, ..) = self.words();
        let fragment = format!("{ip},in_port=LOCAL,{to},nw_frag=yes");
        let reassemble = format!("ct(table={FORWARDED_TABLE},zone={HOST_ZONE})");
        vec![
            Flow::new(0, 501, fragment, reassemble),
            Flow::new(FORWARDED_TABLE, 20, "reg1=0", forwarded),
        ]
    }

    /// Reverses both translations. Rejections come from ovn-controller, and such packets cannot recirculate behind a patch port.
    fn reply_to_host(&self) -> String {
        if self.services.load_balancers {
            format!("ct(zone={HOST_ZONE},nat),resubmit(,3)")
        } else {
            format!("ct(table=3,zone={HOST_ZONE},nat)")
        }
    }

    /// A reply needs no entry of its own. If `ct(commit,nat)` creates one, the userspace datapath of Open vSwitch 3.5 corrupts its
    /// table when the entry expires, and the next flush crashes or hangs. Third-party load balancers keep OVN-Kubernetes' flow.
    fn commit_reply(&self) -> &'static str {
        if self.services.load_balancers {
            ""
        } else {
            "commit,"
        }
    }

    fn host(&self, flows: &mut Vec<Flow>) {
        let (ip, source, destination) = self.words();
        let ServiceInput {
            masquerade, ovn, ..
        } = self.services;
        for range in &self.services.ranges {
            let to = format!("{destination}={range}");
            let as_it_is = format!("{ip},in_port=LOCAL,{source}={masquerade},{to}");
            let commit = self.commit(HOST_ZONE, "", 2);
            flows.push(Flow::new(0, 550, as_it_is, commit));
            let forwarded = self.masquerade_forwarded(flows);
            if let Some(forwarded) = &forwarded {
                flows.extend(self.reassemble_forwarded(&to, forwarded));
            }
            if forwarded.is_some() {
                let own = self
                    .input
                    .addresses
                    .iter()
                    .chain(&self.services.other_addresses);
                flows.extend(
                    own.filter(|a| Family::of(**a) == self.family())
                        .map(|address| {
                            let matches = format!("{ip},in_port=LOCAL,{source}={address},{to}");
                            Flow::new(0, 510, matches, self.masquerade_host())
                        }),
                );
            }
            let from_host = forwarded.unwrap_or_else(|| self.masquerade_host());
            flows.push(Flow::new(
                0,
                500,
                format!("{ip},in_port=LOCAL,{to}"),
                from_host,
            ));
        }
        let back = format!("ct(table=5,zone={OVN_ZONE},nat)");
        let to_ovn = format!("{ip},in_port=LOCAL,{destination}={ovn}");
        flows.push(Flow::new(0, 500, to_ovn, back));
        let from_ovn = self.commit(OVN_ZONE, &format!("src={ovn}"), 3);
        flows.push(Flow::new(4, 0, ip, from_ovn));
        let to_ovn = format!("ct({}table=2,zone={HOST_ZONE},nat)", self.commit_reply());
        flows.push(Flow::new(5, 0, ip, to_ovn));
    }

    /// Of each gateway router's patch port.
    fn patch(&self, network: &BridgeNetwork, flows: &mut Vec<Flow>) {
        let (ip, source, destination) = self.words();
        let patch = network.patch;
        let ServiceInput {
            masquerade,
            host,
            node,
            ..
        } = self.services;
        for range in &self.services.ranges {
            let answer =
                format!("{ip},in_port={patch},{source}={range},{destination}={masquerade}");
            let back = self.reply_to_host();
            flows.push(Flow::new(0, 500, answer, back));
            // No load balancer knew it.
            let lost = format!("{ip},in_port={patch},{destination}={range}");
            flows.push(Flow::new(0, 115, lost, "drop"));
        }
        let to_host = format!("{ip},in_port={patch},{source}={node},{destination}={host}");
        let commit = self.commit(HOST_ZONE, &format!("dst={node}"), 4);
        flows.push(Flow::new(0, 500, to_host, commit));
        for address in &self.services.other_addresses {
            let to_host = format!("{ip},in_port={patch},{source}={node},{destination}={address}");
            let commit = self.commit(HOST_ZONE, "", 4);
            flows.push(Flow::new(0, 500, to_host, commit));
        }
        if self.input.exit().is_host() {
            // Who forwards is the kernel, also for what a load balancer sent here.
            let (protocols, errors): (_, &[&str]) = match self.family() {
                Family::V4 => (["tcp", "udp", "sctp"], &["icmp,icmp_type=3"]),
                Family::V6 => (
                    ["tcp6", "udp6", "sctp6"],
                    &["icmp6,icmp_type=1", "icmp6,icmp_type=2"],
                ),
            };
            // A client's ICMP errors need the same translation by the host as its connection.
            let errors = errors.iter().filter(|_| self.services.load_balancers);
            for protocol in protocols.iter().chain(errors) {
                let out = format!("{protocol},in_port={patch},{source}={node}");
                let to_kernel = format!("ct(table=4,zone={HOST_ZONE})");
                flows.push(Flow::new(0, 175, out, to_kernel));
            }
        }
    }

    fn default_network(&self, network: &BridgeNetwork, flows: &mut Vec<Flow>) {
        let (ip, source, destination) = self.words();
        if self.services.load_balancers && !self.input.exit().is_host() {
            // Replies to the clients whose addresses were kept.
            flows.extend(self.services.ranges.iter().map(|range| {
                let reply = format!("{ip},in_port={},{source}={range}", network.patch);
                Flow::new(0, 480, reply, self.reply_to_host())
            }));
        }
        for address in &self.services.allowed {
            let to = format!("{ip},{destination}={address}");
            flows.push(Flow::new(2, 300, to, to_patch(self.input, network)));
            let patch = network.patch;
            let answer = format!("{ip},in_port={patch},{source}={address}");
            let back = self.reply_to_host();
            flows.push(Flow::new(0, 490, answer, back));
        }
    }

    fn network_of_users(&self, network: &BridgeNetwork, flows: &mut Vec<Flow>) {
        let (ip, source, destination) = self.words();
        let family = self.family();
        let subnets = || network.advertised.iter().filter(|s| s.family() == family);
        let no_others =
            |who: &dyn std::fmt::Display| Flow::new(2, 200, format!("{ip},{source}={who}"), "drop");
        let addresses = network
            .management
            .iter()
            .filter(|a| Family::of(**a) == family);
        flows.extend(addresses.map(|address| no_others(address)));
        for subnet in subnets() {
            flows.push(no_others(subnet));
            for range in &self.services.ranges {
                let own = format!("{ip},in_port=LOCAL,{source}={subnet},{destination}={range}");
                let commit = self.commit(HOST_ZONE, "", 2);
                flows.push(Flow::new(0, 550, own, commit));
            }
        }
        let packet_mark = kernel::mark(network.network_id);
        let marked = format!("pkt_mark={packet_mark:#x},{ip}");
        // A Geneve packet inherits the mark, which would route it through the network's VRF.
        let unmark = if self.services.load_balancers {
            "set_field:0->pkt_mark,"
        } else {
            ""
        };
        flows.push(Flow::new(
            2,
            250,
            marked,
            format!("{unmark}{}", to_patch(self.input, network)),
        ));
        if self.input.exit().is_host() && network.no_overlay {
            self.by_kernel(network, flows);
        }
    }

    /// Pods on other nodes, which a load balancer of the network chose: the kernel knows the way, and brings the answer back.
    fn by_kernel(&self, network: &BridgeNetwork, flows: &mut Vec<Flow>) {
        let (ip, _, destination) = self.words();
        let family = self.family();
        let mut routers = network.masquerade.iter();
        let Some(router) = routers.find(|address| Family::of(**address) == family) else {
            return;
        };
        let (patch, mark) = (network.patch, mark(network.network_id));
        let back = format!("ct(table=5,zone={OVN_ZONE},nat)");
        let to_router = format!("{ip},in_port=LOCAL,{destination}={router}");
        flows.push(Flow::new(0, 500, to_router, back));
        for subnet in network.advertised.iter().filter(|s| s.family() == family) {
            let out = format!("{ip},in_port={patch},{destination}={subnet}");
            let from_router = format!(
                "ct(commit,table=3,zone={OVN_ZONE},nat(src={router}),exec(set_field:{mark:#x}->ct_mark))"
            );
            flows.push(Flow::new(4, 100, out, from_router));
        }
        let answer = format!("ct_mark={mark:#x},{ip}");
        let to_router = format!(
            "ct({}zone={HOST_ZONE},nat),{}",
            self.commit_reply(),
            to_patch(self.input, network)
        );
        flows.push(Flow::new(5, 100, answer, to_router));
    }
}
