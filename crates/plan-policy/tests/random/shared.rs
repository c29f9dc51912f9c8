//! The rules that several policies share.

use std::collections::BTreeMap;

use model::ObjectKey;
use plan_policy::{Planner, SharedRule};
use proptest::prelude::*;

use crate::cluster::{Change, Cluster, change};
use crate::{acls, assert_reported, naive};

pub(crate) fn rules(planner: &Planner) -> BTreeMap<String, SharedRule> {
    let rule = |name: &String| (name.clone(), planner.shared_rule(name).unwrap());
    planner.shared_rules().map(rule).collect()
}

/// Random policies rarely have equal rules, so each has a copy. The copy outlives its original.
fn with_copy(change: Change) -> Vec<Change> {
    let Change::Policy(key, policy @ Some(_)) = &change else {
        return vec![change];
    };
    let copy = ObjectKey::new(key.namespace.as_str(), "copy");
    vec![Change::Policy(copy, policy.clone()), change]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn sharing_changes_no_verdict_and_does_not_depend_on_the_history(changes in prop::collection::vec(change(), 30..80)) {
        let sharing = || Planner::default().with_shared_rules();
        let mut cluster = Cluster::default();
        let mut planner = cluster.planned_by(sharing());
        for change in changes.into_iter().flat_map(with_copy) {
            let (groups, shared) = (planner.port_groups().clone(), rules(&planner));
            change.tell(&mut planner);
            cluster.apply(change);
            let reported = planner.plan().port_groups;
            assert_reported(&groups, planner.port_groups(), &reported);
            assert_reported(&shared, &rules(&planner), &reported);
        }
        let fresh = cluster.planned_by(sharing());
        prop_assert_eq!(planner.port_groups(), fresh.port_groups());
        prop_assert_eq!(rules(&planner), rules(&fresh));
        let acls = acls::Compiled::of(&planner);
        for packet in cluster.packets() {
            prop_assert_eq!(acls.allows(&packet, cluster.has_tiers), naive::allows(&cluster, &packet), "{:?}", packet);
        }
    }
}
