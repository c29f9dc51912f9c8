//! Tests of report pacing.

use api::node_routes::{MissingRoute, PathFailure, Paths};

use super::*;

fn name(number: i32) -> NodeName {
    format!("n{number}").into()
}

/// The pacer of node `own`, just after node 0 has joined `size` others.
fn after_join(own: i32, size: i32, now: Instant) -> Pacer {
    let mut pacer = Pacer::new(&name(own));
    pacer.set_nodes(&(1..=size).map(name).collect(), now);
    pacer.set_nodes(&(0..=size).map(name).collect(), now);
    pacer
}

fn report(expected: i32, broken: impl IntoIterator<Item = i32>) -> NodeRoutesStatus {
    let mut nodes = Vec::from_iter(broken.into_iter().map(|number| name(number).to_string()));
    let count = i32::try_from(nodes.len()).unwrap();
    nodes.truncate(LISTED);
    let failures = nodes
        .iter()
        .map(|node| PathFailure {
            node: node.clone(),
            ..PathFailure::default()
        })
        .collect();
    let network = NetworkRoutes {
        expected,
        in_kernel: expected - count,
        in_ovn: expected - count,
        digest: format!("{expected} {count}"),
        missing_routes: nodes
            .iter()
            .map(|node| MissingRoute {
                node: node.clone(),
                ..MissingRoute::default()
            })
            .collect(),
        paths: Some(Paths {
            direct: expected - count,
            failed: count,
            failures,
            unreachable: count,
            unreachable_nodes: nodes,
            ..Paths::default()
        }),
        ..NetworkRoutes::default()
    };
    NodeRoutesStatus {
        networks: vec![network],
        ..NodeRoutesStatus::default()
    }
}

#[test]
fn only_counts_and_joining_nodes_wait() {
    let now = Instant::now();
    let waits = |written: &NodeRoutesStatus, wanted| {
        after_join(1, 1000, now)
            .delay(written, &wanted, now)
            .is_some()
    };
    let (healthy, damaged) = (report(999, []), report(999, 20..40));
    assert!(waits(&healthy, report(1000, [])));
    assert!(waits(&healthy, report(1000, [0])));
    assert!(waits(&damaged, report(1000, (0..1).chain(20..40))));

    assert!(!waits(&report(1000, []), report(1000, [0])));
    assert!(!waits(&healthy, report(1000, [0, 7])));
    assert!(!waits(&report(999, [7]), report(1000, [0])));
    assert!(!waits(&damaged, report(1000, 19..40)));
    assert!(!waits(&damaged, report(1000, 20..50)));
    assert!(!waits(
        &healthy,
        NodeRoutesStatus {
            failing_checks: vec!["ovn".into()],
            ..report(1000, [])
        }
    ));
    assert_eq!(
        after_join(1, 1000, now).delay(&healthy, &report(1000, [0]), now + JOINING),
        None
    );
    assert_eq!(
        after_join(1, 24, now).delay(&report(23, []), &report(24, [0]), now),
        None
    );
}

#[test]
fn under_constant_change_each_node_writes_once_per_period_and_at_its_own_time() {
    let (start, mut per_second) = (Instant::now(), [0; 17]);
    for own in 1..=400 {
        let (mut pacer, mut written, mut times) =
            (after_join(own, 400, start), report(0, []), Vec::new());
        for second in 0..17_u8 {
            let wanted = report(400 + i32::from(second), [0]);
            if pacer
                .delay(
                    &written,
                    &wanted,
                    start + Duration::from_secs(second.into()),
                )
                .is_none()
            {
                written = wanted;
                per_second[usize::from(second)] += 1;
                times.push(second);
            }
        }
        assert!(times[0] <= 8 && times[1] == times[0] + 8, "{times:?}");
    }
    assert!(
        per_second.iter().all(|writes| *writes < 75),
        "{per_second:?}"
    );
}
