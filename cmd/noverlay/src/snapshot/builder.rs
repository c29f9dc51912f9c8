//! Builds snapshots for tests from JSON objects.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{DEFAULT_FRR_NAMESPACE, Kind, LEADER_LEASE, NAMESPACE, Snapshot};

fn push<K: DeserializeOwned>(list: &mut Vec<K>, object: Value) {
    list.push(serde_json::from_value(object).unwrap());
}

impl Snapshot {
    /// An empty cluster at 2026-01-01T12:00:00Z.
    pub(crate) fn for_test() -> Self {
        Self {
            now: "2026-01-01T12:00:00Z".parse().unwrap(),
            frr_namespace: DEFAULT_FRR_NAMESPACE.to_owned(),
            ..Self::default()
        }
    }

    /// Adds an object to the list for its `kind`. It needs neither `apiVersion` nor `spec`.
    pub(crate) fn with(mut self, mut object: Value) -> Self {
        let fields = object.as_object_mut().unwrap();
        let kind = fields.remove("kind").unwrap();
        fields.entry("spec").or_insert_with(|| json!({}));
        let is = |field: &str, value: &str| object["metadata"][field] == value;
        match kind.as_str().unwrap() {
            "Node" => push(&mut self.nodes, object),
            "NodeRoutes" => push(&mut self.node_routes, object),
            "FRRNodeState" => push(&mut self.frr_states, object),
            "BGPSessionState" => push(&mut self.sessions, object),
            "RouteAdvertisements" => push(&mut self.advertisements, object),
            "ClusterUserDefinedNetwork" => push(&mut self.networks, object),
            "NetworkAttachmentDefinition" => push(&mut self.attachments, object),
            "FRRConfiguration" => push(&mut self.frr_configurations, object),
            "NetworkPolicy" => push(&mut self.policies, object),
            "Service" => push(&mut self.services, object),
            "EndpointSlice" => push(&mut self.slices, object),
            "Namespace" => push(&mut self.namespaces, object),
            "Pod" if is("namespace", NAMESPACE) => push(&mut self.daemon_pods, object),
            "Pod" => push(&mut self.pods, object),
            "Lease" if is("name", LEADER_LEASE) => {
                self.leader = Some(serde_json::from_value(object).unwrap());
            }
            "Lease" => push(&mut self.leases, object),
            other => {
                let found = Kind::admin_policies().find(|(kind, _)| kind.row().name == other);
                let (_, kind) =
                    found.unwrap_or_else(|| panic!("a snapshot has no list of {other}"));
                self.add_admin_policy(kind, &serde_json::from_value(object).unwrap());
            }
        }
        self
    }
}
