//! Keeps what the addresses alone do not say in the sets' `external_ids`, and restores the names from their rows. No I/O.
//!
//! Without these notes, a restart would forget the CNAME targets that clients have cached, and which name each address of a
//! wildcard belongs to.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::Family;
use ovsdb::{Datum, Mutation, Record, Replica, Uuid};
use plan_policy::dns::{Age, set_name};
use tokio::time::Instant;

use super::addresses::Addresses;
use super::name::{Fact, GRACE, LONGEST, Name, Value};
use crate::north::{ADDRESS_SET, Ids};

/// Each is followed by a value, and maps to the names that lead to it.
const ADDRESS: &str = "noverlay.io/address/";
const ALIAS: &str = "noverlay.io/alias/";
/// A tenant's own zone decides how long the origins are. Beyond this size, a restart forgets them, which matters only to a later edit.
const MAX_ORIGIN_BYTES: usize = 128 << 10;
const DESCRIPTION: &str = "noverlay.io/peers";

pub(super) type Rows<'a> = BTreeMap<&'a str, (Uuid, &'a Record)>;

pub(super) fn rows(replica: &Replica) -> Rows<'_> {
    let rows = replica.table(ADDRESS_SET).into_iter().flatten();
    rows.filter_map(|(uuid, row)| Some((row.get("name").ok()?, (*uuid, row))))
        .collect()
}

pub(super) fn addresses(rows: &Rows<'_>, name: impl Fn(Family) -> String) -> BTreeSet<IpAddr> {
    let own = Family::ALL
        .into_iter()
        .filter_map(|family| rows.get(name(family).as_str()));
    let texts = own.flat_map(|(_, row)| row.get::<Vec<&str>>("addresses").unwrap_or_default());
    texts.filter_map(|text| text.parse().ok()).collect()
}

/// The set that has a target's notes.
pub(super) fn noted_set(id: &str) -> String {
    set_name(id, Age::Current, Family::V4)
}

pub(super) fn description(name: &Name) -> String {
    format!("{} in {}", name.target.pattern, name.target.policy)
}

pub(super) fn notes(name: &Name) -> BTreeMap<String, String> {
    let mut room = MAX_ORIGIN_BYTES;
    let notes = name.facts().filter_map(|fact| {
        let key = match &fact.value {
            Value::Address(_) if name.target.pattern.exact().is_some() => return None,
            Value::Address(address) => format!("{ADDRESS}{address}"),
            Value::Alias(alias) => format!("{ALIAS}{alias}"),
        };
        let origins = fact.origins.join(" ");
        if let Some(left) = room.checked_sub(origins.len()) {
            room = left;
            return Some((key, origins));
        }
        matches!(fact.value, Value::Alias(_)).then(|| (key, String::new()))
    });
    notes.collect()
}

/// The mutations that give a row these notes.
pub(super) fn note_changes(mut notes: BTreeMap<String, String>, row: &Record) -> Vec<Mutation> {
    let mut outdated: Ids<'_> = row.get("external_ids").unwrap_or_default();
    outdated.retain(|key, _| key.starts_with(ADDRESS) || key.starts_with(ALIAS));
    notes.retain(|key, value| {
        let is_stored = outdated.get(key.as_str()) == Some(&value.as_str());
        !is_stored || outdated.remove(key.as_str()).is_none()
    });
    let delete = (!outdated.is_empty())
        .then(|| Mutation::delete("external_ids", Datum::set(outdated.into_keys())));
    let insert = (!notes.is_empty()).then(|| Mutation::insert("external_ids", Datum::map(notes)));
    delete.into_iter().chain(insert).collect()
}

fn ids<'a>(rows: &Rows<'a>, id: &str) -> Option<Ids<'a>> {
    rows.get(noted_set(id).as_str())?.1.get("external_ids").ok()
}

/// The rows have no times, so what is current lasts `until`.
fn facts(rows: &Rows<'_>, id: &str, now: Instant, until: Instant) -> Vec<Fact> {
    let notes = ids(rows, id).unwrap_or_default();
    let fact = |value, origins: Option<&&str>, expires| Fact {
        value,
        origins: (origins.iter().flat_map(|text| text.split_whitespace()))
            .map(Into::into)
            .collect(),
        expires,
    };
    let [current, any] =
        [Age::Current, Age::Any].map(|age| addresses(rows, |family| set_name(id, age, family)));
    let addresses = current.union(&any).map(|address| {
        let origins = notes.get(format!("{ADDRESS}{address}").as_str());
        let expires = if current.contains(address) {
            until
        } else {
            now
        };
        fact(Value::Address(*address), origins, expires)
    });
    let aliases = notes.iter().filter_map(|(key, origins)| {
        let alias = key.strip_prefix(ALIAS)?;
        Some(fact(Value::Alias(alias.into()), Some(origins), until))
    });
    addresses.chain(aliases).collect()
}

/// Gives each new name what an earlier process has written for it, or for an earlier version of its policy.
pub(super) fn restore(all: &mut Addresses, rows: &Rows<'_>, now: Instant) {
    let (mut aliases, mut heirs) = (Vec::new(), BTreeMap::new());
    for id in &all.dirty {
        let Some(name) = all
            .names
            .get_mut(id)
            .filter(|name| name.was_stored.is_none())
        else {
            continue;
        };
        if *name.was_stored.insert(ids(rows, id).is_some()) {
            for fact in facts(rows, id, now, now + LONGEST) {
                match fact.value {
                    _ if name.has(&fact.value) => {}
                    // OVN has it already, so no answer waits for it.
                    Value::Address(ip) => _ = name.add_address(ip, &fact, now, || 0),
                    Value::Alias(_) => aliases.push((id.clone(), fact)),
                }
            }
        } else {
            heirs.insert(id.clone(), name.target.policy.to_string());
        }
    }
    for (id, fact) in &aliases {
        all.add(id, fact, now);
    }
    let suffix = noted_set("");
    let stored = rows.keys().take_while(|_| !heirs.is_empty());
    for id in stored.filter_map(|set| set.strip_suffix(&suffix)) {
        let description = ids(rows, id).and_then(|mut ids| ids.remove(DESCRIPTION));
        if let Some((pattern, policy)) = description.and_then(|text| text.split_once(" in "))
            && !all.names.contains_key(id)
        {
            let denies = !rows.contains_key(set_name(id, Age::Any, Family::V4).as_str());
            let is_heir = |id: &str, _: &Name| heirs.get(id).is_some_and(|own| own == policy);
            for fact in facts(rows, id, now, now + if denies { LONGEST } else { GRACE }) {
                all.inherit(&fact, (pattern, denies), now, &is_heir);
            }
        }
    }
}
