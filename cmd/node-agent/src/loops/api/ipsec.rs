//! Reports that build mode's no-overlay traffic bypasses OVN's IPsec. Unlike adopt mode, it has no tunnel to stay on.

use api::node_routes::NetworkRoutes;
use model::intent::Event;
use model::{Cause, NetworkName};
use plan_node::Plan;
use settings::OvnTopology;

use super::ApiReconciler;
use super::conditions::stated;

const ENCRYPTED: &str = "Encrypted";

impl ApiReconciler {
    /// The condition exists only while it is False. Returns an event when it appears.
    pub(super) fn report_ipsec(&self, routes: &mut NetworkRoutes, plan: &Plan) -> Option<Event> {
        let name = NetworkName::from(routes.name.as_str());
        routes.conditions.retain(|c| c.type_ != ENCRYPTED);
        let configuration = self.inputs.configuration.config();
        let is_bypassed = self.inputs.health.borrow().has_ipsec
            && configuration.settings.ovn.topology == OvnTopology::Build
            && plan.probing.contains_key(&name);
        if !is_bypassed || configuration.settings.allow_unencrypted {
            return None;
        }
        let reason = Cause::IpsecEnabled.name();
        let message = format!(
            "IPsec is enabled (NB_Global ipsec=true), but OVN encrypts only tunnels, so network {name} crosses the underlay in clear text"
        );
        let state = ("False", (reason, reason), message);
        let (condition, event) = stated(ENCRYPTED, self.existing(&name, ENCRYPTED), state);
        routes.conditions.push(condition);
        event
    }
}
