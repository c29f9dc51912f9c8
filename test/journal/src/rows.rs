//! The rows of a database after each transaction of its file.
//! In: records in the notation of RFC 7047, with differences where one says `_is_diff`. Out: rows.
//! Not here: what is asked of them.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

pub(crate) type Row = BTreeMap<String, Value>;

/// Schema and transactions of a file's text.
///
/// Panics where that is no such database, or begins with a snapshot.
pub(crate) fn records(text: &str) -> (Value, impl Iterator<Item = Map<String, Value>> + '_) {
    let mut records = text.lines().filter(|line| !line.starts_with("OVSDB "));
    let schema = serde_json::from_str(records.next().expect("a schema")).unwrap();
    let records = records.map(|record| {
        let record: Map<String, Value> = serde_json::from_str(record).unwrap();
        let comment = comment(&record);
        assert!(
            !comment.contains("compact"),
            "its history is lost: {comment}"
        );
        record
    });
    (schema, records)
}

/// What a transaction's maker said of it.
pub(crate) fn comment(record: &Map<String, Value>) -> &str {
    let comment = record.get("_comment").and_then(Value::as_str);
    comment.unwrap_or_default()
}

/// The changes of a transaction: table, row, columns; `null` where the row goes.
pub(crate) fn changes(
    record: &Map<String, Value>,
) -> impl Iterator<Item = (&String, &String, &Value)> {
    let tables = record.iter().filter(|(table, _)| !table.starts_with('_'));
    tables.flat_map(|(table, rows)| {
        let rows = rows.as_object().expect("rows");
        rows.iter().map(move |(uuid, row)| (table, uuid, row))
    })
}

/// All rows at a moment.
#[derive(Debug)]
pub(crate) struct Rows {
    schema: Value,
    pub(crate) tables: BTreeMap<String, BTreeMap<String, Row>>,
}

impl Rows {
    pub(crate) fn of(schema: Value) -> Self {
        Self {
            schema,
            tables: BTreeMap::new(),
        }
    }

    /// After a transaction.
    pub(crate) fn apply(&mut self, record: &Map<String, Value>) {
        let is_diff = record.get("_is_diff") == Some(&json!(true));
        for (table, uuid, changed) in changes(record) {
            self.change(table, uuid, changed, is_diff);
        }
    }

    /// A row, where there is one.
    pub(crate) fn row(&self, table: &str, uuid: &str) -> Option<&Row> {
        self.tables.get(table)?.get(uuid)
    }

    fn change(&mut self, table: &str, uuid: &str, changed: &Value, is_diff: bool) {
        let rows = self.tables.entry(table.to_owned()).or_default();
        let Some(changed) = changed.as_object() else {
            assert!(changed.is_null(), "{table} {uuid}: {changed}");
            rows.remove(uuid);
            return;
        };
        let is_new = !rows.contains_key(uuid);
        let row = rows.entry(uuid.to_owned()).or_default();
        for (column, value) in changed {
            let kind = self
                .schema
                .pointer(&format!("/tables/{table}/columns/{column}/type"));
            let of_many = kind.and_then(|kind| kind.get("max")).is_some();
            let of_pairs = kind.and_then(|kind| kind.get("value")).is_some();
            let before = row.remove(column).filter(|_| is_diff && !is_new);
            let now = match before {
                Some(before) if of_pairs => mapped(&before, value),
                Some(before) if of_many => toggled(&before, value),
                // Of one value or none the whole is written.
                Some(_) | None => value.clone(),
            };
            row.insert(column.clone(), now);
        }
    }
}

/// The items of a value: of a set, or the one that it is; a number as its digits.
pub(crate) fn items(value: Option<&Value>) -> Vec<String> {
    let Some(value) = value else {
        return Vec::new();
    };
    // A reference is a pair of a word and the uuid.
    let text = |item: &Value| {
        let item = item.get(1).unwrap_or(item);
        let word = item.as_str().map(str::to_owned);
        word.unwrap_or_else(|| item.to_string())
    };
    match value.as_array().map(Vec::as_slice) {
        Some([kind, Value::Array(all)]) if kind == "set" => all.iter().map(text).collect(),
        _ => vec![text(value)],
    }
}

/// A set without what it has in common with the difference, and with the rest of that.
fn toggled(before: &Value, difference: &Value) -> Value {
    let list = |value: &Value| -> Vec<Value> {
        match value.as_array().map(Vec::as_slice) {
            Some([kind, Value::Array(all)]) if kind == "set" => all.clone(),
            _ => vec![value.clone()],
        }
    };
    let (before, difference) = (list(before), list(difference));
    let stays = before.iter().filter(|item| !difference.contains(item));
    let comes = difference.iter().filter(|item| !before.contains(item));
    json!(["set", stays.chain(comes).collect::<Vec<_>>()])
}

/// A map without the pairs that the difference has, too, and with the others of those.
fn mapped(before: &Value, difference: &Value) -> Value {
    let list = |value: &Value| {
        value
            .pointer("/1")
            .and_then(Value::as_array)
            .cloned()
            .unwrap()
    };
    let mut pairs = list(before);
    for pair in list(difference) {
        let at = pairs.iter().position(|own| own == &pair);
        pairs.retain(|own| own.get(0) != pair.get(0));
        if at.is_none() {
            pairs.push(pair);
        }
    }
    json!(["map", pairs])
}
