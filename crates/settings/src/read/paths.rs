//! `[no-overlay] path`, `fallback`, `probe-interval` and `node-port-range`, which apply to all networks.
//! In: a table. Out: [`Paths`]. Invariant: the direct path is never selected without probes.
//! Not here: the default network's keys in the same section.

use std::time::Duration;

use model::path::PathPreference;

use crate::reader::Reader;
use crate::{Paths, SettingsError};

const SECTION: &str = "no-overlay";
const INTERVAL: &str = "probe-interval";
const NODE_PORTS: &str = "node-port-range";
const PREFERENCES: &[(&str, PathPreference)] = &[
    ("auto", PathPreference::Auto),
    ("direct", PathPreference::Direct),
    ("host", PathPreference::Host),
];

/// Whether the file sets any of these keys.
pub(super) fn is_given(r: &mut Reader<'_>) -> Result<bool, SettingsError> {
    Ok(r.text(SECTION, "path")?.is_some()
        || r.text(SECTION, "fallback")?.is_some()
        || r.text(SECTION, INTERVAL)?.is_some()
        || r.text(SECTION, NODE_PORTS)?.is_some())
}

pub(super) fn read(r: &mut Reader<'_>) -> Result<Paths, SettingsError> {
    let allowed = "0, or a whole number of milliseconds from 100 to 60000";
    let millis: u64 = r.value(SECTION, INTERVAL, allowed)?.unwrap_or(500);
    if millis != 0 && !(100..=60_000).contains(&millis) {
        let why = format!("out of range; allowed: {allowed}");
        return Err(r.wrong(SECTION, INTERVAL, &millis.to_string(), &why));
    }
    let preference = match (r.word(SECTION, "path", PREFERENCES)?, millis) {
        (Some(PathPreference::Direct), 0) => {
            let why = "the direct path requires probes, but probe-interval is 0; allowed without probes: \"auto\" or \"host\"";
            return Err(r.wrong(SECTION, "path", "direct", why));
        }
        (_, 0) => PathPreference::Host,
        (given, _) => given.unwrap_or_default(),
    };
    let has_fallback =
        r.word(SECTION, "fallback", &[("none", false), ("geneve", true)])? == Some(true);
    if has_fallback && millis == 0 {
        let why = "the fallback requires probes, but probe-interval is 0; allowed without probes: \"none\"";
        return Err(r.wrong(SECTION, "fallback", "geneve", why));
    }
    Ok(Paths {
        has_fallback,
        preference,
        probe_interval: (millis != 0).then(|| Duration::from_millis(millis)),
        node_port_range: node_port_range(r)?,
    })
}

fn node_port_range(r: &mut Reader<'_>) -> Result<Option<(u16, u16)>, SettingsError> {
    let Some(text) = r.text(SECTION, NODE_PORTS)? else {
        return Ok(None);
    };
    let ends = text.split_once('-');
    let range = ends.and_then(|(first, last)| first.parse::<u16>().ok().zip(last.parse().ok()));
    if !range.is_some_and(|(first, last)| (1..=last).contains(&first)) {
        let why = "allowed: FIRST-LAST, with ports from 1 to 65535, such as \"20000-22767\"";
        return Err(r.wrong(SECTION, NODE_PORTS, &text, why));
    }
    Ok(range)
}
