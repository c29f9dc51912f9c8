//! TCP connections, and the source address that the server of each must see.
//!
//! In: a network's pods and how it is run. Out: paths to and from the pod of the first node, in each family.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Mutex, PoisonError};

use anyhow::{Result, bail};
use ipnet::IpNet;

use super::Form;
use crate::echo;
use crate::netns::inside;
use crate::networks::Members;
use crate::run::wall;
use crate::state::{Lab, PodAddress};

/// Where pods serve the Service with `externalTrafficPolicy: Local`.
pub(super) const LOCAL_PORT: u16 = 7009;

/// Where pods take datagrams without answering, and those that arrived: a connection fails also where only its answers are lost.
const ONE_WAY_PORT: u16 = 7010;
static ARRIVED: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// One after the other, above all ephemeral ranges. The kernel may choose the same one twice within seconds, at which the connection tracking of
/// Open vSwitch 3.1's userspace datapath ends with a failed assertion.
fn source_port() -> u16 {
    static COUNT: AtomicU16 = AtomicU16::new(0);
    61_000 + COUNT.fetch_add(1, Ordering::Relaxed) % 4096
}

/// A pod and its node, in one family.
pub(super) struct End {
    pub(super) node: String,
    /// Network namespaces of the pod and of the host.
    pub(super) pod: String,
    pub(super) host: String,
    pub(super) own: PodAddress,
    pub(super) node_address: IpAddr,
}

/// By family, the ends of all nodes.
pub(super) type Ends = Vec<Vec<End>>;

impl End {
    pub(super) fn all(lab: &Lab, network: &Members) -> Result<Ends> {
        let mut all = Ends::new();
        for family in lab.values.families() {
            let mut ends = Vec::new();
            for (node, pod, namespace) in &network.pods {
                let node_address = lab.values.address_of(node.index, family)?;
                ends.extend(pod.in_family(family).map(|own| Self {
                    node: node.name.clone(),
                    pod: namespace.clone(),
                    host: lab.namespace(&node.name),
                    own: *own,
                    node_address,
                }));
            }
            all.push(ends);
        }
        Ok(all)
    }
}

/// Addresses of all their pods.
pub(super) fn pods(ends: &Ends) -> Vec<IpAddr> {
    ends.iter().flatten().map(|end| end.own.address).collect()
}

/// One connection.
#[derive(Clone)]
pub(super) struct Path {
    /// Network namespace of the client.
    pub(super) from: String,
    pub(super) to: SocketAddr,
    /// Where the source address must lie; `None`: there must be no connection.
    pub(super) source: Option<IpNet>,
}

impl Path {
    pub(super) fn new(from: &str, to: IpAddr, source: Option<IpAddr>) -> Self {
        Self {
            from: from.to_owned(),
            to: SocketAddr::new(to, echo::PORT),
            source: source.map(IpNet::from),
        }
    }

    pub(super) fn is_refused(&self) -> bool {
        self.source.is_none()
    }

    /// Tries it.
    pub(super) fn complaint(&self) -> Option<String> {
        let datagram = format!("{} {} {:?}", self.from, self.to, wall()).into_bytes();
        let port = source_port();
        if self.is_refused() {
            let any = echo::any(self.to.ip(), port);
            let to = (self.to.ip(), ONE_WAY_PORT);
            // A host without a route cannot even send it.
            drop(inside(&self.from, || {
                Ok(UdpSocket::bind(any)?.send_to(&datagram, to)?)
            }));
        }
        let seen = echo::tcp_from(&self.from, port, self.to);
        let has_arrived = ARRIVED
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .contains(&datagram);
        let (seen, wanted) = match (seen, self.source) {
            (Ok(seen), Some(wanted)) if wanted.contains(&seen.ip()) => return None,
            (Err(_), None) if has_arrived => ("a datagram arrived".to_owned(), None),
            (Err(_), None) => return None,
            (Ok(seen), wanted) => (format!("seen as {}", seen.ip()), wanted),
            (Err(error), wanted) => (format!("{error:#}"), wanted),
        };
        let wanted = wanted.map_or_else(|| "no connection".to_owned(), |from| from.to_string());
        Some(format!(
            "{} -> {}: {seen}; expected: {wanted}",
            self.from, self.to
        ))
    }
}

/// Starts servers in all pods, on all nodes, on the API server's host and on the outside host.
pub(super) fn serve(lab: &Lab, all: &[Members]) -> Result<()> {
    for (_, pod, namespace) in all.iter().flat_map(|network| &network.pods) {
        for own in &pod.addresses {
            echo::serve(namespace, own.address)?;
            echo::serve_at(namespace, SocketAddr::new(own.address, LOCAL_PORT))?;
            let socket = inside(namespace, || {
                Ok(UdpSocket::bind((own.address, ONE_WAY_PORT))?)
            })?;
            std::thread::spawn(move || {
                let mut buffer = [0; 256];
                while let Ok(length) = socket.recv(&mut buffer) {
                    let datagram = buffer.get(..length).unwrap_or_default().to_vec();
                    ARRIVED
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .push(datagram);
                }
            });
        }
    }
    for node in &lab.nodes {
        for address in lab.addresses(node) {
            echo::serve(&lab.namespace(&node.name), address)?;
        }
    }
    echo::serve(&lab.namespace("underlay"), lab.values.api_address())?;
    let mut outside = lab.values.outside_addresses().into_iter();
    outside.try_for_each(|address| echo::serve(&lab.namespace("outside"), address))
}

/// Without any Service, policy or EgressIP. Hosts reach pods of the default network alone.
pub(super) fn plain(lab: &Lab, ends: &Ends, form: Form, is_default: bool) -> Result<Vec<Path>> {
    let mut paths = Vec::new();
    for ends in ends {
        let [near, far, ..] = ends.as_slice() else {
            bail!("check-access needs pods on two nodes, in each network and family");
        };
        let (pod, outside) = (
            near.own.address,
            lab.values.outside_address(near.own.family())?,
        );
        let of_host = |end: &End| is_default.then(|| end.own.management());
        let comes_as = |client| match form {
            // OVN-Kubernetes lets in whoever has a route, as if it were the node.
            Form::Tunnels => of_host(near),
            Form::NoOverlay { .. } => None,
            Form::Advertised { .. } => Some(client),
        };
        paths.extend([
            Path::new(&lab.namespace("outside"), pod, comes_as(outside)),
            Path::new(&far.pod, pod, Some(far.own.address)),
            Path::new(&near.pod, far.own.address, Some(pod)),
            Path::new(&near.pod, far.node_address, Some(near.node_address)),
        ]);
        let api = lab.values.api_address();
        if api.is_ipv4() == pod.is_ipv4() {
            paths.extend([
                Path::new(&lab.namespace("underlay"), pod, comes_as(api)),
                Path::new(&near.pod, api, Some(near.node_address)),
            ]);
        }
        for end in [near, far] {
            let leaves_as = if form.outbound_snat() {
                end.node_address
            } else {
                end.own.address
            };
            paths.push(Path::new(&end.pod, outside, Some(leaves_as)));
            paths.push(Path::new(&end.host, pod, of_host(end)));
        }
    }
    Ok(paths)
}

/// From all pods of another network.
pub(super) fn isolated(other: &Members, ends: &Ends) -> Vec<Path> {
    let servers = ends.iter().filter_map(|ends| ends.first());
    let to = |end: &End| {
        let pod = end.own.address;
        other
            .pods
            .iter()
            .map(move |(_, _, from)| Path::new(from, pod, None))
    };
    servers.flat_map(to).collect()
}
