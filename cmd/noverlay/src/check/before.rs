//! `noverlay check --pre`: whether the cluster meets the prerequisites, as far as the API shows.
//! In: a snapshot with the environment, and the planned configuration if there is one. Out: checks.
//! Invariant: what depends on a configuration that is not known is a warning, not a failure.
//! Not here: OVN-Kubernetes' settings (`ovn_kubernetes`).

use std::collections::BTreeMap;

use kube::ResourceExt;
use model::network::Routing;
use model::node::Node;
use model::{Family, Prefix};
use settings::{OvnTopology, Settings, Topology};

use super::ovn_kubernetes::{self, name_of};
use super::report::{Check, Outcome, group};
use super::unreadable;
use crate::diagnosis::FALLBACK_ADVICE;
use crate::snapshot::{Kind, Snapshot, Workload};
use crate::why::{Section, listed};

/// Above this many nodes in a full mesh, frr-k8s' webhook times out at its default CPU limit. See docs/limits.md.
const LARGEST_MESH: usize = 100;

pub(super) fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let settings = snapshot.settings.as_ref();
    let excluded = settings.and_then(|settings| settings.no_hostsubnet_nodes.as_ref());
    let nodes = snapshot.nodes.iter();
    let nodes = nodes.filter(|node| excluded.is_none_or(|s| !s.matches(node.labels())));
    let nodes: Vec<Node> = nodes.map(api::decode_node).collect();
    let adopts = ovn_kubernetes::sign(snapshot).is_some();
    let mut checks = group(
        "nodes",
        [
            ("addresses", addresses(&nodes)),
            ("segments", segments(snapshot, &nodes)),
        ],
    );
    if let Some(settings) = settings {
        checks.extend(group(
            "configuration",
            [
                ("ranges", ranges(snapshot, settings)),
                ("mode", mode(settings)),
            ],
        ));
    }
    checks.extend(ovn_kubernetes::checks(snapshot));
    if adopts {
        checks.extend(group("kubernetes", [("crds", crds(snapshot))]));
    } else {
        checks.extend(super::other_networks::checks(snapshot));
    }
    if adopts || frr_daemon(snapshot).is_some() {
        checks.extend(group(
            "frr-k8s",
            [
                ("frr-k8s-ready", frr_ready(snapshot)),
                ("bgpd-listens", listens(snapshot)),
                ("mesh-size", mesh(snapshot, nodes.len())),
            ],
        ));
    }
    checks.extend(not_in_the_api());
    checks
}

/// Whether the default network will use the managed fabric, if the configuration says.
fn is_managed(snapshot: &Snapshot) -> Option<bool> {
    let options = snapshot.settings.as_ref()?.network.transport.no_overlay()?;
    Some(options.routing == Routing::Managed)
}

/// A problem that only managed routing has.
fn if_managed(snapshot: &Snapshot, problem: Outcome) -> Outcome {
    match is_managed(snapshot) {
        Some(true) => problem,
        Some(false) => Outcome::passed(format!("{}, but routing is unmanaged", problem.message)),
        None => problem.warning(),
    }
}

fn addresses(nodes: &[Node]) -> Outcome {
    let lacking = nodes.iter().filter(|node| node.internal_ips.is_empty());
    match listed(lacking.map(|node| &node.name)).as_str() {
        _ if nodes.is_empty() => Outcome::not_checked("the cluster has no Nodes"),
        "" => Outcome::passed(format!("all {} Nodes have an InternalIP", nodes.len())),
        names => Outcome::failed(
            format!("no InternalIP on {names}"),
            "Set the kubelet's --node-ip, or exclude the Nodes with [kubernetes] no-hostsubnet-nodes.",
            Section::NEW_NODE,
        ),
    }
}

fn ranges(snapshot: &Snapshot, settings: &Settings) -> Outcome {
    let nodes: Vec<Node> = snapshot.nodes.iter().map(api::decode_node).collect();
    let found = offline::overlaps(settings, &nodes);
    let fix = "Choose ranges that overlap neither each other nor the nodes' network.";
    let failed = |list: &[String]| Outcome::failed(list.join("; "), fix, Section::CONFIGURATION);
    match (found.errors.as_slice(), found.warnings.as_slice()) {
        ([], []) => Outcome::passed("no configured range overlaps another or a node's address"),
        ([], warnings) => failed(warnings).warning(),
        (errors, _) => failed(errors),
    }
}

fn mode(settings: &Settings) -> Outcome {
    match settings.ovn.conflict() {
        Some(conflict) => Outcome::failed(
            conflict,
            "Remove the key [ovn] networks.",
            Section::CONFIGURATION,
        ),
        None => Outcome::passed("[ovn] topology and networks are compatible"),
    }
}

fn segments(snapshot: &Snapshot, nodes: &[Node]) -> Outcome {
    let mut segments: BTreeMap<Prefix, Vec<&str>> = BTreeMap::new();
    let mut unknown = Vec::new();
    for node in nodes {
        let addresses = node.primary.known().into_iter().flatten();
        if addresses.clone().next().is_none() {
            unknown.push(node.name.as_str());
        }
        for address in addresses {
            let members = segments.entry(address.subnet()).or_default();
            members.push(node.name.as_str());
        }
    }
    for family in Family::ALL {
        let own = segments.iter().filter(|(s, _)| s.family() == family);
        if own.clone().count() > 1 {
            let own = own.map(|(subnet, members)| format!("{subnet} ({})", listed(members)));
            let mut fix = "The routers between them need the pod subnets. Peer with them, and set [no-overlay] routing = unmanaged.".to_owned();
            if snapshot
                .settings
                .as_ref()
                .is_some_and(|s| s.ovn.topology == OvnTopology::Build)
            {
                if snapshot
                    .settings
                    .as_ref()
                    .is_some_and(|s| s.paths.has_fallback)
                {
                    return Outcome::passed(
                        "nodes are on different segments, which the fallback tunnel connects",
                    );
                }
                fix = format!("{fix} {FALLBACK_ADVICE}");
            }
            let problem = Outcome::failed(
                format!("nodes are on different segments: {}", listed(own)),
                fix,
                Section::SEGMENTS,
            );
            return if_managed(snapshot, problem);
        }
    }
    if !unknown.is_empty() || nodes.is_empty() {
        let key = model::node::annotation::PRIMARY_IFADDR;
        let reason = format!(
            "{} Nodes lack {key}, which has the prefix length",
            unknown.len()
        );
        return Outcome::not_checked(reason).fix("On each node, run: ip -brief address");
    }
    Outcome::passed(format!("all nodes are in {}", listed(segments.keys())))
}

/// The CRDs that adopt mode's manifests do not install.
fn crds(snapshot: &Snapshot) -> Outcome {
    let kinds = [
        Kind::RouteAdvertisements,
        Kind::FrrConfiguration,
        Kind::FrrNodeState,
        Kind::BgpSessionState,
    ];
    let missing = kinds.iter().filter(|k| snapshot.not_installed.contains(k));
    let names: Vec<&str> = missing.clone().map(|kind| kind.plural()).collect();
    if names.is_empty() {
        let mut lacking = super::definitions::lacking(snapshot, true);
        // The installation brings noverlay's own.
        lacking.retain(|line| !line.contains("noverlay.io/"));
        if !lacking.is_empty() {
            let fix = "Upgrade frr-k8s or OVN-Kubernetes, whichever provides the CRD.";
            return Outcome::failed(lacking.join("; "), fix, Section::CRDS).warning();
        }
        return Outcome::passed("the CRDs of RouteAdvertisements and frr-k8s are installed");
    }
    let mut fixes: Vec<&str> = missing
        .map(|kind| {
            if *kind == Kind::RouteAdvertisements {
                "Run: kubectl create -f manifests/crds/k8s.ovn.org_routeadvertisements.yaml."
            } else {
                "Install or upgrade frr-k8s."
            }
        })
        .collect();
    fixes.dedup();
    let message = format!("missing CRDs: {}", names.join(", "));
    Outcome::failed(message, fixes.join(" "), Section::CRDS)
}

/// frr-k8s' DaemonSet. MetalLB's speaker and noverlay's overlay also run FRR, but without its controller.
fn frr_daemon(snapshot: &Snapshot) -> Option<&Workload> {
    snapshot.environment.workloads.iter().find(|workload| {
        let has = |name: &str| workload.containers.iter().any(|c| c == name);
        workload.kind == "DaemonSet"
            && (workload.name.contains("frr-k8s") || (has("frr") && has("controller")))
    })
}

fn is_openshift(snapshot: &Snapshot) -> bool {
    snapshot.environment.operator_network.is_some() || snapshot.frr_namespace == "openshift-frr-k8s"
}

fn frr_ready(snapshot: &Snapshot) -> Outcome {
    if let Some(daemon) = frr_daemon(snapshot) {
        let (ready, desired) = (daemon.ready, daemon.desired);
        let message = format!("{} has {ready} of {desired} pods ready", name_of(daemon));
        if desired > 0 && ready >= desired {
            return Outcome::passed(message);
        }
        let fix = format!(
            "Find the pods: kubectl -n {} get pods -o wide",
            daemon.namespace
        );
        return Outcome::failed(message, fix, Section::FRR_K8S);
    }
    if !snapshot.frr_states.is_empty() {
        let count = snapshot.frr_states.len();
        return unreadable(snapshot, &[Kind::DaemonSet]).unwrap_or_else(|| {
            let message = format!("frr-k8s has no DaemonSet, but {count} FRRNodeStates exist");
            Outcome::failed(
                message,
                "Check that FRR runs on each node.",
                Section::FRR_K8S,
            )
            .warning()
        });
    }
    let fix = if is_openshift(snapshot) {
        "Add FRR to spec.additionalRoutingCapabilities.providers of network.operator.openshift.io/cluster."
    } else {
        "Install frr-k8s."
    };
    let message = "frr-k8s does not run: no node has an FRRNodeState";
    Outcome::failed(message, fix, Section::FRR_K8S)
}

fn listens(snapshot: &Snapshot) -> Outcome {
    let problem = |message: String, fix: &str| Outcome::failed(message, fix, Section::FRR_K8S);
    let port = snapshot.environment.bgpd_port;
    match port {
        Some(179) => Outcome::passed("bgpd_options lets bgpd listen on TCP 179"),
        Some(_) | None if is_openshift(snapshot) => {
            let message = "OpenShift starts bgpd with -p 0, so nodes cannot peer with each other";
            let fix = "Peer with your own routers, and set [no-overlay] routing = unmanaged.";
            if_managed(snapshot, problem(message.to_owned(), fix))
        }
        Some(port) => {
            let message =
                format!("bgpd starts with -p {port}, so nodes cannot peer with each other");
            let fix = "Remove the option (Helm: frrk8s.frr.acceptIncomingBGPConnections=true), and restart frr-k8s.";
            let problem = problem(message, fix);
            // Managed routing is what the installation guide sets up.
            match is_managed(snapshot) {
                Some(_) => if_managed(snapshot, problem),
                None => problem,
            }
        }
        None => {
            let outcome = unreadable(snapshot, &[Kind::FrrStartup]).unwrap_or_else(|| {
                let namespace = &snapshot.frr_namespace;
                Outcome::not_checked(format!("frr-k8s' startup ConfigMap is not in {namespace}"))
            });
            outcome.fix("On a node, run: ss -ltn 'sport = 179'")
        }
    }
}

fn mesh(snapshot: &Snapshot, nodes: usize) -> Outcome {
    if nodes <= LARGEST_MESH {
        return Outcome::passed(format!("{nodes} nodes fit in a full mesh"));
    }
    let managed = snapshot.settings.as_ref().map(|settings| &settings.managed);
    let is_mesh = managed.and_then(|managed| {
        Some(match managed.topology? {
            Topology::FullMesh => true,
            Topology::Auto => nodes <= managed.auto.reflectors_above,
            Topology::RouteReflector => false,
        })
    });
    if is_mesh == Some(false) {
        return Outcome::passed(format!("{nodes} nodes will use route reflectors"));
    }
    if snapshot.has(Kind::Webhook) && snapshot.environment.frr_webhooks.is_empty() {
        return Outcome::passed("no webhook validates FRRConfigurations");
    }
    let problem = Outcome::failed(
        format!(
            "frr-k8s' webhook times out in a full mesh of {nodes} nodes (limit: about {LARGEST_MESH})"
        ),
        "Set [bgp-managed] topology = auto or route-reflector.",
        Section::MESH,
    );
    if_managed(snapshot, problem)
}

fn not_in_the_api() -> Vec<Check> {
    let unseen = |what: &str, how: &str| {
        Outcome::not_checked(format!("the API does not show {what}")).fix(how)
    };
    group(
        "underlay",
        [
            (
                "pod-addresses",
                unseen(
                    "whether the underlay forwards pod IPs at the pod MTU",
                    "After installation, probes verify it. See docs/install.md#network-requirements.",
                ),
            ),
            (
                "firewall",
                unseen(
                    "firewall rules",
                    "Allow TCP 179, UDP 3784, UDP 6081 and ICMP between nodes.",
                ),
            ),
            (
                "sysctls",
                unseen(
                    "the nodes' sysctls",
                    "On each node, run: sysctl -a -r 'forwarding|rp_filter'. See docs/install.md#adopt-mode-requirements.",
                ),
            ),
        ],
    )
}
