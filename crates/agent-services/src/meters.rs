//! Limits the rate of packets that the switches and routers send to ovn-controller (control plane protection).
//!
//! One thread there sends all rejections and resolves all next hops. Each kind of packet has its own meter, so that clients of a
//! Service without endpoints cannot delay neighbor discovery. A datapath that already has a `Copp` keeps it.

use std::collections::BTreeSet;

use ovsdb::{AccessError, Condition, Datum, MonitorTable, Replica, Row, Transaction, Uuid};
use pod_network::Networks;

use crate::acls::{MARKER, is_managed};
use crate::groups::{ROUTER, SWITCH};
use crate::row_ids::hashed_uuid;

pub(crate) const COPP: &str = "Copp";
pub(crate) const METER: &str = "Meter";
const NAME: &str = "noverlay";
/// OVN's kinds of packets, and their limits per second and node. The burst size is the same number.
const RATES: [(&str, i64); 9] = [
    ("arp", 1000),
    ("arp-resolve", 1000),
    ("nd-na", 1000),
    ("nd-ns", 1000),
    ("nd-ns-resolve", 1000),
    ("icmp4-error", 200),
    ("icmp6-error", 200),
    ("reject", 500),
    ("tcp-reset", 200),
];

/// The limit of the ACLs of `deferred.rs`. A pod may open connections to many nodes at once.
pub(crate) const FIRST_USE: (&str, i64) = ("first-use", 1000);

pub(crate) fn name(kind: &str) -> String {
    format!("{NAME}-{kind}")
}

pub(crate) fn monitor() -> [MonitorTable; 2] {
    [
        MonitorTable::new(COPP, &["meters"]).or(is_managed()),
        MonitorTable::new(METER, &["name"]).or(is_managed()),
    ]
}

/// Creates and attaches what is missing. An existing meter keeps its rate, so that an administrator can change it.
pub(crate) fn attach(replica: &Replica, networks: &Networks) -> Result<Transaction, AccessError> {
    let mut transaction = Transaction::new(ovn::north::DATABASE);
    let named = |name: &str| {
        Row::new()
            .with("name", name)
            .with("external_ids", Datum::map([MARKER]))
    };
    for (kind, rate) in RATES.into_iter().chain([FIRST_USE]) {
        let [meter, band] = ["meter", "band"].map(|row| hashed_uuid(&format!("{row} {kind}")));
        if !replica.table(METER)?.contains_key(&meter) {
            let limit = Row::new()
                .with("action", "drop")
                .with("rate", rate)
                .with("burst_size", rate);
            let row = named(&name(kind)).with("unit", "pktps").with("bands", band);
            transaction = transaction
                .insert("Meter_Band", band, limit)
                .insert(METER, meter, row);
        }
    }
    let copp = hashed_uuid(COPP);
    let meters = Datum::map(RATES.map(|(kind, _)| (kind, name(kind))));
    match replica.table(COPP)?.get(&copp) {
        None => transaction = transaction.insert(COPP, copp, named(NAME).with("meters", meters)),
        Some(record) if record.datum("meters") != Some(&meters) => {
            let row = Row::new().with("meters", meters);
            transaction = transaction.update(COPP, vec![Condition::uuid(copp)], row);
        }
        Some(_) => {}
    }
    let datapaths = networks.built.iter().flat_map(|(name, built)| {
        [
            (SWITCH, built.switch.clone()),
            (ROUTER, built.gateway_router.to_string()),
            (ROUTER, name.cluster_router().to_string()),
        ]
    });
    let bypass = (ROUTER, model::bypass::ROUTER.to_owned());
    let datapaths: BTreeSet<(&str, String)> = datapaths.chain([bypass]).collect();
    for table in [SWITCH, ROUTER] {
        for (id, record) in replica.table(table)? {
            if record.get::<Vec<Uuid>>("copp")?.is_empty()
                && datapaths.contains(&(table, record.get("name")?))
            {
                let row = Row::new().with("copp", copp);
                transaction = transaction.update(table, vec![Condition::uuid(*id)], row);
            }
        }
    }
    if !transaction.is_empty() {
        transaction = transaction.comment("noverlay: meters");
    }
    Ok(transaction)
}
