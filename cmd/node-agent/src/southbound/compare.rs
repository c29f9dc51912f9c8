//! Compares noverlay's port groups and address sets with their Southbound copies. No I/O.
//!
//! ovn-northd copies an address set under its name. A port group becomes one `KEY_NAME` row for each switch with a member, where
//! `KEY` is the switch's tunnel key, and the address sets `NAME_ip4` and `NAME_ip6`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use ovsdb::{AccessError, Record, Replica, Uuid};

pub(super) const GROUP: &str = "Port_Group";
pub(super) const SET: &str = "Address_Set";
pub(super) const PORT: &str = "Logical_Switch_Port";
pub(super) const BINDING: &str = "Port_Binding";
pub(super) const DATAPATH: &str = "Datapath_Binding";
const SUFFIXES: [&str; 2] = ["_ip4", "_ip6"];

/// How a Southbound row differs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Absent,
    Lacks(String),
    Has(String),
}

/// One member or row that differs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Difference {
    table: &'static str,
    name: String,
    kind: Kind,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ", self.table, self.name)?;
        match &self.kind {
            Kind::Absent => f.write_str("is missing"),
            Kind::Lacks(member) => write!(f, "lacks {member}"),
            Kind::Has(member) => write!(f, "still has {member}"),
        }
    }
}

pub(super) type Differences = BTreeSet<Difference>;

/// The names of the Southbound address sets that the Northbound rows need.
pub(super) fn set_names(north: &Replica) -> Result<Vec<String>, AccessError> {
    let groups = by_name(north, GROUP)?.into_keys();
    let derived = groups.flat_map(|name| SUFFIXES.map(|suffix| format!("{name}{suffix}")));
    let sets = by_name(north, SET)?.into_keys().map(str::to_owned);
    Ok(sets.chain(derived).collect())
}

pub(super) fn differences(north: &Replica, south: &Replica) -> Result<Differences, AccessError> {
    let mut comparison = Comparison::new(south)?;
    for (name, row) in by_name(north, SET)? {
        let copy = comparison.sets.get(name);
        // Large sets are nearly always equal.
        if copy.is_none_or(|copy| copy.datum("addresses") != row.datum("addresses")) {
            comparison.set(name, &row.get::<BTreeSet<&str>>("addresses")?, Some)?;
        }
    }
    let ports = north.table(PORT)?;
    for (name, row) in by_name(north, GROUP)? {
        let members = row.get::<Vec<Uuid>>("ports")?.into_iter();
        // noverlay adds no remote ports, which are not monitored.
        if let Some(members) = members.map(|id| ports.get(&id)).collect::<Option<Vec<_>>>() {
            comparison.group(name, &members)?;
            comparison.group_addresses(name, &members)?;
        }
    }
    Ok(comparison.found)
}

fn by_name<'a>(
    replica: &'a Replica,
    table: &str,
) -> Result<BTreeMap<&'a str, &'a Record>, AccessError> {
    let rows = replica.table(table)?.values();
    rows.map(|row| Ok((row.get("name")?, row))).collect()
}

struct Comparison<'a> {
    sets: BTreeMap<&'a str, &'a Record>,
    /// The members of each Northbound group that are in the row of their own switch.
    groups: BTreeMap<&'a str, BTreeSet<&'a str>>,
    found: Differences,
}

impl<'a> Comparison<'a> {
    fn new(south: &'a Replica) -> Result<Self, AccessError> {
        let (datapaths, mut keys) = (south.table(DATAPATH)?, BTreeMap::<&str, i64>::new());
        for binding in south.table(BINDING)?.values() {
            let datapath = binding.get::<Option<Uuid>>("datapath")?;
            if let Some(datapath) = datapath.and_then(|id| datapaths.get(&id)) {
                keys.insert(binding.get("logical_port")?, datapath.get("tunnel_key")?);
            }
        }
        let mut groups = BTreeMap::<&str, BTreeSet<&str>>::new();
        for (name, row) in by_name(south, GROUP)? {
            let (key, name) = name.split_once('_').unwrap_or_default();
            let is_used = |port: &&str| keys.get(port).is_none_or(|own| key.parse() == Ok(*own));
            let ports = row.get::<Vec<&str>>("ports")?.into_iter().filter(is_used);
            groups.entry(name).or_default().extend(ports);
        }
        Ok(Self {
            sets: by_name(south, SET)?,
            groups,
            found: Differences::new(),
        })
    }

    fn group(&mut self, name: &str, members: &[&Record]) -> Result<(), AccessError> {
        let wanted = members.iter().map(|port| port.get::<&str>("name"));
        let wanted = wanted.collect::<Result<_, _>>()?;
        let actual = self.groups.remove(name).unwrap_or_default();
        self.members((GROUP, name), &wanted, &actual);
        Ok(())
    }

    fn group_addresses(&mut self, name: &str, members: &[&Record]) -> Result<(), AccessError> {
        let mut wanted = BTreeSet::new();
        for port in members {
            for column in ["addresses", "dynamic_addresses"] {
                let entries = port.get::<Vec<&str>>(column)?;
                let words = entries.iter().flat_map(|entry| entry.split_whitespace());
                wanted.extend(words.filter_map(address));
            }
        }
        let families = wanted.into_iter().partition(IpAddr::is_ipv4);
        for (suffix, wanted) in SUFFIXES.into_iter().zip(<[_; 2]>::from(families)) {
            self.set(&format!("{name}{suffix}"), &wanted, address)?;
        }
        Ok(())
    }

    fn set<T: Ord + fmt::Display>(
        &mut self,
        name: &str,
        wanted: &BTreeSet<T>,
        parse: impl Fn(&'a str) -> Option<T>,
    ) -> Result<(), AccessError> {
        if let Some(&row) = self.sets.get(name) {
            let actual = row.get::<Vec<&str>>("addresses")?.into_iter();
            self.members((SET, name), wanted, &actual.filter_map(parse).collect());
        } else {
            // OVN rejects an ACL that names a missing set, even an empty one.
            self.add((SET, name), Kind::Absent);
        }
        Ok(())
    }

    fn members<T: Ord + fmt::Display>(
        &mut self,
        row: (&'static str, &str),
        wanted: &BTreeSet<T>,
        actual: &BTreeSet<T>,
    ) {
        for member in wanted.difference(actual) {
            self.add(row, Kind::Lacks(member.to_string()));
        }
        for member in actual.difference(wanted) {
            self.add(row, Kind::Has(member.to_string()));
        }
    }

    fn add(&mut self, (table, name): (&'static str, &str), kind: Kind) {
        let name = name.to_owned();
        self.found.insert(Difference { table, name, kind });
    }
}

fn address(word: &str) -> Option<IpAddr> {
    word.split('/').next()?.parse().ok()
}

#[cfg(test)]
pub(super) mod tests {
    use ovsdb::cache::{TableLayout, Tables};
    use serde_json::{Value, json};

    use super::*;

    pub(in crate::southbound) fn lacking() -> Difference {
        Difference {
            table: GROUP,
            name: "own".into(),
            kind: Kind::Lacks("web".into()),
        }
    }

    fn id(number: u8) -> Value {
        json!(["uuid", Uuid::version4([number; 16]).to_string()])
    }

    /// Each row has a number for its UUID. A column's type follows from its name.
    fn replica(tables: &[(&str, Vec<(u8, Value)>)]) -> Replica {
        let set = |key| json!({"key": key, "min": 0, "max": "unlimited"});
        let layouts = tables.iter().map(|(table, _)| {
            let is_north = tables.iter().any(|(name, _)| *name == PORT);
            let columns = [
                ("name", json!("string")),
                ("logical_port", json!("string")),
                ("tunnel_key", json!("integer")),
                ("datapath", set("uuid")),
                ("addresses", set("string")),
                ("dynamic_addresses", set("string")),
                ("ports", set(if is_north { "uuid" } else { "string" })),
            ];
            let typed = |(name, kind): (&str, Value)| {
                (
                    name.into(),
                    serde_json::from_str(&kind.to_string()).unwrap(),
                )
            };
            TableLayout::new(table, columns.map(typed))
        });
        let mut replica = Replica::new(Tables::new(layouts));
        for (table, rows) in tables {
            for (number, row) in rows {
                let uuid = id(*number)[1].as_str().unwrap().to_owned();
                let update = json!({*table: {uuid: {"initial": row}}});
                replica.apply(&update.to_string()).unwrap();
            }
        }
        replica
    }

    fn set(number: u8, name: &str, addresses: &[&str]) -> (u8, Value) {
        (
            number,
            json!({"name": name, "addresses": ["set", addresses]}),
        )
    }

    fn compare(group: Option<(&str, &[&str])>, sets: Vec<(u8, Value)>) -> Vec<String> {
        let web = json!({"name": "web", "addresses": "0a:58:0a:00:00:05 10.0.0.5 fd00:0::5"});
        let north = replica(&[
            (PORT, vec![(1, web)]),
            (GROUP, vec![(2, json!({"name": "own", "ports": id(1)}))]),
            (
                SET,
                vec![set(3, "peers", &["10.1.0.0/24"]), set(4, "none", &[])],
            ),
        ]);
        let group = group.map(|(name, ports)| (3, json!({"name": name, "ports": ["set", ports]})));
        let other = (4, json!({"name": "7_foreign", "ports": "db"}));
        let south = replica(&[
            (DATAPATH, vec![(1, json!({"tunnel_key": 7}))]),
            (
                BINDING,
                vec![(2, json!({"logical_port": "web", "datapath": id(1)}))],
            ),
            (GROUP, group.into_iter().chain([other]).collect()),
            (SET, sets),
        ]);
        assert_eq!(
            set_names(&north).unwrap(),
            ["none", "peers", "own_ip4", "own_ip6"]
        );
        Vec::from_iter(
            differences(&north, &south)
                .unwrap()
                .iter()
                .map(ToString::to_string),
        )
    }

    fn copies() -> Vec<(u8, Value)> {
        vec![
            set(5, "peers", &["10.1.0.0/24"]),
            set(6, "none", &[]),
            set(7, "own_ip4", &["10.0.0.5"]),
            set(8, "own_ip6", &["fd00::5"]),
            set(9, "foreign", &["10.9.9.9"]),
        ]
    }

    #[test]
    fn a_group_must_have_exactly_its_ports_under_their_switchs_key() {
        assert_eq!(compare(Some(("7_own", &["web"])), copies()), [""; 0]);
        for group in [None, Some(("7_own", &[][..])), Some(("8_own", &["web"]))] {
            assert_eq!(compare(group, copies()), ["Port_Group own lacks web"]);
        }
        assert_eq!(
            compare(Some(("7_own", &["web", "db"])), copies()),
            ["Port_Group own still has db"]
        );
    }

    #[test]
    fn every_address_set_must_exist_with_exactly_its_addresses() {
        let sets = vec![
            set(5, "peers", &["10.2.0.0/24"]),
            set(7, "own_ip4", &[]),
            set(8, "own_ip6", &["fd00::5"]),
        ];
        assert_eq!(
            compare(Some(("7_own", &["web"])), sets),
            [
                "Address_Set none is missing",
                "Address_Set own_ip4 lacks 10.0.0.5",
                "Address_Set peers lacks 10.1.0.0/24",
                "Address_Set peers still has 10.2.0.0/24",
            ]
        );
    }
}
