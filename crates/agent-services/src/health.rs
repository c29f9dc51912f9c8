//! Answers the health checks of external load balancers with status 200 or 503. All fail if the node cannot program Services.
//!
//! `spec.healthCheckNodePort` also needs a ready endpoint on this node. On port 10256, `/healthz` also fails while the node is being
//! deleted, and `/livez` does not.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode, header, http};
use hyper_util::rt::TokioIo;
use model::ObjectKey;
use plan_services::HealthCheck;
use serde_json::json;
use socket2::{Domain, Socket, Type};
use telemetry::{Readiness, WarnOnce};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::task::{AbortHandle, JoinSet};

use crate::node::NodeReceiver;

/// The port that cloud load balancers probe for Services with `externalTrafficPolicy: Cluster`.
const NODE_HEALTH_PORT: u16 = 10256;
/// The conditions of `/readyz` that Services depend on.
const CONDITIONS: [&str; 3] = ["services", "node-ports", "flows"];
const RETRY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_REQUEST_BYTES: usize = 8192;
/// Per port. One more closes the oldest, so idle clients neither delay a check nor use up the agent's file descriptors.
const MAX_CONNECTIONS: usize = 64;

type Reply = http::Result<Response<String>>;

/// The health of this node as a service proxy.
#[derive(Clone)]
pub(crate) struct Proxy {
    readiness: Readiness,
    node: NodeReceiver,
}

impl Proxy {
    pub(crate) fn new(readiness: &Readiness, node: &NodeReceiver) -> Self {
        Self {
            readiness: readiness.clone(),
            node: node.clone(),
        }
    }

    fn is_healthy(&self) -> bool {
        let missing = self.readiness.missing();
        !CONDITIONS.iter().any(|name| missing.contains(name))
            && self
                .node
                .borrow()
                .as_ref()
                .is_some_and(|node| !node.is_ovn_impaired)
    }

    /// Serves port 10256, or waits for it if another process has it.
    pub(crate) async fn serve(self) {
        let what = "the node's health check on port".to_owned();
        serve(what, NODE_HEALTH_PORT, move |path| self.response(path)).await;
    }

    fn response(&self, path: &str) -> Reply {
        let is_healthy = self.is_healthy();
        let is_eligible = self
            .node
            .borrow()
            .as_ref()
            .is_some_and(|node| !node.is_leaving);
        let status = match path {
            "/healthz" => status(is_healthy && is_eligible),
            "/livez" => status(is_healthy),
            _ => StatusCode::NOT_FOUND,
        };
        Response::builder()
            .status(status)
            .header(header::CONTENT_TYPE, "application/json")
            .body(json!({"healthy": is_healthy, "nodeEligible": is_eligible}).to_string())
    }
}

/// The running servers, by Service.
pub(crate) struct HealthChecks(BTreeMap<ObjectKey, Server>, Proxy);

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
    pub(crate) fn new(proxy: Proxy) -> Self {
        Self(BTreeMap::new(), proxy)
    }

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
        let (name, count, proxy) = (key.clone(), Arc::clone(&endpoints), self.1.clone());
        let respond =
            move |_: &str| response(&name, count.load(Ordering::Relaxed), proxy.is_healthy());
        let what = format!("Service/{key}'s spec.healthCheckNodePort");
        let task = tokio::spawn(serve(what, port, respond)).abort_handle();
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

async fn serve(what: String, port: u16, respond: impl Fn(&str) -> Reply + Clone + Send + 'static) {
    let mut warned = WarnOnce::default();
    loop {
        let Err(error) = accept(port, respond.clone()).await;
        let message = format!("cannot serve {what} {port}: {error}");
        warned.warn((), message);
        tokio::time::sleep(RETRY).await;
    }
}

async fn accept(
    port: u16,
    respond: impl Fn(&str) -> Reply + Clone + Send + 'static,
) -> io::Result<std::convert::Infallible> {
    let listener = listen(port)?;
    let mut connections = Connections::default();
    loop {
        let (stream, _) = listener.accept().await?;
        connections.spawn(answer(stream, respond.clone()));
        // In a burst, requests that have already arrived are answered before later connections can displace them.
        tokio::task::yield_now().await;
    }
}

/// The open connections of one port. Dropping this closes them.
#[derive(Default)]
struct Connections {
    tasks: JoinSet<()>,
    oldest_first: VecDeque<AbortHandle>,
}

impl Connections {
    fn spawn(&mut self, connection: impl Future<Output = ()> + Send + 'static) {
        while self.tasks.try_join_next().is_some() {}
        self.oldest_first.retain(|task| !task.is_finished());
        if self.oldest_first.len() >= MAX_CONNECTIONS
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            oldest.abort();
        }
        self.oldest_first.push_back(self.tasks.spawn(connection));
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

/// Answers one request.
async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, respond: impl Fn(&str) -> Reply) {
    let service =
        service_fn(move |request: Request<_>| std::future::ready(respond(request.uri().path())));
    let connection = http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .title_case_headers(true)
        .max_buf_size(MAX_REQUEST_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    // Any host can connect, so a client's errors are not logged.
    drop(tokio::time::timeout(REQUEST_TIMEOUT, connection).await);
}

fn status(is_ok: bool) -> StatusCode {
    if is_ok {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}

fn response(key: &ObjectKey, endpoints: usize, is_healthy: bool) -> Reply {
    let status = status(is_healthy && endpoints > 0);
    let service = json!({"namespace": key.namespace, "name": key.name});
    let body =
        json!({"service": service, "localEndpoints": endpoints, "serviceProxyHealthy": is_healthy});
    Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, "application/json")
        .header("x-load-balancing-endpoint-weight", endpoints)
        .body(body.to_string())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::Instant;

    use super::*;
    use crate::node::NodeState;

    async fn reply(request: &str, endpoints: usize) -> String {
        let (mut client, server) = tokio::io::duplex(1 << 16);
        client.write_all(request.as_bytes()).await.unwrap();
        answer(server, |_| {
            response(&ObjectKey::new("shop", "web"), endpoints, true)
        })
        .await;
        let mut reply = String::new();
        client.read_to_string(&mut reply).await.unwrap();
        reply
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connections_are_closed_and_do_not_delay_a_check() {
        let start = Instant::now();
        let mut connections = Connections::default();
        let mut clients = Vec::new();
        for _ in 0..2 * MAX_CONNECTIONS {
            let (client, server) = tokio::io::duplex(1024);
            let respond = |_: &str| response(&ObjectKey::new("shop", "web"), 1, true);
            connections.spawn(answer(server, respond));
            clients.push(client);
        }
        for (index, mut client) in clients.into_iter().enumerate().rev() {
            let is_open = index >= MAX_CONNECTIONS;
            if is_open {
                client.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
            }
            let mut reply = String::new();
            client.read_to_string(&mut reply).await.unwrap();
            assert_eq!(reply.starts_with("HTTP/1.1 200"), is_open, "{index}");
        }
        assert_eq!(start.elapsed(), Duration::ZERO);
    }

    #[test]
    fn health_follows_readiness_ovn_and_the_nodes_deletion() {
        for (unready, is_ovn_impaired, is_leaving, expected) in [
            ("pods", false, false, [200, 200, 200]),
            ("pods", false, true, [503, 200, 200]),
            ("pods", true, false, [503, 503, 503]),
            ("services", false, false, [503, 503, 503]),
        ] {
            let readiness = Readiness::default();
            readiness.set(unready, false);
            let state = NodeState {
                is_leaving,
                is_ovn_impaired,
                ..NodeState::default()
            };
            let (_, node) = tokio::sync::watch::channel(Some(Arc::new(state)));
            let proxy = Proxy::new(&readiness, &node);
            let service = response(&ObjectKey::new("shop", "web"), 1, proxy.is_healthy());
            let replies = [
                proxy.response("/healthz"),
                proxy.response("/livez"),
                service,
            ];
            assert_eq!(
                replies.map(|reply| reply.unwrap().status().as_u16()),
                expected
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_reply_reports_the_local_endpoints() {
        for (request, endpoints, status) in [
            ("GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n", 2, " 200 OK"),
            ("OPTIONS / HTTP/1.0\r\n\r\n", 0, " 503 Service Unavailable"),
        ] {
            let reply = reply(request, endpoints).await;
            let weight = format!("X-Load-Balancing-Endpoint-Weight: {endpoints}\r\n");
            for part in [status, &weight, &format!("\"localEndpoints\":{endpoints}")] {
                assert!(reply.contains(part), "{reply}");
            }
        }
        let head = reply("HEAD / HTTP/1.1\r\n\r\n", 1).await;
        assert!(head.ends_with("\r\n\r\n"), "{head}");
    }

    #[tokio::test(start_paused = true)]
    async fn malformed_oversized_and_unfinished_requests_are_rejected() {
        let start = Instant::now();
        assert!(reply("hello\r\n\r\n", 1).await.starts_with("HTTP/1.1 400"));
        let large = format!("GET / HTTP/1.1\r\nA: {}\r\n\r\n", "a".repeat(40_000));
        assert!(reply(&large, 1).await.starts_with("HTTP/1.1 431"));
        assert_eq!(reply("GET / HTTP/1.1\r\n", 1).await, "");
        assert_eq!(start.elapsed(), REQUEST_TIMEOUT);
    }
}
