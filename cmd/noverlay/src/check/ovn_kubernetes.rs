//! The checks of OVN-Kubernetes' settings before noverlay is installed.
//! In: its workloads, OpenShift's operator object, Nodes and FRRConfigurations. Out: checks.
//! Invariant: a feature counts as off only if an object shows that.
//! Not here: what only the Northbound database shows, which the node-agent checks.

use std::collections::BTreeSet;

use api::node_routes::MODE_BUILD;
use kube::ResourceExt;
use model::Cause;
use model::node::annotation;
use model::path::PodPath;
use model::user_network::attachment::ROUTE_ADVERTISEMENTS;
use plan_cluster::MANAGED_BY;
use serde_json::Value;

use super::report::{Check, Outcome, group};
use super::unreadable;
use crate::snapshot::{Kind, Snapshot, Workload};
use crate::why::Section;

const ZONE: &str = "k8s.ovn.org/zone-name";

pub(super) fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let Some(sign) = sign(snapshot) else {
        let outcome = unreadable(snapshot, &[Kind::DaemonSet]).unwrap_or_else(|| {
            Outcome::passed("OVN-Kubernetes was not found, so install noverlay in build mode")
        });
        return group("ovn-kubernetes", [("mode", outcome)]);
    };
    let mode = format!("OVN-Kubernetes runs ({sign}), so install noverlay in adopt mode");
    group(
        "ovn-kubernetes",
        [
            ("mode", Outcome::passed(mode)),
            ("route-advertisements", route_advertisements(snapshot)),
            ("ipsec", ipsec(snapshot)),
            ("zones", zones(snapshot)),
            ("port-security", port_security(snapshot)),
        ],
    )
}

/// What shows that OVN-Kubernetes runs.
pub(super) fn sign(snapshot: &Snapshot) -> Option<String> {
    let workload = workloads(snapshot).next().map(name_of);
    let operator = snapshot.environment.operator_network.as_ref();
    let kind = operator.and_then(|object| object.pointer("/spec/defaultNetwork/type"));
    let is_configured = kind.is_some_and(|kind| kind == "OVNKubernetes")
        || operator_setting(snapshot, "").is_some();
    let mut reports = snapshot.node_routes.iter().flat_map(|r| &r.status);
    let is_built = reports.any(|status| status.mode.as_deref() == Some(MODE_BUILD));
    let mut nodes = snapshot.nodes.iter();
    let is_annotated = nodes.any(|node| node.annotations().contains_key(annotation::L3_GATEWAY));
    workload
        .or_else(|| is_configured.then(|| "OpenShift's network operator".to_owned()))
        .or_else(|| (is_annotated && !is_built).then(|| "Nodes have its annotations".to_owned()))
}

fn workloads(snapshot: &Snapshot) -> impl Iterator<Item = &Workload> {
    let workloads = snapshot.environment.workloads.iter();
    workloads.filter(|workload| workload.name.contains("ovnkube"))
}

pub(super) fn name_of(workload: &Workload) -> String {
    format!("{} {}/{}", workload.kind, workload.namespace, workload.name)
}

/// `path` is a JSON pointer into `ovnKubernetesConfig`.
fn operator_setting<'a>(snapshot: &'a Snapshot, path: &str) -> Option<&'a Value> {
    let object = snapshot.environment.operator_network.as_ref()?;
    let value = object.pointer(&format!("/spec/defaultNetwork/ovnKubernetesConfig{path}"));
    value.filter(|value| !value.is_null())
}

/// Where a flag or variable whose name contains `word` has this value.
fn switch(snapshot: &Snapshot, word: &str, value: bool) -> Option<String> {
    workloads(snapshot).find_map(|workload| {
        let mut switches = workload.switches.iter();
        let (name, _) = switches.find(|(name, set)| {
            **set == value && name.to_ascii_lowercase().replace('_', "-").contains(word)
        })?;
        Some(format!("{name} is {value} in {}", name_of(workload)))
    })
}

/// What shows that OVN-Kubernetes advertises routes itself.
pub(super) fn advertises(snapshot: &Snapshot) -> Option<String> {
    let operator = [
        ("routeAdvertisements", "Enabled"),
        ("transport", "NoOverlay"),
    ];
    let operator = operator.into_iter().find_map(|(field, value)| {
        let is_set = operator_setting(snapshot, &format!("/{field}"))? == value;
        is_set.then(|| format!("{field} is {value} in network.operator.openshift.io/cluster"))
    });
    let generated = || {
        let object = snapshot.frr_configurations.iter().find(|object| {
            let labels = object.labels();
            labels.contains_key(ROUTE_ADVERTISEMENTS)
                && labels.get(MANAGED_BY.0).is_none_or(|m| m != MANAGED_BY.1)
        })?;
        Some(format!(
            "it generated FRRConfiguration {}",
            object.name_any()
        ))
    };
    let reported = || {
        let node = snapshot.nodes.iter().find(|node| {
            let value = node.annotations().get(annotation::OVN_ROUTE_ADVERTISEMENTS);
            value.is_some_and(|value| value == "enabled")
        })?;
        Some(format!("the node-agent of {} reports it", node.name_any()))
    };
    operator
        .or_else(|| switch(snapshot, "route-advertisements", true))
        .or_else(generated)
        .or_else(reported)
}

/// The reason for a setting that no object shows.
fn not_shown(snapshot: &Snapshot, setting: &str, command: &str) -> Outcome {
    let kinds = [Kind::DaemonSet, Kind::Deployment, Kind::OperatorNetwork];
    let outcome = unreadable(snapshot, &kinds).unwrap_or_else(|| {
        Outcome::not_checked(format!("no workload of OVN-Kubernetes sets {setting}"))
    });
    outcome.fix(format!("On a node, run: {command}"))
}

fn route_advertisements(snapshot: &Snapshot) -> Outcome {
    if let Some(evidence) = advertises(snapshot) {
        return Outcome::failed(
            format!("OVN-Kubernetes' own route advertisements are on: {evidence}"),
            "Turn them off as docs/migration.md describes. Otherwise noverlay switches no network.",
            Section::OVN_KUBERNETES,
        );
    }
    let has_operator = snapshot.environment.operator_network.is_some();
    let lacks_crd = snapshot.not_installed.contains(&Kind::RouteAdvertisements);
    let off = switch(snapshot, "route-advertisements", false)
        .or_else(|| has_operator.then(|| "the network operator does not enable them".to_owned()))
        .or_else(|| lacks_crd.then(|| "their CRD is not installed".to_owned()));
    match off {
        Some(evidence) => Outcome::passed(format!("route advertisements are off: {evidence}")),
        None => not_shown(
            snapshot,
            "enable-route-advertisements",
            "ovn-nbctl list address_set | grep advertised-network-subnets",
        ),
    }
}

fn ipsec(snapshot: &Snapshot) -> Outcome {
    let has_operator = snapshot.environment.operator_network.is_some();
    let on = if has_operator {
        // An ipsecConfig without a mode is the older way to ask for Full.
        let config = operator_setting(snapshot, "/ipsecConfig");
        let mode = config.map(|config| config.get("mode").and_then(Value::as_str));
        matches!(mode, Some(None | Some("" | "Full")))
            .then(|| "ipsecConfig is set in network.operator.openshift.io/cluster".to_owned())
    } else {
        let mut all = snapshot.environment.workloads.iter();
        let daemon = all.find(|w| w.name.contains("ovn-ipsec") && w.desired > 0);
        let daemon = daemon.map(|daemon| format!("{} runs", name_of(daemon)));
        switch(snapshot, "ipsec", true).or(daemon)
    };
    let Some(evidence) = on else {
        if has_operator || switch(snapshot, "ipsec", false).is_some() {
            return Outcome::passed("OVN does not encrypt its tunnels");
        }
        return not_shown(snapshot, "IPsec", "ovn-nbctl get NB_Global . ipsec");
    };
    let outcome = Outcome::failed(
        format!("IPsec is on, and no-overlay traffic would not be encrypted: {evidence}"),
        "Stay on Geneve, or accept clear text with [no-overlay] allow-unencrypted = true.",
        Section::OVN_KUBERNETES,
    );
    match &snapshot.settings {
        Some(settings) if settings.allow_unencrypted => outcome.warning(),
        Some(_) | None => outcome,
    }
}

fn zones(snapshot: &Snapshot) -> Outcome {
    let nodes = snapshot.nodes.iter();
    let mut zones = nodes.filter_map(|node| node.annotations().get(ZONE));
    let mut seen = BTreeSet::new();
    match zones.find(|zone| !seen.insert(*zone)) {
        Some(zone) => Outcome::failed(
            format!("several nodes are in OVN zone {zone}"),
            "Run OVN-Kubernetes with interconnect and one zone per node.",
            Section::OVN_KUBERNETES,
        ),
        None => Outcome::passed(format!("no two Nodes have the same {ZONE}")),
    }
}

/// The API does not show the switches' settings, and the first probe could already disable a port.
fn port_security(snapshot: &Snapshot) -> Outcome {
    let paths = snapshot.settings.as_ref().map(|settings| settings.paths);
    if paths.is_some_and(|p| p.probe_interval.is_none() || !p.preference.allows(PodPath::Direct)) {
        return Outcome::passed("the direct path is off, so nodes use no second MAC address");
    }
    Outcome::failed(
        "the direct path sends from a second MAC address on each node, and a switch with port security may then disable the port",
        "If your switches limit the MAC addresses of a port, set [no-overlay] path = host before you enable no-overlay mode.",
        Section::of_cause(Cause::DirectPathFiltered.name()),
    ).warning()
}
