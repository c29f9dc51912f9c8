//! `noverlay convert`: objects of earlier API drafts, Calico and Cilium, in the current API.
//! In: YAML or JSON, lists too. Out: YAML; what was changed, a line each. Invariant: an object in the current form comes out as it is.
//! Not here: whether the objects can be served (`plan`).

mod calico;
mod calico_nodes;
mod calico_pools;
mod calico_selector;
mod cilium;
mod cilium_services;
mod foreign;
mod index;
mod selector;
mod service;
mod translation;

use input::{Entry, List, Object};
use serde_json::{Map, Value, json};

use crate::conf::Outcome;
use crate::conf::documents;

/// Kinds that have older forms.
const CONVERTED: [&str; 3] = [
    "RouteAdvertisements",
    "ClusterUserDefinedNetwork",
    "UserDefinedNetwork",
];

/// Arguments of `noverlay convert`.
#[derive(Debug, Clone, clap::Args)]
pub struct ConvertArguments {
    /// YAML or JSON file to convert; can be repeated. Use `-` for standard input.
    #[arg(short = 'f', long = "file", value_name = "FILE", required = true)]
    pub files: Vec<String>,
}

/// Runs it; all is well where every object has a current form.
pub(crate) fn convert(arguments: &ConvertArguments) -> anyhow::Result<Outcome> {
    let mut out = String::new();
    let mut run = Run {
        notes: String::new(),
        well: true,
        foreign: Vec::new(),
    };
    for file in &documents::expand(&arguments.files)? {
        let documents = documents::load(file)?.documents()?;
        for duplicate in &documents.duplicates {
            run.notes.push_str(&format!("{duplicate}\n"));
            run.well = false;
        }
        for entry in documents {
            let text = match entry? {
                Entry::List(list) => run.list_text(list)?,
                Entry::Object(object) => run
                    .object(object)
                    .as_ref()
                    .map(input::to_yaml)
                    .transpose()?,
            };
            if text.is_some() && !out.is_empty() {
                out.push_str("---\n");
            }
            out.extend(text);
        }
    }
    let mut objects = calico::translate(&run.foreign);
    objects.extend(cilium::translate(&run.foreign));
    for object in &objects {
        out += if out.is_empty() { "" } else { "---\n" };
        out += &input::to_yaml(object)?;
    }
    for source in &run.foreign {
        run.well &= source.report(&mut run.notes);
    }
    Ok(Outcome {
        out,
        err: run.notes,
        well: run.well,
    })
}

/// What was said so far.
struct Run {
    notes: String,
    well: bool,
    /// Calico's and Cilium's objects refer to each other, so they are translated last.
    foreign: Vec<foreign::Source>,
}

impl Run {
    /// A list in its current form. Items are written one by one, because a dump is many times larger as a tree.
    fn list_text(&mut self, mut list: List) -> anyhow::Result<Option<String>> {
        const KEY: &str = "items:\n";
        let (mut items, foreign) = (String::new(), self.foreign.len());
        for entry in list.by_ref() {
            if let Some(item) = self.entry(entry?)? {
                let alone = Map::from_iter([("items".to_owned(), Value::Array(vec![item]))]);
                let text = input::to_yaml(&alone.into())?;
                items.push_str(text.strip_prefix(KEY).unwrap_or(&text));
            }
        }
        let Some(envelope) = list.envelope.as_object().filter(|_| !items.is_empty()) else {
            return Ok(
                Some(input::to_yaml(&list.envelope)?).filter(|_| foreign == self.foreign.len())
            );
        };
        let mut out = String::new();
        for (key, value) in envelope {
            if key == "items" {
                out.extend([KEY, &items]);
            } else {
                out.push_str(&input::to_yaml(&json!({key: value}))?);
            }
        }
        Ok(Some(out))
    }

    /// An item in its current form, if it has one.
    fn entry(&mut self, entry: Entry) -> anyhow::Result<Option<Value>> {
        let mut list = match entry {
            Entry::Object(object) => return Ok(self.object(object)),
            Entry::List(list) => list,
        };
        let mut converted = Vec::new();
        for item in list.by_ref() {
            converted.extend(self.entry(item?)?);
        }
        if let Some(Value::Array(items)) = list.envelope.get_mut("items") {
            *items = converted;
        }
        Ok(Some(list.envelope))
    }

    fn object(&mut self, mut object: Object) -> Option<Value> {
        if calico::owns(&object) || cilium::owns(&object) {
            self.foreign.push(foreign::Source::new(object));
            return None;
        }
        self.foreign.extend(foreign_part(&object));
        let mut notes = Vec::new();
        if object.kind() == "Service" && foreign::group(&object).is_empty() {
            self.well &= service::convert(&mut object.value, &mut notes);
        }
        if !CONVERTED.contains(&object.kind())
            && let Some(map) = object.value.as_object_mut()
        {
            map.retain(|key, _| !object.inherited.contains(&key.as_str()));
        }
        let converted = current(object.value);
        for note in notes.iter().chain(&converted.notes) {
            self.notes.push_str(&format!("{}: {note}\n", object.place));
        }
        self.well &= converted.object.is_some();
        converted.object
    }
}

/// What Calico or Cilium reads in an object that stays in the output.
fn foreign_part(object: &Object) -> Option<foreign::Source> {
    let group = foreign::group(object);
    let annotations = object
        .value
        .pointer("/metadata/annotations")
        .and_then(Value::as_object);
    let is_setting = |key: &String| {
        calico_nodes::ANNOTATIONS.contains(&key.as_str())
            || key.starts_with(cilium::ROUTER_ANNOTATION)
    };
    let is_node = group.is_empty()
        && object.kind() == "Node"
        && annotations.is_some_and(|all| all.keys().any(is_setting));
    let translated = if calico::GROUPS.contains(&group) {
        calico::KINDS.join(", ")
    } else if group == cilium::GROUP {
        format!("CiliumBGP*, {}", cilium::KINDS.join(", "))
    } else if is_node {
        String::new()
    } else {
        return None;
    };
    let fields = ["apiVersion", "kind", "metadata"]
        .into_iter()
        .filter_map(|key| Some((key, object.value.get(key)?.clone())));
    let source = foreign::Source::new(Object {
        place: object.place.clone(),
        value: fields.collect(),
        inherited: Vec::new(),
    });
    if !is_node {
        source.field("kind").reject(&format!("the object is unchanged, and has no effect with noverlay; translated kinds: {translated}"));
    }
    Some(source)
}

/// An object in its current form, and what was changed; without object where there is none.
struct Converted {
    object: Option<Value>,
    notes: Vec<String>,
}

fn current(mut object: Value) -> Converted {
    let mut notes = Vec::new();
    // A slip of one example.
    if let Some(map) = object.as_object_mut()
        && let Some(metadata) = map.remove("Metadata")
    {
        map.entry("metadata").or_insert(metadata);
        notes.push("renamed Metadata to metadata".to_owned());
    }
    let text = |key: &str| object.get(key).and_then(Value::as_str).unwrap_or_default();
    let group = text("apiVersion").split_once('/').map(|(group, _)| group);
    let object = match text("kind") {
        _ if group.is_some_and(|group| group != "k8s.ovn.org") => Some(object),
        "RouteAdvertisements" => Some(advertisement(object, &mut notes)),
        "ClusterUserDefinedNetwork" => Some(network(object, &mut notes)),
        "UserDefinedNetwork" => namespaced(object, &mut notes),
        _ => Some(object),
    };
    Converted { object, notes }
}

fn spec(object: &mut Value) -> Option<&mut Map<String, Value>> {
    object.get_mut("spec").and_then(Value::as_object_mut)
}

/// Lists for `advertisements` and `networkSelectors`, both selectors, and no node selector for pods.
fn advertisement(mut object: Value, notes: &mut Vec<String>) -> Value {
    let Some(spec) = spec(&mut object) else {
        return object;
    };
    if let Some(Value::Object(old)) = spec.get("advertisements").cloned() {
        let on = |key: &str| old.get(key).and_then(Value::as_bool) == Some(true);
        let kinds = [
            ("podNetwork", "PodNetwork"),
            ("egressIP", "EgressIP"),
            ("egressIp", "EgressIP"),
        ];
        let list = kinds
            .iter()
            .filter(|(key, _)| on(key))
            .map(|(_, kind)| Value::from(*kind));
        spec.insert("advertisements".to_owned(), list.collect());
        notes.push("converted spec.advertisements to a list of PodNetwork and EgressIP".to_owned());
    }
    if let Some(old) = spec.remove("networkSelector").filter(|old| !old.is_null()) {
        if spec.contains_key("networkSelectors") {
            notes.push("removed spec.networkSelector, because the object already has spec.networkSelectors".to_owned());
        } else {
            spec.insert(
                "networkSelectors".to_owned(),
                json!([selector::convert(old, notes)]),
            );
        }
    } else if !spec.contains_key("networkSelectors") {
        let default = json!([{"networkSelectionType": "DefaultNetwork"}]);
        spec.insert("networkSelectors".to_owned(), default);
        notes.push("added DefaultNetwork to spec.networkSelectors, because the object had no network selector".to_owned());
    }
    for key in ["nodeSelector", "frrConfigurationSelector"] {
        if !spec.contains_key(key) {
            spec.insert(key.to_owned(), json!({}));
            notes.push(format!(
                "added the required spec.{key}; an empty selector selects everything"
            ));
        }
    }
    let pods = spec.get("advertisements").and_then(Value::as_array);
    let pods = pods.is_some_and(|list| list.contains(&"PodNetwork".into()));
    let is_empty = |value: &Value| value.as_object().is_some_and(Map::is_empty);
    if pods && !spec.get("nodeSelector").is_some_and(is_empty) {
        spec.insert("nodeSelector".to_owned(), json!({}));
        notes.push(
            "cleared spec.nodeSelector: pod networks must be advertised from all nodes".to_owned(),
        );
    }
    object
}

/// `transport` for `encapsulation`; a namespace has no place here.
fn network(mut object: Value, notes: &mut Vec<String>) -> Value {
    let metadata = object.get_mut("metadata").and_then(Value::as_object_mut);
    if metadata
        .and_then(|metadata| metadata.remove("namespace"))
        .is_some()
    {
        notes.push("removed metadata.namespace: the object is cluster-scoped".to_owned());
    }
    let Some(spec) = spec(&mut object) else {
        return object;
    };
    let Some(old) = spec.remove("encapsulation") else {
        return object;
    };
    let mode = old.get("mode").and_then(Value::as_str).unwrap_or("Geneve");
    if mode == "None"
        && let Some(network) = spec.get_mut("network").and_then(Value::as_object_mut)
    {
        network.insert("transport".to_owned(), "NoOverlay".into());
        network.insert(
            "noOverlay".to_owned(),
            json!({"outboundSNAT": "Enabled", "routing": "Unmanaged"}),
        );
        notes.push("converted spec.encapsulation.mode None to spec.network.transport NoOverlay, with the outboundSNAT Enabled and routing Unmanaged that it implied".to_owned());
        let vrf = old
            .get("targetVRF")
            .and_then(Value::as_str)
            .unwrap_or("default");
        notes.push(format!(
            "set the VRF in the RouteAdvertisements that selects the network: spec.targetVRF {vrf}"
        ));
    } else {
        notes.push("removed spec.encapsulation.mode Geneve: it is the default".to_owned());
    }
    object
}

/// The default network has its transport in the configuration file; others of a namespace have none.
fn namespaced(mut object: Value, notes: &mut Vec<String>) -> Option<Value> {
    let is_default = object.pointer("/metadata/name").and_then(Value::as_str) == Some("default");
    let outer = object.pointer("/spec/encapsulation").cloned();
    let old = outer.or_else(|| object.pointer("/spec/network/encapsulation").cloned());
    let Some(old) = old else {
        let spec = spec(&mut object)?;
        if spec.remove("transport").is_some() {
            notes.push("removed spec.transport: a UserDefinedNetwork has no such field".to_owned());
        }
        return Some(object);
    };
    let none = old.get("mode").and_then(Value::as_str) == Some("None");
    let vrf = old
        .get("targetVRF")
        .and_then(Value::as_str)
        .unwrap_or("default")
        .to_owned();
    if is_default {
        let text = if none {
            format!(
                "the default network is not configured by an object: in the configuration file, set [default] transport = no-overlay and [no-overlay] outbound-snat and routing, then create a RouteAdvertisements with networkSelectionType DefaultNetwork and targetVRF {vrf}"
            )
        } else {
            "the default network is not configured by an object: in the configuration file, set [default] transport = geneve".to_owned()
        };
        notes.push(text);
    } else if none {
        notes.push("a UserDefinedNetwork cannot choose its transport: make it a ClusterUserDefinedNetwork with spec.network.transport NoOverlay, or see docs/user-networks.md".to_owned());
    } else {
        spec(&mut object)?.remove("encapsulation");
        return Some(object);
    }
    None
}
