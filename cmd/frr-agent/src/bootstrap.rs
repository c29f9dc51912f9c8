//! The bootstrap file: FRRConfigurations on the node, for the sessions that lead to the API server.
//! In: a YAML or JSON file. Out: its objects, and the configuration that they give without a cluster.
//! Invariant: the file is used completely or not at all, and nothing in it depends on the API server.
//! Not here: when it is applied (`configuration`).

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use api::frr_state::peers::{self, Peer};
use frr::config::{NodeConfig, NodeInput};
use frr_edge::Frr;
use model::frr::{API_SERVER_ADDRESS, FrrConfiguration, Raw};
use model::selector::{LabelSelector, Labels};
use model::{NodeName, ObjectKey, Problem};
use reconcile::WorkQueue;
use serde_json::Value;

use crate::key::Configuration;

const API_VERSION: &str = "frrk8s.metallb.io/v1beta1";
const MAX_BYTES: usize = 1 << 20;
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A valid file.
pub(crate) struct Bootstrap {
    /// Their namespace is the file's path, so that messages name it.
    pub(crate) objects: Vec<Arc<FrrConfiguration>>,
    pub(crate) config: NodeConfig,
    pub(crate) peers: BTreeSet<Peer>,
    pub(crate) api_servers: BTreeSet<SocketAddr>,
}

/// The file on disk. The reconciler loads it, and a clone watches it.
#[derive(Clone)]
pub(crate) struct File {
    path: PathBuf,
    /// The last read by any clone. A load may see content that is replaced again between two polls.
    last_read: Arc<Mutex<Option<Result<String, ErrorKind>>>>,
}

impl File {
    pub(crate) fn new(path: PathBuf) -> Self {
        let last_read = Arc::default();
        Self { path, last_read }
    }

    /// Returns `None` if the file does not exist.
    pub(crate) async fn load(&self, node: &NodeName) -> Result<Option<Bootstrap>> {
        let name = self.path.display().to_string();
        let read = read(&self.path).await;
        self.record(&read);
        let text = match read {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result.with_context(|| format!("cannot read the bootstrap file {name}"))?,
        };
        let parsed = parse(&input::File { name, text }, node);
        parsed.map(Some).context("invalid bootstrap file")
    }

    /// Requests a reconcile whenever the file changes.
    pub(crate) async fn watch(self, queue: WorkQueue<Configuration>) {
        loop {
            if self.has_changed().await {
                queue.enqueue(Configuration);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn has_changed(&self) -> bool {
        self.record(&read(&self.path).await)
    }

    /// Returns whether `read` differs from the read before it.
    fn record(&self, read: &std::io::Result<String>) -> bool {
        let content = read.as_ref().cloned().map_err(std::io::Error::kind);
        let mut last = self
            .last_read
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        last.replace(content.clone()) != Some(content)
    }
}

async fn read(path: &Path) -> std::io::Result<String> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || input::read_path(&path, MAX_BYTES)).await?
}

/// Makes the file's configuration the saved one, which FRR and the agent start from. It does not contact FRR.
///
/// # Errors
/// If the file is missing or invalid. The saved configuration is then unchanged.
pub async fn save_bootstrap(path: &Path, node: &str, frr: &Frr) -> Result<()> {
    let name = path.display();
    let bootstrap = File::new(path.to_owned()).load(&node.into()).await?;
    let bootstrap =
        bootstrap.with_context(|| format!("the bootstrap file {name} does not exist"))?;
    let text = frr::render(&bootstrap.config);
    let prepared = frr.prepare(&text).await;
    prepared.with_context(|| format!("cannot use the bootstrap file {name}"))?;
    Ok(frr.keep(&text).await?)
}

fn parse(file: &input::File, node: &NodeName) -> Result<Bootstrap> {
    let documents = file.documents()?;
    if let Some(duplicate) = documents.duplicates.first() {
        bail!("{duplicate}");
    }
    let (mut objects, mut names) = (Vec::new(), BTreeSet::new());
    let mut peers = BTreeSet::new();
    for object in documents.objects() {
        let object = object?;
        let decoded = decode(&file.name, &object).with_context(|| object.place.to_string())?;
        let name = &decoded.key.name;
        ensure!(
            names.insert(name.clone()),
            "{}: the name {name} is used twice",
            object.place
        );
        objects.push(decoded);
        peers.extend(peers::decode(&object.value));
    }
    ensure!(!objects.is_empty(), "{} has no FRRConfiguration", file.name);
    let api_servers = add_api_servers(&mut objects, node)
        .with_context(|| format!("{}: annotation {API_SERVER_ADDRESS}", file.name))?;
    let config = merge(&objects, node)?;
    let refused = frr::lint::refused(&config);
    ensure!(refused.is_empty(), describe(&refused));
    ensure!(
        config.routers.iter().all(|router| router.id.is_some()),
        "{}: routers[].id is required, because setting it later resets the sessions; use the node's IPv4 address",
        file.name
    );
    Ok(Bootstrap {
        objects,
        config,
        peers,
        api_servers,
    })
}

fn merge(objects: &[Arc<FrrConfiguration>], node: &NodeName) -> Result<NodeConfig> {
    frr::merge(&NodeInput {
        name: node.clone(),
        labels: &Labels::new(),
        hostname: node.to_string(),
        objects,
        passwords: &frr::Passwords::new(),
    })
    .map_err(|problems| describe(&problems))
}

/// Returns the API server's addresses, and adds an object that advertises them.
fn add_api_servers(
    objects: &mut Vec<Arc<FrrConfiguration>>,
    node: &NodeName,
) -> Result<BTreeSet<SocketAddr>> {
    let values = Vec::from_iter(
        objects
            .iter()
            .filter_map(|object| object.annotations.get(API_SERVER_ADDRESS).cloned()),
    );
    let Some(first) = objects.first().filter(|_| !values.is_empty()) else {
        return Ok(BTreeSet::new());
    };
    let addresses = frr::api_server::parse(&values.join(",")).map_err(anyhow::Error::msg)?;
    let config =
        frr::api_server::text(&merge(objects, node)?, &addresses).map_err(anyhow::Error::msg)?;
    objects.push(Arc::new(FrrConfiguration {
        key: ObjectKey::new(&first.key.namespace, "noverlay-api-server"),
        routers: Vec::new(),
        bfd_profiles: Vec::new(),
        raw: Some(Raw {
            priority: 10,
            config,
        }),
        ..FrrConfiguration::clone(first)
    }));
    Ok(addresses)
}

fn decode(file: &str, object: &input::Object) -> Result<Arc<FrrConfiguration>> {
    let text = |path| {
        object
            .value
            .pointer(path)
            .and_then(Value::as_str)
            .unwrap_or_default()
    };
    let (version, kind, name) = (text("/apiVersion"), object.kind(), text("/metadata/name"));
    ensure!(
        (version, kind) == (API_VERSION, "FRRConfiguration"),
        "the object is a {version} {kind}; allowed: {API_VERSION} FRRConfiguration"
    );
    ensure!(!name.is_empty(), "metadata.name is required");
    ensure!(
        object.value.get("spec").is_some_and(Value::is_object),
        "spec is required"
    );
    let mut typed: api::frr_configuration::FRRConfiguration =
        serde_path_to_error::deserialize(&object.value)?;
    typed.metadata.namespace = Some(file.to_owned());
    let warnings = api::warnings(name, &object.value, &typed);
    ensure!(warnings.is_empty(), describe(&warnings));
    let source = api::decode_source(ObjectKey::new(file, name), Ok(typed));
    let decoded = source.object.map_err(|problems| describe(&problems))?;
    if let Some(problem) = decoded.evpn() {
        bail!(problem.message);
    }
    ensure!(
        decoded.node_selector == LabelSelector::default(),
        "spec.nodeSelector needs the API server; remove it"
    );
    let mut neighbors = decoded.routers.iter().flat_map(|router| &router.neighbors);
    ensure!(
        neighbors.all(|neighbor| neighbor.session.password_secret.is_none()),
        "neighbors[].passwordSecret needs the API server; use password"
    );
    Ok(decoded)
}

fn describe(problems: &[Problem]) -> anyhow::Error {
    let messages: Vec<&str> = problems.iter().map(|p| p.message.as_str()).collect();
    anyhow!(messages.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str =
        include_str!("../../../manifests/overlays/cni-routed/bootstrap/bootstrap.yaml");

    fn parsed(text: String) -> Result<Bootstrap> {
        let name = "node.yaml".to_owned();
        parse(&input::File { name, text }, &"n1".into())
    }

    #[test]
    fn the_example_is_valid() {
        let config = parsed(EXAMPLE.to_owned()).unwrap().config;
        assert!(frr::render(&config).contains("neighbor eth1 interface remote-as external"));
    }

    #[test]
    fn the_api_servers_address_is_checked_and_only_redistributed() {
        let guide = include_str!("../../../docs/api-server-address.md");
        let file = guide
            .split("END\n")
            .nth(1)
            .unwrap()
            .replace("${NODE_IP:?}", "192.0.2.11");
        let valid = parsed(file.clone()).unwrap();
        assert_eq!(
            valid.api_servers,
            ["198.18.1.1:6443".parse().unwrap()].into()
        );
        let text = frr::render(&valid.config);
        assert!(text.contains("redistribute connected") && !text.contains("network 198"));
        for (old, new, expected) in [
            ("198.18.1.1", "api.example", "allowed: unicast"),
            ("198.18.1.1", "2001:db8::1", "no neighbor carries"),
            ("198.18.1.1", "198.18.1.1,198.18.1.2", "one address per"),
            ("bfdProfile: router,", "", "needs a bfdProfile"),
        ] {
            let error = format!("{:#}", parsed(file.replace(old, new)).err().unwrap());
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn only_numbered_neighbors_are_peers_to_guard() {
        let file = parsed(
            EXAMPLE
                .replace("interface: eth0", "address: 192.0.2.1")
                .replace("neighbor eth0", "neighbor 192.0.2.1"),
        )
        .unwrap();
        assert_eq!(peers::to_annotation(&file.peers), "192.0.2.1/32:179");
    }

    #[tokio::test]
    async fn an_edit_that_was_loaded_and_undone_between_two_polls_is_a_change() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("bootstrap.yaml");
        let watcher = File::new(path.clone());
        let loader = watcher.clone();
        std::fs::write(&path, EXAMPLE).unwrap();
        assert!(watcher.has_changed().await);
        assert!(!watcher.has_changed().await);

        std::fs::write(&path, "a: [").unwrap();
        assert!(loader.load(&"n1".into()).await.is_err());
        std::fs::write(&path, EXAMPLE).unwrap();
        assert!(watcher.has_changed().await);
        assert!(loader.load(&"n1".into()).await.unwrap().is_some());
        assert!(!watcher.has_changed().await);
    }

    #[test]
    fn an_error_names_the_file_and_the_fault() {
        let twice = format!("{EXAMPLE}---\n{EXAMPLE}");
        for (old, new, expected) in [
            (EXAMPLE, "", "has no FRRConfiguration"),
            (EXAMPLE, "a: [", "line"),
            (EXAMPLE, &twice, "used twice"),
            ("kind: FRRConfiguration", "kind: Secret", "allowed: frrk8s"),
            ("spec:", "spek:", "spec is required"),
            (
                "spec:",
                "spec:\n  nodeSelector: {matchLabels: {a: b}}",
                "nodeSelector",
            ),
            ("asn: 64512", "asn: many", "routers[0].asn"),
            (" id:", " # id:", "id is required"),
            ("toReceive", "toRecieve", "toRecieve"),
            ("/32", "/33", "/33"),
            ("bfdProfile: leaf", "bfdProfile: other", "other"),
            (
                "password: CHANGE-ME",
                "passwordSecret: {name: a}",
                "use password",
            ),
        ] {
            let error = format!("{:#}", parsed(EXAMPLE.replace(old, new)).err().expect(new));
            assert!(
                error.contains("node.yaml") && error.contains(expected),
                "{error}"
            );
        }
    }
}
