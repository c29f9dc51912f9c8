//! Finds the API server's real address. The `kubernetes` Service does not work until the node-agent runs.
//! In: the kubelet's kubeconfig. Out: a kubeconfig for a pod, and a TCP address to check.
//! Invariant: the kubelet's credentials are never decoded, so they cannot reach the output.

use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::system;

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Kubeconfig {
    current_context: String,
    contexts: Vec<NamedContext>,
    clusters: Vec<NamedCluster>,
}

#[derive(Debug, Deserialize)]
struct NamedContext {
    name: String,
    context: ClusterReference,
}

#[derive(Debug, Deserialize)]
struct ClusterReference {
    cluster: String,
}

#[derive(Debug, Deserialize)]
struct NamedCluster {
    name: String,
    cluster: Cluster,
}

/// How to reach the API server.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Cluster {
    server: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    tls_server_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    proxy_url: Option<String>,
}

impl Cluster {
    /// Reads the current cluster of a kubeconfig.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        Self::parse(&system::read(path)?).with_context(|| format!("kubeconfig {}", path.display()))
    }

    fn parse(text: &str) -> Result<Self> {
        // The parser's message quotes the file, which may contain a private key.
        let config: Kubeconfig = serde_saphyr::from_str(text).map_err(|_| {
            anyhow!("expected YAML with current-context, contexts and clusters that have a server")
        })?;
        let current = &config.current_context;
        let context = config
            .contexts
            .iter()
            .find(|context| context.name == *current);
        let context =
            context.with_context(|| format!("current-context {current:?} is not in contexts"))?;
        let name = &context.context.cluster;
        let cluster = config
            .clusters
            .into_iter()
            .find(|cluster| cluster.name == *name);
        let cluster = cluster.with_context(|| format!("cluster {name:?} is not in clusters"))?;
        cluster.cluster.endpoint()?;
        Ok(cluster.cluster)
    }

    /// `HOST:PORT` of the server, or of its proxy.
    fn endpoint(&self) -> Result<String> {
        let url = self.proxy_url.as_ref().unwrap_or(&self.server);
        let invalid = || format!("invalid address {url:?}; expected https://HOST[:PORT]");
        let uri: http::Uri = url.parse().with_context(invalid)?;
        let default_port = match uri.scheme_str().with_context(invalid)? {
            "http" => 80,
            "socks5" => 1080,
            _ => 443,
        };
        let port = uri.port_u16().unwrap_or(default_port);
        Ok(format!("{}:{port}", uri.host().with_context(invalid)?))
    }

    /// Opens and closes one TCP connection.
    pub(crate) fn connect(&self) -> Result<()> {
        let endpoint = self.endpoint()?;
        let failed = || format!("cannot reach the API server at {endpoint}");
        let mut error = anyhow!("the name has no address");
        for address in endpoint.to_socket_addrs().with_context(failed)? {
            match TcpStream::connect_timeout(&address, Duration::from_secs(1)) {
                Ok(_) => return Ok(()),
                Err(cause) => error = cause.into(),
            }
        }
        Err(error.context(failed()))
    }

    fn pod_kubeconfig(&self) -> Result<String> {
        let mut cluster = serde_json::to_value(self)?;
        if let Some(fields) = cluster.as_object_mut() {
            fields.insert(
                "certificate-authority".to_owned(),
                format!("{ACCOUNT}/ca.crt").into(),
            );
        }
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "pod",
            "clusters": [{"name": "pod", "cluster": cluster}],
            "users": [{"name": "pod", "user": {"tokenFile": format!("{ACCOUNT}/token")}}],
            "contexts": [{"name": "pod", "context": {"cluster": "pod", "user": "pod", "namespace": "noverlay-system"}}],
        });
        Ok(serde_json::to_string_pretty(&config)?)
    }
}

pub(crate) fn write_kubeconfig(kubelet_config: &Path, output: &Path) -> Result<()> {
    let cluster = Cluster::read(kubelet_config)?;
    system::log(&format!("the API server is {}", cluster.server));
    system::replace(output, cluster.pod_kubeconfig()?.as_bytes(), 0o644)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KUBELET: &str = "
current-context: node
clusters:
- {name: old, cluster: {server: 'https://192.0.2.9'}}
- {name: main, cluster: {server: 'https://api.example:6443', certificate-authority-data: Q0E=}}
contexts:
- {name: node, context: {cluster: main, user: node}}
users:
- {name: node, user: {client-key-data: SECRET}}
";

    #[test]
    fn the_pod_gets_the_current_server_and_no_credentials() {
        let written = Cluster::parse(KUBELET).unwrap().pod_kubeconfig().unwrap();
        assert!(!written.contains("SECRET"), "{written}");
        assert!(written.contains("serviceaccount/token"), "{written}");
        assert_eq!(
            Cluster::parse(&written).unwrap().server,
            "https://api.example:6443"
        );
    }

    #[test]
    fn the_endpoint_is_the_server_or_its_proxy() {
        for (server, endpoint) in [
            ("'https://api.example'", "api.example:443"),
            ("'https://[fd00::1]:6443/'", "[fd00::1]:6443"),
            ("'https://a', proxy-url: 'http://proxy:3128'", "proxy:3128"),
        ] {
            let text = KUBELET.replace("'https://api.example:6443'", server);
            assert_eq!(Cluster::parse(&text).unwrap().endpoint().unwrap(), endpoint);
        }
    }

    #[test]
    fn errors_name_the_problem_without_quoting_the_file() {
        for (from, to, message) in [
            (
                "current-context: node",
                "current-context: x",
                "current-context \"x\"",
            ),
            ("cluster: main", "cluster: x", "cluster \"x\""),
            ("https://api.example:6443", "api.example", "invalid address"),
            ("SECRET}}", "SECRET", "expected YAML"),
        ] {
            let error = format!(
                "{:#}",
                Cluster::parse(&KUBELET.replace(from, to)).unwrap_err()
            );
            assert!(
                error.contains(message) && !error.contains("SECRET"),
                "{error}"
            );
        }
    }
}
