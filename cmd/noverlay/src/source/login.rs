//! Gets and renews the credentials of a kubeconfig's user.
//! In: a client configuration with a token file, a login program or fixed credentials. Out: a client.
//! Invariant: a login program runs once for each credential, and no error quotes its arguments, variables or output.
//! `kube` would run it twice, because it asks for a certificate and a token separately.

use std::io::IsTerminal;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use anyhow::{Context, anyhow, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::config::{AuthInfo, ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;

/// How long the contents of a token file are used.
const TOKEN_FILE_LIFETIME: Duration = Duration::from_secs(60);
/// The least time between logins, so that concurrent requests share one even if it fails or has already expired.
const LOGIN_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct ExecCredential {
    status: Credential,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Credential {
    token: Option<String>,
    client_certificate_data: Option<String>,
    client_key_data: Option<String>,
    expiration_timestamp: Option<Time>,
}

struct Session {
    config: kube::Config,
    /// The error is that of the last login.
    client: Result<kube::Client, String>,
    expires: Option<SystemTime>,
}

impl Session {
    fn start(config: kube::Config) -> Self {
        let mut resolved = config.clone();
        let login =
            resolve(&mut resolved.auth_info).and_then(|expires| Ok((build(resolved)?, expires)));
        let earliest = SystemTime::now() + LOGIN_INTERVAL;
        let (client, expires) = match login {
            Ok((client, expires)) => (Ok(client), expires.map(|time| time.max(earliest))),
            Err(error) => (Err(format!("{error:#}")), Some(earliest)),
        };
        Self {
            config,
            client,
            expires,
        }
    }

    fn client_at(&mut self, now: SystemTime) -> Result<kube::Client, String> {
        if self.expires.is_some_and(|time| time <= now) {
            *self = Self::start(self.config.clone());
        }
        self.client.clone()
    }
}

/// Logs in. The client logs in again when its credentials expire.
pub(super) fn client(config: kube::Config) -> anyhow::Result<kube::Client> {
    let mut session = Session::start(config);
    let first = session.client.clone().map_err(anyhow::Error::msg)?;
    if session.expires.is_none() {
        return Ok(first);
    }
    let service = tower::service_fn(move |request| {
        let client = session.client_at(SystemTime::now());
        let client = client.map_err(|error| kube::Error::Service(error.into()));
        async move { client?.send(request).await }
    });
    Ok(kube::Client::new(service, first.default_namespace()))
}

fn build(config: kube::Config) -> anyhow::Result<kube::Client> {
    kube_edge::client::from_config(config).map_err(|error| {
        // Each of the library's errors repeats its cause.
        let cause = std::error::Error::source(&error).map(ToString::to_string);
        match cause {
            Some(cause) if cause.contains("UnsupportedCertVersion") => anyhow!(
                "the kubeconfig's client certificate is X.509 version 1; use a version 3 certificate or a token; \
                 see docs/reference/cli.md#kubeconfig"
            ),
            Some(cause) => anyhow!("{error}: {}", cause.trim_start_matches("ServiceError: ")),
            None => error.into(),
        }
    })
}

/// Replaces a token file or a login program by its credentials. Returns when they expire.
fn resolve(user: &mut AuthInfo) -> anyhow::Result<Option<SystemTime>> {
    let exec = user.exec.take();
    if let Some(path) = user.token_file.take() {
        match input::read_path(path.as_ref(), input::limits::MIB) {
            Err(_) if user.token.is_some() => {}
            // The error omits the path, because the field may contain a token by mistake.
            text => {
                let text =
                    text.context("cannot read the file that the kubeconfig's tokenFile names")?;
                user.token = Some(text.trim().into());
            }
        }
        return Ok(Some(SystemTime::now() + TOKEN_FILE_LIFETIME));
    }
    let Some(exec) = exec.filter(|_| user.token.is_none() && user.password.is_none()) else {
        return Ok(None);
    };
    let program = exec.command.as_deref().filter(|name| !name.is_empty());
    let program = program.context("the kubeconfig's exec section has no command")?;
    let credential =
        run(program, &exec).with_context(|| format!("cannot log in with {}", name_of(program)))?;
    let set = |text: Option<String>| text.filter(|text| !text.is_empty());
    let encoded = |pem| set(pem).map(|pem| BASE64_STANDARD.encode(pem));
    let identity =
        encoded(credential.client_certificate_data).zip(encoded(credential.client_key_data));
    user.token = set(credential.token).map(Into::into);
    ensure!(
        user.token.is_some() || identity.is_some(),
        "cannot log in with {}: it returned neither a token nor a certificate with a key",
        name_of(program)
    );
    if let Some((certificate, key)) = identity {
        user.client_certificate_data = Some(certificate);
        user.client_key_data = Some(key.into());
    }
    Ok(credential.expiration_timestamp.map(|time| time.0.into()))
}

/// A `command` that is no file may contain arguments or variables by mistake.
fn name_of(program: &str) -> &str {
    if std::path::Path::new(program).exists() {
        return program;
    }
    let mut words = program.split(|c: char| c.is_whitespace() || c == '=');
    words.next().unwrap_or_default()
}

fn run(program: &str, exec: &ExecConfig) -> anyhow::Result<Credential> {
    let interactive = match exec.interactive_mode {
        Some(ExecInteractiveMode::Never) => false,
        Some(ExecInteractiveMode::Always) => true,
        Some(ExecInteractiveMode::IfAvailable) | None => std::io::stdin().is_terminal(),
    };
    let spec = match &exec.cluster {
        Some(cluster) => json!({"interactive": interactive, "cluster": cluster}),
        None => json!({"interactive": interactive}),
    };
    let request = json!({"apiVersion": exec.api_version, "kind": "ExecCredential", "spec": spec});
    let variables = exec.env.iter().flatten();
    let output = Command::new(program)
        .args(exec.args.iter().flatten())
        .envs(variables.filter_map(|entry| entry.get("name").zip(entry.get("value"))))
        .env("KUBERNETES_EXEC_INFO", request.to_string())
        .stdin(if interactive {
            Stdio::inherit()
        } else {
            Stdio::null()
        })
        // Prompts and the URL for a browser appear there.
        .stderr(Stdio::inherit())
        .output();
    let output = output.map_err(|error| {
        let hint = Vec::from_iter(
            exec.install_hint
                .iter()
                .flat_map(|text| text.split_whitespace()),
        );
        let separator = if hint.is_empty() { "" } else { "; " };
        anyhow!("{error}{separator}{}", hint.join(" "))
    })?;
    ensure!(output.status.success(), "it failed with {}", output.status);
    let parsed = serde_saphyr::from_slice::<ExecCredential>(&output.stdout).ok();
    Ok(parsed
        .context("it did not print a valid ExecCredential")?
        .status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_program_runs_again_only_when_its_token_expires() {
        let directory = tempfile::tempdir().unwrap();
        let runs = directory.path().join("runs");
        let status =
            json!({"status": {"token": "t", "expirationTimestamp": "2999-01-01T00:00:00Z"}});
        let script = format!("echo >>{}; echo '{status}'", runs.display());
        let mut config = kube::Config::new("http://127.0.0.1:1".parse().unwrap());
        config.auth_info.exec =
            serde_json::from_value(json!({"command": "sh", "args": ["-c", script]})).unwrap();
        let mut session = Session::start(config);
        let expires = session.expires.unwrap();
        for (now, count) in [(expires - Duration::from_secs(1), 1), (expires, 2)] {
            assert!(session.client_at(now).is_ok());
            assert_eq!(std::fs::read(&runs).unwrap().len(), count);
        }
    }
}
