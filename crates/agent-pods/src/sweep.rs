//! Compares the recorded ports with the node's devices whenever either changes, and periodically.
//!
//! It removes the ports of a sandbox whose veth pair is gone, as after a reboot. It restores the missing rows of a sandbox
//! whose veth pairs exist, as after the loss of a database. It never touches a pod with a request in progress.

use std::sync::Arc;
use std::time::Duration;

use agent_core::readiness::Check;
use agent_core::resync::Resync;
use cni_protocol::{Failure, Sandbox};
use model::ObjectKey;
use netlink::PodLinkWatcher;
use pod_network::{Networks, NodeNetwork};
use tokio::time::sleep;

use crate::node::{Node, Records, is_gone};
use crate::port::Port;
use crate::{addresses, attach, detach, isolation, north};

/// The pause after a pass, which merges the events of a burst of requests.
const PAUSE: Duration = Duration::from_millis(250);
/// The longest pause after failures.
const MAX_PAUSE: Duration = Duration::from_secs(8);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Repair {
    Collect,
    Restore,
}

/// The result of a pass, or of its part for one sandbox. The worst one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Pass {
    Complete,
    Busy,
    Failed,
}

/// Runs a pass after each event, and again until one is complete.
pub(crate) async fn run(node: Arc<Node>, mut links: PodLinkWatcher, mut check: Check) {
    let (mut resync, mut admit) = (Resync::default(), node.admit.subscribe());
    let (mut north, mut switch) = (node.north.watch(), node.switch.watch());
    let (mut networks, mut retry) = (node.networks.clone(), PAUSE);
    loop {
        let cause = node.status().err();
        check.record(cause.as_ref().map(|cause| cause.msg.as_str()));
        let result = check.during(pass(&node)).await;
        retry = match result {
            Pass::Failed => MAX_PAUSE.min(retry * 2),
            Pass::Complete | Pass::Busy => Duration::from_millis(125),
        };
        let event = async {
            sleep(PAUSE).await;
            tokio::select! {
                () = sleep(retry), if result != Pass::Complete => {}
                () = links.deleted() => {}
                Ok(()) = north.changed() => {}
                Ok(()) = switch.changed() => {}
                Ok(()) = networks.changed() => {}
                Ok(()) = admit.changed() => {}
                () = resync.due() => {}
            }
        };
        check.during(event).await;
    }
}

async fn pass(node: &Node) -> Pass {
    // An event follows when a missing input arrives.
    let (Ok(networks), Ok(north), Ok(switch)) =
        (node.networks(), node.north.now(), node.switch.now())
    else {
        return Pass::Complete;
    };
    let used = |network: &NodeNetwork| Some(north.used(north.switch(network).ok()?));
    addresses::report(&networks, used, &node.metrics.available, &node.faults);
    let records = Records { north, switch };
    let isolated = isolate(node, &networks, &records).await;
    let sandboxes = records.select(|_| true);
    let repairs = sandboxes.iter().filter_map(|(sandbox, ports)| {
        needed(&networks, &records, ports)?;
        Some(visit(node, sandbox, &ports.first()?.pod.key))
    });
    let results = futures::future::join_all(repairs).await;
    results.into_iter().fold(isolated, Pass::max)
}

fn needed(networks: &Networks, records: &Records, ports: &[Port]) -> Option<Repair> {
    if ports.iter().any(is_gone) {
        return Some(Repair::Collect);
    }
    let has_switch = |port: &Port| {
        let network = networks.built.get(&port.network);
        network.is_some_and(|network| records.north.switch(network).is_ok())
    };
    let is_damaged = ports.iter().any(|port| records.damage(port).is_some());
    (is_damaged && ports.iter().all(has_switch)).then_some(Repair::Restore)
}

async fn visit(node: &Node, sandbox: &Sandbox, pod: &ObjectKey) -> Pass {
    let Some(_lock) = node.locks.try_lock(pod) else {
        return Pass::Busy;
    };
    match repair(node, sandbox, pod).await {
        Ok(()) => Pass::Complete,
        Err(error) => {
            tracing::warn!(%pod, %error, "cannot repair the pod's ports, retrying");
            Pass::Failed
        }
    }
}

/// Decides again, because a request may have finished before the lock was taken.
async fn repair(node: &Node, sandbox: &Sandbox, pod: &ObjectKey) -> Result<(), Failure> {
    let (networks, records) = (node.networks()?, node.records().await?);
    let ports = records.of(sandbox);
    let action = match needed(&networks, &records, &ports) {
        None => return Ok(()),
        Some(Repair::Collect) => {
            detach::remove(node, sandbox, &ports).await?;
            tracing::info!(%pod, "collected the ports of a sandbox whose veth pair is gone");
            "collected"
        }
        Some(Repair::Restore) => {
            attach::restore(node, &ports).await?;
            tracing::info!(%pod, "restored the ports of a running pod");
            "restored"
        }
    };
    node.metrics.repairs.with_label_values(&[action]).inc();
    Ok(())
}

async fn isolate(node: &Node, networks: &Networks, records: &Records) -> Pass {
    let (group, locked) = (
        records.north.group.as_ref(),
        records.north.locked().collect(),
    );
    let network = networks.default_network();
    let admit = *node.admit.borrow();
    let is_open = network
        .is_some_and(|network| !isolation::changes(group, locked, network, admit).is_empty());
    if (is_open || records.north.qos_differences().next().is_some())
        && let Err(error) = node.north.apply(north::Change::Isolate).await
    {
        tracing::warn!(%error, "cannot restore the ACLs and QoS rows of pods, retrying");
        return Pass::Failed;
    }
    Pass::Complete
}
