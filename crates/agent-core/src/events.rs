//! The bounded queue through which the node-agent publishes Kubernetes events.
//! Invariant: publishing never blocks a loop. If the queue is full, the event is logged and dropped.
//! Not here: when an event is due.

use kube_edge::events::Publisher;
pub use kube_edge::events::Queue;
use model::NodeName;

/// Starts a queue, whose task ends after the last clone is dropped.
///
/// Each component starts its own, so that a tenant's invalid objects cannot displace the Node's events.
#[must_use]
pub fn queue(kube: &kube::Client, node: &NodeName) -> Queue {
    queue_from(kube, node, "node-agent")
}

/// A [`queue`] whose events have another source.
#[must_use]
pub fn queue_from(kube: &kube::Client, node: &NodeName, source: &str) -> Queue {
    let publisher = Publisher::new(kube.clone(), source, node.as_str());
    publisher.queued_while(|| true).0
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::{Request, Response};
    use k8s_openapi::api::core::v1::Service;
    use kube::client::Body;
    use model::ObjectKey;
    use model::intent::Event;
    use tokio::time::Instant;

    #[tokio::test(start_paused = true)]
    async fn a_silent_api_server_gets_a_bounded_number_of_events_one_at_a_time() {
        let (service, mut server) = tower_test::mock::pair::<Request<Body>, Response<Body>>();
        let queue = super::queue(&kube::Client::new(service, "default"), &"n1".into());
        let event = Event {
            warning: true,
            reason: "Invalid",
            message: "invalid".to_owned(),
        };
        for number in 0..2000 {
            queue.publish::<Service>(&ObjectKey::new("shop", format!("s{number}")), "", &event);
        }
        drop(queue);
        let (mut unanswered, mut last) = (Vec::new(), None::<Instant>);
        while let Some(request) = server.next_request().await {
            assert!(last.is_none_or(|last| last.elapsed() >= Duration::from_secs(1)));
            last = Some(Instant::now());
            unanswered.push(request);
        }
        assert_eq!(unanswered.len(), 512);
    }
}
