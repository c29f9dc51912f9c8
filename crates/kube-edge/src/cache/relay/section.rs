//! The relay's format, and which events it carries.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, RandomState};

use kube::api::ListParams;
use kube::runtime::watcher::Event;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cache::item::Identity;
use crate::cache::source::{Collection, Text};

pub(super) const NAME: &str = "node-changes";
/// If agents ever need more of a Node, they need a new key.
pub(super) const KEY: &str = "changes";

pub(super) fn nodes(client: &kube::Client) -> Collection {
    Collection {
        client: client.clone(),
        url: "/api/v1/nodes".to_owned(),
        is_metadata: false,
        selectors: ListParams::default(),
    }
}

/// The watch's resource version after an event. The events of a list do not tell it.
pub(super) fn version_after(event: &Event<Text>) -> Option<u64> {
    match event {
        Event::Apply(node) | Event::Delete(node) => {
            Identity::read(node.get()).resource_version.parse().ok()
        }
        Event::Init | Event::InitApply(_) | Event::InitDone => None,
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Change {
    Apply(Text),
    Delete(Text),
}

/// All relevant changes after the resource version `from`, up to and including `to`.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Section {
    from: u64,
    pub(super) to: u64,
    changes: Vec<Change>,
}

impl Section {
    fn empty(version: u64) -> Self {
        Self {
            from: version,
            to: version,
            changes: Vec::new(),
        }
    }

    /// `None` if the section does not include `version`, or is malformed.
    pub(super) fn events_after(self, version: u64) -> Option<VecDeque<Event<Text>>> {
        let mut events = VecDeque::new();
        for change in self.changes {
            let event = match change {
                Change::Apply(node) => Event::Apply(node),
                Change::Delete(node) => Event::Delete(node),
            };
            if version_after(&event)? > version {
                events.push_back(event);
            }
        }
        (self.from..=self.to).contains(&version).then_some(events)
    }
}

/// Cuts a watch of Nodes into sections.
#[derive(Default)]
pub(super) struct Recorder {
    /// A keyed hash of the relevant part of each Node.
    known: BTreeMap<String, u64>,
    hasher: RandomState,
    /// `None` from the start of a list until the first change after it.
    open: Option<Section>,
}

impl Recorder {
    pub(super) fn record(&mut self, event: Event<Text>) {
        let version = version_after(&event);
        let change = match event {
            Event::Init => {
                self.known.clear();
                None
            }
            Event::InitDone => None,
            Event::InitApply(node) | Event::Apply(node) => {
                let name = Identity::read(node.get()).name;
                let (hash, node) = self.reduce(node);
                (self.known.insert(name, hash) != Some(hash)).then_some(Change::Apply(node))
            }
            Event::Delete(node) => {
                self.known.remove(&Identity::read(node.get()).name);
                Some(Change::Delete(self.reduce(node).1))
            }
        };
        match (&mut self.open, version) {
            (Some(section), Some(version)) => {
                section.to = version;
                section.changes.extend(change);
            }
            (open, _) => *open = version.map(Section::empty),
        }
    }

    /// The relevant part of a Node and its hash. A Node that cannot be parsed is relevant as a whole.
    fn reduce(&self, node: Text) -> (u64, Text) {
        let reduced = || {
            let mut whole: Value = serde_json::from_str(node.get()).ok()?;
            let metadata = whole.get_mut("metadata")?.as_object_mut()?;
            metadata.remove("managedFields");
            let version = metadata.remove("resourceVersion")?;
            let conditions = whole
                .pointer("/status/conditions")
                .and_then(Value::as_array)
                .into_iter()
                .flatten();
            let conditions = Vec::from_iter(
                conditions.map(|c| json!({"type": c.get("type"), "status": c.get("status")})),
            );
            let info = whole
                .pointer("/status/nodeInfo")
                .map(|info| json!({"bootID": info.get("bootID")}));
            let status = json!({"addresses": whole.pointer("/status/addresses"), "conditions": conditions, "nodeInfo": info});
            let mut part = json!({"metadata": whole.get("metadata"), "spec": whole.get("spec"), "status": status});
            let hash = self.hasher.hash_one(part.to_string());
            part.get_mut("metadata")?
                .as_object_mut()?
                .insert("resourceVersion".to_owned(), version);
            Some((hash, serde_json::value::to_raw_value(&part).ok()?))
        };
        reduced().unwrap_or_else(|| (self.hasher.hash_one(node.get()), node))
    }

    /// The size of the changes that wait for [`Self::cut`].
    pub(super) fn bytes(&self) -> usize {
        let changes = self.open.iter().flat_map(|section| &section.changes);
        changes
            .map(|(Change::Apply(node) | Change::Delete(node))| node.get().len())
            .sum()
    }

    /// Ends the open section, and starts the next one.
    pub(super) fn cut(&mut self) -> Option<Section> {
        let next = Section::empty(self.open.as_ref()?.to);
        self.open.replace(next)
    }

    /// No section follows until the watch delivers a change again.
    pub(super) fn interrupt(&mut self) {
        self.open = None;
    }
}
