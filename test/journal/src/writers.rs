//! Who writes what beside somebody else in a database, transaction by transaction.
//!
//! In: its file; by what our transactions and our rows are known. Out: each change of a row that is not ours by us, but that a set of its
//! refers to rows of ours, and each of a row of ours by others. Judged from the moment on in which no row is ours any more, after there were
//! some: what was ours before was handed over. Invariant: no code of the product is used; a row that was there before and not ours is not
//! ours by a mark that we write into it.
//! Not here: which rows are wanted; the kernel; a transaction of ours without our comment, which counts as another's.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use crate::rows::{Row, Rows, changes, comment, items, records};

/// By what it is known who wrote.
#[derive(Debug, Clone, Copy)]
pub struct Marks<'a> {
    /// Our transactions' comments begin so.
    pub comment: &'a str,
    /// Our rows have one of these keys in `external_ids`.
    pub owners: &'a [&'a str],
    /// The names of our ports begin with this. A row without `external_ids` is ours if its `logical_port` is.
    pub ports: &'a str,
    /// Columns that several write by design, such as counters: table and column.
    pub shared: &'a [(&'a str, &'a str)],
}

/// What was found.
#[derive(Debug, Default)]
pub struct Writers {
    /// How many transactions were ours since the handover.
    pub ours: usize,
    /// How many were others'.
    pub others: usize,
    /// Changes of others' rows by us: which, and the transaction's comment.
    pub by_us: Vec<String>,
    /// Changes of our rows by others.
    pub by_others: Vec<String>,
}

impl Writers {
    /// Of a file's text.
    ///
    /// Panics where that is no such database, begins with a snapshot, or was never handed over.
    #[must_use]
    pub fn of(text: &str, marks: Marks<'_>) -> Self {
        let (schema, records) = records(text);
        let mut replay = Replay {
            rows: Rows::of(schema),
            marks,
            marked: BTreeSet::new(),
            had_some: false,
            found: None,
        };
        for record in records {
            replay.apply(&record);
        }
        replay.found.expect("it was never handed over")
    }
}

struct Replay<'a> {
    rows: Rows,
    marks: Marks<'a>,
    /// Rows that are ours, or were since the handover.
    marked: BTreeSet<String>,
    had_some: bool,
    found: Option<Writers>,
}

impl Replay<'_> {
    fn apply(&mut self, record: &Map<String, Value>) {
        let touched = changes(record);
        let touched: Vec<(&String, &String, Option<Row>)> = touched
            .map(|(table, uuid, _)| (table, uuid, self.rows.row(table, uuid).cloned()))
            .collect();
        self.rows.apply(record);
        for (table, uuid, before) in &touched {
            let is_ours = self
                .rows
                .row(table, uuid)
                .is_some_and(|row| self.is_ours(row));
            let is_new = before.is_none();
            match (is_ours, self.found.is_some()) {
                (true, true) if !is_new => {}
                (true, _) => drop(self.marked.insert((*uuid).clone())),
                (false, false) => drop(self.marked.remove(*uuid)),
                (false, true) => {}
            }
        }
        self.had_some |= !self.marked.is_empty();
        let Some(mut found) = self.found.take() else {
            let is_handed_over = self.had_some && self.marked.is_empty();
            self.found = is_handed_over.then(Writers::default);
            return;
        };
        let words = comment(record);
        let by_us = words.starts_with(self.marks.comment);
        let (count, list) = if by_us {
            (&mut found.ours, &mut found.by_us)
        } else {
            (&mut found.others, &mut found.by_others)
        };
        *count += 1;
        for (table, uuid, before) in touched {
            let what = if by_us {
                self.foreign(table, uuid, before.as_ref())
            } else if words == "ovn-northd" && self.only_up_changed(table, uuid, before.as_ref()) {
                None
            } else {
                self.own(uuid, before.as_ref())
            };
            list.extend(what.map(|what| format!("{table} {uuid}: {what} ({words})")));
        }
        self.found = Some(found);
    }

    fn is_ours(&self, row: &Row) -> bool {
        let pairs = row
            .get("external_ids")
            .and_then(|value| value.pointer("/1"));
        let mut pairs = pairs.and_then(Value::as_array).into_iter().flatten();
        let is_owner = |key: &str| self.marks.owners.contains(&key);
        let port = row.get("logical_port").and_then(Value::as_str);
        pairs.any(|pair| pair.get(0).and_then(Value::as_str).is_some_and(is_owner))
            || port.is_some_and(|port| port.starts_with(self.marks.ports))
    }

    /// What of a row that is not ours is otherwise, but for references to rows of ours.
    fn foreign(&self, table: &str, uuid: &str, before: Option<&Row>) -> Option<String> {
        if self.marked.contains(uuid) {
            return None;
        }
        let Some(now) = self.rows.row(table, uuid) else {
            return Some("deleted".to_owned());
        };
        let Some(before) = before else {
            return Some("created without a mark".to_owned());
        };
        let columns: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
        let is_other = |column: &&&String| {
            let list = |row: &Row| -> BTreeSet<String> {
                let value = row.get(**column).filter(|value| is_set(value));
                items(value).into_iter().collect()
            };
            let (old, new) = (list(before), list(now));
            let differs = before.get(**column) != now.get(**column);
            let mut moved = old.symmetric_difference(&new).peekable();
            let is_shared = self.marks.shared.contains(&(table, column.as_str()));
            differs
                && !is_shared
                && (moved.peek().is_none() || !moved.all(|item| self.marked.contains(item)))
        };
        let other: Vec<&str> = columns
            .iter()
            .filter(is_other)
            .map(|c| c.as_str())
            .collect();
        (!other.is_empty()).then(|| other.join(", "))
    }

    /// ovn-northd maintains the column `up` of every port, whoever owns the port.
    fn only_up_changed(&self, table: &str, uuid: &str, before: Option<&Row>) -> bool {
        let rows = before.zip(self.rows.row(table, uuid));
        rows.is_some_and(|(before, now)| {
            let mut columns = before.keys().chain(now.keys());
            columns.all(|column| column == "up" || before.get(column) == now.get(column))
        })
    }

    /// What others do to a row of ours.
    fn own(&self, uuid: &str, before: Option<&Row>) -> Option<String> {
        let was_ours = self.marked.contains(uuid) && before.is_some();
        was_ours.then(|| "of ours, written".to_owned())
    }
}

/// Not a map: of those no item is a reference.
fn is_set(value: &Value) -> bool {
    value.get(0).and_then(Value::as_str) != Some("map")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const MARKS: Marks<'static> = Marks {
        comment: "us ",
        owners: &["own"],
        ports: "ours_",
        shared: &[("NB_Global", "nb_cfg")],
    };

    fn owned_diff() -> Value {
        json!(["map", [["own", "x"]]])
    }

    fn found(last: &[Value]) -> Writers {
        let set = json!({"type": {"key": {"type": "uuid"}, "min": 0, "max": "unlimited"}});
        let map =
            json!({"type": {"key": "string", "value": "string", "min": 0, "max": "unlimited"}});
        let schema = json!({"tables": {
            "Logical_Router": {"columns": {"name": {"type": "string"}, "policies": set, "external_ids": map}},
            "Logical_Router_Policy": {"columns": {"match": {"type": "string"}, "external_ids": map}},
            "NB_Global": {"columns": {"nb_cfg": {"type": "integer"}, "name": {"type": "string"}}},
        }});
        let owned = json!(["map", [["own", "x"]]]);
        let first = [
            json!({"_comment": "us build", "_is_diff": true, "NB_Global": {"g": {"nb_cfg": 0}},
                "Logical_Router": {"r": {"name": "r", "policies": ["set", [["uuid", "p"]]], "external_ids": owned}},
                "Logical_Router_Policy": {"p": {"match": "ip4", "external_ids": ["map", []]}}}),
            json!({"_comment": "handover", "_is_diff": true, "Logical_Router": {"r": {"external_ids": owned}}}),
            json!({"_comment": "us adopt", "_is_diff": true,
                "Logical_Router": {"r": {"policies": ["uuid", "q"]}},
                "Logical_Router_Policy": {"q": {"match": "ip4", "external_ids": owned}},
                "NB_Global": {"g": {"nb_cfg": 1}}}),
        ];
        let mut text = schema.to_string();
        for record in first.iter().chain(last) {
            text.push_str(&format!("\nOVSDB JSON 1 x\n{record}"));
        }
        Writers::of(&text, MARKS)
    }

    #[test]
    fn who_keeps_to_what_is_its_own_is_found_innocent() {
        let own = json!({"_comment": "us again", "_is_diff": true, "Logical_Router_Policy": {"q": {"match": "ip6"}}, "NB_Global": {"g": {"nb_cfg": 2}}});
        let gone = json!({"_comment": "us back", "_is_diff": true,
            "Logical_Router": {"r": {"policies": ["uuid", "q"]}}, "Logical_Router_Policy": {"q": null}});
        let others = json!({"_comment": "sync", "_is_diff": true, "Logical_Router": {"r": {"name": "s"}}, "Logical_Router_Policy": {"p": {"match": "x"}}});
        let found = found(&[own, others, gone]);
        assert!(
            found.by_us.is_empty() && found.by_others.is_empty(),
            "{found:?}"
        );
        assert_eq!((found.ours, found.others), (3, 1));
    }

    #[test]
    fn whoever_writes_what_is_another_writers_is_named() {
        let row = |words: &str, table: &str, uuid: &str, columns: Value| json!({"_comment": words, "_is_diff": true, table: {uuid: columns}});
        let (router, policy) = ("Logical_Router", "Logical_Router_Policy");
        let cases = [
            (
                row("us x", router, "r", json!({"name": "s"})),
                "Logical_Router r: name (us x)",
            ),
            (
                row("us x", router, "r", json!({"policies": ["uuid", "p"]})),
                "Logical_Router r: policies (us x)",
            ),
            (
                row(
                    "us x",
                    router,
                    "r",
                    json!({"external_ids": ["map", [["a", "b"]]]}),
                ),
                "Logical_Router r: external_ids (us x)",
            ),
            (
                row("us x", policy, "p", json!({"match": "x"})),
                "Logical_Router_Policy p: match (us x)",
            ),
            (
                row("us x", "NB_Global", "g", json!({"nb_cfg": 2, "name": "z"})),
                "NB_Global g: name (us x)",
            ),
            (
                // A mark does not make it ours.
                row(
                    "us x",
                    policy,
                    "p",
                    json!({"match": "x", "external_ids": owned_diff()}),
                ),
                "Logical_Router_Policy p: external_ids, match (us x)",
            ),
            (
                row("us x", policy, "p", Value::Null),
                "Logical_Router_Policy p: deleted (us x)",
            ),
            (
                row("us x", policy, "n", json!({"match": "x"})),
                "Logical_Router_Policy n: created without a mark (us x)",
            ),
        ];
        for (record, expected) in cases {
            let found = found(&[record]);
            assert_eq!(found.by_us, [expected]);
            assert!(found.by_others.is_empty());
        }
        for columns in [json!({"match": "x"}), Value::Null] {
            let found = found(&[row("sync", policy, "q", columns)]);
            assert_eq!(
                found.by_others,
                ["Logical_Router_Policy q: of ours, written (sync)"]
            );
            assert!(found.by_us.is_empty());
        }
    }
}
