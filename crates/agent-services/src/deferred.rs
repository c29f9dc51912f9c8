//! The ACLs that keep pods from the node ports that get their VIPs on first use.
//!
//! Without a VIP, the addressed node would balance the connection, and hide its real ends from policies and EgressIPs. A switch
//! has one ACL for each family and protocol, so its flows grow with the sum of nodes and ports.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::rows::{Owned, acl};
use model::numbers::acl::FIRST_USE;
use model::{Family, NetworkName, ObjectKey};
use ovsdb::{AccessError, Condition, Datum, Replica, Uuid};
use plan_services::{NodePort, NodePorts};
use pod_network::{Networks, NodeNetwork};

use crate::acls::{ACL, MARKER};
use crate::groups::SWITCH;
use crate::meters;
use crate::row_ids::ServiceId;

/// No policy's ACL name can end with this, because the names of objects have no capitals.
pub(crate) const ACL_NAME: &str = "NodePortFirstUse";

/// Whether a row of the table `ACL` is one of these. Others have no protocol in their UUID.
pub(crate) fn is_guard(row: Uuid) -> bool {
    let [.., protocol, _] = row.to_bytes();
    protocol != 0
}

/// The built networks whose existing ACLs hold back one of these ports.
pub(crate) fn guarded(
    replica: &Replica,
    ports: &BTreeSet<NodePort>,
    networks: &Networks,
) -> Result<Vec<NetworkName>, AccessError> {
    let mut ids = BTreeSet::new();
    for (uuid, row) in replica
        .table(ACL)?
        .iter()
        .filter(|(uuid, _)| is_guard(**uuid))
    {
        let [.., high, low, _, _] = uuid.to_bytes();
        // The ports are the last list of the match.
        let listed = row
            .get::<&str>("match")?
            .rsplit('{')
            .next()
            .unwrap_or_default();
        let mut numbers = listed
            .split([',', '}'])
            .filter_map(|word| word.trim().parse().ok());
        if numbers.any(|number: u16| ports.iter().any(|port| port.2 == number)) {
            ids.insert(u16::from_be_bytes([high, low]));
        }
    }
    let built = networks
        .built
        .iter()
        .filter(|(_, built)| ids.contains(&built.network.id));
    Ok(built.map(|(name, _)| name.clone()).collect())
}

/// The deferred node ports of each Service, and the networks whose switches balance them.
#[derive(Default)]
pub(crate) struct Deferred(BTreeMap<ObjectKey, (BTreeSet<NodePort>, Vec<NetworkName>)>);

impl Deferred {
    pub(crate) fn set(
        &mut self,
        key: &ObjectKey,
        ports: BTreeSet<NodePort>,
        networks: Vec<NetworkName>,
    ) {
        if ports.is_empty() {
            self.0.remove(key);
        } else {
            self.0.insert(key.clone(), (ports, networks));
        }
    }

    pub(crate) fn services(&self) -> impl Iterator<Item = ObjectKey> {
        self.0.keys().cloned()
    }

    pub(crate) fn contains(&self, key: &ObjectKey) -> bool {
        self.0.contains_key(key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The ACLs of one network's switch.
    pub(crate) fn acls(
        &self,
        nodes: &NodePorts,
        network: &NodeNetwork,
        switch: Uuid,
    ) -> Vec<Owned> {
        let own = self
            .0
            .values()
            .filter(|(_, on)| on.contains(&network.network.name));
        let ports = BTreeSet::from_iter(own.flat_map(|(ports, _)| ports).copied());
        // A release without first use writes the Services in this order, so it deletes the ACLs only with the last VIPs.
        let Some(owner) = self.0.keys().next_back().filter(|_| !ports.is_empty()) else {
            return Vec::new();
        };
        let owner = ServiceId::new(owner);
        let [high, low] = network.network.id.to_be_bytes();
        let row = |((family, protocol), matches): ((Family, plan_services::Protocol), String)| {
            let row = acl("from-lport", FIRST_USE, &matches, "drop")
                .with("options", Datum::map([("apply-after-lb", "true")]))
                .with("log", true)
                .with("name", ACL_NAME)
                .with("meter", meters::name(meters::FIRST_USE.0))
                .with("external_ids", Datum::map([MARKER]));
            let suffix = [high, low, protocol as u8, u8::from(family == Family::V6)];
            let row = Owned::new(ACL, row).at(owner.uuid(u32::from_be_bytes(suffix)));
            row.under(SWITCH, Condition::uuid(switch), "acls")
        };
        nodes
            .untranslated(network, &ports)
            .into_iter()
            .map(row)
            .collect()
    }
}
