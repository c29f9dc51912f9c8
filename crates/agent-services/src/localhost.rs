//! Relays TCP connections for node ports from 127.0.0.1 to the node's own address.
//!
//! kube-proxy uses `route_localnet` for this, which also lets the node's neighbors reach its loopback addresses.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use model::ObjectKey;
use plan_services::{Exposure, Protocol};
use telemetry::WarnOnce;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

const RETRY: Duration = Duration::from_secs(5);
/// For all ports together. Further clients wait.
const MAX_CONNECTIONS: usize = 1024;

/// One of the node's frontends for each TCP node port, preferably with an IPv4 address.
pub(crate) fn targets(node_ports: &[u16], exposures: &[Exposure]) -> Vec<SocketAddr> {
    let own = exposures
        .iter()
        .filter(|one| one.is_node_address && one.frontend.protocol == Protocol::Tcp);
    let target = |port: &u16| {
        own.clone()
            .map(|one| one.frontend.address())
            .filter(|address| address.port() == *port)
            .min()
    };
    node_ports.iter().filter_map(target).collect()
}

pub(crate) struct Relays {
    /// Dropping a task closes its listener, but not the open connections.
    listeners: BTreeMap<ObjectKey, BTreeMap<SocketAddr, JoinSet<()>>>,
    connections: Arc<Semaphore>,
}

impl Default for Relays {
    fn default() -> Self {
        Self {
            listeners: BTreeMap::new(),
            connections: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        }
    }
}

impl Relays {
    pub(crate) fn services(&self) -> impl Iterator<Item = ObjectKey> {
        self.listeners.keys().cloned()
    }

    pub(crate) fn update(&mut self, key: &ObjectKey, targets: &[SocketAddr]) {
        let mut own = self.listeners.remove(key).unwrap_or_default();
        own.retain(|target, _| targets.contains(target));
        for target in targets {
            own.entry(*target).or_insert_with(|| {
                let mut task = JoinSet::new();
                task.spawn(serve(*target, Arc::clone(&self.connections)));
                task
            });
        }
        if !own.is_empty() {
            self.listeners.insert(key.clone(), own);
        }
    }
}

async fn serve(target: SocketAddr, connections: Arc<Semaphore>) {
    let mut warned = WarnOnce::default();
    loop {
        let Err(error) = accept(target, &connections).await;
        warned.warn(
            (),
            format!(
                "cannot serve node port {} on 127.0.0.1: {error}",
                target.port()
            ),
        );
        tokio::time::sleep(RETRY).await;
    }
}

async fn accept(target: SocketAddr, connections: &Arc<Semaphore>) -> io::Result<Infallible> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, target.port())).await?;
    loop {
        let (client, _) = listener.accept().await?;
        let permit = Arc::clone(connections).acquire_owned().await;
        tokio::spawn(async move {
            drop(relay(client, target).await);
            drop(permit);
        });
    }
}

async fn relay(mut client: TcpStream, target: SocketAddr) -> io::Result<()> {
    let result = async {
        let mut server = TcpStream::connect(target).await?;
        client.set_nodelay(true).and(server.set_nodelay(true))?;
        tokio::io::copy_bidirectional(&mut client, &mut server).await
    };
    // A reset tells the client that the stream is incomplete.
    result
        .await
        .map(drop)
        .or_else(|_| socket2::SockRef::from(&client).set_linger(Some(Duration::ZERO)))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_node_port_is_relayed_while_its_service_exists() {
        // This socket reserves the port on 127.0.0.1. It does not listen, so the relay can bind the port too.
        let reserved = tokio::net::TcpSocket::new_v4().unwrap();
        reserved.set_reuseaddr(true).unwrap();
        reserved.bind((Ipv4Addr::UNSPECIFIED, 0).into()).unwrap();
        let port = reserved.local_addr().unwrap().port();
        let server = TcpListener::bind(("127.0.0.2", port)).await.unwrap();
        let (mut relays, key) = (Relays::default(), ObjectKey::new("shop", "web"));
        relays.update(&key, &[server.local_addr().unwrap()]);
        tokio::task::yield_now().await;
        let mut client = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let (mut accepted, _) = server.accept().await.unwrap();
        drop(server);
        let mut refused = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        assert_eq!(
            refused.read_u8().await.unwrap_err().kind(),
            io::ErrorKind::ConnectionReset
        );

        relays.update(&key, &[]);
        client.write_u8(7).await.unwrap();
        client.shutdown().await.unwrap();
        assert_eq!(accepted.read_u8().await.unwrap(), 7);
        accepted.write_u8(8).await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), 8);
        TcpStream::connect(("127.0.0.1", port)).await.unwrap_err();
    }
}
