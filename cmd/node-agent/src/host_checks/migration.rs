//! Decides whether a node moves to noverlay during a migration.
//! Invariant: a node does not move while that would end Calico's or Cilium's policies, unless the administrator accepts it.

use std::time::Duration;

use api::reports::host::abridged;
use telemetry::Chain;
use tokio::time::{Instant, timeout};

const REQUEST_TIME: Duration = Duration::from_secs(5);
const RECHECK: Duration = Duration::from_secs(15);

pub(super) struct ForeignPolicies {
    client: kube::Client,
    /// The time and result of the last check.
    last: Option<(Instant, Option<String>)>,
}

impl ForeignPolicies {
    pub(super) fn new(client: kube::Client) -> Self {
        Self { client, last: None }
    }

    /// Describes the policies, or why they are unknown.
    pub(super) async fn obstacle(&mut self) -> Option<String> {
        if self
            .last
            .as_ref()
            .is_none_or(|(time, _)| time.elapsed() >= RECHECK)
        {
            let found = match timeout(
                REQUEST_TIME,
                kube_edge::foreign_policies::list(&self.client),
            )
            .await
            {
                Ok(Ok(names)) if names.is_empty() => None,
                Ok(Ok(names)) => Some(format!("noverlay does not enforce {}", abridged(&names))),
                Ok(Err(error)) => Some(format!(
                    "cannot list Calico's and Cilium's policies: {}",
                    Chain(&error)
                )),
                Err(_) => Some(
                    "cannot list Calico's and Cilium's policies: the request timed out".to_owned(),
                ),
            };
            self.last = Some((Instant::now(), found));
        }
        self.last.as_ref()?.1.clone()
    }
}

/// Whether a labeled node attaches new pods, and the message of its condition. A node that has moved stays.
pub(super) fn decide(has_moved: bool, obstacle: Option<String>) -> (bool, Option<String>) {
    match obstacle {
        None => (true, None),
        Some(why) if has_moved => (true, Some(format!("the node has moved, but {why}"))),
        Some(why) => (false, Some(format!("the node does not move: {why}"))),
    }
}
