//! Parses one call of the plugin: the `CNI_*` variables and the network configuration.

use std::path::PathBuf;

use cni_protocol::{Code, DEFAULT_SOCKET, Failure, PodArgs, Sandbox};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The supported versions of the specification, oldest first. They can be compared as strings.
pub(crate) const VERSIONS: [&str; 4] = ["0.3.1", "0.4.0", "1.0.0", LATEST];
const LATEST: &str = "1.1.0";
const VALID_ATTACHMENTS: &str = "cni.dev/valid-attachments";

/// Looks up an environment variable.
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A valid call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Call {
    /// `cniVersion`.
    pub(crate) version: String,
    /// The node-agent's socket.
    pub(crate) socket: PathBuf,
    /// `prevResult`.
    pub(crate) previous: Option<Map<String, Value>>,
    /// What to do.
    pub(crate) command: Command,
}

/// `CNI_COMMAND` with its parameters.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Add {
        sandbox: Sandbox,
        netns: String,
        pod: PodArgs,
    },
    Del(Sandbox),
    Check {
        sandbox: Sandbox,
        netns: String,
    },
    Gc(Vec<Sandbox>),
    Status,
    Version,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    cni_version: Option<String>,
    socket: Option<PathBuf>,
    prev_result: Option<Map<String, Value>>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

/// The version to put into a reply, even if the input is invalid.
pub(crate) fn requested_version(input: &[u8]) -> String {
    let config: Value = serde_json::from_slice(input).unwrap_or_default();
    let version = config.get("cniVersion").and_then(Value::as_str);
    version.unwrap_or(LATEST).to_owned()
}

impl Call {
    /// Parses the environment and standard input.
    pub(crate) fn parse(environment: Environment<'_>, input: &[u8]) -> Result<Self, Failure> {
        let name = required(environment, "CNI_COMMAND")?;
        let config = match name.as_str() {
            "VERSION" => Config::default(),
            _ => serde_json::from_slice(input).map_err(|error| {
                let message = format!("cannot decode the network configuration: {error}");
                Failure::new(Code::DECODING, message)
            })?,
        };
        let command = command(&name, environment, &config)?;
        let socket = config.socket.unwrap_or_else(|| DEFAULT_SOCKET.into());
        if !socket.is_absolute() {
            let message = format!("socket is {socket:?}; allowed: an absolute path");
            return Err(Failure::new(Code::INVALID_CONFIGURATION, message));
        }
        Ok(Self {
            version: config
                .cni_version
                .unwrap_or_else(|| requested_version(input)),
            socket,
            previous: config.prev_result,
            command,
        })
    }
}

fn command(name: &str, environment: Environment<'_>, config: &Config) -> Result<Command, Failure> {
    let since = |oldest| check_version(name, config.cni_version.as_deref(), oldest);
    Ok(match name {
        "VERSION" => Command::Version,
        "ADD" => {
            since("0.3.1")?;
            Command::Add {
                sandbox: sandbox(environment)?,
                netns: required(environment, "CNI_NETNS")?,
                pod: pod(&required(environment, "CNI_ARGS")?)?,
            }
        }
        "DEL" => {
            since("0.3.1")?;
            Command::Del(sandbox(environment)?)
        }
        "CHECK" => {
            since("0.4.0")?;
            Command::Check {
                sandbox: sandbox(environment)?,
                netns: required(environment, "CNI_NETNS")?,
            }
        }
        "GC" => {
            since("1.1.0")?;
            Command::Gc(valid_attachments(config)?)
        }
        "STATUS" => {
            since("1.1.0")?;
            Command::Status
        }
        _ => {
            let allowed = "ADD, DEL, CHECK, GC, STATUS, VERSION";
            return Err(invalid("CNI_COMMAND", name, allowed));
        }
    })
}

fn check_version(command: &str, version: Option<&str>, oldest: &str) -> Result<(), Failure> {
    let allowed: Vec<&str> = VERSIONS.into_iter().filter(|v| *v >= oldest).collect();
    let version = version.unwrap_or_default();
    if allowed.contains(&version) {
        return Ok(());
    }
    let allowed = allowed.join(", ");
    let message = format!("cniVersion is {version:?}; allowed for {command}: {allowed}");
    Err(Failure::new(Code::INCOMPATIBLE_VERSION, message))
}

/// An absent key is an error, because an empty list removes every pod. libcni sends `null` for an empty list.
fn valid_attachments(config: &Config) -> Result<Vec<Sandbox>, Failure> {
    let invalid = |cause: String| {
        let message = format!("{VALID_ATTACHMENTS}: {cause}");
        Failure::new(Code::INVALID_CONFIGURATION, message)
    };
    let list = config.other.get(VALID_ATTACHMENTS);
    let list = list.ok_or_else(|| invalid("GC requires this key".to_owned()))?;
    let list = Option::<Vec<Sandbox>>::deserialize(list);
    Ok(list
        .map_err(|e| invalid(e.to_string()))?
        .unwrap_or_default())
}

fn sandbox(environment: Environment<'_>) -> Result<Sandbox, Failure> {
    let container_id = required(environment, "CNI_CONTAINERID")?;
    if !is_identifier(&container_id, "_.-") {
        let allowed = "a letter or digit, then up to 252 letters, digits, '_', '.' or '-'";
        return Err(invalid("CNI_CONTAINERID", &container_id, allowed));
    }
    let ifname = required(environment, "CNI_IFNAME")?;
    let is_forbidden = |c: char| c.is_whitespace() || "/:%".contains(c);
    if ifname.len() > 15 || ifname.contains(is_forbidden) || ifname == "." || ifname == ".." {
        let allowed = "an interface name of up to 15 bytes without '/', ':', '%' or spaces";
        return Err(invalid("CNI_IFNAME", &ifname, allowed));
    }
    Ok(Sandbox {
        container_id,
        ifname,
    })
}

fn pod(arguments: &str) -> Result<PodArgs, Failure> {
    let value = |key: &str| {
        let mut pairs = arguments.split(';').filter_map(|pair| pair.split_once('='));
        match pairs.find(|(name, value)| *name == key && !value.is_empty()) {
            None => Ok(None),
            Some((_, value)) if is_identifier(value, ".-") => Ok(Some(value.to_owned())),
            Some((_, value)) => {
                let allowed = "a letter or digit, then up to 252 letters, digits, '.' or '-'";
                Err(invalid(&format!("{key} in CNI_ARGS"), value, allowed))
            }
        }
    };
    let present = |key: &str| {
        let message = format!("CNI_ARGS has no {key}; this plugin attaches only Kubernetes pods");
        value(key)?.ok_or(Failure::new(Code::INVALID_ENVIRONMENT, message))
    };
    Ok(PodArgs {
        namespace: present("K8S_POD_NAMESPACE")?,
        name: present("K8S_POD_NAME")?,
        uid: value("K8S_POD_UID")?,
    })
}

fn is_identifier(text: &str, punctuation: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || punctuation.contains(c);
    text.len() <= 253
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(is_allowed)
}

fn required(environment: Environment<'_>, key: &str) -> Result<String, Failure> {
    let value = environment(key).filter(|value| !value.is_empty());
    value.ok_or_else(|| Failure::new(Code::INVALID_ENVIRONMENT, format!("{key} is not set")))
}

fn invalid(key: &str, value: &str, allowed: &str) -> Failure {
    let message = format!("{key} is {value:?}; allowed: {allowed}");
    Failure::new(Code::INVALID_ENVIRONMENT, message)
}

#[cfg(test)]
mod tests;
