//! The checks for other users of FRR, such as MetalLB.
//! In: DaemonSets and FRRConfigurations. Out: one check for each problem, and none without a problem.
//! Not here: other conflicts between FRRConfigurations, which FRRNodeState reports.

use std::collections::BTreeMap;

use kube::ResourceExt;

use super::ovn_kubernetes::name_of;
use super::report::{Check, Outcome, group};
use crate::snapshot::{Snapshot, Workload};
use crate::why::{Section, listed};

pub(super) fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let problems = [
        ("second-frr", second_frr(snapshot)),
        ("as-number", as_number(snapshot)),
        ("frr-namespace", unread(snapshot)),
    ];
    let found = problems
        .into_iter()
        .filter_map(|(name, outcome)| Some((name, outcome?)));
    found.flat_map(|check| group("frr", [check])).collect()
}

fn has(workload: &Workload, container: &str) -> bool {
    workload.containers.iter().any(|name| name == container)
}

fn runs_frr(workload: &Workload) -> bool {
    has(workload, "frr")
}

/// frr-agent's FRR may be a service of the host, which the API does not show.
fn configures_frr(workload: &Workload) -> bool {
    has(workload, "frr-agent")
        || (runs_frr(workload) && (has(workload, "controller") || has(workload, "speaker")))
}

fn second_frr(snapshot: &Snapshot) -> Option<Outcome> {
    let workloads = snapshot.environment.workloads.iter();
    let active = workloads.filter(|w| w.kind == "DaemonSet" && w.desired > 0);
    let mut by_role = [runs_frr, configures_frr]
        .into_iter()
        .map(|role| Vec::from_iter(active.clone().filter(|w| role(w))));
    let rivals = by_role.find(|all| all.len() > 1)?;
    let names = listed(rivals.iter().map(|workload| name_of(workload)));
    let outcome = Outcome::failed(
        format!("a node can have only one FRR, but each of these uses its own: {names}"),
        "Remove the second FRR. If it was frr-k8s, also run kubectl delete frrnodestates --all. For MetalLB, follow docs/metallb.md.",
        Section::FRR_CONFLICT,
    );
    let pods = rivals
        .iter()
        .filter_map(|w| usize::try_from(w.desired).ok());
    let shares_a_node = pods.sum::<usize>() > snapshot.nodes.len();
    Some(if shares_a_node {
        outcome
    } else {
        outcome.warning()
    })
}

/// Reports the first node on which the routers of one VRF differ.
fn as_number(snapshot: &Snapshot) -> Option<Outcome> {
    let objects = snapshot.frr_configurations.iter().filter_map(|object| {
        let selector = object.spec.node_selector.clone().unwrap_or_default();
        let routers = object.spec.bgp.as_ref()?.routers.as_ref()?;
        Some((
            object.name_any(),
            api::selector::decode(&selector).ok()?,
            routers,
        ))
    });
    let objects: Vec<_> = objects.collect();
    snapshot.nodes.iter().find_map(|node| {
        let mut vrfs: BTreeMap<&str, BTreeMap<_, Vec<&str>>> = BTreeMap::new();
        for (name, selector, routers) in &objects {
            for router in routers.iter().filter(|_| selector.matches(node.labels())) {
                let vrf = router.vrf.as_deref().filter(|vrf| !vrf.is_empty());
                let numbers = vrfs.entry(vrf.unwrap_or("default")).or_default();
                numbers.entry(router.asn).or_default().push(name);
            }
        }
        let (vrf, numbers) = vrfs.into_iter().find(|(_, numbers)| numbers.len() > 1)?;
        let numbers = numbers.iter().map(|(asn, names)| format!("{asn} ({})", listed(names)));
        Some(Outcome::failed(
            format!("FRRConfigurations give VRF {vrf} on {} several AS numbers: {}", node.name_any(), listed(numbers)),
            "Use one routers[].asn per node and VRF. For MetalLB, set each BGPPeer's myASN to the pod network's AS number.",
            Section::FRR_CONFLICT,
        ))
    })
}

fn unread(snapshot: &Snapshot) -> Option<Outcome> {
    let namespace = &snapshot.frr_namespace;
    // With a second FRR, its namespace may be the detected one.
    let configured = snapshot.settings.as_ref().map(|s| &s.managed.frr_namespace);
    let others = snapshot.other_frr_configurations.iter();
    let names = listed(others.filter(|key| Some(&key.namespace) != configured));
    (!names.is_empty()).then(|| {
        Outcome::failed(
            format!("FRRConfigurations outside the namespace {namespace} are ignored: {names}"),
            format!("Move or delete them. For MetalLB, set frrk8s.namespace={namespace}; see docs/metallb.md."),
            Section::FRR_CONFLICT,
        )
        .warning()
    })
}

#[cfg(test)]
mod tests {
    use model::ObjectKey;
    use serde_json::json;

    use super::*;
    use crate::check::report::CheckState::{Failed, Warning};
    use crate::why::tests::cluster::Cluster;

    #[test]
    fn two_daemon_sets_with_their_own_frr_conflict() {
        for (first, second, desired, state) in [
            ("frr", "frr-agent", 2, None),
            ("frr", "speaker", 2, None),
            ("frr", "controller frr", 0, None),
            ("frr", "controller frr", 1, Some(Warning)),
            ("frr", "controller frr", 2, Some(Failed)),
            ("frr-agent", "speaker frr", 2, Some(Failed)),
        ] {
            let mut snapshot = Cluster::managed("build").snapshot();
            let workloads = [first, second].map(|containers| Workload {
                kind: "DaemonSet".to_owned(),
                containers: containers.split(' ').map(str::to_owned).collect(),
                desired,
                ..Workload::default()
            });
            snapshot.environment.workloads = workloads.into();
            assert_eq!(
                second_frr(&snapshot).map(|o| o.state),
                state,
                "{first}, {second}"
            );
        }
    }

    #[test]
    fn as_numbers_conflict_only_in_one_vrf_of_one_node() {
        let message = |node: &str, vrf: &str, asn: u32| {
            let snapshot = Cluster::managed("build").snapshot().with(json!({
                "kind": "FRRConfiguration", "metadata": {"name": "metallb"},
                "spec": {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node}},
                         "bgp": {"routers": [{"asn": asn, "vrf": vrf}]}},
            }));
            as_number(&snapshot).map(|outcome| outcome.message)
        };
        assert_eq!(message("n2", "", 64512), None);
        assert_eq!(message("n2", "red", 64500), None);
        assert_eq!(message("n9", "", 64500), None);
        assert_eq!(
            message("n2", "default", 64500).unwrap(),
            "FRRConfigurations give VRF default on n2 several AS numbers: 64500 (metallb), 64512 (generated-n2, peers-n2)"
        );
    }

    #[test]
    fn an_object_in_another_namespace_is_a_warning() {
        let mut snapshot = Cluster::managed("build").snapshot();
        assert_eq!(checks(&snapshot), []);
        snapshot.other_frr_configurations = vec![ObjectKey::new("metallb-system", "metallb-n1")];
        let Outcome { state, message, .. } = checks(&snapshot).remove(0).outcome;
        assert_eq!(state, Warning);
        assert!(message.ends_with("metallb-system/metallb-n1"), "{message}");
    }
}
