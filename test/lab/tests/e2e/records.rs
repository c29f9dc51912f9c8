//! The records that `hack/lab --json` prints.
//!
//! In: the command's standard output. Out: typed records, and assertions on them.

use serde::Deserialize;
use serde_json::Value;

use crate::harness::Said;

/// One line of output. Keys that a kind of record does not have are empty.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    pub(crate) kind: String,
    pub(crate) name: String,
    /// `ok`, `failed` or `skipped`.
    pub(crate) result: String,
    pub(crate) number: Option<u8>,
    pub(crate) layer: Option<String>,
    pub(crate) cause: Option<String>,
    pub(crate) expected: Option<String>,
    pub(crate) seen: Option<String>,
    pub(crate) outage_ms: Option<u64>,
    pub(crate) limit_ms: Option<u64>,
    pub(crate) details: Value,
}

impl Record {
    /// Parses a line; `None` for the plain text that `hack/lab` prints while it builds.
    pub(crate) fn parse(line: &str) -> Option<Self> {
        line.starts_with('{')
            .then(|| serde_json::from_str(line).expect("a record of the lab"))
    }

    /// Whether it is the progress mark with this name.
    pub(crate) fn is_step(&self, name: &str) -> bool {
        self.kind == "step" && self.name == name
    }

    /// The value at a JSON pointer below `details`.
    pub(crate) fn detail(&self, pointer: &str) -> &Value {
        let value = self.details.pointer(pointer);
        assert!(value.is_some(), "no {pointer} in {self:?}");
        value.unwrap()
    }

    /// Asserts that a failed check names this value, such as an address, in what it expected or saw.
    pub(crate) fn assert_names(&self, value: &str) {
        let mut texts = self.expected.iter().chain(&self.seen);
        assert!(
            texts.any(|text| text.contains(value)),
            "no {value:?} in {self:?}"
        );
    }
}

impl Said {
    /// All records of a kind.
    pub(crate) fn all(&self, kind: &str) -> Vec<&Record> {
        self.records
            .iter()
            .filter(|record| record.kind == kind)
            .collect()
    }

    /// The first record with this kind and name.
    pub(crate) fn one(&self, kind: &str, name: &str) -> &Record {
        let found = self
            .all(kind)
            .into_iter()
            .find(|record| record.name == name);
        assert!(found.is_some(), "no {kind} {name} in\n{}", self.text);
        found.unwrap()
    }

    /// The record of a check.
    pub(crate) fn check(&self, name: &str) -> &Record {
        self.one("check", name)
    }

    /// The names of the records of a kind that passed, in order.
    pub(crate) fn passed(&self, kind: &str) -> Vec<&str> {
        let passed = self
            .all(kind)
            .into_iter()
            .filter(|record| record.result == "ok");
        passed.map(|record| record.name.as_str()).collect()
    }

    /// Whether the command printed this progress mark.
    pub(crate) fn has_step(&self, name: &str) -> bool {
        self.records.iter().any(|record| record.is_step(name))
    }

    /// Asserts that the command succeeded, that something passed and that nothing failed.
    pub(crate) fn assert_all_hold(&self) {
        let any = |result: &str| self.records.iter().any(|record| record.result == result);
        assert!(
            self.good && any("ok") && !any("failed"),
            "the lab reports a failure:\n{}",
            self.text
        );
    }

    /// Asserts that the check with this number failed at this layer.
    pub(crate) fn assert_fails(&self, number: u8, layer: &str) {
        let check = self
            .records
            .iter()
            .find(|record| record.number == Some(number));
        let seen = check.and_then(|check| check.layer.as_deref());
        assert_eq!(seen, Some(layer), "check {number} of\n{}", self.text);
        assert!(!self.good, "a check failed, but the exit status is 0");
    }

    /// Asserts that exactly this many failover events ran and passed, each under traffic; returns them.
    pub(crate) fn assert_events(&self, count: usize) -> Vec<&Record> {
        self.assert_all_hold();
        let events = self.all("event");
        assert_eq!(events.len(), count, "{}", self.text);
        for event in &events {
            assert_ne!(event.detail("/pings/sent"), 0, "{event:?}");
            assert!(
                event.limit_ms.is_none() || event.outage_ms <= event.limit_ms,
                "{event:?}"
            );
        }
        events
    }
}
