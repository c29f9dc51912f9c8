//! Serves `spec.healthCheckNodePort`: status 200 if this node has a ready endpoint of the Service, and 503 otherwise.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use model::ObjectKey;
use plan_services::HealthCheck;
use serde_json::json;
use socket2::{Domain, Socket, Type};
use telemetry::WarnOnce;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};

const RETRY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_REQUEST_BYTES: u64 = 8192;
/// Per port. Further clients wait in the listen queue, so they cannot use up the agent's file descriptors.
const MAX_CONNECTIONS: usize = 32;

/// The running servers, by Service.
#[derive(Debug, Default)]
pub(crate) struct HealthChecks(BTreeMap<ObjectKey, Server>);

#[derive(Debug)]
struct Server {
    port: u16,
    endpoints: Arc<AtomicUsize>,
    task: AbortHandle,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl HealthChecks {
    pub(crate) fn services(&self) -> impl Iterator<Item = ObjectKey> {
        self.0.keys().cloned()
    }

    pub(crate) fn update(&mut self, key: &ObjectKey, check: Option<HealthCheck>) {
        let Some(HealthCheck {
            port,
            local_endpoints,
        }) = check
        else {
            self.0.remove(key);
            return;
        };
        if let Some(server) = self.0.get(key).filter(|server| server.port == port) {
            server.endpoints.store(local_endpoints, Ordering::Relaxed);
            return;
        }
        let endpoints = Arc::new(AtomicUsize::new(local_endpoints));
        let task = tokio::spawn(serve(key.clone(), port, Arc::clone(&endpoints))).abort_handle();
        self.0.insert(
            key.clone(),
            Server {
                port,
                endpoints,
                task,
            },
        );
    }
}

async fn serve(key: ObjectKey, port: u16, endpoints: Arc<AtomicUsize>) {
    let mut warned = WarnOnce::default();
    loop {
        let Err(error) = accept(&key, port, &endpoints).await;
        let message =
            format!("Service/{key}: cannot serve spec.healthCheckNodePort {port}: {error}");
        warned.warn((), message);
        tokio::time::sleep(RETRY).await;
    }
}

async fn accept(
    key: &ObjectKey,
    port: u16,
    endpoints: &AtomicUsize,
) -> io::Result<std::convert::Infallible> {
    let listener = listen(port)?;
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await?;
        let response = response(key, endpoints.load(Ordering::Relaxed));
        connections.spawn(tokio::time::timeout(
            REQUEST_TIMEOUT,
            answer(stream, response),
        ));
        // This also collects finished connections.
        if connections.len() >= MAX_CONNECTIONS {
            connections.join_next().await;
        }
    }
}

/// Listens on all addresses of both families, or of IPv4 if the kernel has no IPv6.
fn listen(port: u16) -> io::Result<TcpListener> {
    let (socket, address) = match Socket::new(Domain::IPV6, Type::STREAM, None) {
        Ok(socket) => {
            socket.set_only_v6(false)?;
            (socket, SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))
        }
        Err(_) => (
            Socket::new(Domain::IPV4, Type::STREAM, None)?,
            SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)),
        ),
    };
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(128)?;
    TcpListener::from_std(socket.into())
}

/// Answers any path. The request is read first, because closing a socket with unread data resets the connection.
async fn answer(mut stream: TcpStream, response: String) -> io::Result<()> {
    let mut lines = BufReader::new((&mut stream).take(MAX_REQUEST_BYTES)).lines();
    while lines
        .next_line()
        .await?
        .is_some_and(|line| !line.is_empty())
    {}
    stream.write_all(response.as_bytes()).await
}

fn response(key: &ObjectKey, endpoints: usize) -> String {
    let status = if endpoints > 0 {
        "200 OK"
    } else {
        "503 Service Unavailable"
    };
    let service = json!({"namespace": key.namespace, "name": key.name});
    let body =
        json!({"service": service, "localEndpoints": endpoints, "serviceProxyHealthy": true})
            .to_string();
    format!(
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nX-Load-Balancing-Endpoint-Weight: {endpoints}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}
