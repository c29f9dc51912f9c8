//! The addresses that this node's Pod objects list on the default network.
//!
//! A Pod can list an address after its sandbox is gone, as after a reboot. Nodes that watch only that Pod's namespace would not
//! see a pod of another namespace take the address over, and would grant it the first pod's access.

use std::net::IpAddr;
use std::time::Duration;

use agent_core::{Context, attached};
use cni_protocol::Failure;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube_edge::Cache;
use model::NetworkName;
use tokio::sync::watch;

const LIST_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Listed {
    pods: Cache<Vec<IpAddr>>,
    changes: watch::Receiver<()>,
}

impl Listed {
    pub(crate) fn watch(context: &Context) -> Self {
        let fields = format!(
            "spec.nodeName={},status.phase!=Succeeded,status.phase!=Failed",
            context.node
        );
        let (sender, changes) = watch::channel(());
        let pods = kube_edge::watch(
            Api::all(context.kube.clone()),
            Some(&fields),
            addresses,
            move |_| sender.send_replace(()),
        );
        Self { pods, changes }
    }

    /// The addresses that a pod of this namespace must not get.
    pub(crate) async fn outside(
        &self,
        namespace: &str,
    ) -> Result<Vec<(NetworkName, IpAddr)>, Failure> {
        let mut changes = self.changes.clone();
        drop(tokio::time::timeout(LIST_TIMEOUT, changes.wait_for(|()| self.pods.ready())).await);
        if !self.pods.ready() {
            return Err(Failure::try_again(
                "the API server has not listed the node's pods yet",
            ));
        }
        Ok(self.pods.with(|all| {
            let others = all.iter().filter(|(key, _)| key.namespace != namespace);
            others
                .flat_map(|(_, pod)| &pod.value)
                .map(|ip| (NetworkName::default_network(), *ip))
                .collect()
        }))
    }
}

fn addresses(pod: &Pod) -> Vec<IpAddr> {
    let conditions = pod
        .status
        .as_ref()
        .and_then(|status| status.conditions.as_deref());
    match conditions
        .and_then(attached::find)
        .and_then(attached::parse)
    {
        Some((network, addresses)) if network.is_default() => addresses.into(),
        Some(_) => Vec::new(),
        None => attached::reported_addresses(pod),
    }
}
