//! etcd and kube-apiserver, with certificates of their own, on the underlay.
//!
//! In: a lab whose underlay namespace exists. Out: a server that answers `/readyz`
//! over TLS with role based access control and an audit log, and kubeconfig files.
//! Only a lab with kubelets has a controller manager.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::family::Family;
use crate::netns;
use crate::process::{self, Start, tail};
use crate::run::{slower, tool, until};
use crate::services;
use crate::state::{Lab, text};

/// Some seconds; in an emulated machine a minute.
const PATIENCE: Duration = Duration::from_secs(300);
/// How long the server may be silent when it is asked.
const SILENCE: Duration = Duration::from_secs(30);

/// The namespace of the daemons' service accounts.
pub(crate) const ACCOUNTS: &str = "noverlay-system";
/// All users of ours begin with this in the audit log.
pub(crate) const USERS: &str = "system:serviceaccount:noverlay-system:";

/// The API server's port.
pub(crate) const PORT: u16 = 6443;

/// Writes are logged with the user's name, those to our own kinds with what was sent; of reads our daemons' alone.
const AUDIT_POLICY: &str = r#"{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
 "rules": [{"level": "Request", "verbs": ["create", "update", "patch"], "resources": [{"group": "noverlay.io"}]},
  {"level": "Metadata", "verbs": ["create", "update", "patch", "delete", "deletecollection"]},
  {"level": "Metadata", "verbs": ["get", "list", "watch"], "userGroups": ["system:serviceaccounts:noverlay-system"]},
  {"level": "None"}]}
"#;

/// Whether an event of the audit log is no write.
pub(crate) fn is_read(event: &serde_json::Value) -> bool {
    let verb = event.get("verb").and_then(serde_json::Value::as_str);
    verb.is_some_and(|verb| ["get", "list", "watch"].contains(&verb))
}

/// Where the audit log is.
pub(crate) fn audit_log(lab: &Lab) -> PathBuf {
    lab.node_dir("underlay").join("audit.log")
}

/// Makes keys and certificates, starts both servers, waits until they are ready.
pub(crate) fn up(lab: &Lab) -> Result<()> {
    let dir = lab.node_dir("underlay");
    std::fs::create_dir_all(dir.join("etcd"))?;
    certificates(lab).context("making certificates")?;
    std::fs::write(dir.join("audit-policy.json"), AUDIT_POLICY)?;
    process::start(lab, etcd(lab), 0)?;
    process::start(lab, server(lab)?, 0)?;
    kubeconfig(lab, "admin", &Login::Certificate)?;
    let ready = until(PATIENCE, Duration::from_millis(100), || {
        read(lab, "/readyz").ok().filter(|s| s == "ok")
    });
    if ready.is_none() {
        bail!(
            "kube-apiserver is not ready after {PATIENCE:?}:\n{}",
            tail(&dir.join("kube-apiserver.log"), 10)
        );
    }
    Ok(())
}

fn etcd(lab: &Lab) -> Start {
    let dir = lab.node_dir("underlay");
    let argv = [
        text(&lab.places.tools.join("etcd")),
        format!("--data-dir={}", text(&dir.join("etcd"))),
        "--listen-client-urls=http://127.0.0.1:2379".to_owned(),
        "--advertise-client-urls=http://127.0.0.1:2379".to_owned(),
        "--listen-peer-urls=http://127.0.0.1:2380".to_owned(),
        // A lab's objects need not survive a power cut.
        "--unsafe-no-fsync".to_owned(),
        "--log-level=warn".to_owned(),
    ];
    foreground(lab, "etcd", argv.to_vec())
}

fn server(lab: &Lab) -> Result<Start> {
    let dir = lab.node_dir("underlay");
    let file = |name: &str| text(&dir.join(name));
    let services = services::ranges(lab)?;
    let argv = [
        text(&lab.places.tools.join("kube-apiserver")),
        "--etcd-servers=http://127.0.0.1:2379".to_owned(),
        format!("--bind-address={}", lab.values.api_address()),
        format!("--advertise-address={}", lab.values.api_address()),
        format!("--secure-port={PORT}"),
        format!("--cert-dir={}", file("")),
        format!("--tls-cert-file={}", file("server.crt")),
        format!("--tls-private-key-file={}", file("server.key")),
        format!("--client-ca-file={}", file("ca.crt")),
        format!("--service-account-key-file={}", file("accounts.key")),
        format!(
            "--service-account-signing-key-file={}",
            file("accounts.key")
        ),
        "--service-account-issuer=https://kubernetes.default.svc".to_owned(),
        format!("--service-cluster-ip-range={services}"),
        "--authorization-mode=RBAC".to_owned(),
        format!("--audit-policy-file={}", file("audit-policy.json")),
        format!("--audit-log-path={}", text(&audit_log(lab))),
        "--audit-log-mode=blocking".to_owned(),
    ];
    let mut argv = argv.to_vec();
    if lab.outward.adopt {
        // A few ports outside the default range, which are only allocated on request.
        argv.push("--service-node-port-range=29990-32767".to_owned());
    }
    if lab.outward.kubelets {
        argv.extend([
            "--allow-privileged=true".to_owned(),
            "--kubelet-preferred-address-types=InternalIP".to_owned(),
            format!("--kubelet-client-certificate={}", file("admin.crt")),
            format!("--kubelet-client-key={}", file("admin.key")),
        ]);
    }
    Ok(foreground(lab, "kube-apiserver", argv))
}

/// A daemon that stays in the foreground and talks to standard error.
pub(crate) fn foreground(lab: &Lab, name: &str, argv: Vec<String>) -> Start {
    Start {
        node: "underlay".to_owned(),
        name: name.to_owned(),
        argv,
        env: Vec::new(),
        log: lab.node_dir("underlay").join(format!("{name}.log")),
        pidfile: None,
    }
}

fn certificates(lab: &Lab) -> Result<()> {
    let dir = lab.node_dir("underlay");
    let openssl = |line: &str| -> Result<()> {
        let mut command = tool("openssl").with(|c| {
            c.current_dir(&dir);
        });
        command = command.args(line.split('|'));
        command.run().map(drop)
    };
    let key = "-newkey|ec|-pkeyopt|ec_paramgen_curve:prime256v1|-nodes";
    openssl("ecparam|-genkey|-name|prime256v1|-noout|-out|accounts.key")?;
    openssl(&format!(
        "req|-x509|{key}|-keyout|ca.key|-out|ca.crt|-days|30|-subj|/CN=lab|-addext|keyUsage=critical,keyCertSign"
    ))?;
    let api = lab.values.api_address();
    let service = services::address(lab, services::KUBERNETES, Family::of(api))?;
    let san =
        format!("subjectAltName=IP:{api},IP:127.0.0.1,IP:{service},DNS:kubernetes.default.svc");
    let signed = [
        ("server", "/CN=kube-apiserver", format!("-addext|{san}")),
        (
            "admin",
            "/O=system:masters/CN=lab-admin",
            "-addext|extendedKeyUsage=clientAuth".to_owned(),
        ),
    ];
    for (name, subject, extension) in signed {
        openssl(&format!(
            "req|-new|{key}|-keyout|{name}.key|-out|{name}.csr|-subj|{subject}|{extension}"
        ))?;
        openssl(&format!(
            "x509|-req|-in|{name}.csr|-CA|ca.crt|-CAkey|ca.key|-CAcreateserial|-days|30|-copy_extensions|copy|-out|{name}.crt"
        ))?;
    }
    Ok(())
}

/// How a user of a kubeconfig file proves who it is.
pub(crate) enum Login {
    /// By the admin's certificate.
    Certificate,
    /// By a service account's token.
    Token(String),
}

/// Writes a kubeconfig file (JSON is YAML) and gives its path.
pub(crate) fn kubeconfig(lab: &Lab, name: &str, login: &Login) -> Result<PathBuf> {
    let dir = lab.node_dir("underlay");
    let user = match login {
        Login::Certificate => serde_json::json!({
            "client-certificate": dir.join("admin.crt"), "client-key": dir.join("admin.key"),
        }),
        Login::Token(token) => serde_json::json!({ "token": token }),
    };
    let content = serde_json::json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "lab",
        "clusters": [{"name": "lab", "cluster": {
            "server": format!("https://{}", SocketAddr::new(lab.values.api_address(), PORT)),
            "certificate-authority": dir.join("ca.crt"),
        }}],
        "users": [{"name": name, "user": user}],
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": name}}],
    });
    let path = dir.join(format!("{name}.kubeconfig"));
    std::fs::write(&path, serde_json::to_string_pretty(&content)?)?;
    Ok(path)
}

/// kubectl as the admin, inside the underlay.
///
/// Pass `--validate=false` with generated objects. To validate a List, kubectl downloads and parses the whole OpenAPI document.
pub(crate) fn kubectl(lab: &Lab) -> crate::run::Tool {
    let dir = lab.node_dir("underlay");
    tool(&text(&lab.places.tools.join("kubectl")))
        .env("KUBECONFIG", &text(&dir.join("admin.kubeconfig")))
        .env("KUBECACHEDIR", &text(&dir.join("kubectl-cache")))
        .env("KUBERC", "off")
        .inside(&lab.namespace("underlay"))
}

/// What the server answers the admin at a path; another status than 200 is an error with the answer in it. Not by kubectl: waits ask
/// again and again, and on an emulated machine each start of it takes two seconds of the processor from what is waited for.
fn read(lab: &Lab, path: &str) -> Result<String> {
    let answer = patiently(|| ask(lab, path), Duration::from_secs(slower().into()))?;
    let (head, body) = answer.split_once("\r\n\r\n").context("no answer")?;
    let status = head.lines().next().unwrap_or_default();
    ensure!(status.starts_with("HTTP/1.0 200 "), "{status}: {body}");
    Ok(body.to_owned())
}

/// Asks up to ten times more while the server says "too many requests", as it does until it has filled its cache of a kind.
fn patiently(mut ask: impl FnMut() -> Result<String>, pause: Duration) -> Result<String> {
    for _ in 0..10 {
        let answer = ask()?;
        if !answer.starts_with("HTTP/1.0 429 ") {
            return Ok(answer);
        }
        std::thread::sleep(pause);
    }
    ask()
}

/// One GET; the answer with its head.
fn ask(lab: &Lab, path: &str) -> Result<String> {
    let dir = lab.node_dir("underlay");
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(dir.join("ca.crt"))?)?;
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![CertificateDer::from_pem_file(dir.join("admin.crt"))?],
            PrivateKeyDer::from_pem_file(dir.join("admin.key"))?,
        )?;
    let server = SocketAddr::new(lab.values.api_address(), PORT);
    let silence = SILENCE * slower();
    let socket = netns::inside(&lab.namespace("underlay"), || {
        Ok(TcpStream::connect_timeout(&server, silence)?)
    })?;
    socket.set_read_timeout(Some(silence))?;
    socket.set_nodelay(true)?;
    let connection = ClientConnection::new(Arc::new(config), server.ip().into())?;
    let mut stream = StreamOwned::new(connection, socket);
    // In this version an answer is not chunked, and ends with the connection.
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Reads objects by their API path.
pub(crate) fn get(lab: &Lab, path: &str) -> Result<serde_json::Value> {
    let answer = read(lab, path).with_context(|| format!("GET {path}"))?;
    serde_json::from_str(&answer).with_context(|| format!("answer to {path}"))
}

/// Applies objects as the cluster's admin, or deletes them.
pub(crate) fn set_objects(lab: &Lab, objects: &[serde_json::Value], exist: bool) -> Result<()> {
    let verb = if exist {
        "apply --validate=false"
    } else {
        "delete --ignore-not-found"
    };
    let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": objects});
    let command = kubectl(lab).words(verb).words("-f -");
    command.input(list.to_string()).run().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_is_not_ready_for_a_kind_is_asked_again_but_not_for_ever() {
        let (busy, missing) = ("HTTP/1.0 429 Too Many Requests", "HTTP/1.0 404 Not Found");
        for (times, last) in [(0, missing), (10, missing), (11, busy)] {
            let mut answers = std::iter::repeat_n(busy, times).chain([missing]);
            let ask = || Ok(answers.next().unwrap().to_owned());
            assert_eq!(patiently(ask, Duration::ZERO).unwrap(), last);
        }
    }
}
