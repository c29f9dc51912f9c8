//! What a daemon says of itself: structured logs, metrics, health and readiness.
//! In: events and numbers from the binaries. Out: lines on standard error, and an HTTP server with `/metrics`, `/healthz`, `/readyz`.
//! Invariant: `/readyz` is 200 only when every named condition is true; its body names the ones that are not.
//! Not here: what to measure; each binary registers its own metrics.

mod connections;
mod deprecated;
mod faults;
mod readiness;
mod secure;
mod warn_once;

use std::error::Error;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::StatusCode;
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use nix::sys::socket::{setsockopt, sockopt};
use prometheus::{Registry, TextEncoder};
use tokio::net::{TcpListener, TcpSocket};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::SubscriberInitExt;

pub use self::deprecated::deprecated_aliases;
pub use self::faults::{Condition, Conditions, Fault, Faults};
pub use self::readiness::Readiness;
pub use self::secure::{Authorizer, CertificateError, CertificateFiles, Secure, Verdict};
use self::secure::{MetricsListener, Transport};
pub use self::warn_once::WarnOnce;

/// Changes the level of a log that runs.
type Level = Handle<EnvFilter, tracing_subscriber::Registry>;
static LEVEL: OnceLock<Level> = OnceLock::new();

/// Sets up logging: one JSON object a line on standard error, level from `RUST_LOG` or `level`.
/// `text` gives lines for people instead. A second call changes nothing.
pub fn init_logging(level: &str, text: bool) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| filter(level));
    let (filter, handle) = reload::Layer::new(filter);
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    let registry = tracing_subscriber::registry().with(filter);
    // A second subscriber in one process is refused; the first stays, which is what a test wants.
    let first = if text {
        registry.with(lines).try_init()
    } else {
        registry.with(lines.json().flatten_event(true)).try_init()
    };
    if first.is_ok() {
        drop(LEVEL.set(handle));
    }
}

/// Of failed listings the watches' owners tell, once; the library does at each attempt.
fn filter(level: &str) -> EnvFilter {
    EnvFilter::new(format!("{level},kube_runtime::watcher=error"))
}

/// Another level from now on: `error`, `warn`, `info`, `debug` or `trace`. Where `RUST_LOG` says one, that stays.
pub fn set_level(level: &str) {
    let said = EnvFilter::try_from_default_env().is_ok();
    if let Some(handle) = LEVEL.get().filter(|_| !said) {
        // The subscriber lives as long as the process.
        drop(handle.reload(filter(level)));
    }
}

/// Shows an error with all its causes: `a: b: c`.
pub struct Chain<'a>(pub &'a (dyn Error + 'a));

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)?;
        let mut next = self.0.source();
        while let Some(cause) = next {
            write!(f, ": {cause}")?;
            next = cause.source();
        }
        Ok(())
    }
}

/// `EAFNOSUPPORT` and `EADDRNOTAVAIL`.
const NO_FAMILY: i32 = 97;
const NO_ADDRESS: i32 = 99;

/// Why the metrics server cannot run.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The address of `[metrics]` cannot be bound.
    #[error(
        "cannot listen on {address} ([metrics] bind-address, or the daemon's own NAME-bind-address)"
    )]
    Bind {
        /// The address.
        address: SocketAddr,
        /// Why.
        source: std::io::Error,
    },
    /// `[metrics] secure` without a certificate.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The server ended.
    #[error("metrics server stopped")]
    Serve(#[source] std::io::Error),
}

/// Serves `/metrics` (the registry's, their deprecated aliases, and `noverlay_ready`), `/healthz` (200 while the process answers) and `/readyz` until the task is dropped.
/// With `secure`, `/metrics` is served over TLS alone, to those whom its authorizer lets; the rest is served over TLS and plain connections.
/// `[::]` means all addresses of both families; where the system has no IPv6, all of IPv4.
///
/// # Errors
/// When the address cannot be bound, there is no certificate, or the listener fails later.
pub async fn serve(
    address: SocketAddr,
    registry: Registry,
    readiness: Readiness,
    secure: Option<Secure>,
) -> Result<(), ServeError> {
    let listener = listen(address).map_err(|source| ServeError::Bind { address, source })?;
    let mut scraped = Router::new().route(
        "/metrics",
        get(metrics).with_state((registry, readiness.clone())),
    );
    if let Some(secure) = &secure {
        scraped = scraped.layer(from_fn_with_state(
            Arc::clone(&secure.authorizer),
            authorize,
        ));
    }
    let app = scraped
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readyz).with_state(readiness));
    let listener = MetricsListener::open(listener, secure.as_ref())?;
    let app = app.into_make_service_with_connect_info::<Transport>();
    axum::serve(listener, app).await.map_err(ServeError::Serve)
}

/// Passes requests on that came over TLS with a bearer token that is authorized.
async fn authorize(
    State(authorizer): State<Arc<dyn Authorizer>>,
    ConnectInfo(transport): ConnectInfo<Transport>,
    request: Request,
    next: Next,
) -> Response {
    if !transport.is_tls {
        let text = "metrics are served over https ([metrics] secure)\n";
        return (StatusCode::FORBIDDEN, text).into_response();
    }
    let header = request.headers().get(AUTHORIZATION);
    let token = header
        .and_then(|value| value.to_str().ok())
        .and_then(|value| value.split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .map(|(_, token)| token.trim());
    let verdict = match token {
        Some(token) if !token.is_empty() => authorizer.authorize(token).await,
        _ => Verdict::Unauthenticated,
    };
    let (status, text) = match verdict {
        Verdict::Allowed => return next.run(request).await,
        Verdict::Unauthenticated => {
            let challenge = [(WWW_AUTHENTICATE, "Bearer")];
            let text = "a valid bearer token is required\n";
            return (StatusCode::UNAUTHORIZED, challenge, text).into_response();
        }
        Verdict::Forbidden => (
            StatusCode::FORBIDDEN,
            "the user is not authorized to get /metrics\n",
        ),
        Verdict::Unavailable => (
            StatusCode::SERVICE_UNAVAILABLE,
            "cannot authenticate the request: the API server is not responding\n",
        ),
    };
    (status, text).into_response()
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let everywhere = address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED);
    match listen_on(address, everywhere) {
        // What a system says that was started without IPv6, or took it from the namespace.
        Err(error)
            if everywhere && matches!(error.raw_os_error(), Some(NO_FAMILY | NO_ADDRESS)) =>
        {
            listen_on((Ipv4Addr::UNSPECIFIED, address.port()).into(), false)
        }
        other => other,
    }
}

fn listen_on(address: SocketAddr, both: bool) -> std::io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Of a daemon that has just ended, connections may still be there.
    socket.set_reuseaddr(true)?;
    if both {
        // Whatever net.ipv6.bindv6only says.
        setsockopt(&socket, sockopt::Ipv6V6Only, &false)?;
    }
    socket.bind(address)?;
    socket.listen(128)
}

async fn metrics(State((registry, readiness)): State<(Registry, Readiness)>) -> impl IntoResponse {
    let mut families = registry.gather();
    families.extend(readiness.gather());
    families.extend(deprecated_aliases(&families));
    match TextEncoder::new().encode_to_string(&families) {
        Ok(text) => (StatusCode::OK, text),
        Err(err) => (
            StatusCode::INTERNAL_SERVER_ERROR,
            format!("{}\n", Chain(&err)),
        ),
    }
}

async fn readyz(State(readiness): State<Readiness>) -> impl IntoResponse {
    let missing = readiness.missing();
    if missing.is_empty() {
        (StatusCode::OK, "ok\n".to_owned())
    } else {
        (
            StatusCode::SERVICE_UNAVAILABLE,
            format!(
                "not ready: {}\n{}",
                missing.join(", "),
                readiness.causes(&missing)
            ),
        )
    }
}

/// Tells how a daemon ended: 0, or 1 after one line with every cause on standard error.
#[must_use]
pub fn exit_code<E: AsRef<dyn Error + Send + Sync>>(
    result: Result<(), E>,
) -> std::process::ExitCode {
    match result {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {}", Chain(error.as_ref()));
            std::process::ExitCode::FAILURE
        }
    }
}

/// Resolves when the process is asked to stop (SIGTERM or SIGINT).
///
/// # Errors
/// When signals cannot be listened to.
pub async fn ended() -> std::io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut term = signal(SignalKind::terminate())?;
    let mut int = signal(SignalKind::interrupt())?;
    tokio::select! {
        _ = term.recv() => {}
        _ = int.recv() => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests;
