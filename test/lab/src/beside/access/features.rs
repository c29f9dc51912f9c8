//! Services, a NetworkPolicy and an EgressIP of the default network's pod on the first node.
//!
//! In: the pods of three nodes. Out: objects, of which OVN-Kubernetes makes rows and flows; beside its imitation those rows and flows,
//! written here; and what paths must show then.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, Result};
use ipnet::IpNet;
use serde_json::{Value, json};

use super::Form;
use super::paths::{End, Ends, LOCAL_PORT, Path};
use crate::apiserver::{kubectl, set_objects};
use crate::beside::player;
use crate::family::Family;
use crate::look::{members, rows};
use crate::node::link::batch;
use crate::node::ovs::{gateway_ports, nbctl};
use crate::state::Lab;
use crate::{echo, pods, services};

/// Of each Service `externalTrafficPolicy`, the number of its address, its node port and its pod's port.
const SERVICES: [(&str, u32, u16, u16); 2] = [
    ("Cluster", 100, CLUSTER_NODE_PORT, echo::PORT),
    ("Local", 101, LOCAL_NODE_PORT, LOCAL_PORT),
];
pub(super) const CLUSTER_NODE_PORT: u16 = 30_100;
pub(super) const LOCAL_NODE_PORT: u16 = 30_101;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Feature {
    /// Two of type NodePort, one of each `externalTrafficPolicy`.
    Services,
    /// It lets in the pod of the second node, and at another port the outside host.
    NetworkPolicy,
    /// Of the lab's first family, held by the pod's node.
    EgressIp,
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Services => "ClusterIP and NodePort",
            Self::NetworkPolicy => "NetworkPolicy",
            Self::EgressIp => "EgressIP",
        })
    }
}

pub(super) fn egress_ip(lab: &Lab) -> IpAddr {
    lab.values.address(201)
}

fn three(ends: &[End]) -> Result<&[End; 3]> {
    ends.first_chunk().context("check-access needs three nodes")
}

impl Feature {
    pub(super) const ALL: [Self; 3] = [Self::Services, Self::NetworkPolicy, Self::EgressIp];

    /// Makes it, or takes it away.
    pub(super) fn set(self, lab: &Lab, ends: &Ends, exists: bool) -> Result<()> {
        let [near, far, _] = three(ends.first().context("no family")?)?;
        let is_real = lab.ovn_kubernetes.is_some();
        if is_real {
            for words in [
                format!("label --overwrite pod pod-{} role=server", near.node),
                format!("label --overwrite pod pod-{} role=client", far.node),
                format!(
                    "label --overwrite node {} k8s.ovn.org/egress-assignable=",
                    near.node
                ),
            ] {
                kubectl(lab).words(&words).run()?;
            }
        }
        match self {
            Self::Services if is_real => {
                set_objects(lab, &service_objects(lab, ends, "default")?, exists)
            }
            Self::Services => ends
                .iter()
                .try_for_each(|ends| service_rows(lab, ends, exists)),
            Self::NetworkPolicy if is_real => set_objects(lab, &[policy_object(lab, &[])], exists),
            Self::NetworkPolicy => ends
                .iter()
                .try_for_each(|ends| policy_rows(lab, ends, exists)),
            Self::EgressIp if is_real => set_objects(lab, &[egress_object(lab, None)], exists),
            Self::EgressIp => {
                set_objects(lab, &[egress_object(lab, Some(&near.node))], exists)?;
                egress_rows(lab, near, exists)
            }
        }
    }

    /// What is seen while it exists.
    pub(super) fn paths(self, lab: &Lab, ends: &Ends, form: Form) -> Result<Vec<Path>> {
        let mut paths = Vec::new();
        let from_outside = lab.namespace("outside");
        for ends in ends {
            let [near, far, third] = three(ends)?;
            let (pod, family) = (near.own.address, near.own.family());
            let outside = lab.values.outside_address(family)?;
            let node_port = |end: &End, port, source: IpNet| Path {
                from: from_outside.clone(),
                to: SocketAddr::new(end.node_address, port),
                source: Some(source),
            };
            // OVN-Kubernetes marks answers of a pod with an EgressIP, and tunnels of Open vSwitch's own datapath lose marked packets.
            let is_marked = self == Self::EgressIp && lab.ovn_kubernetes.is_some();
            if !is_marked || lab.outward.by_kernel() || matches!(form, Form::NoOverlay { .. }) {
                paths.push(Path::new(&far.pod, pod, Some(far.own.address)));
            }
            match self {
                Self::Services => {
                    let mut joins = lab.values.default_network()?.joins.iter();
                    let join = joins.find(|join| Family::of(join.addr()) == family);
                    let join = *join.context("no join subnet")?;
                    let cluster_ip = services::address(lab, 100, family)?;
                    paths.push(Path::new(&far.pod, cluster_ip, Some(far.own.address)));
                    paths.extend([near, far].map(|end| node_port(end, CLUSTER_NODE_PORT, join)));
                    // In local gateway mode it goes by the host's packet filter, of which the imitation has nothing.
                    if lab.ovn_kubernetes.is_some() || !lab.outward.is_local() {
                        paths.push(node_port(near, LOCAL_NODE_PORT, outside.into()));
                    }
                }
                Self::NetworkPolicy => {
                    let node = Some(near.own.management());
                    paths.extend([
                        Path::new(&near.host, pod, node),
                        Path::new(&third.pod, pod, None),
                        Path::new(&far.host, pod, None),
                        Path::new(&from_outside, pod, node.filter(|_| form == Form::Tunnels)),
                    ]);
                    let mut allowed = Path::new(&from_outside, pod, Some(outside));
                    allowed.to.set_port(LOCAL_PORT);
                    paths.extend(form.is_advertised().then_some(allowed));
                }
                Self::EgressIp => {
                    paths.push(Path::new(&near.pod, far.own.address, Some(pod)));
                    if Family::of(egress_ip(lab)) == family {
                        paths.push(Path::new(&near.pod, outside, Some(egress_ip(lab))));
                    }
                }
            }
        }
        Ok(paths)
    }
}

/// The Services with their EndpointSlices, which OVN-Kubernetes copies for a network of users; `namespace` is the pod's.
pub(super) fn service_objects(lab: &Lab, ends: &Ends, namespace: &str) -> Result<Vec<Value>> {
    let mut objects = Vec::new();
    for (policy, number, node_port, port) in SERVICES {
        let name = policy.to_lowercase();
        let (mut addresses, mut families) = (Vec::new(), Vec::new());
        for near in ends.iter().filter_map(|ends| ends.first()) {
            let afi = near.own.family().afi();
            let kind = afi.replace("ip", "IP");
            objects.push(json!({
                "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": kind,
                "metadata": {"name": format!("{name}-{afi}"), "labels": {"kubernetes.io/service-name": name,
                    "endpointslice.kubernetes.io/managed-by": "endpointslice-controller.k8s.io"}},
                "endpoints": [{"addresses": [near.own.address], "nodeName": near.node, "conditions": {"ready": true},
                    "targetRef": {"kind": "Pod", "namespace": namespace, "name": format!("pod-{}", near.node)}}],
                "ports": [{"name": "tcp", "port": port}],
            }));
            addresses.push(services::address(lab, number, near.own.family())?);
            families.push(kind);
        }
        objects.push(json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"type": "NodePort", "externalTrafficPolicy": policy, "clusterIP": addresses.first(), "clusterIPs": addresses,
                "ipFamilies": families, "ipFamilyPolicy": "PreferDualStack",
                "ports": [{"name": "tcp", "port": port, "nodePort": node_port}]},
        }));
    }
    Ok(objects)
}

/// Load balancers of switches and gateway routers, and flows of the bridge that lead node ports to these.
fn service_rows(lab: &Lab, ends: &[End], exist: bool) -> Result<()> {
    let [near, far, _] = three(ends)?;
    let family = near.own.family();
    let tcp = if family == Family::V4 { "tcp" } else { "tcp6" };
    for end in [near, far] {
        let node = &end.node;
        for (policy, number, node_port, port) in SERVICES {
            let name = format!("{policy}-{}", family.afi());
            let backend = SocketAddr::new(near.own.address, port);
            let cluster_ip = SocketAddr::new(services::address(lab, number, family)?, port);
            let at_node = SocketAddr::new(end.node_address, node_port);
            let words = if exist {
                format!(
                    "lb-add {name} {cluster_ip} {backend} tcp -- lb-add {name} {at_node} {backend} tcp \
                     -- set load_balancer {name} options:skip_snat={} -- ls-lb-add {node} {name} -- lr-lb-add GR_{node} {name}",
                    policy == "Local"
                )
            } else {
                format!("lb-del {name}")
            };
            nbctl(lab, node).words(&words).run()?;
            let matches = ["dst", "src"].map(|end| format!("{tcp},tp_{end}={node_port}"));
            by_gateway_router(lab, node, &matches, exist)?;
        }
    }
    Ok(())
}

/// Has the bridge hand what matches the first from the wire to the gateway router, and the second the other way.
fn by_gateway_router(
    lab: &Lab,
    node: &str,
    [comes, leaves]: &[String; 2],
    exist: bool,
) -> Result<()> {
    let (uplink, patch) = gateway_ports(lab, node)?;
    let flows = format!(
        "\npriority=110,in_port={uplink},{comes} actions=output:{patch}\npriority=110,in_port={patch},{leaves} actions=output:{uplink}\n"
    );
    player::keep_flows(lab, node, &flows, exist)
}

/// It lets in the client's pod at these ports (none: at every port), and the outside host at `LOCAL_PORT`.
pub(super) fn policy_object(lab: &Lab, ports: &[u16]) -> Value {
    let ports: Vec<Value> = ports.iter().map(|port| json!({"port": port})).collect();
    let outside = lab.values.outside_addresses().into_iter();
    let blocks: Vec<Value> = outside
        .map(|ip| json!({"ipBlock": {"cidr": IpNet::from(ip)}}))
        .collect();
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "clients"},
        "spec": {"podSelector": {"matchLabels": {"role": "server"}},
            "ingress": [{"from": [{"podSelector": {"matchLabels": {"role": "client"}}}], "ports": ports},
                {"from": blocks, "ports": [{"port": LOCAL_PORT}]}]},
    })
}

/// The family's name in OVN's matches.
fn protocol(end: &End) -> String {
    end.own.family().afi().replace('v', "")
}

/// A port group that denies, and allows the clients and the node's management port.
fn policy_rows(lab: &Lab, ends: &[End], exist: bool) -> Result<()> {
    let [near, far, _] = three(ends)?;
    let outside = lab.values.outside_address(near.own.family())?;
    let (ip, port) = (protocol(near), pods::port_name(&near.node));
    let (group, client, node) = (
        format!("clients_{ip}"),
        far.own.address,
        near.own.management(),
    );
    let words = if exist {
        format!(
            "pg-add {group} {port} -- acl-add {group} to-lport 1000 outport==@{group}&&{ip} drop \
             -- acl-add {group} to-lport 1001 outport==@{group}&&{ip}.src=={{{client},{node}}} allow-related \
             -- acl-add {group} to-lport 1001 outport==@{group}&&{ip}.src=={outside}&&tcp.dst=={LOCAL_PORT} allow-related"
        )
    } else {
        format!("pg-del {group}")
    };
    nbctl(lab, &near.node).words(&words).run().map(drop)
}

/// `holder`: the node that it is assigned to, where nobody else does that.
fn egress_object(lab: &Lab, holder: Option<&str>) -> Value {
    let address = egress_ip(lab);
    let items = holder.map(|node| json!({"egressIP": address, "node": node}));
    json!({
        "apiVersion": "k8s.ovn.org/v1", "kind": "EgressIP", "metadata": {"name": "server"},
        "spec": {"egressIPs": [address], "podSelector": {"matchLabels": {"role": "server"}},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}}},
        "status": {"items": items.as_slice()},
    })
}

/// Policies that lead what leaves the cluster to the gateway router, its NAT row, and flows and address of the bridge.
fn egress_rows(lab: &Lab, near: &End, exist: bool) -> Result<()> {
    let (node, ip, pod, address) = (&near.node, protocol(near), near.own.address, egress_ip(lab));
    let pods = lab.values.default_network()?.ranges.first();
    let pods = pods.context("no cluster subnet")?.subnet;
    let ports = rows(
        lab,
        node,
        "logical_router_port",
        &[&format!("name=rtoj-GR_{node}")],
    )?;
    let joins = ports.iter().flat_map(|port| members(port, "networks"));
    let mut joins = joins.filter_map(|text| text.parse::<IpNet>().ok());
    let join = joins.find(|join| Family::of(join.addr()) == near.own.family());
    let join = join
        .context("the gateway router has no join address")?
        .addr();
    let within = format!("ovn_cluster_router 102 {ip}.src=={pod}&&{ip}.dst=={pods}");
    let leaves = format!("ovn_cluster_router 100 {ip}.src=={pod}");
    let (words, verb) = if exist {
        (
            format!(
                "lr-policy-add {within} allow -- lr-policy-add {leaves} reroute {join} -- lr-nat-add GR_{node} snat {address} {pod}"
            ),
            "add",
        )
    } else {
        (
            format!(
                "lr-policy-del {within} -- lr-policy-del {leaves} -- lr-nat-del GR_{node} snat {pod}"
            ),
            "del",
        )
    };
    nbctl(lab, node).words(&words).run()?;
    let of = if address.is_ipv4() {
        "tcp,nw"
    } else {
        "tcp6,ipv6"
    };
    let matches = ["dst", "src"].map(|end| format!("{of}_{end}={address}"));
    by_gateway_router(lab, node, &matches, exist)?;
    batch(&near.host, &format!("address {verb} {address} dev br-ex"))
}
