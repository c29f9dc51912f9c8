//! TLS for metrics, and who may read them.
//! In: connections, a certificate, somebody who knows accounts. Out: connections of which each is known to be secure or plain.
//! Invariant: no connection waits for another one's handshake. Not here: how an account is known (`kube_edge::review`).

use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::extract::connect_info::Connected;
use axum::serve::{IncomingStream, Listener};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use crate::WarnOnce;
use crate::connections::{Connections, Limited, MAX_CONNECTIONS};

/// How long a client may take to its first byte and through the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// First byte of a TLS connection: a record of the handshake (RFC 8446 section 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// What an account may.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// It may read metrics.
    Allowed,
    /// The token is nobody's.
    Unauthenticated,
    /// It is known, and may not.
    Forbidden,
    /// That cannot be told just now.
    Unavailable,
}

/// Tells who may read metrics.
pub trait Authorizer: Send + Sync {
    /// What the account of a bearer token may.
    fn authorize<'a>(
        &'a self,
        token: &'a str,
    ) -> Pin<Box<dyn Future<Output = Verdict> + Send + 'a>>;
}

/// Metrics over TLS alone, for those whom `authorizer` lets.
#[derive(Clone)]
pub struct Secure {
    /// Files in PEM form, read at each connection, so that renewed ones are used; `None`: a certificate of the daemon's own, made at its start.
    pub certificate: Option<CertificateFiles>,
    /// Who may read.
    pub authorizer: Arc<dyn Authorizer>,
}

/// A certificate with what is above it, and its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The chain, the server's own first.
    pub chain: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

/// Why there is no TLS.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// One of its own cannot be made.
    #[error("cannot generate a certificate for metrics")]
    Made(#[source] rcgen::Error),
    /// A file cannot be read.
    #[error("cannot read {}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        source: tokio_rustls::rustls::pki_types::pem::Error,
    },
    /// Key and certificate do not go together.
    #[error("the certificate for metrics cannot be used")]
    Unusable(#[source] tokio_rustls::rustls::Error),
}

/// How a connection came.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Transport {
    pub(crate) is_tls: bool,
}

type Stream = Limited<Either<TcpStream, TlsStream<TcpStream>>>;

/// Accepts connections; with a certificate both TLS and plain ones at one address, since the kubelet probes health in plain HTTP.
pub(crate) struct MetricsListener {
    queue: mpsc::Receiver<(Stream, Transport)>,
    /// Aborted when this is dropped.
    _task: tokio::task::JoinSet<()>,
}

/// Where the certificate comes from.
#[derive(Clone)]
enum Tls {
    Own(TlsAcceptor),
    /// With what was said last of files that cannot be read.
    Files(CertificateFiles, Arc<Mutex<WarnOnce<()>>>),
}

impl MetricsListener {
    /// # Errors
    /// When there is no certificate for `secure`.
    pub(crate) fn open(
        listener: TcpListener,
        secure: Option<&Secure>,
    ) -> Result<Self, CertificateError> {
        let tls = match secure.map(|secure| &secure.certificate) {
            None => None,
            Some(None) => Some(Tls::Own(own()?)),
            Some(Some(files)) => {
                // Said at the start, when somebody reads it.
                read(files)?;
                Some(Tls::Files(files.clone(), Arc::default()))
            }
        };
        let (accepted_ones, queue) = mpsc::channel(MAX_CONNECTIONS);
        let mut task = tokio::task::JoinSet::new();
        task.spawn(accept_connections(listener, tls, accepted_ones));
        Ok(Self { queue, _task: task })
    }
}

async fn accept_connections(
    mut listener: TcpListener,
    tls: Option<Tls>,
    accepted_ones: mpsc::Sender<(Stream, Transport)>,
) {
    let connections = Connections::default();
    loop {
        // That of axum waits a moment where the process has no descriptor left.
        let (stream, _) = Listener::accept(&mut listener).await;
        let mut slot = connections.admit();
        let (tls, accepted_ones) = (tls.clone(), accepted_ones.clone());
        tokio::spawn(async move {
            let handshake = tokio::time::timeout(HANDSHAKE_TIMEOUT, accepted(stream, tls));
            if let Some(Ok(Ok((stream, transport)))) = slot.within(handshake).await {
                // The server may have ended.
                let _ = accepted_ones
                    .send((Limited::new(stream, slot), transport))
                    .await;
            }
        });
    }
}

async fn accepted(
    stream: TcpStream,
    tls: Option<Tls>,
) -> io::Result<(Either<TcpStream, TlsStream<TcpStream>>, Transport)> {
    let mut first = [0];
    let is_tls = match &tls {
        None => false,
        Some(_) => stream.peek(&mut first).await? == 1 && first == [TLS_HANDSHAKE],
    };
    let acceptor = match tls.filter(|_| is_tls) {
        None => return Ok((Either::Left(stream), Transport { is_tls })),
        Some(Tls::Own(own)) => own,
        Some(Tls::Files(files, said)) => {
            let read = tokio::task::spawn_blocking(move || read(&files)).await;
            let read = read.map_err(io::Error::other)?;
            // Anybody may connect, as often as he likes.
            let mut said = said.lock().unwrap_or_else(PoisonError::into_inner);
            match &read {
                Ok(_) => said.clear(&()),
                Err(error) => {
                    let error = crate::Chain(error);
                    said.warn((), format!("connections for metrics are refused: {error}"));
                }
            }
            read.map_err(io::Error::other)?
        }
    };
    let stream = acceptor.accept(stream).await?;
    Ok((Either::Right(stream), Transport { is_tls }))
}

impl Listener for MetricsListener {
    type Io = Stream;
    type Addr = Transport;

    async fn accept(&mut self) -> (Stream, Transport) {
        match self.queue.recv().await {
            Some(accepted) => accepted,
            // The task never ends.
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<Transport> {
        Ok(Transport { is_tls: false })
    }
}

impl Connected<IncomingStream<'_, MetricsListener>> for Transport {
    fn connect_info(stream: IncomingStream<'_, MetricsListener>) -> Self {
        *stream.remote_addr()
    }
}

/// A certificate that nobody has signed: whoever scrapes knows the daemon by its place, and the daemon knows whoever scrapes.
fn own() -> Result<TlsAcceptor, CertificateError> {
    let made = rcgen::generate_simple_self_signed(["noverlay".to_owned()])
        .map_err(CertificateError::Made)?;
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    acceptor(vec![made.cert.der().clone()], key.into())
}

/// The files as they are now. Blocks on the file system.
fn read(files: &CertificateFiles) -> Result<TlsAcceptor, CertificateError> {
    let failed = |path: &Path| {
        let path = path.to_owned();
        move |source| CertificateError::File { path, source }
    };
    let chain: Vec<_> = CertificateDer::pem_file_iter(&files.chain)
        .map_err(failed(&files.chain))?
        .collect::<Result<_, _>>()
        .map_err(failed(&files.chain))?;
    let key = PrivateKeyDer::from_pem_file(&files.key).map_err(failed(&files.key))?;
    acceptor(chain, key)
}

fn acceptor(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<TlsAcceptor, CertificateError> {
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(CertificateError::Unusable)?
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .map_err(CertificateError::Unusable)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

#[cfg(test)]
mod tests;
