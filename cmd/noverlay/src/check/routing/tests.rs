//! The check that reports each kind of cause.

use serde_json::json;

use crate::check::report::{Check, CheckState};
use crate::diagnosis::tests::{adopt, pod_network, wording};
use crate::why::tests::cluster::Cluster;

/// The only check with a warning or a failure.
fn only_problem(cluster: &Cluster) -> Check {
    let mut checks = crate::check::report(&cluster.snapshot(), false).checks;
    checks.retain(|c| matches!(c.outcome.state, CheckState::Warning | CheckState::Failed));
    assert_eq!(checks.len(), 1, "{checks:#?}");
    checks.remove(0)
}

#[test]
fn check_does_not_depend_on_wording() {
    wording::assert_independent(|snapshot| json!(crate::check::report(snapshot, false)));
}

#[test]
fn faults_of_the_pod_network_fail_their_own_check() {
    for (fault, _, section) in pod_network::FAULTS {
        let mut cluster = Cluster::managed("build");
        fault(&mut cluster);
        let Check { name, outcome, .. } = only_problem(&cluster);
        assert_eq!((name, outcome.state), ("pod-network", CheckState::Failed));
        assert!(outcome.docs.unwrap().ends_with(section));
    }
}

#[test]
fn a_route_that_only_ovn_lacks_fails_the_ovn_routes() {
    let mut cluster = Cluster::managed("build");
    cluster.route_missing(1, 2, "in kernel, not in OVN");
    assert_eq!(only_problem(&cluster).name, "ovn-routes");
}

#[test]
fn a_filtered_direct_path_is_a_warning() {
    let mut cluster = Cluster::managed("adopt");
    cluster.around_n1(adopt::filter_direct_path);
    let Check { name, outcome, .. } = only_problem(&cluster);
    assert_eq!((name, outcome.state), ("direct-path", CheckState::Warning));
    assert_eq!(outcome.findings[0].cause, "DirectPathFiltered");
}
