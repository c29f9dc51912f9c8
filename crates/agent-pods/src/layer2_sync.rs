//! The loop that keeps this node's Layer2Ports and remote switch ports current. It starts with the first Layer 2 network.

use std::sync::Arc;
use std::time::Duration;

use agent_core::readiness::Check;
use agent_core::resync::Resync;
use cni_protocol::Failure;
use model::ObjectKey;
use pod_network::Networks;
use telemetry::{Readiness, WarnOnce};
use tokio::time::sleep;

use crate::layer2::plan::{is_needed, plan};
use crate::node::Node;
use crate::north::Change;
use crate::port::Port;

/// Merges the events of a burst.
const PAUSE: Duration = Duration::from_millis(20);
const RETRY: Duration = Duration::from_secs(1);

pub(crate) async fn run(node: Arc<Node>, readiness: Readiness) {
    let mut networks = node.networks.clone();
    let has_layer2 = |all: &Option<Arc<Networks>>| {
        all.iter()
            .flat_map(|all| all.built.values())
            .any(|built| built.network.layer2.is_some())
    };
    if networks.wait_for(has_layer2).await.is_err() {
        return;
    }
    let (mut check, mut warned) = (Check::new("layer2-ports", &readiness), WarnOnce::default());
    check.record(None);
    let (mut north, mut claims, mut resync) = (
        node.north.watch(),
        node.claims.changes.subscribe(),
        Resync::default(),
    );
    loop {
        let result = check.during(pass(&node)).await;
        // A node without such pods stays ready, for example with an earlier release's role.
        let is_affected =
            result.is_err() && ports(&node).await.is_ok_and(|ports| !ports.is_empty());
        check.record(
            result
                .as_ref()
                .err()
                .filter(|_| is_affected)
                .map(|failure| failure.msg.as_str()),
        );
        if let Err(error) = &result {
            warned.warn(
                (),
                format!("cannot update the ports of Layer 2 networks: {error}"),
            );
        }
        let event = async {
            sleep(PAUSE).await;
            tokio::select! {
                () = sleep(RETRY), if result != Ok(true) => {}
                Ok(()) = claims.changed() => {}
                Ok(()) = north.changed() => {}
                Ok(()) = networks.changed() => {}
                () = resync.due() => {}
            }
        };
        check.during(event).await;
    }
}

/// Returns whether the claims were already correct.
async fn pass(node: &Node) -> Result<bool, Failure> {
    let (claims, networks, ports) = (
        node.claims.listed().await?,
        node.networks()?,
        ports(node).await?,
    );
    let plan = claims.with(|all| {
        plan(
            &networks,
            &ports,
            &all.iter()
                .map(|(key, entry)| (key.name.as_str(), &entry.value))
                .collect(),
        )
    });
    node.north.apply(Change::Remote(plan.remote)).await?;
    for port in &plan.unclaimed {
        if let Some(_lock) = node.locks.try_lock(&port.pod.key) {
            node.claims.create(&networks, port).await?;
        }
    }
    for name in &plan.surplus {
        release(node, &networks, name).await?;
    }
    plan.conflict.map_or(
        Ok(plan.surplus.is_empty() && plan.unclaimed.is_empty()),
        |why| Err(Failure::try_again(why)),
    )
}

/// Decides again under the pod's lock, because an ADD creates its claim before its port.
async fn release(node: &Node, networks: &Networks, name: &str) -> Result<(), Failure> {
    let claim = node.claims.listed().await?.get(&ObjectKey::new("", name));
    let Some(claim) = claim.filter(|claim| claim.value.node == networks.node.as_str()) else {
        return Ok(());
    };
    let (namespace, pod) = claim.value.pod.split_once('/').unwrap_or_default();
    if let Some(_lock) = node.locks.try_lock(&ObjectKey::new(namespace, pod))
        && !is_needed(networks, &ports(node).await?, name, &claim.value)
    {
        node.claims.delete(name, claim.uid).await?;
    }
    Ok(())
}

async fn ports(node: &Node) -> Result<Vec<Port>, Failure> {
    let sandboxes = node
        .records()
        .await?
        .select(|port| port.tunnel_key.is_some());
    Ok(sandboxes.into_values().flatten().collect())
}
