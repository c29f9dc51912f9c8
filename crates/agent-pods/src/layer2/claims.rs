//! Watches, creates and deletes Layer2Ports.

use std::sync::OnceLock;
use std::time::Duration;

use api::layer2_port::{Layer2Port, Layer2PortSpec};
use cni_protocol::{Code, Failure};
use k8s_openapi::api::core::v1::Node;
use kube::api::{DeleteParams, ListParams, PostParams, Preconditions};
use kube::{Api, Client, Resource};
use kube_edge::Cache;
use model::{ObjectKey, hash};
use pod_network::Networks;
use tokio::sync::watch;

use super::plan::claim_name;
use super::pool::Pool;
use crate::api::call;
use crate::layout;
use crate::port::Port;

const LIST_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Claims {
    client: Client,
    /// Started with the first Layer 2 network.
    cache: OnceLock<Cache<Layer2PortSpec>>,
    pub(crate) changes: watch::Sender<()>,
}

impl Claims {
    pub(crate) fn new(client: Client) -> Self {
        Self {
            client,
            cache: OnceLock::new(),
            changes: watch::Sender::default(),
        }
    }

    fn api(&self) -> Api<Layer2Port> {
        Api::all(self.client.clone())
    }

    /// All claims. Waits briefly for the first list.
    pub(crate) async fn listed(&self) -> Result<&Cache<Layer2PortSpec>, Failure> {
        let (sender, mut changes) = (self.changes.clone(), self.changes.subscribe());
        let start = || {
            kube_edge::watch(
                self.api(),
                None,
                |port| port.spec.clone(),
                move |_| sender.send_replace(()),
            )
        };
        let cache = self.cache.get_or_init(start);
        let listed = async { while !cache.ready() && changes.changed().await.is_ok() {} };
        tokio::time::timeout(LIST_TIMEOUT, listed)
            .await
            .map(|()| cache)
            .map_err(|_| {
                let cause = cache
                    .refused()
                    .map(|code| format!(" (status {code}); apply this version's CRDs and roles"));
                Failure::try_again(format!(
                    "cannot list layer2ports{}",
                    cause.unwrap_or_default()
                ))
            })
    }

    /// Gives a port on a Layer 2 network its key and addresses. The caller holds the pod's lock until the port exists.
    ///
    /// The search starts at a hash, so that nodes rarely compete and a freed address is rarely reused soon.
    pub(crate) async fn assign(&self, networks: &Networks, port: &mut Port) -> Result<(), Failure> {
        let network = &layout::built(networks, &port.network)?.network;
        let Some(pool) = Pool::of(network) else {
            return Ok(());
        };
        let (cache, keys) = (self.listed().await?, pool.keys());
        let start =
            hash::fnv1a64(&port.sandbox.container_id).checked_rem(u64::from(keys.end - keys.start));
        let start = keys.start
            + start
                .and_then(|start| u32::try_from(start).ok())
                .unwrap_or_default();
        for key in (start..keys.end).chain(keys.start..start) {
            if cache.with(|all| !all.contains_key(&ObjectKey::new("", claim_name(network.id, key))))
            {
                (port.tunnel_key, port.addresses) =
                    (Some(key), pool.addresses(key).unwrap_or_default());
                if self.create(networks, port).await? {
                    return Ok(());
                }
            }
        }
        let message = format!(
            "network {} is exhausted: all {} pod addresses are in use; see `kubectl get layer2ports`",
            network.name,
            keys.len()
        );
        Err(Failure::new(Code::SUBNET_EXHAUSTED, message))
    }

    /// Creates a port's claim, which is deleted with the Node. Returns false if its name is taken.
    pub(crate) async fn create(&self, networks: &Networks, port: &Port) -> Result<bool, Failure> {
        let name = claim_name(
            layout::built(networks, &port.network)?.network.id,
            port.tunnel_key.unwrap_or_default(),
        );
        let (nodes, node) = (Api::<Node>::all(self.client.clone()), &networks.node);
        let own = ListParams::default().fields(&format!("metadata.name={node}"));
        let own = call(format!("read node {node}"), nodes.list_metadata(&own)).await?;
        let owner = own.items.into_iter().find_map(|own| {
            Node {
                metadata: own.metadata,
                ..Node::default()
            }
            .owner_ref(&())
        });
        let spec = Layer2PortSpec {
            network: port.network.to_string(),
            addresses: Vec::from_iter(port.ips().map(|ip| ip.to_string())).join(","),
            pod: port.pod.key.to_string(),
            node: node.to_string(),
            chassis: networks.chassis.clone(),
        };
        let mut claim = Layer2Port::new(&name, spec);
        claim.metadata.owner_references =
            Some(vec![owner.ok_or_else(|| {
                Failure::try_again(format!("node {node} does not exist"))
            })?]);
        let create = async {
            unless(
                &[409],
                self.api().create(&PostParams::default(), &claim).await,
            )
        };
        call(format!("create Layer2Port {name}"), create).await
    }

    pub(crate) async fn delete(&self, name: &str, uid: String) -> Result<(), Failure> {
        let only = DeleteParams::default().preconditions(Preconditions {
            uid: Some(uid),
            resource_version: None,
        });
        let delete = async { unless(&[404, 409], self.api().delete(name, &only).await) };
        call(format!("delete Layer2Port {name}"), delete)
            .await
            .map(drop)
    }
}

/// Turns the expected errors into `false`.
fn unless<T>(codes: &[u16], result: kube::Result<T>) -> kube::Result<bool> {
    match result {
        Err(kube::Error::Api(status)) if codes.contains(&status.code) => Ok(false),
        other => other.map(|_| true),
    }
}
