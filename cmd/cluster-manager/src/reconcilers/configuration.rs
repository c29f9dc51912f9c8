//! The settings that plans are made with, when the file changes and after a start.
//! In: the file as it is followed, OpenShift's operator object, the default network's object. Out: settings; an event when something else is refused.
//! Invariant: transport and routing of the default network change only through `run_with`.
//! Not here: what may change (`settings`), the object itself (`attachment`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use daemon::{Configuration, Loaded};
use kube_edge::Entry;
use model::intent::Event;

use model::network::{IN_FORCE, MissingRoute, NoOverlay, Routing, Transport};
use model::node::annotation;
use model::{NetworkName, ObjectKey};
use plan_cluster::attachments::Configured;
use settings::{File, OvnTopology, Settings};

use super::ClusterReconciler;
use crate::caches;
use crate::caches::NodeEntry;
use crate::caches::operator::{Asked, CONFIG_MAP, Operator};

/// What is in force, and what was told of it.
#[derive(Debug)]
pub(super) struct InForce {
    configuration: Configuration,
    /// The file as it was looked at the last time, and the operator object over it.
    seen: Option<(Arc<Loaded>, Option<Asked>)>,
    /// What goes into the default network's object.
    pub(super) configured: Configured,
    /// The default network's requested transport.
    pub(super) requested: Transport,
    /// Replaces the running settings in the next evaluation.
    replacement: Option<Settings>,
    told: Vec<String>,
    /// What is in force has what OpenShift's operator object says, or said the last time.
    pub(super) of_object: bool,
    /// Beside OVN-Kubernetes: the default network goes back to tunnels when no node is past them any more.
    waits: bool,
    /// What was said of those that are waited for.
    told_waiting: BTreeSet<String>,
}

impl InForce {
    pub(super) fn new(configuration: Configuration) -> Self {
        Self {
            requested: configuration.config().network.transport,
            replacement: None,
            configuration,
            seen: None,
            configured: Configured::default(),
            told: Vec::new(),
            of_object: false,
            waits: false,
            told_waiting: BTreeSet::new(),
        }
    }

    /// What to tell, where it is something new.
    pub(super) fn event(&mut self) -> Option<Event> {
        let refused = &self.configured.refused;
        if *refused == self.told {
            return None;
        }
        self.told.clone_from(refused);
        Some(if refused.is_empty() {
            Event {
                warning: false,
                reason: "ConfigurationInForce",
                message: "the configuration is fully applied".to_owned(),
            }
        } else {
            Event {
                warning: true,
                reason: "ConfigurationRefused",
                message: refused.join("; "),
            }
        })
    }
}

/// What a default network beside OVN-Kubernetes runs with whose nodes are past the tunnels while the configuration says `geneve`,
/// as far as that can be told: the fabric is managed where there is one.
fn past_the_tunnels(file: &Settings) -> Settings {
    let managed = file.managed.topology.is_some();
    let mut settings = file.clone();
    if settings.network.transport.no_overlay().is_none() {
        settings.network.transport = Transport::NoOverlay(NoOverlay {
            outbound_snat: true,
            routing: if managed {
                Routing::Managed
            } else {
                Routing::Unmanaged
            },
            missing_route: MissingRoute::Forward,
        });
    }
    settings
}

/// The file as planners of settings take it.
fn file_of(followed: &Loaded) -> File<'_> {
    let text = followed.file.as_ref();
    File {
        settings: &followed.config,
        text: text.map(|(name, text)| (name.as_str(), text.as_str())),
    }
}

impl ClusterReconciler {
    /// Takes over what the file and OpenShift's operator object say since the last pass. The caches have to be filled.
    pub(super) fn configure(&mut self) {
        let file = self.in_force.configuration.loaded();
        let object = self.caches.operator.as_ref().and_then(Operator::asked);
        let seen = self
            .in_force
            .seen
            .replace((Arc::clone(&file), object.clone()));
        if let Some((last, last_object)) = &seen
            && Arc::ptr_eq(last, &file)
            && *last_object == object
            && !self.in_force.waits
            && self.in_force.replacement.is_none()
        {
            return;
        }
        let last = match &seen {
            Some(_) => self.in_force.of_object.then(|| self.settings.clone()),
            None => self.rendered_before(&file),
        };
        let adopts = file.config.ovn.topology == OvnTopology::Adopt;
        let running = match seen {
            Some(_) => self
                .in_force
                .replacement
                .take()
                .or_else(|| Some(self.settings.clone())),
            // Nobody keeps there what is in force: nodes tell what they do.
            None if adopts => Some(past_the_tunnels(&file.config)),
            None => self.stored(&file.config.network.nad),
        };
        let past = match &running {
            Some(running) if adopts => self.still_past(running, &file),
            _ => Vec::new(),
        };
        self.in_force.waits = !past.is_empty();
        // Beside OVN-Kubernetes each node changes its way without loss, whatever the others do; but what nodes send by the physical
        // network is announced until they do not.
        let running = running.filter(|_| !adopts || self.in_force.waits);
        let requested = file_of(&file).in_force(object.clone(), last.as_ref(), None);
        self.in_force.requested = requested.settings.network.transport;
        let mut now = file_of(&file).in_force(object, last.as_ref(), running.as_ref());
        self.report_rollback(&mut now, &past);
        let settings = now.settings;
        self.in_force.of_object = now.of_object;
        for refused in &now.refused {
            tracing::warn!("{refused}");
        }
        self.in_force.configuration.tell_kept(now.refused.len());
        let refused = [file.refused.clone(), now.refused].concat();
        self.in_force.configured = Configured {
            in_force: settings.network_in_force(),
            refused,
            network_stays: now.network_stays,
        };
        if settings != self.settings {
            self.take(settings);
        }
    }

    /// Adopt mode: names the nodes that a rollback waits for, once.
    fn report_rollback(&mut self, now: &mut settings::InForce, past: &[String]) {
        if now.network_stays && self.in_force.waits {
            // The last is what nobody has to change here.
            now.refused.pop();
            let nodes = past.join(", ");
            now.refused.push(format!(
                "transport is geneve in the configuration, but pod subnets stay advertised until every node has rolled back to Geneve; waiting for: {nodes} (annotation {})",
                annotation::UNDERLAY_READY
            ));
            now.refused
                .retain(|refused| !self.in_force.told_waiting.contains(refused));
            self.in_force
                .told_waiting
                .extend(now.refused.iter().cloned());
        } else {
            self.in_force.told_waiting.clear();
        }
    }

    /// Puts the transport and routing of these settings in force.
    pub(super) fn run_with(&mut self, running: Settings) {
        if self.in_force.seen.is_some()
            && running.network.transport.routing() != self.settings.network.transport.routing()
        {
            self.in_force.replacement = Some(running);
            self.configure();
        }
    }

    /// Build mode: takes over a change that another leader has made.
    pub(super) fn follow_stored(&mut self) {
        if !self.observes()
            && let Some(stored) = self.stored(&self.settings.network.nad)
        {
            self.run_with(stored);
        }
    }

    /// The nodes that are past the tunnels still, where the default network is to go back to them. One that is known not to be
    /// ready sends nothing.
    fn still_past(&self, running: &Settings, file: &Loaded) -> Vec<String> {
        let no_overlay = |settings: &Settings| settings.network.transport.no_overlay().is_some();
        if !no_overlay(running) || no_overlay(&file.config) {
            return Vec::new();
        }
        let default = NetworkName::default_network();
        self.caches
            .nodes
            .with(|nodes: &BTreeMap<ObjectKey, Entry<NodeEntry>>| {
                let nodes = nodes.values().map(|entry| &entry.value.node);
                let past = nodes.filter(|node| {
                    node.past_the_tunnels().any(|name| *name == default)
                        && node.ready != Some(false)
                });
                past.map(|node| node.name.to_string()).collect()
            })
    }

    /// What OpenShift's operator object said before this start, as other daemons were told.
    fn rendered_before(&self, file: &Loaded) -> Option<Settings> {
        let text = self.caches.operator.as_ref()?.rendered()??;
        let last = file_of(file).last(&format!("ConfigMap {}", CONFIG_MAP.0), &text);
        last.inspect_err(|error| {
            tracing::warn!(
                error,
                "cannot be read; using the configuration file instead"
            );
        })
        .ok()?
    }

    /// What the object of the default network says.
    fn stored(&self, key: &ObjectKey) -> Option<Settings> {
        let object = self.caches.attachments.get(key)?.value;
        let text = object.annotations.get(IN_FORCE)?;
        let what = format!("annotation {IN_FORCE} of NetworkAttachmentDefinition {key}");
        match Settings::of_network_in_force(&what, text) {
            Ok(stored) => Some(stored),
            Err(error) => {
                let error = telemetry::Chain(&error).to_string();
                tracing::warn!(
                    error,
                    "cannot be read; using the configuration file instead"
                );
                None
            }
        }
    }

    fn take(&mut self, settings: Settings) {
        let reported = |s: &Settings| {
            (
                s.managed.topology.is_some(),
                s.managed.frr_namespace.clone(),
            )
        };
        if reported(&settings) != reported(&self.settings) {
            let (client, queue) = (&self.clients.client, &self.clients.queue);
            let installed = &self.caches.installed;
            self.caches.sessions = caches::sessions(client, installed, &settings, queue);
        }
        self.settings = settings;
        self.worlds.forget();
    }
}
