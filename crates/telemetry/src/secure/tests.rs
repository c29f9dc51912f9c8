//! Who gets metrics, over what.

use std::net::SocketAddr;

use prometheus::Registry;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::*;
use crate::{Readiness, ServeError, serve};

/// What each token's account may.
struct Known;

impl Authorizer for Known {
    fn authorize<'a>(
        &'a self,
        token: &'a str,
    ) -> Pin<Box<dyn Future<Output = Verdict> + Send + 'a>> {
        let verdict = match token {
            "good" => Verdict::Allowed,
            "other" => Verdict::Forbidden,
            "late" => Verdict::Unavailable,
            _ => Verdict::Unauthenticated,
        };
        Box::pin(async move { verdict })
    }
}

fn begin(
    certificate: Option<CertificateFiles>,
) -> (SocketAddr, JoinHandle<Result<(), ServeError>>) {
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = free.local_addr().unwrap();
    let registry = Registry::new();
    let counter = prometheus::IntCounter::new("noverlay_test_total", "test").unwrap();
    registry.register(Box::new(counter)).unwrap();
    let readiness = Readiness::default();
    readiness.set("caches", true);
    let authorizer = Arc::new(Known);
    let secure = Secure {
        certificate,
        authorizer,
    };
    (
        address,
        tokio::spawn(serve(address, registry, readiness, Some(secure))),
    )
}

/// A certificate for `localhost` in a folder, and what trusts it.
fn written(folder: &Path) -> (CertificateFiles, RootCertStore) {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let (chain, key) = (folder.join("tls.crt"), folder.join("tls.key"));
    std::fs::write(&chain, made.cert.pem()).unwrap();
    std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    (CertificateFiles { chain, key }, roots)
}

fn request(path: &str, token: &str) -> String {
    let token = if token.is_empty() {
        String::new()
    } else {
        format!("Authorization: Bearer {token}\r\n")
    };
    format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{token}Connection: close\r\n\r\n")
}

async fn connected(address: SocketAddr) -> TcpStream {
    for _ in 0..500 {
        if let Ok(stream) = TcpStream::connect(address).await {
            return stream;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("nobody listens at {address}");
}

async fn plain(address: SocketAddr, path: &str) -> String {
    let mut stream = connected(address).await;
    stream
        .write_all(request(path, "good").as_bytes())
        .await
        .unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    text
}

async fn secure(
    address: SocketAddr,
    roots: &RootCertStore,
    path: &str,
    token: &str,
) -> io::Result<String> {
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots.clone())
        .with_no_client_auth();
    let name = ServerName::try_from("localhost").unwrap();
    let stream = connected(address).await;
    let mut stream = TlsConnector::from(Arc::new(config))
        .connect(name, stream)
        .await?;
    stream.write_all(request(path, token).as_bytes()).await?;
    let mut text = Vec::new();
    // A server that closes without a last word of TLS is as good.
    drop(stream.read_to_end(&mut text).await);
    Ok(String::from_utf8(text).unwrap())
}

#[tokio::test]
async fn metrics_go_over_tls_to_those_who_may_and_health_to_everybody() {
    let folder = tempfile::tempdir().unwrap();
    let (files, roots) = written(folder.path());
    let (address, server) = begin(Some(files));
    // Somebody who says nothing keeps nobody waiting.
    let _silent = connected(address).await;
    for (token, status, words) in [
        ("good", "200", "noverlay_test_total 0"),
        ("other", "403", "is not authorized to get"),
        ("late", "503", "is not responding"),
        ("stranger", "401", "www-authenticate: Bearer"),
        ("", "401", "token"),
    ] {
        let text = secure(address, &roots, "/metrics", token).await.unwrap();
        assert!(
            text.starts_with(&format!("HTTP/1.1 {status}")) && text.contains(words),
            "{token}: {text}"
        );
        assert_eq!(
            text.contains("noverlay_test_total"),
            token == "good",
            "{text}"
        );
    }
    assert!(
        secure(address, &roots, "/readyz", "")
            .await
            .unwrap()
            .contains("200 OK")
    );
    let text = plain(address, "/metrics").await;
    assert!(
        text.starts_with("HTTP/1.1 403")
            && text.contains("https")
            && !text.contains("noverlay_test"),
        "{text}"
    );
    for path in ["/healthz", "/readyz"] {
        assert!(plain(address, path).await.contains("200 OK"), "{path}");
    }
    server.abort();
}

#[tokio::test]
async fn renewed_files_are_used_and_bad_ones_cost_connections_not_the_server() {
    let folder = tempfile::tempdir().unwrap();
    let (files, old) = written(folder.path());
    let (address, server) = begin(Some(files.clone()));
    assert!(secure(address, &old, "/healthz", "").await.is_ok());
    let (_, new) = written(folder.path());
    assert!(secure(address, &old, "/healthz", "").await.is_err());
    assert!(
        secure(address, &new, "/healthz", "")
            .await
            .unwrap()
            .contains("200 OK")
    );
    std::fs::write(&files.key, "nothing").unwrap();
    assert!(secure(address, &new, "/healthz", "").await.is_err());
    assert!(plain(address, "/healthz").await.contains("200 OK"));
    let (_, newest) = written(folder.path());
    assert!(secure(address, &newest, "/healthz", "").await.is_ok());
    server.abort();
}

#[tokio::test]
async fn a_file_that_is_not_there_at_the_start_is_named() {
    let (chain, key) = ("/nowhere/tls.crt".into(), "/nowhere/tls.key".into());
    let (_, server) = begin(Some(CertificateFiles { chain, key }));
    let error = server.await.unwrap().unwrap_err();
    assert!(error.to_string().contains("/nowhere/tls.crt"), "{error}");
}

#[tokio::test]
async fn without_files_the_daemon_has_a_certificate_that_nobody_signed() {
    let (address, server) = begin(None);
    let error = secure(address, &RootCertStore::empty(), "/healthz", "")
        .await
        .unwrap_err();
    assert!(error.to_string().contains("UnknownIssuer"), "{error}");
    assert!(plain(address, "/healthz").await.contains("200 OK"));
    server.abort();
}

#[tokio::test]
async fn whoever_holds_connections_open_keeps_nobody_out() {
    let (address, server) = begin(None);
    // Some say nothing, some begin with a request that they do not finish.
    let mut held = Vec::new();
    for number in 0..MAX_CONNECTIONS * 2 {
        let mut stream = connected(address).await;
        if number % 2 == 0 {
            stream
                .write_all(b"GET /healthz HTTP/1.1\r\nX: ")
                .await
                .unwrap();
        }
        held.push(stream);
    }
    for _ in 0..3 {
        assert!(plain(address, "/healthz").await.contains("200 OK"));
    }
    // The oldest were closed for the others.
    let mut closed = 0;
    for stream in &mut held {
        let mut byte = [0];
        let ended = tokio::time::timeout(Duration::from_millis(20), stream.read(&mut byte)).await;
        closed += usize::from(ended.is_ok());
    }
    assert!(
        (MAX_CONNECTIONS..=MAX_CONNECTIONS + 3).contains(&closed),
        "{closed} of {}",
        MAX_CONNECTIONS * 2
    );
    server.abort();
}
