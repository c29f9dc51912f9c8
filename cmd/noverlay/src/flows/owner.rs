//! When a pod had its addresses. No I/O.

use std::sync::Arc;
use std::time::Duration;

use agent_core::attached;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodStatus};
use k8s_openapi::jiff::Timestamp;

/// The API cuts times to whole seconds.
const PRECISION: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub(super) struct Owner {
    pub(super) pod: Arc<plan_policy::Pod>,
    pub(super) node: String,
    start: Timestamp,
    /// `None` while it runs. A finished pod still lists addresses that others may have by now.
    end: Option<Timestamp>,
}

impl Owner {
    pub(super) fn of(object: &Pod, node: &str) -> Option<Self> {
        let mut running = object.clone();
        let status = running.status.as_mut()?;
        let has_finished = matches!(status.phase.take().as_deref(), Some("Succeeded" | "Failed"));
        let created = object.metadata.creation_timestamp.as_ref();
        let start = start(status).or(created.map(|time| time.0));
        let end = has_finished.then(|| end(object, status).unwrap_or(Timestamp::MAX));
        Some(Self {
            pod: agent_policy::decode::pod::for_planner(&running)?,
            node: node.to_owned(),
            start: start.unwrap_or_default(),
            end,
        })
    }

    /// Whether it had the address at `time`. `others` are all pods that list the address.
    pub(super) fn held(&self, time: Timestamp, others: &[Self]) -> bool {
        let succeeds = |other: &Self| {
            other.pod.network == self.pod.network && self.start < other.start && other.start <= time
        };
        self.start <= time
            && self
                .end
                .is_none_or(|end| time < end && !others.iter().any(succeeds))
    }
}

fn containers(status: &PodStatus) -> impl Iterator<Item = &ContainerStatus> {
    let lists = [&status.init_container_statuses, &status.container_statuses];
    lists.into_iter().flatten().flatten()
}

/// The condition is removed with the sandbox. The pod then had its addresses at least since its first known container.
fn start(status: &PodStatus) -> Option<Timestamp> {
    let attached = attached::find(status.conditions.as_deref().unwrap_or_default());
    if let Some(time) = attached.and_then(|condition| condition.last_transition_time.as_ref()) {
        return Some(time.0);
    }
    let states = containers(status).flat_map(|own| [&own.state, &own.last_state]);
    let starts = states.flatten().filter_map(|state| {
        let running = state.running.as_ref().and_then(|r| r.started_at.as_ref());
        running.or_else(|| state.terminated.as_ref()?.started_at.as_ref())
    });
    // A container that failed to start has the time zero.
    let starts = starts
        .map(|time| time.0)
        .filter(|time| *time > Timestamp::UNIX_EPOCH);
    starts
        .min()
        .or(status.start_time.as_ref().map(|time| time.0))
}

/// When its last container ended, or else when its status was last written.
fn end(object: &Pod, status: &PodStatus) -> Option<Timestamp> {
    let ends = containers(status).filter_map(|own| {
        let state = own.state.as_ref().filter(|state| state.waiting.is_none())?;
        Some(
            state
                .terminated
                .as_ref()
                .and_then(|t| Some(t.finished_at.as_ref()?.0)),
        )
    });
    let ended = ends.collect::<Option<Vec<_>>>().into_iter().flatten().max();
    let writes = object.metadata.managed_fields.iter().flatten();
    let writes = writes.filter(|entry| entry.subresource.as_deref() == Some("status"));
    let written = writes
        .filter_map(|entry| Some(entry.time.as_ref()?.0))
        .max();
    ended.or(written)?.checked_add(PRECISION).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn at(minute: u32) -> String {
        format!("2026-01-01T00:{minute:02}:00Z")
    }

    /// It was created at minute 0, and its status was last written at minute 50.
    fn owner(phase: &str, attached: Option<u32>, ran: Option<[u32; 2]>) -> Owner {
        let condition = attached.map(|minute| {
            let mut condition = json!(attached::condition(
                &"default".into(),
                &[[10, 0, 0, 3].into()]
            ));
            condition["lastTransitionTime"] = at(minute).into();
            condition
        });
        let container: Option<Value> = ran.map(|[start, end]| {
            json!({"name": "c", "state": {"terminated": {"exitCode": 1, "startedAt": at(start), "finishedAt": at(end)}}})
        });
        let object = json!({
            "metadata": {"namespace": "batch", "name": "job", "creationTimestamp": at(0),
                "managedFields": [{"subresource": "status", "time": at(50)}]},
            "spec": {"containers": []},
            "status": {"phase": phase, "podIPs": [{"ip": "10.0.0.3"}],
                "conditions": Vec::from_iter(condition), "containerStatuses": Vec::from_iter(container)},
        });
        Owner::of(&serde_json::from_value(object).unwrap(), "n1").unwrap()
    }

    fn minutes(owner: &Owner, others: &[Owner]) -> [u32; 2] {
        let held = Vec::from_iter((0..60).filter(|n| owner.held(at(*n).parse().unwrap(), others)));
        [held[0], held[held.len() - 1]]
    }

    #[test]
    fn a_pod_has_its_address_from_its_attachment_to_its_end() {
        assert_eq!(minutes(&owner("Running", Some(10), None), &[]), [10, 59]);
        assert_eq!(
            minutes(&owner("Failed", Some(10), Some([12, 20])), &[]),
            [10, 20]
        );
        assert_eq!(
            minutes(&owner("Succeeded", None, Some([12, 20])), &[]),
            [12, 20]
        );
        assert_eq!(minutes(&owner("Failed", Some(10), None), &[]), [10, 50]);
    }

    #[test]
    fn a_later_pod_takes_over_from_a_finished_one() {
        let both = [
            owner("Failed", Some(10), None),
            owner("Running", Some(30), None),
        ];
        assert_eq!(
            both.each_ref().map(|own| minutes(own, &both)),
            [[10, 29], [30, 59]]
        );
    }
}
