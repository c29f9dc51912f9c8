//! Serves `spec.healthCheckNodePort`: status 200 if this node has a ready endpoint of the Service, and 503 otherwise.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode, header, http};
use hyper_util::rt::TokioIo;
use model::ObjectKey;
use plan_services::HealthCheck;
use serde_json::json;
use socket2::{Domain, Socket, Type};
use telemetry::WarnOnce;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::task::{AbortHandle, JoinSet};

const RETRY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_REQUEST_BYTES: usize = 8192;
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
        connections.spawn(answer(
            stream,
            key.clone(),
            endpoints.load(Ordering::Relaxed),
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

/// Answers one request for any path.
async fn answer(stream: impl AsyncRead + AsyncWrite + Unpin, key: ObjectKey, endpoints: usize) {
    let service = service_fn(move |_| std::future::ready(response(&key, endpoints)));
    let connection = http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .title_case_headers(true)
        .max_buf_size(MAX_REQUEST_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    // Any host can connect, so a client's errors are not logged.
    drop(tokio::time::timeout(REQUEST_TIMEOUT, connection).await);
}

fn response(key: &ObjectKey, endpoints: usize) -> http::Result<Response<String>> {
    let status = if endpoints > 0 {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let service = json!({"namespace": key.namespace, "name": key.name});
    let body =
        json!({"service": service, "localEndpoints": endpoints, "serviceProxyHealthy": true});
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

    async fn reply(request: &str, endpoints: usize) -> String {
        let (mut client, server) = tokio::io::duplex(1 << 16);
        client.write_all(request.as_bytes()).await.unwrap();
        answer(server, ObjectKey::new("shop", "web"), endpoints).await;
        let mut reply = String::new();
        client.read_to_string(&mut reply).await.unwrap();
        reply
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
