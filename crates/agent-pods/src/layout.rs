//! Decides which networks a pod gets, and describes its interfaces for the plugin and for the annotation.

use std::net::IpAddr;

use cni_protocol::{Address, Code, Failure, Interface, Route};
use ipnet::IpNet;
use model::NetworkName;
use model::address::{Family, Prefix};
use model::user_network::tenant;
use pod_network::{Networks, NodeNetwork};
use serde_json::{Map, Value, json};

use crate::port::{Port, Role};

/// The label of a namespace whose pods must have a primary user-defined network.
pub(crate) const PRIMARY_LABEL: &str = "k8s.ovn.org/primary-user-defined-network";
/// The name of a pod's interface on its user-defined network.
const USER_DEFINED_INTERFACE: &str = "ovn-udn1";
/// The offset, in the masquerade subnet, of the address from which a pod sees its own connections to a Service.
const HAIRPIN: u128 = 5;

/// The networks of a namespace's pods, the default network first.
pub(crate) fn roles(
    networks: &Networks,
    namespace: &str,
    is_labelled: bool,
) -> Result<Vec<(NetworkName, Role)>, Failure> {
    let (default, primary) = (
        NetworkName::default_network(),
        networks.primary_of(namespace),
    );
    if !primary.is_default() {
        // Otherwise, permission to create a NetworkAttachmentDefinition would be enough to join any network.
        if !is_labelled {
            return Err(Failure::try_again(format!(
                "namespace {namespace} has an attachment to the primary network {primary}, but not the label {PRIMARY_LABEL}"
            )));
        }
        built(networks, &primary)?;
        let locked = (default, Role::InfrastructureLocked);
        return Ok(vec![locked, (primary, Role::Primary)]);
    }
    if is_labelled {
        return Err(Failure::try_again(format!(
            "namespace {namespace} has the label {PRIMARY_LABEL}, but no primary user-defined network yet; see `kubectl describe userdefinednetworks,net-attach-def -n {namespace}`"
        )));
    }
    Ok(vec![(default, Role::Primary)])
}

/// A network that this node has built.
pub(crate) fn built<'a>(
    networks: &'a Networks,
    name: &NetworkName,
) -> Result<&'a NodeNetwork, Failure> {
    networks.built.get(name).ok_or_else(|| {
        let node = &networks.node;
        Failure::try_again(format!(
            "the node-agent is not ready: network {name} is not built on node {node}; see `kubectl describe noderoutes {node}`"
        ))
    })
}

/// The addresses of a port that belong to no other network. User-defined networks may overlap.
pub(crate) fn unambiguous(networks: &Networks, port: &Port) -> Vec<IpAddr> {
    // A tenant must not be able to flush the connections to an external host.
    let network = networks.built.get(&port.network);
    if network.map_or_else(
        || tenant::is_namespaced(&port.network),
        |built| tenant::is_private(&built.network),
    ) {
        return Vec::new();
    }
    let is_shared = |ip: IpAddr| {
        let others = networks
            .built
            .iter()
            .filter(|(name, _)| **name != port.network);
        let mut prefixes = others.flat_map(|(_, other)| other.network.prefixes());
        prefixes.any(|prefix| prefix.contains_ip(ip))
    };
    port.ips().filter(|ip| !is_shared(*ip)).collect()
}

/// The interface of a port.
pub(crate) fn interface(networks: &Networks, port: &Port) -> Result<Interface, Failure> {
    let network = built(networks, &port.network)?;
    let (mut addresses, mut routes) = (Vec::new(), Vec::new());
    for own in &port.addresses {
        let gateway = network.gateways.iter().find(|g| g.subnet() == own.subnet());
        let gateway = gateway.map(|gateway| gateway.ip).ok_or_else(|| {
            let message = format!("the pod's address {own} is no longer in this node's subnet");
            Failure::new(Code::DAMAGED, message)
        })?;
        let address = net(own.ip, own.len);
        addresses.push(Address { address, gateway });
        let all = destinations(networks, network, port.role, Family::of(gateway));
        routes.extend(all.map(|prefix| Route {
            dst: net(prefix.network(), prefix.bits()),
            gw: gateway,
        }));
    }
    let name = if port.network.is_default() {
        &port.sandbox.ifname
    } else {
        USER_DEFINED_INTERFACE
    };
    Ok(Interface {
        name: name.to_owned(),
        device: port.device(),
        mac: port.mac().0,
        mtu: network.mtu,
        addresses,
        routes,
    })
}

/// What a pod reaches through an interface, in the order of OVN-Kubernetes' annotation.
fn destinations(
    networks: &Networks,
    network: &NodeNetwork,
    role: Role,
    family: Family,
) -> impl Iterator<Item = Prefix> {
    let mut all: Vec<Prefix> = network.network.prefixes().collect();
    if network.network.layer2.is_some() {
        // The whole subnet is on the link.
        all.clear();
    }
    if role == Role::Primary {
        all.extend(&networks.service_cidrs);
        if network.network.name.is_default() {
            let subnets = networks.masquerade_subnets.iter();
            all.extend(subnets.filter_map(|s| s.nth(HAIRPIN)).map(Prefix::host));
        }
    }
    all.extend(network.join.iter().map(|address| address.subnet()));
    if role == Role::Primary {
        all.push(Prefix::all(family));
    }
    all.into_iter().filter(move |p| p.family() == family)
}

fn net(ip: IpAddr, length: u8) -> IpNet {
    IpNet::new(ip, length).unwrap_or_else(|_| ip.into())
}

/// The value of `k8s.ovn.org/pod-networks`.
pub(crate) fn annotation(ports: &[Port], interfaces: &[Interface]) -> String {
    let entries = ports.iter().zip(interfaces);
    let entries = entries.map(|(port, interface)| (port.attachment(), entry(port, interface)));
    Value::Object(entries.collect()).to_string()
}

fn entry(port: &Port, interface: &Interface) -> Value {
    let ips: Vec<IpNet> = interface.addresses.iter().map(|a| a.address).collect();
    let (defaults, routes): (Vec<&Route>, Vec<&Route>) =
        (interface.routes.iter()).partition(|route| route.dst.prefix_len() == 0);
    let gateways: Vec<IpAddr> = defaults.iter().map(|route| route.gw).collect();
    let routes = routes
        .iter()
        .map(|r| json!({"dest": r.dst, "nextHop": r.gw}));
    let mut entry = Map::new();
    let mut set = |key: &str, value: Value| entry.insert(key.to_owned(), value);
    set("ip_addresses", json!(ips));
    set("mac_address", port.mac().to_string().into());
    set("routes", routes.collect());
    set("role", port.role.as_str().into());
    if let Some(key) = port.tunnel_key {
        set("tunnel_id", key.into());
    }
    if !gateways.is_empty() {
        set("gateway_ips", json!(gateways));
    }
    // Older readers know only these two fields, which exist only for single-stack pods.
    if let [ip] = ips.as_slice() {
        set("ip_address", json!(ip));
    }
    if let [gateway] = gateways.as_slice() {
        set("gateway_ip", json!(gateway));
    }
    entry.into()
}

#[cfg(test)]
mod tests;
