//! Long-lived TCP connections that cross one node's links.
//!
//! In: two nodes with pods. Out: for each connection, its longest pause and whether it broke.

use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::apiserver::kubectl;
use crate::family::Family;
use crate::netns::inside;
use crate::run::{now, until};
use crate::services;
use crate::state::{Lab, Node};

/// The port of the servers and the Service, which is also its node port.
pub(super) const PORT: u16 = 30_709;
const SERVICE: u32 = 25;
const PER_KIND: usize = 12;
const PACE: Duration = Duration::from_millis(100);
/// A connection that is silent for this long is broken.
const TIMEOUT: Duration = Duration::from_secs(60);

/// What one connection has seen.
pub(super) struct Progress {
    /// When the last answered message was sent.
    pub(super) answered: Instant,
    /// The longest wait for an answer.
    pub(super) pause: Duration,
    pub(super) error: Option<String>,
}

/// A connection, which ends with this process.
pub(super) struct Stream {
    pub(super) name: String,
    progress: Arc<Mutex<Progress>>,
}

fn lock(progress: &Mutex<Progress>) -> MutexGuard<'_, Progress> {
    progress.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Stream {
    pub(super) fn progress(&self) -> MutexGuard<'_, Progress> {
        lock(&self.progress)
    }

    fn start(kind: &str, namespace: &str, to: IpAddr) -> Result<Self> {
        let name = format!("{kind} to {to}");
        let connect = || {
            Ok(TcpStream::connect_timeout(
                &(to, PORT).into(),
                Duration::from_secs(3),
            )?)
        };
        // The nodes may not have the Service yet.
        let socket = until(TIMEOUT, PACE, || inside(namespace, connect).ok());
        let socket = socket.with_context(|| format!("cannot connect: {name}"))?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        let progress = Arc::new(Mutex::new(Progress {
            answered: now(),
            pause: Duration::ZERO,
            error: None,
        }));
        let shared = Arc::clone(&progress);
        std::thread::spawn(move || {
            let error = exchange(socket, &shared).err();
            lock(&shared).error = error.map(|error| error.to_string());
        });
        Ok(Self { name, progress })
    }
}

fn exchange(mut socket: TcpStream, progress: &Mutex<Progress>) -> std::io::Result<()> {
    let mut message = [0; 512];
    loop {
        std::thread::sleep(PACE);
        let sent = now();
        socket.write_all(&message)?;
        socket.read_exact(&mut message)?;
        let mut progress = lock(progress);
        progress.answered = sent;
        progress.pause = progress.pause.max(sent.elapsed());
    }
}

fn serve(namespace: &str, address: IpAddr) -> Result<()> {
    let listener = inside(namespace, || {
        Ok(TcpListener::bind(SocketAddr::new(address, PORT))?)
    })?;
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            std::thread::spawn(move || std::io::copy(&mut &socket, &mut &socket));
        }
    });
    Ok(())
}

/// Starts the connections of all four kinds, divided among the families. `peer` has the Service's only endpoint.
pub(super) fn start(lab: &Lab, node: &Node, peer: &Node) -> Result<Vec<Stream>> {
    let server = lab
        .pod(&peer.name)
        .with_context(|| format!("{} has no pod", peer.name))?;
    let addresses: Vec<IpAddr> = server.addresses.iter().map(|own| own.address).collect();
    create_service(lab, peer, &addresses)?;
    let (pod, outside) = (lab.pod_namespace(&node.name), lab.namespace("outside"));
    let mut streams = Vec::new();
    for address in &addresses {
        let family = Family::of(*address);
        let external = lab.values.outside_address(family)?;
        serve(&lab.pod_namespace(&peer.name), *address)?;
        serve(&outside, external)?;
        for (kind, from, to) in [
            ("pod", &pod, *address),
            ("service", &pod, services::address(lab, SERVICE, family)?),
            ("outbound", &pod, external),
            (
                "inbound",
                &outside,
                lab.values.address_of(node.index, family)?,
            ),
        ] {
            for _ in 0..PER_KIND / addresses.len() {
                streams.push(Stream::start(kind, from, to)?);
            }
        }
    }
    Ok(streams)
}

fn create_service(lab: &Lab, node: &Node, endpoints: &[IpAddr]) -> Result<()> {
    let cluster_ips = endpoints
        .iter()
        .map(|ip| services::address(lab, SERVICE, Family::of(*ip)));
    let cluster_ips = cluster_ips.collect::<Result<Vec<_>>>()?;
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "streams"},
        "spec": {"type": "NodePort", "ipFamilyPolicy": "PreferDualStack", "clusterIP": cluster_ips.first(),
            "clusterIPs": cluster_ips, "ports": [{"name": "tcp", "port": PORT, "nodePort": PORT}]},
    });
    let slices = endpoints.iter().map(|ip| {
        let afi = Family::of(*ip).afi();
        json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": afi.replace("ip", "IP"),
            "metadata": {"name": format!("streams-{afi}"), "labels": {"kubernetes.io/service-name": "streams"}},
            "endpoints": [{"addresses": [ip], "nodeName": node.name}], "ports": [{"name": "tcp", "port": PORT}],
        })
    });
    let items: Vec<Value> = slices.chain([service]).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    let apply = kubectl(lab).words("apply --server-side --validate=false -f -");
    apply.input(list.to_string()).run().map(drop)
}
