//! Results for programs: JSON Lines on standard output.
//!
//! In: `--json`, and one record per result. Out: one object per line, each with the keys `kind` and `name`.
//! Keys and names are stable. The wording of `text`, `expected` and `seen` is not.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

static ENABLED: AtomicBool = AtomicBool::new(false);

/// Reserves standard output for records; text for people then goes to standard error.
pub(crate) fn enable() {
    ENABLED.store(true, Ordering::Relaxed);
}

/// Whether `--json` was given.
pub(crate) fn is_enabled() -> bool {
    ENABLED.load(Ordering::Relaxed)
}

/// Prints one record with the keys of the object `fields`, if `--json` was given.
pub(crate) fn emit(kind: &str, name: &str, mut fields: Value) {
    if let Some(record) = fields.as_object_mut().filter(|_| is_enabled()) {
        record.insert("kind".to_owned(), kind.into());
        record.insert("name".to_owned(), name.into());
        // A closed pipe must not interrupt a command that is changing the lab.
        drop(writeln!(std::io::stdout(), "{fields}"));
    }
}

/// The value of the key `result`.
pub(crate) fn result(passed: bool) -> &'static str {
    if passed { "ok" } else { "failed" }
}
