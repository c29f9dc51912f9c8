//! Relays the changes of Nodes from the cluster-manager to the node-agents, without the kubelets' periodic status updates.
//!
//! One ConfigMap carries consecutive sections of the Node watch. An agent lists and watches the Nodes itself, and closes that watch
//! only while each section continues where it is. After a gap or a silence, it resumes the watch from the same version.
//!
//! It is not a Lease, because RBAC lets the agents write those.
//!
//! Invariant: the relay loses no change, and adds at most `SILENCE` to the delay of a watch.

mod publish;
mod section;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use api::heartbeat::NAMESPACE;
use futures::StreamExt;
use futures::stream::BoxStream;
use k8s_openapi::api::core::v1::{ConfigMap, Node};
use kube::Api;
use kube::runtime::watcher::{Error, Event};
use model::ObjectKey;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

pub use self::publish::publish;
use self::section::{KEY, NAME, Section, nodes, version_after};
use super::item::Item;
use super::source::{Collection, Text};
use super::{Cache, Follower, map_event, watch};
use crate::installed::Unserved;

/// Three missed heartbeats.
const SILENCE: Duration = publish::HEARTBEAT.saturating_mul(3);
/// Further sections are dropped, which the reader sees as a gap.
const BACKLOG: usize = 64;

/// Watches all Nodes. Of a Node's status, `decode` may use only the addresses, the boot ID, and the type and status of the conditions.
/// An entry's version can be older than the Node's.
pub fn watch_nodes<T: Clone + PartialEq + Send + Sync + 'static>(
    client: &kube::Client,
    decode: impl Fn(&Node) -> T + Send + 'static,
    changed: impl Fn(Option<&ObjectKey>) + Send + 'static,
) -> Cache<T> {
    let (sender, sections) = mpsc::channel(BACKLOG);
    let receive = move |map: &ConfigMap| {
        if let Some(Ok(section)) = map
            .data
            .as_ref()
            .and_then(|data| data.get(KEY))
            .map(|text| serde_json::from_str(text))
        {
            drop(sender.try_send(section));
        }
    };
    let maps = Api::namespaced(client.clone(), NAMESPACE);
    let relay = watch(
        maps,
        Some(&format!("metadata.name={NAME}")),
        receive,
        |_| {},
    );
    let reader = Reader::new(nodes(client), sections);
    Follower::spawn(
        reader.nodes.url.clone(),
        Unserved::new(None),
        Box::new(changed),
        |mut follower| async move {
            let events = futures::stream::unfold(reader, |mut reader| async {
                Some((reader.next().await?, reader))
            });
            let items = events.map(move |event| {
                Ok(map_event(event?, |text| {
                    Item::read(text.get(), &decode, None)
                }))
            });
            follower.run(&mut items.boxed()).await;
            drop(relay);
        },
    )
}

enum State {
    Direct {
        events: BoxStream<'static, Result<Event<Text>, Error>>,
        /// Unknown from the start of a list until the first change after it.
        version: Option<u64>,
    },
    Relayed {
        version: u64,
        deadline: Instant,
    },
}

struct Reader {
    nodes: Collection,
    sections: mpsc::Receiver<Section>,
    state: State,
    queue: VecDeque<Event<Text>>,
}

impl Reader {
    fn new(nodes: Collection, sections: mpsc::Receiver<Section>) -> Self {
        let state = State::Direct {
            events: nodes.events(),
            version: None,
        };
        Self {
            nodes,
            sections,
            state,
            queue: VecDeque::new(),
        }
    }

    async fn next(&mut self) -> Option<Result<Event<Text>, Error>> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                return Some(Ok(event));
            }
            match self.state {
                State::Direct {
                    ref mut events,
                    ref mut version,
                } => {
                    let section = tokio::select! {
                        Some(section) = self.sections.recv() => section,
                        event = events.next() => {
                            if let Some(Ok(event)) = &event {
                                *version = version_after(event);
                            }
                            return event;
                        }
                    };
                    if (*version).is_some_and(|version| self.accept(section, version)) {
                        tracing::info!("receiving Node changes through the cluster-manager");
                    }
                }
                State::Relayed { version, deadline } => {
                    let section = timeout_at(deadline, self.sections.recv())
                        .await
                        .ok()
                        .flatten();
                    if !section.is_some_and(|section| self.accept(section, version)) {
                        tracing::info!(
                            "the relay of Node changes is interrupted, watching all Nodes"
                        );
                        self.state = State::Direct {
                            events: self.nodes.events_after(version),
                            version: Some(version),
                        };
                    }
                }
            }
        }
    }

    /// Returns whether the section continues from `version`.
    fn accept(&mut self, section: Section, version: u64) -> bool {
        let end = section.to;
        let Some(events) = section.events_after(version) else {
            return false;
        };
        self.queue = events;
        self.state = State::Relayed {
            version: end,
            deadline: Instant::now() + SILENCE,
        };
        true
    }
}
