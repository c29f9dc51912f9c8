//! Reads and writes the NodeRoutes object, and keeps the heartbeat in step with it.
//! In: the networks' entries and the node's health. Out: server-side applies, on change only.
//! Invariant: the heartbeat runs only while the last attempt to report succeeded. Not here: the networks' entries.

use api::heartbeat::NODE_AGENT;
use api::node_routes::{MODE_ADOPT, MODE_BUILD, NetworkRoutes, NodeRoutes, NodeRoutesStatus};
use kube_edge::WriteError;
use kube_edge::client::CALL_DEADLINE;
use kube_edge::heartbeat::Heartbeat;
use model::ObjectKey;
use reconcile::Action;
use serde_json::json;
use settings::OvnTopology;
use tokio::time::{Instant, sleep_until};

use super::existing::{self, Report};
use super::{ApiReconciler, node_conditions};
use crate::FIELD_MANAGER;
use crate::health::{AgentState, Database};
use crate::keys::ApiKey;
use crate::planned::Planned;

impl ApiReconciler {
    /// The task that renews the agent's Lease.
    pub(crate) fn heartbeat(&self) -> impl Future<Output = ()> + Send + use<> {
        let node = self.node.as_str();
        let heartbeat = Heartbeat::new(self.client.clone(), FIELD_MANAGER, NODE_AGENT, node);
        let (nodes, key) = (self.inputs.nodes.clone(), ObjectKey::new("", node));
        let written = self.written.clone();
        heartbeat.run(move || Some(nodes.get(&key).filter(|_| written.get())?.uid))
    }

    /// Reports the node's conditions before the first plan or import, which a database that is down prevents.
    pub(super) async fn report_health(&mut self, uid: &str) -> Result<Action, WriteError> {
        let agent = self.inputs.health.borrow().agent.clone();
        let Some(agent) = agent else {
            return Ok(Action::AwaitChange);
        };
        if self.read(uid).await.is_err() {
            return Ok(Action::Requeue);
        }
        let networks = self.reported.as_ref().map(|r| r.status.networks.clone());
        if networks.is_none() && agent == AgentState::Ready {
            self.written.set(true);
            return Ok(Action::AwaitChange);
        }
        self.write(uid, networks.unwrap_or_default()).await
    }

    /// Reads the existing report, unless it is known.
    pub(super) async fn read(&mut self, uid: &str) -> Result<(), existing::Unread> {
        let is_known = self.reported.as_ref().is_some_and(|r| r.uid == uid);
        if is_known && !self.doubted {
            return Ok(());
        }
        let api: kube::Api<NodeRoutes> = kube::Api::all(self.client.clone());
        let result = tokio::time::timeout(CALL_DEADLINE, api.get_opt(self.node.as_str())).await;
        let is_answered = matches!(result, Ok(Ok(_) | Err(kube::Error::Api(_))));
        let found = result.ok().and_then(Result::ok);
        self.doubted = found.is_none();
        self.reported = existing::after(self.reported.take(), uid, found).inspect_err(|_| {
            self.written.set(false);
            self.is_unanswered = !is_answered;
        })?;
        Ok(())
    }

    /// Adds the node-level fields to the networks' entries.
    fn status(&self, mut networks: Vec<NetworkRoutes>) -> NodeRoutesStatus {
        let health = self.inputs.health.borrow().clone();
        if health.agent == Some(AgentState::Down(Database::Northbound)) {
            node_conditions::mark_stale(&mut networks);
        }
        let before = self.reported.as_ref().map(|report| &report.status);
        let existing = before.map_or(&[][..], |status| &status.conditions);
        let mode = match self.inputs.configuration.config().ovn.topology {
            OvnTopology::Adopt => MODE_ADOPT,
            OvnTopology::Build => MODE_BUILD,
        };
        let planned = self.inputs.planned.borrow().clone();
        NodeRoutesStatus {
            tunnels: planned.map_or_else(Vec::new, |planned| planned.tunnels.clone()),
            conditions: node_conditions::conditions(&health, &networks, existing),
            failing_checks: node_conditions::failing_checks(&health, before),
            networks,
            mode: Some(mode.to_owned()),
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        }
    }

    /// Whether the report waits for this node's turn. If so, another pass follows then, and the heartbeat continues.
    pub(super) fn postpones(&mut self, planned: &Planned, networks: &[NetworkRoutes]) -> bool {
        let (wanted, now) = (self.status(networks.to_vec()), Instant::now());
        if let Some(nodes) = &planned.nodes {
            self.pacer.set_nodes(nodes, now);
        }
        let written = self
            .reported
            .as_ref()
            .filter(|report| report.marked && self.written.get());
        let Some(turn) = written.and_then(|report| self.pacer.delay(&report.status, &wanted, now))
        else {
            return false;
        };
        if self.wake_at.replace(turn) != Some(turn) {
            let queue = self.inputs.queue.clone();
            tokio::spawn(async move {
                sleep_until(turn).await;
                queue.enqueue(ApiKey::Report);
            });
        }
        true
    }

    /// Writes the report if it differs from the existing one.
    pub(super) async fn write(
        &mut self,
        uid: &str,
        networks: Vec<NetworkRoutes>,
    ) -> Result<Action, WriteError> {
        let key = ObjectKey::new("", self.node.as_str());
        let status = self.status(networks);
        // After a failure the object's content is unknown.
        let before = self.reported.take();
        if !before.as_ref().is_some_and(|report| report.marked) {
            self.written.set(false);
            let body = json!({"metadata": existing::marks(&key.name, uid), "spec": {}});
            self.writer.apply::<NodeRoutes>(&key, None, body).await?;
        }
        if before.is_none_or(|report| report.status != status) {
            self.written.set(false);
            self.apply_status(&key, &status).await?;
        }
        self.reported = Some(Report {
            uid: uid.to_owned(),
            marked: true,
            status,
        });
        self.written.set(true);
        Ok(Action::Done)
    }

    /// Applies the status, without its newer fields if the installed CRD lacks them.
    async fn apply_status(
        &mut self,
        key: &ObjectKey,
        status: &NodeRoutesStatus,
    ) -> Result<(), WriteError> {
        let body = serde_json::to_value(status).unwrap_or_default();
        let result = self.writer.apply_status::<NodeRoutes>(key, body).await;
        let is_outdated = lacks_field(&result);
        let was_outdated = std::mem::replace(&mut self.is_crd_outdated, is_outdated);
        if !is_outdated {
            return result;
        }
        if !was_outdated {
            tracing::warn!(
                "the NodeRoutes CRD is outdated, so reports omit the fields that it lacks; apply the current CRD"
            );
        }
        let status = without_typed_faults(status.clone());
        let body = serde_json::to_value(&status).unwrap_or_default();
        let result = self.writer.apply_status::<NodeRoutes>(key, body).await;
        if !lacks_field(&result) {
            return result;
        }
        let body = serde_json::to_value(for_older_crd(&status)).unwrap_or_default();
        self.writer.apply_status::<NodeRoutes>(key, body).await
    }
}

fn lacks_field(result: &Result<(), WriteError>) -> bool {
    result
        .as_ref()
        .is_err_and(|error| error.words().contains("field not declared in schema"))
}

/// Removes the tunnel steps, and the fields whose content readers can also get from the messages.
fn without_typed_faults(mut status: NodeRoutesStatus) -> NodeRoutesStatus {
    status.failing_checks.clear();
    status.tunnels.clear();
    for network in &mut status.networks {
        network.missing_routes.clear();
        network.narrow_paths = None;
    }
    status
}

/// Also removes the paths and the node's own fields, which the first CRD lacks.
fn for_older_crd(status: &NodeRoutesStatus) -> NodeRoutesStatus {
    let without_paths = |network: &NetworkRoutes| NetworkRoutes {
        paths: None,
        ..network.clone()
    };
    NodeRoutesStatus {
        networks: status.networks.iter().map(without_paths).collect(),
        ..NodeRoutesStatus::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crd_without_the_typed_faults_still_gets_everything_else() {
        let older = json!({"mode": "build", "networks": [{
            "name": "default", "expected": 1, "inKernel": 0, "inOvn": 0, "imported": 0, "digest": "", "missing": ["x"],
            "paths": {"direct": 0, "host": 0, "tunnel": 0, "failed": 0, "unreachable": 1}}]});
        let mut current = older.clone();
        current["failingChecks"] = json!(["pods"]);
        current["networks"][0]["missingRoutes"] = json!([{"node": "n2", "subnet": "10.0.0.0/24"}]);
        current["networks"][0]["narrowPaths"] = json!({"count": 1});
        let reduced = without_typed_faults(serde_json::from_value(current).unwrap());
        assert_eq!(json!(reduced), older);
    }
}
