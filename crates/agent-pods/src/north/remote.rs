//! The logical switch ports of other nodes' pods on Layer 2 networks.

use std::collections::{BTreeMap, BTreeSet};

use agent_core::COMPONENT;
use ovsdb::{AccessError, Condition, Datum, Mutation, Record, Row, Transaction, Uuid, random_uuid};

use super::{North, PORT, SWITCH};
use crate::layer2::plan::{Remote, RemotePorts};

const OWNER: &str = "layer2";
const CHASSIS: &str = "requested-chassis";
const KEY: &str = "requested-tnl-key";

pub(super) fn marked() -> Condition {
    Condition::includes("external_ids", Datum::map([(COMPONENT, OWNER)]))
}

pub(super) fn decode(record: &Record) -> Result<Option<Remote>, AccessError> {
    if record
        .get::<BTreeMap<&str, &str>>("external_ids")?
        .get(COMPONENT)
        != Some(&OWNER)
    {
        return Ok(None);
    }
    let options: BTreeMap<&str, &str> = record.get("options")?;
    let option = |key| options.get(key).copied().unwrap_or_default();
    Ok(Some(Remote {
        name: record.get("name")?,
        addresses: record.get::<Vec<&str>>("addresses")?.join(" "),
        chassis: option(CHASSIS).to_owned(),
        key: option(KEY).parse().unwrap_or_default(),
    }))
}

/// The changes to one switch.
pub(super) struct Difference {
    switch: Uuid,
    missing: Vec<Remote>,
    surplus: Vec<Uuid>,
}

pub(super) fn differences(north: &North, wanted: &RemotePorts) -> Vec<Difference> {
    let difference = |(name, ports): (&String, &BTreeSet<Remote>)| {
        let switch = north.switches.get(name)?;
        let mut missing = BTreeSet::from_iter(ports);
        let is_surplus = |uuid: &Uuid| {
            north
                .remote
                .get(uuid)
                .is_some_and(|port| !missing.remove(port))
        };
        let surplus = Vec::from_iter(switch.ports.iter().copied().filter(is_surplus));
        let missing = Vec::from_iter(missing.into_iter().cloned());
        (!missing.is_empty() || !surplus.is_empty()).then_some(Difference {
            switch: switch.uuid,
            missing,
            surplus,
        })
    };
    wanted.iter().filter_map(difference).collect()
}

impl Difference {
    pub(super) fn apply(self, mut transaction: Transaction) -> Transaction {
        let mut added = Vec::new();
        for port in self.missing {
            let row = Row::new()
                .with("name", port.name)
                .with("type", "remote")
                // If ovn-northd had to set this, it would recompute everything again.
                .with("up", true)
                .with("addresses", port.addresses)
                .with(
                    "options",
                    Datum::map([(CHASSIS, port.chassis), (KEY, port.key.to_string())]),
                )
                .with("external_ids", Datum::map([(COMPONENT, OWNER)]));
            let uuid = random_uuid();
            transaction = transaction.insert(PORT, uuid, row);
            added.push(uuid);
        }
        let mutations = vec![
            Mutation::insert("ports", added),
            Mutation::delete("ports", self.surplus),
        ];
        transaction.mutate(SWITCH, vec![Condition::uuid(self.switch)], mutations)
    }
}
