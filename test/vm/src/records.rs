//! The records that the lab prints with `--json`, among the other output of a script.

use std::collections::BTreeMap;

use serde::Deserialize;

/// One result or progress mark.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct Record<'a> {
    kind: &'a str,
    /// The name of the check, event or step.
    pub name: &'a str,
    /// `ok`, `failed` or `skipped`.
    pub result: &'a str,
    /// Depends on the kind.
    pub details: serde_json::Value,
}

/// The records of one kind, in order.
#[must_use]
pub fn records<'a>(text: &'a str, kind: &str) -> Vec<Record<'a>> {
    text.lines()
        .filter(|line| line.starts_with("{\""))
        .map(|line| serde_json::from_str::<Record<'a>>(line).unwrap())
        .filter(|record| record.kind == kind)
        .collect()
}

/// The names of the records of one kind that passed, in order.
#[must_use]
pub fn passed<'a>(text: &'a str, kind: &str) -> Vec<&'a str> {
    let all = records(text, kind).into_iter();
    all.filter(|record| record.result == "ok")
        .map(|record| record.name)
        .collect()
}

/// How many attempts from a source reached a destination: `all`, `none`, or a fraction such as `2/4`.
pub type Cells = BTreeMap<(&'static str, &'static str), &'static str>;

#[derive(Deserialize)]
struct Reach {
    from: String,
    to: String,
    reached: u32,
    tried: u32,
}

/// The table of each run of the check `network-isolation`, in order.
#[must_use]
pub fn tables(text: &str) -> Vec<Cells> {
    // Leaked, so that tests can index and compare with string literals.
    let cell = |reach: Reach| {
        let share: &str = match (reach.reached, reach.tried) {
            (0, _) => "none",
            (reached, tried) if reached == tried => "all",
            (reached, tried) => format!("{reached}/{tried}").leak(),
        };
        ((&*reach.from.leak(), &*reach.to.leak()), share)
    };
    let checks = records(text, "check").into_iter();
    checks
        .filter(|check| check.name == "network-isolation")
        .map(|check| Vec::<Reach>::deserialize(check.details.get("reach").unwrap()).unwrap())
        .map(|table| table.into_iter().map(cell).collect())
        .collect()
}
