//! Reports in the condition `PodBypass` whether `[gateway] pod-bypass` has an effect on this node.

use api::reports::POD_BYPASS;
use model::NetworkName;
use telemetry::{Condition, Faults};

use crate::PlannedReceiver;

pub(crate) async fn report(mut planned: PlannedReceiver, faults: Faults) {
    let default = NetworkName::default_network();
    while planned.changed().await.is_ok() {
        let latest = planned.borrow().clone();
        if let Some(latest) = latest.filter(|latest| !latest.plan.unknown.contains(&default)) {
            faults.set_conditions(POD_BYPASS, vec![condition(latest.plan.has_pod_bypass())]);
        }
    }
}

fn condition(is_used: bool) -> Condition {
    let (reason, message) = if is_used {
        (POD_BYPASS, "the default network has the conntrack bypass")
    } else {
        (
            "NotApplicable",
            "the bypass needs no-overlay, [pod-network] services, and a shared gateway's bridge or a local gateway with outbound SNAT",
        )
    };
    Condition::new(POD_BYPASS, is_used, reason, message.to_owned())
}
