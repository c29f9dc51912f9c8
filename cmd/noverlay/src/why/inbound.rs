//! The steps from a router to a pod that is behind border nodes, or that has a host route.

use std::collections::BTreeMap;

use api::reports::host::{BORDER, POD_ROUTES};
use kube::ResourceExt;
use model::Prefix;
use plan_cluster::RA_KEY;

use super::answer::{Step, StepName, StepState, listed};
use super::sessions;
use super::walk::{Context, End};
use crate::diagnosis::Finding;
use crate::raw_filters;

const STEP: StepName = StepName::FrrConfiguration;

impl Context<'_> {
    /// The nodes that are configured to advertise a range with the pod's address, or single addresses in it.
    fn originators(&self, end: &End<'_>, is_per_address: bool) -> BTreeMap<&str, Prefix> {
        let objects = self.snapshot.frr_configurations.iter();
        let found = objects.filter_map(|object| {
            let (rest, node) = object.annotations().get(RA_KEY)?.rsplit_once('/')?;
            let mut advertisements = self.network.advertisements.iter();
            advertisements.find(|ra| rest.starts_with(&format!("{}/", ra.name_any())))?;
            let mut entries = raw_filters::allowed(object.spec.raw.as_ref()?.raw_config.as_ref()?);
            let entry = entries.find(|entry| {
                let mut addresses = end.endpoint.addresses.iter();
                entry.is_per_address == is_per_address
                    && self.families.contains(&entry.prefix.family())
                    && addresses.any(|ip| entry.prefix.contains_ip(*ip))
            })?;
            Some((node, entry.prefix))
        });
        found.collect()
    }

    /// The node's condition of this type, if it concerns the network.
    fn origination_fault(&self, end: &End<'_>, kind: &str) -> Option<Finding> {
        let subject = format!("network {}:", self.network.name);
        let condition = end.node.failed(kind)?;
        let is_about_network =
            condition.message.contains(&subject) || condition.message.contains("cannot add");
        is_about_network.then(|| Finding::reported(condition).on(end.name))
    }

    /// The step `frr-configuration` of a Layer 2 pod, if its node advertises host routes.
    pub(super) fn pod_route(&self, end: &End<'_>) -> Option<Step> {
        let (name, subnet) = (end.name, *self.originators(end, true).get(end.name)?);
        Some(match self.origination_fault(end, POD_ROUTES.0) {
            Some(fault) => STEP.unknown(format!("{name} advertises {subnet}; {}", fault.message)),
            None => STEP.passed(format!(
                "{name} advertises {subnet} and a host route for the pod, so routers need no second hop"
            )),
        })
    }

    /// The steps `frr-configuration` and `session` of the best border node, if the pod has any.
    pub(super) fn through_border(&self, end: &End<'_>) -> Option<[Step; 2]> {
        let originators = self.originators(end, false);
        let all = originators.iter().filter_map(|(name, range)| {
            let node = self.diagnosis.evidence.node(name)?;
            let border = End {
                name: node.name,
                node,
                subnets: Vec::new(),
                is_lost: self.diagnosis.is_lost(name),
                report: None,
                endpoint: end.endpoint,
            };
            let configured = match self.origination_fault(&border, BORDER.0) {
                Some(fault) => STEP
                    .failed(
                        &fault.cause,
                        format!("border node {name}: {}", fault.message),
                    )
                    .explained_by(&fault),
                None => STEP.passed(format!(
                    "{} is behind the border nodes {}; {name} advertises {range}",
                    end.name,
                    listed(originators.keys())
                )),
            };
            let routers = self.sessions(&border, |session| session.peer.is_none());
            Some([configured, sessions::judge(&border, &routers)])
        });
        all.min_by_key(|steps| {
            let is_open = |step: &Step| step.state != StepState::Passed;
            (
                steps.iter().any(Step::has_failed),
                steps.iter().any(is_open),
            )
        })
    }
}
