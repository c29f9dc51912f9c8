//! This node's FRRNodeState, read only while a rollback waits for FRR and FRR's sockets are not accessible.
//! In: the API server. Out: a summary of the last read.
//! Invariant: a failed read is never taken for a missing object; the text of the configuration is not kept; the planner never
//! waits for a read. Not here: how long to wait (`plan_node::adopt::withdrawal`).

use std::time::Duration;

use api::frr_state::FRRNodeState;
use kube::ResourceExt;
use model::NodeName;
use plan_node::adopt::node_state::Report;
use telemetry::Chain;
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Time between two reads of a small object, and after a failed read.
const INTERVAL: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(3);

/// Each this many bytes of configuration add an interval. All nodes roll back at once, and the object grows with the cluster.
const BYTES_PER_INTERVAL: usize = 32 << 10;

fn report(state: &FRRNodeState) -> Report {
    let writer = state.labels().get("app.kubernetes.io/managed-by");
    let status = state.status.as_ref();
    let reload = status.and_then(|status| status.last_reload_result.as_deref());
    Report::of(writer.map(String::as_str), running_config(state), reload)
}

fn running_config(state: &FRRNodeState) -> &str {
    let status = state.status.as_ref();
    let text = status.and_then(|status| status.running_config.as_deref());
    text.unwrap_or_default()
}

/// Reads the object repeatedly until the receiver is dropped.
pub(super) fn follow(kube: kube::Client, node: NodeName) -> watch::Receiver<Report> {
    let (sender, receiver) = watch::channel(Report::Pending);
    tokio::spawn(async move {
        let api = kube::Api::all(kube);
        while !sender.is_closed() {
            let (report, pause) = read(&api, &node).await;
            sender.send_replace(report);
            tokio::time::sleep(pause).await;
        }
    });
    receiver
}

/// Returns the report and the time until the next read.
async fn read(api: &kube::Api<FRRNodeState>, node: &NodeName) -> (Report, Duration) {
    match tokio::time::timeout(TIMEOUT, api.get(node.as_str())).await {
        Ok(Ok(state)) => {
            let intervals = 1 + running_config(&state).len() / BYTES_PER_INTERVAL;
            let intervals = u32::try_from(intervals).unwrap_or(u32::MAX);
            (report(&state), INTERVAL.saturating_mul(intervals))
        }
        Ok(Err(error)) => (failed(&error), RETRY),
        Err(_) => (Report::Unreadable("timed out".to_owned()), RETRY),
    }
}

fn failed(error: &kube::Error) -> Report {
    if let kube::Error::Api(status) = error {
        // A missing CRD gives the code without the reason NotFound.
        return match status.code {
            404 => Report::NoFrr,
            _ => Report::Unreadable(status.message.clone()),
        };
    }
    Report::Unreadable(Chain(error).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_report_has_the_writer_the_configuration_and_the_reload_result() {
        let object = json!({
            "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRNodeState",
            "metadata": {"name": "n1", "labels": {"app.kubernetes.io/managed-by": "noverlay"}}, "spec": {},
            "status": {"runningConfig": "end", "lastReloadResult": "success"},
        });
        let expected = Report::of(Some("noverlay"), "end", Some("success"));
        assert_eq!(report(&serde_json::from_value(object).unwrap()), expected);
    }

    #[test]
    fn only_not_found_means_that_there_is_no_frr() {
        let report = |code: u16| {
            let status = json!({"status": "Failure", "code": code, "message": "refused"});
            failed(&kube::Error::Api(serde_json::from_value(status).unwrap()))
        };
        assert_eq!(report(404), Report::NoFrr);
        for code in [401, 403, 429, 500] {
            assert_eq!(report(code), Report::Unreadable("refused".to_owned()));
        }
    }
}
