//! A client with our own connections, for TCP keepalive, a proxy and the leadership gate. The rest is built as `kube` builds it.

use std::time::Duration;

use http::Uri;
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::rt::{TokioExecutor, TokioIo};
use kube::client::{ClientBuilder, ConfigExt};
use tokio::net::TcpStream;
use tower::{BoxError, ServiceBuilder, ServiceExt};

use super::proxy::Proxy;
use super::{CALL_DEADLINE, CONNECT_DEADLINE};
use crate::gate::gated;
use crate::leadership::Leadership;

/// An idle connection is probed after this time, and then every second.
const KEEPALIVE: Duration = Duration::from_secs(5);
/// A connection is closed if data or probes stay unacknowledged for this long. After an outage, a new connection works at once,
/// but an old one waits for the retransmission backoff of both ends.
#[cfg(target_os = "linux")]
const USER_TIMEOUT: Duration = Duration::from_secs(8);

pub(super) fn client(
    config: &kube::Config,
    leadership: Option<Leadership>,
    proxy: Option<Proxy>,
) -> Result<kube::Client, kube::Error> {
    let is_plain = leadership.is_none() && proxy.is_none();
    let connector = tower::service_fn(move |server: Uri| {
        let (leadership, proxy) = (leadership.clone(), proxy.clone());
        Box::pin(async move {
            let stream = tokio::time::timeout(CALL_DEADLINE, connect(server, proxy)).await??;
            Ok::<_, BoxError>(gated(stream, leadership))
        })
    });
    let mut https = TimeoutConnector::new(config.rustls_https_connector_with_connector(connector)?);
    https.set_connect_timeout(config.connect_timeout.filter(|_| is_plain));
    https.set_read_timeout(config.read_timeout);
    https.set_write_timeout(config.write_timeout);
    https.set_reset_reader_on_write(config.reset_reader_on_write);
    let service = ServiceBuilder::new()
        .map_err(super::secrets::request)
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(Client::builder(TokioExecutor::new()).build(https));
    Ok(ClientBuilder::new(service, config.default_namespace.clone()).build())
}

async fn connect(server: Uri, proxy: Option<Proxy>) -> Result<TokioIo<TcpStream>, BoxError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(CONNECT_DEADLINE));
    tcp.set_keepalive(Some(KEEPALIVE));
    tcp.set_keepalive_interval(Some(Duration::from_secs(1)));
    #[cfg(target_os = "linux")]
    tcp.set_tcp_user_timeout(Some(USER_TIMEOUT));
    let Some(Proxy(proxy)) = proxy else {
        return Ok(tcp.oneshot(server).await?);
    };
    let address = proxy.uri().clone();
    let stream: Result<_, BoxError> = if address.scheme_str() == Some("http") {
        let mut tunnel = Tunnel::new(address.clone(), tcp);
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        tunnel.oneshot(server).await.map_err(Into::into)
    } else {
        let mut socks = SocksV5::new(address.clone(), tcp);
        if let Some((user, password)) = proxy.raw_auth() {
            socks = socks.with_auth(user.to_owned(), password.to_owned());
        }
        socks.oneshot(server).await.map_err(Into::into)
    };
    stream.map_err(|error| format!("cannot connect through proxy {address}: {error}").into())
}
