//! A client with our own connections, for a proxy or for the leadership gate. The rest is built as `kube` builds it.

use http::Uri;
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

pub(super) fn client(
    config: &kube::Config,
    leadership: Option<Leadership>,
    proxy: Option<Proxy>,
) -> Result<kube::Client, kube::Error> {
    let connector = tower::service_fn(move |server: Uri| {
        let (leadership, proxy) = (leadership.clone(), proxy.clone());
        Box::pin(async move {
            let stream = tokio::time::timeout(CALL_DEADLINE, connect(server, proxy)).await??;
            Ok::<_, BoxError>(gated(stream, leadership))
        })
    });
    let https = config.rustls_https_connector_with_connector(connector)?;
    let service = ServiceBuilder::new()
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
