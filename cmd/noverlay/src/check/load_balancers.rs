//! Names the LoadBalancer Services that have no address.

use agent_services::ServiceObject;
use model::Cause;

use super::report::{Check, Outcome, group};
use crate::snapshot::{Kind, Snapshot};
use crate::why::{Section, listed};

/// An allocator needs a few seconds.
const PATIENCE_SECONDS: i64 = 30;

fn is_pending(service: &ServiceObject) -> bool {
    let is_wanted = service
        .spec
        .as_ref()
        .is_some_and(|spec| spec.type_.as_deref() == Some("LoadBalancer"));
    let addresses = service
        .status
        .as_ref()
        .and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
    is_wanted && addresses.is_none_or(Vec::is_empty)
}

/// There is no check without such a Service.
pub(super) fn checks(snapshot: &Snapshot) -> Vec<Check> {
    let is_new = |service: &ServiceObject| {
        service
            .metadata
            .creation_timestamp
            .as_ref()
            .is_some_and(|time| snapshot.now.as_second() - time.0.as_second() < PATIENCE_SECONDS)
    };
    let pending = snapshot
        .services
        .iter()
        .filter(|service| is_pending(service) && !is_new(service));
    let names = listed(pending.map(|service| {
        format!(
            "{}/{}",
            service.metadata.namespace.as_deref().unwrap_or_default(),
            service.metadata.name.as_deref().unwrap_or_default()
        )
    }));
    if names.is_empty() {
        return Vec::new();
    }
    let allocator = snapshot.environment.workloads.iter().find(|workload| {
        workload.kind == "Deployment"
            && workload.name.contains("controller")
            && [&workload.namespace, &workload.name]
                .iter()
                .any(|name| name.contains("metallb"))
    });
    let (cause, fix) = match allocator {
        None if !snapshot.has(Kind::Deployment) => (
            "",
            "Install an allocator, or read the events of these Services.",
        ),
        None => (
            ", and MetalLB is not installed",
            "noverlay allocates no addresses. Follow docs/metallb.md, or check your own allocator.",
        ),
        Some(controller) if controller.ready == 0 => (
            ", and MetalLB's controller is not ready",
            "Read the events and the log of its pod.",
        ),
        Some(_) => (
            " from MetalLB",
            "Create an IPAddressPool with free addresses, and remove any loadBalancerClass. The Services' events have the cause.",
        ),
    };
    let outcome = Outcome::failed(
        format!("LoadBalancer Services have no address{cause}: {names}"),
        fix,
        Section::of_cause(Cause::ServicesNotProgrammed.name()),
    );
    group("services", [("load-balancers", outcome.warning())])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::snapshot::Workload;

    #[test]
    fn a_pending_service_is_named_with_its_cause() {
        let mut snapshot = Snapshot::default();
        let mut add = |name: &str, kind: &str, ingress, age: i64| {
            let created =
                k8s_openapi::jiff::Timestamp::from_second(snapshot.now.as_second() - age).unwrap();
            let service = json!({"metadata": {"namespace": "shop", "name": name, "creationTimestamp": created}, "spec": {"type": kind}, "status": {"loadBalancer": {"ingress": ingress}}});
            snapshot
                .services
                .push(serde_json::from_value(service).unwrap());
            checks(&snapshot).pop().map(|check| check.outcome.message)
        };
        assert_eq!(add("inner", "ClusterIP", json!([]), 99), None);
        assert_eq!(
            add(
                "served",
                "LoadBalancer",
                json!([{"ip": "198.51.100.1"}]),
                99
            ),
            None
        );
        assert_eq!(add("new", "LoadBalancer", json!([]), 1), None);
        assert_eq!(
            add("web", "LoadBalancer", json!([]), 99).unwrap(),
            "LoadBalancer Services have no address, and MetalLB is not installed: shop/web"
        );
        for (ready, part) in [(0, "not ready"), (1, "from MetalLB")] {
            snapshot.environment.workloads = vec![Workload {
                kind: "Deployment".into(),
                namespace: "metallb-system".into(),
                name: "controller".into(),
                ready,
                ..Workload::default()
            }];
            assert!(checks(&snapshot)[0].outcome.message.contains(part));
        }
    }
}
