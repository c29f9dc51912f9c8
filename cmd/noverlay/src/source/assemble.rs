//! Reads the kinds of a snapshot concurrently and puts them together.
//! In: a store and a scope. Out: a snapshot, or the first error in a fixed order.
//! Invariant: a denied read is an error unless the kind is optional.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use api::frr_configuration::FRRConfiguration;
use api::frr_state::{BGPSessionState, FRRNodeState};
use futures::future::{OptionFuture, join_all, join4, join5};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use model::ObjectKey;
use serde::de::DeserializeOwned;
use settings::{File, Settings};

use super::answer::Answer;
use super::configuration::Configuration;
use super::store::{List, Store};
use super::world;
use crate::kinds::Input;
use crate::snapshot::{DEFAULT_FRR_NAMESPACE, Kind, LEADER_LEASE, Scope, Snapshot};

pub(super) async fn snapshot(store: &Store, scope: &Scope) -> anyhow::Result<Snapshot> {
    let frr_namespace = scope.frr_namespace.as_deref();
    let always = join5(
        store.list(Kind::Node, None),
        store.list(Kind::RouteAdvertisements, None),
        store.list(Kind::ClusterUserDefinedNetwork, None),
        store.list(Kind::NetworkAttachmentDefinition, None),
        store.list(Kind::DaemonPod, None),
    );
    let reports = join5(
        store.list(Kind::NodeRoutes, None),
        store.list(Kind::FrrNodeState, None),
        frr_objects(store, Kind::BgpSessionState, frr_namespace),
        store.list(Kind::Lease, None),
        store.list(Kind::LeaderLease, None),
    );
    let frr = || frr_objects(store, Kind::FrrConfiguration, frr_namespace);
    let requested = join4(
        OptionFuture::from(scope.frr_configurations.then(frr)),
        OptionFuture::from(scope.namespaces.then(|| store.list(Kind::Namespace, None))),
        OptionFuture::from(scope.pods.then(|| store.list(Kind::Pod, None))),
        OptionFuture::from(scope.environment.then(|| store.environment())),
    );
    let (settings, definitions) = (settings(store, scope), store.definitions());
    let (always, reports, requested, settings, definitions) =
        join5(always, reports, requested, settings, definitions).await;
    let mut out = Snapshot {
        definitions,
        ..Snapshot::default()
    };
    let (nodes, advertisements, networks, attachments, daemon_pods) = always;
    let (node_routes, frr_states, sessions, leases, leader) = reports;
    let (nodes, leases) = (nodes?, leases?);
    let time = leases.answer.time().or(nodes.answer.time());
    out.now = time.unwrap_or_else(Timestamp::now);
    out.nodes = out.record(nodes)?;
    out.node_routes = out.record(node_routes?)?;
    out.frr_states = without_secrets(out.record(frr_states?)?);
    out.sessions = out.record(sessions?)?;
    out.advertisements = out.record(advertisements?)?;
    out.networks = out.record(networks?)?;
    out.attachments = out.record(attachments?)?;
    out.daemon_pods = out.record(daemon_pods?)?;
    out.leases = out.record(leases)?;
    out.leases.retain(|lease| lease.name_any() != LEADER_LEASE);
    out.leader = out.record(leader?)?.pop();
    let (frr_configurations, namespaces, pods, survey) = requested;
    out.frr_configurations = out.record_requested(frr_configurations)?;
    out.namespaces = out.record_requested(namespaces)?;
    out.pods = out.record_requested(pods)?;
    if let Some(survey) = survey.transpose()? {
        out.environment = survey.environment;
        out.denied.extend(survey.denied);
    }
    let (settings, is_denied) = settings?;
    out.settings = settings;
    out.denied.extend(is_denied.then_some(Kind::Configuration));
    select_frr_namespace(store, scope, &mut out).await?;
    with_connections(store, scope, out).await
}

/// FRR quotes the lines that it rejects.
fn without_secrets(mut states: Vec<FRRNodeState>) -> Vec<FRRNodeState> {
    let statuses = states.iter_mut().filter_map(|state| state.status.as_mut());
    for result in statuses.filter_map(|status| status.last_reload_result.as_mut()) {
        *result = crate::bundle::text::message(result, &BTreeSet::new());
    }
    states
}

async fn with_connections(
    store: &Store,
    scope: &Scope,
    mut out: Snapshot,
) -> anyhow::Result<Snapshot> {
    add_tenant_networks(store, &mut out).await?;
    add_egress_ips(store, scope, &mut out).await?;
    if scope.connections {
        let (policies, services, slices) = futures::join!(
            store.list(Kind::NetworkPolicy, None),
            store.list(Kind::Service, None),
            store.list(Kind::EndpointSlice, None),
        );
        out.policies = out.record(policies?)?;
        out.services = out.record(services?)?;
        out.slices = out.record(slices?)?;
    } else if out
        .settings
        .iter()
        .any(|settings| settings.pod_network.services)
    {
        // For the limits on host ports. Without the permission, the list is empty.
        out.services = store.list(Kind::Service, None).await?.objects;
        let ports = crate::diagnosis::node_ports::index(&out);
        if ports.excess_host_ports().next().is_some() {
            out.policies = store.list(Kind::NetworkPolicy, None).await?.objects;
        }
    }
    if scope.connections || out.enforces_policies() {
        let lists = join_all(Kind::admin_policies().map(|(kind, _)| store.list(kind, None))).await;
        for (list, (_, kind)) in lists.into_iter().zip(Kind::admin_policies()) {
            for object in out.record::<kube::api::DynamicObject>(list?)? {
                out.add_admin_policy(kind, &object);
            }
        }
    }
    Ok(out)
}

/// Adds the UserDefinedNetworks that noverlay serves. Unlike OVN-Kubernetes, it writes `observedGeneration`.
async fn add_tenant_networks(store: &Store, out: &mut Snapshot) -> anyhow::Result<()> {
    let list: List<api::user_defined_network::UserDefinedNetwork> =
        store.list(Kind::UserDefinedNetwork, None).await?;
    for object in &list.objects {
        if object
            .status
            .iter()
            .flat_map(|status| &status.conditions)
            .any(|condition| condition.observed_generation.is_some())
        {
            out.networks
                .push(serde_json::from_value(api::as_cluster_network(object))?);
        }
    }
    Ok(())
}

/// Also reads the namespaces, if they are needed to find a pod's EgressIP.
async fn add_egress_ips(store: &Store, scope: &Scope, out: &mut Snapshot) -> anyhow::Result<()> {
    let list: List<api::egress_ip::EgressIP> = store.list(Kind::EgressIp, None).await?;
    let requests = list
        .objects
        .iter()
        .map(|object| (object.name_any(), api::egress_request::read(object)));
    let mut requests = model::egress::Requests::from_iter(requests);
    if out.settings.iter().any(|settings| settings.pod_network.cni) {
        let list = |kind| store.list::<kube::api::DynamicObject>(kind, None);
        for object in list(Kind::EgressQos).await?.objects {
            out.egress_qos.insert(
                object.namespace().unwrap_or_default(),
                api::egress_qos::read(&object),
            );
        }
        for object in list(Kind::EgressService).await?.objects {
            let key =
                model::ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any());
            requests.extend([api::egress_service::read(&object).request(&key)]);
        }
    }
    // The annotations are evidence even if the settings cannot be read.
    let is_annotated = requests
        .values()
        .any(|one| one.assignment.slots.is_some() || one.assignment.problem.is_some());
    let is_implemented = out.settings.as_ref().map_or(is_annotated, |settings| {
        settings.features.egress_ip && (settings.pod_network.cni || is_annotated)
    });
    if !is_implemented || matches!(list.answer, Answer::Denied(_)) {
        return Ok(());
    }
    if scope.pods && !scope.namespaces && !requests.is_empty() {
        out.namespaces = store.list(Kind::Namespace, None).await?.objects;
    }
    let own = out.egress_ips.insert(requests);
    for object in &list.objects {
        own.insert(
            object.name_any(),
            api::egress_request::read_as_owner(object),
        );
        out.egress_faults
            .insert(object.name_any(), api::egress_request::faults(object));
    }
    Ok(())
}

impl Snapshot {
    /// Records how a read ended, and returns its objects.
    fn record<K>(&mut self, list: List<K>) -> anyhow::Result<Vec<K>> {
        match list.answer {
            Answer::Read(_) => {}
            // A server that is no Kubernetes API server must not look like an empty cluster.
            Answer::NotInstalled if list.kind == Kind::Node => {
                bail!("cannot list nodes: the server answered 404; check its URL in the kubeconfig")
            }
            Answer::NotInstalled => drop(self.not_installed.insert(list.kind)),
            Answer::Denied(_) if !list.kind.row().is_required => {
                self.denied.insert(list.kind);
            }
            denied @ Answer::Denied(_) => drop(denied.permitted(list.kind)?),
        }
        self.malformed.extend(list.malformed);
        Ok(list.objects)
    }

    fn record_requested<K>(
        &mut self,
        list: Option<anyhow::Result<List<K>>>,
    ) -> anyhow::Result<Vec<K>> {
        list.map_or_else(|| Ok(Vec::new()), |list| self.record(list?))
    }
}

/// Lists all namespaces, to detect the FRR namespace; or only the likely one if the user may not.
async fn frr_objects<K: DeserializeOwned>(
    store: &Store,
    kind: Kind,
    namespace: Option<&str>,
) -> anyhow::Result<List<K>> {
    let list = store.list(kind, None).await?;
    if matches!(list.answer, Answer::Denied(_)) {
        let namespace = namespace.unwrap_or(DEFAULT_FRR_NAMESPACE);
        return store.list(kind, Some(namespace)).await;
    }
    Ok(list)
}

/// The settings, and whether reading them was denied. An invalid file in the cluster counts as unknown.
async fn settings(store: &Store, scope: &Scope) -> anyhow::Result<(Option<Settings>, bool)> {
    if let Some(settings) = &scope.settings {
        return Ok((Some(settings.clone()), false));
    }
    let configuration = store.configuration().await?;
    let Configuration::Found(file) = &configuration else {
        return Ok((None, configuration == Configuration::Denied));
    };
    let Ok(settings) = file.settings() else {
        return Ok((None, false));
    };
    if settings.openshift.is_none() {
        return Ok((Some(settings), false));
    }
    let mut objects = offline::Objects::default();
    for (kind, _) in Kind::inputs().filter(|(_, input)| *input == Input::OpenShift) {
        if let Answer::Denied(_) = world::add(store, kind, &mut objects).await? {
            return Ok((None, true));
        }
    }
    let file = File {
        settings: &settings,
        text: Some((&file.name, &file.text)),
    };
    Ok((
        Some(offline::in_force(file, &objects, None).settings),
        false,
    ))
}

/// Sets the FRR namespace, and removes the FRR objects of other namespaces.
async fn select_frr_namespace(
    store: &Store,
    scope: &Scope,
    out: &mut Snapshot,
) -> anyhow::Result<()> {
    let name = choose(scope.frr_namespace.as_deref(), out)?;
    let is_inside = |namespace: &Option<String>| namespace.as_ref() == Some(&name);
    let keep = |object: &BGPSessionState| is_inside(&object.metadata.namespace);
    out.sessions.retain(keep);
    let is_outside = |object: &mut FRRConfiguration| !is_inside(&object.metadata.namespace);
    out.other_frr_configurations = (out.frr_configurations.extract_if(.., is_outside))
        .map(|object| ObjectKey::new(object.namespace().unwrap_or_default(), object.name_any()))
        .collect();
    // Before installation, a missing namespace is a result of the checks.
    if scope.frr_namespace.is_some() && out.sessions.is_empty() && !scope.environment {
        let all: List<Namespace> = store.list(Kind::Namespace, None).await?;
        let exists = all.objects.iter().any(|n| is_inside(&n.metadata.name));
        if matches!(all.answer, Answer::Read(_)) && !exists {
            bail!("--frr-namespace {name}: the namespace does not exist");
        }
    }
    out.frr_namespace = name;
    Ok(())
}

fn choose(flag: Option<&str>, snapshot: &Snapshot) -> anyhow::Result<String> {
    let settings = snapshot.settings.as_ref();
    let configured = settings.map(|settings| settings.managed.frr_namespace.as_str());
    let expected = flag.or(configured).unwrap_or(DEFAULT_FRR_NAMESPACE);
    let sessions = snapshot.sessions.iter();
    let by_sessions = prevalent(expected, sessions.map(|s| s.metadata.namespace.as_deref()));
    if let Some(flag) = flag {
        if let Some(other) = by_sessions.filter(|other| *other != flag) {
            bail!("--frr-namespace {flag}: it has no BGPSessionStates, but namespace {other} does");
        }
        return Ok(flag.to_owned());
    }
    let workloads = snapshot.environment.workloads.iter();
    let frr_k8s = workloads.filter(|w| w.kind == "DaemonSet" && w.name.contains("frr-k8s"));
    let sources = snapshot.frr_configurations.iter();
    let detected = by_sessions
        .or(configured)
        .or_else(|| prevalent(expected, frr_k8s.map(|w| Some(w.namespace.as_str()))))
        .or_else(|| prevalent(expected, sources.map(|c| c.metadata.namespace.as_deref())));
    Ok(detected.unwrap_or(expected).to_owned())
}

/// The expected namespace if it occurs, otherwise the most frequent one.
fn prevalent<'a>(
    expected: &'a str,
    namespaces: impl Iterator<Item = Option<&'a str>>,
) -> Option<&'a str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for namespace in namespaces.flatten() {
        *counts.entry(namespace).or_default() += 1;
    }
    let best = counts
        .into_iter()
        .max_by_key(|(name, count)| (*name == expected, *count));
    best.map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cluster(kind: &str, namespaces: &[&str]) -> Snapshot {
        let object = |namespace| json!({"kind": kind, "metadata": {"namespace": namespace}});
        let objects = namespaces.iter().map(object);
        objects.fold(Snapshot::for_test(), Snapshot::with)
    }

    #[test]
    fn the_frr_namespace_is_detected() {
        for kind in ["BGPSessionState", "FRRConfiguration"] {
            let detect = |namespaces| choose(None, &cluster(kind, namespaces)).unwrap();
            assert_eq!(detect(&[]), DEFAULT_FRR_NAMESPACE);
            assert_eq!(detect(&["a", "a", "b"]), "a");
            assert_eq!(
                detect(&["a", "a", DEFAULT_FRR_NAMESPACE]),
                DEFAULT_FRR_NAMESPACE
            );
        }
    }

    #[test]
    fn a_wrong_frr_namespace_is_an_error_that_names_the_right_one() {
        let snapshot = cluster("BGPSessionState", &["a", "a", "b"]);
        assert_eq!(choose(Some("b"), &snapshot).unwrap(), "b");
        assert_eq!(
            choose(Some("c"), &snapshot).unwrap_err().to_string(),
            "--frr-namespace c: it has no BGPSessionStates, but namespace a does"
        );
    }
}
