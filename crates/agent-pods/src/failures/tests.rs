//! Which sequences of ADD results raise and clear the fault, with injected time.

use telemetry::Readiness;
use tokio::time::timeout;

use super::*;

fn error(message: &str) -> Failure {
    Failure::try_again(message)
}

/// Whether the fault is raised after each namespace has failed at each of these times.
fn raises(error: &AddError, namespaces: &[&str], seconds: &[u64]) -> bool {
    let (start, mut failures) = (Instant::now(), Failures::default());
    let mut now = start;
    for second in seconds {
        now = start + Duration::from_secs(*second);
        for namespace in namespaces {
            failures.record(namespace, Some(error), now);
        }
    }
    failures.fault(now).is_some()
}

#[test]
fn only_repeated_and_lasting_failures_raise_the_fault() {
    let node = AddError::Node(error("OVN is down"));
    assert!(raises(&node, &["a"], &[0, 5, 10]));
    assert!(raises(&node, &["a"], &[0, 119, 238]));
    assert!(!raises(&node, &["a"], &[0, 60]), "too few");
    assert!(!raises(&node, &["a", "b"], &[0, 1, 2, 9]), "a burst");
    assert!(!raises(&node, &["a"], &[0, 10, 130]), "too far apart");
}

#[test]
fn a_tenants_errors_do_not_mark_the_node() {
    let seconds = [0, 15, 30, 45];
    let denied = AddError::Ambiguous(error("a webhook denied the request"));
    assert!(!raises(&denied, &["a", "a"], &seconds));
    assert!(raises(&denied, &["a", "b"], &seconds));
    for ignored in [
        AddError::Namespace(error("no primary network")),
        AddError::Ambiguous(Failure::new(Code::REFUSED, "the pod does not exist")),
        Failure::new(Code::REFUSED, "a secondary interface").into(),
        Failure::new(Code::SUBNET_EXHAUSTED, "exhausted").into(),
    ] {
        assert!(!raises(&ignored, &["a", "b"], &seconds), "{ignored:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_fault_clears_after_a_success_or_by_itself_and_leaves_the_agent_ready() {
    let (readiness, gauge) = (Readiness::default(), IntGauge::new("a", "a").unwrap());
    readiness.set("pods", true);
    let (sender, receiver) = watch::channel(Failures::default());
    let mut task = std::pin::pin!(report(receiver, readiness.faults().clone(), gauge.clone()));
    let mut after = async |seconds| {
        timeout(Duration::from_secs(seconds), &mut task)
            .await
            .unwrap_err();
        let message = readiness
            .faults()
            .current()
            .remove(&Fault::CniRequestsFailing);
        assert_eq!(gauge.get(), i64::from(message.is_some()));
        assert!(readiness.missing().is_empty());
        message
    };
    let record = |message: Option<&str>| {
        let error = message.map(|message| AddError::Node(error(message)));
        sender.send_modify(|all| all.record("a", error.as_ref(), Instant::now()));
    };
    let raised = Some("CNI ADD requests keep failing: third");
    let streak = [
        (Some("first"), None),
        (Some("second"), None),
        (Some("third"), raised),
        (Some("fourth"), raised),
    ];
    for (result, expected) in streak.into_iter().chain([(None, None)]).chain(streak) {
        record(result);
        assert_eq!(after(15).await.as_deref(), expected, "{result:?}");
    }
    assert_eq!(after(104).await.as_deref(), raised);
    assert_eq!(after(2).await, None);
}
