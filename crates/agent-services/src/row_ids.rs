//! The UUIDs of this component's Northbound rows.

use model::ObjectKey;
use model::network::Network;
use ovsdb::Uuid;
use plan_services::LoadBalancer;
use sha2::{Digest, Sha256};

/// A UUID that depends only on `name`.
pub(crate) fn hashed_uuid(name: &str) -> Uuid {
    let digest = Sha256::digest(format!("noverlay services {name}"));
    Uuid::version4(digest.first_chunk().copied().unwrap_or_default())
}

/// The common prefix of the UUIDs of a Service's rows. The last four bytes are the network ID, the protocol and the role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ServiceId(u128);

impl ServiceId {
    pub(crate) fn new(key: &ObjectKey) -> Self {
        Self::of_row(hashed_uuid(&key.to_string()))
    }

    pub(crate) fn of_row(row: Uuid) -> Self {
        Self(u128::from_be_bytes(row.to_bytes()) & !u128::from(u32::MAX))
    }

    pub(crate) fn rows(self) -> std::ops::RangeInclusive<Uuid> {
        self.uuid(0)..=self.uuid(u32::MAX)
    }

    pub(crate) fn uuid(self, suffix: u32) -> Uuid {
        Uuid::from_bytes((self.0 | u128::from(suffix)).to_be_bytes())
    }

    pub(crate) fn row(self, network: &Network, balancer: &LoadBalancer) -> Uuid {
        let [high, low] = network.id.to_be_bytes();
        let (protocol, role) = (balancer.protocol as u8, balancer.role as u8);
        self.uuid(u32::from_be_bytes([high, low, protocol, role]))
    }
}
