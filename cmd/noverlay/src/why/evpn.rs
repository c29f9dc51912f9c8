//! The steps that differ for an EVPN network.

use api::frr_configuration::FRRConfiguration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;
use model::Cause;
use model::evpn::Evpn;

use super::answer::{Delivery, Step, StepName, listed};
use super::causes;
use super::walk::{Context, End, Walk};
use crate::diagnosis::Finding;

impl Context<'_> {
    fn evpn_condition<'e>(&self, end: &End<'e>) -> Option<&'e Condition> {
        let mut all = end.node.evpn().filter(|_| !end.is_lost);
        all.find_map(|(name, condition)| (name == self.network.name.as_str()).then_some(condition))
    }

    /// The step that the node's own report fails.
    pub(super) fn evpn_fault(&self, end: &End<'_>) -> Option<Step> {
        let condition = self
            .evpn_condition(end)
            .filter(|condition| condition.status == "False")?;
        let finding = Finding::reported(condition).on(end.name);
        Some(
            causes::step_of(&finding)
                .failed(&finding.cause, causes::message_of(&finding))
                .explained_by(&finding),
        )
    }

    /// `None` if none of the node's `objects` enables EVPN.
    pub(super) fn evpn_configuration(
        evpn: &Evpn,
        node: &str,
        objects: &[&FRRConfiguration],
    ) -> Option<Step> {
        let needed = evpn
            .ip_vrf
            .as_ref()
            .map_or("advertise-all-vni".to_owned(), |vrf| {
                format!(" vni {}\n", vrf.vni)
            });
        let object = objects.iter().find(|object| {
            let mut texts = object.spec.raw.iter().flat_map(|raw| &raw.raw_config);
            texts.any(|text| text.contains(&needed))
        })?;
        let vnis = listed(evpn.vrfs().map(|vrf| vrf.vni));
        Some(StepName::FrrConfiguration.passed(format!(
            "{node} advertises VNI {vnis} over EVPN ({})",
            object.name_any()
        )))
    }
}

impl Walk<'_> {
    /// A node's condition lists the failing VTEPs, each with its node in parentheses.
    pub(super) fn is_about_other_vteps(&self, finding: &Finding) -> bool {
        let causes = [
            Cause::VtepUnreachable,
            Cause::RouteTargetMismatch,
            Cause::VtepMtuTooSmall,
            Cause::VxlanLost,
        ];
        let is_named = |end: &&End<'_>| finding.message.contains(&format!("({})", end.name));
        causes.contains(&finding.kind()) && !self.ends().iter().any(is_named)
    }

    /// The steps of a MAC-VRF. Each node probes the others in turn, and reports only a summary.
    pub(super) fn bridged(&self, network: Step) -> (Vec<Step>, String, Delivery) {
        let is_verified = |end: &&End<'_>| {
            self.context
                .evpn_condition(end)
                .is_some_and(|condition| condition.reason == api::reports::EVPN_VERIFIED)
        };
        let losses = [Cause::EvpnDevicesMissing, Cause::VxlanLost];
        let (probe, delivery) = if self
            .findings()
            .any(|finding| losses.contains(&finding.kind()))
        {
            (
                StepName::Probe.unknown("no probe passes the MAC-VRF"),
                Delivery::Lost,
            )
        } else if self.ends().iter().all(is_verified) {
            (
                StepName::Probe.passed("the probes of both nodes through the MAC-VRF are answered"),
                Delivery::Underlay,
            )
        } else {
            let why = "the nodes do not both report working probes";
            (StepName::Probe.unknown(why), Delivery::Unknown(why))
        };
        let steps = vec![
            network,
            self.context.diagnosed_advertisement(),
            self.frr_configuration(),
            self.session(),
            probe,
        ];
        (steps, "a MAC-VRF bridges the packets".to_owned(), delivery)
    }
}
