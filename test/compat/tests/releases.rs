//! The commands, flags, configuration keys, metrics and JSON keys of each release still work.
//! In: one list for each release in `releases/`. Out: a failure that names the release and the entry.
//! Invariant: a list never changes after its release; if an entry fails, add an alias to the code.
//! Not here: what the commands and settings do, and public Rust items (`xtask`).
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]
#![expect(deprecated, reason = "the released items are the subject")]

mod output;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use clap::Parser;
use prometheus::proto::{LabelPair, Metric, MetricFamily};
use settings::Daemon;

/// The commands whose JSON output is recorded. The first releases list only `status`.
const JSON: [&str; 5] = ["status", "check", "why", "plan", "version"];

/// The entries of one kind in all releases: the release, and the words after the kind.
fn entries(kind: &str) -> Vec<(String, Vec<String>)> {
    let known = ["#", "command", "setting", "metric", "status"];
    let mut out = Vec::new();
    for file in fs::read_dir("releases").unwrap() {
        let path = file.unwrap().path();
        let release = path.file_stem().unwrap().to_string_lossy();
        let before = out.len();
        for line in fs::read_to_string(&path).unwrap().lines() {
            let mut words = line.split_whitespace();
            let first = words.next().unwrap_or("#");
            assert!(
                known.contains(&first) || JSON.contains(&first),
                "{release}: {line}"
            );
            if first == kind {
                out.push((release.to_string(), words.map(str::to_owned).collect()));
            }
        }
        assert!(
            out.len() > before || !known.contains(&kind),
            "{release} lists no {kind}"
        );
    }
    assert!(!out.is_empty(), "no release lists {kind}");
    out
}

#[test]
fn released_command_lines_are_accepted() {
    for (release, words) in entries("command") {
        let parsed = match words[0].as_str() {
            "cluster-manager" => cluster_manager::Arguments::try_parse_from(&words).map(drop),
            "frr-agent" => frr_agent::Arguments::try_parse_from(&words).map(drop),
            "node-agent" => node_agent::Arguments::try_parse_from(&words).map(drop),
            // Its new commands exist only in the successor of `Arguments`.
            _ if release == "1703e8cd" => noverlay::CommandLine::try_parse_from(&words).map(drop),
            _ => noverlay::Arguments::try_parse_from(&words).map(drop),
        };
        // clap returns the output of --help and --version as an error.
        if let Some(error) = parsed.err().filter(clap::Error::use_stderr) {
            panic!("{release}: {}: {error}", words.join(" "));
        }
    }
}

/// The errors and unknown keys of a valid file with this key added, in both syntaxes and for every daemon.
fn complaints(section: &str, key: &str, value: &str) -> Vec<String> {
    let mut sections: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    for (section, key, value) in [
        ("no-overlay", "outbound-snat", "enabled"),
        ("no-overlay", "routing", "unmanaged"),
        ("bgp-managed", "topology", "full-mesh"),
        ("metrics", "tls-cert", "/tls.crt"),
        ("metrics", "tls-key", "/tls.key"),
        (section, key, value),
    ] {
        sections.entry(section).or_default().insert(key, value);
    }
    if section == "pod-network" {
        sections
            .entry("ovn")
            .or_default()
            .insert("topology", "build");
    }
    let mut out = Vec::new();
    for (file, quote) in [("noverlay.conf", ""), ("noverlay.toml", "\"")] {
        let mut text = String::new();
        for (section, keys) in &sections {
            text.push_str(&format!("[{section}]\n"));
            for (key, value) in keys {
                let is_bare = value.parse::<u32>().is_ok() || value.parse::<bool>().is_ok();
                let quote = if is_bare { "" } else { quote };
                text.push_str(&format!("{key} = {quote}{value}{quote}\n"));
            }
        }
        for daemon in Daemon::ALL {
            match settings::parse_for(file, &text, daemon) {
                Ok(read) => out.extend(read.warnings.into_iter().filter(|w| w.contains("unknown"))),
                Err(error) => out.push(error.to_string()),
            }
        }
    }
    out
}

#[test]
fn released_configuration_keys_are_read() {
    assert!(!complaints("default", "no-such-key", "1").is_empty());
    assert!(!complaints("no-such-section", "mtu", "1").is_empty());
    for (release, words) in entries("setting") {
        for value in &words[2..] {
            let complaints = complaints(&words[0], &words[1], value);
            assert!(complaints.is_empty(), "{release}: {complaints:?}");
        }
    }
}

/// The source text below a directory, without tests and without the table of aliases.
fn sources(directory: &Path, out: &mut String) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy();
        if name.contains("tests") || name == "deprecated.rs" {
            continue;
        }
        if path.is_dir() {
            sources(&path, out);
        } else if name.ends_with(".rs") {
            let text = fs::read_to_string(&path).unwrap();
            out.extend(text.split("#[cfg(test)]\nmod tests {").next());
        }
    }
}

/// Type and label names of each exported metric. Most families appear in a scrape only under load or after a fault, so the
/// names come from the daemons' sources. Types and labels come from the reference, which the lab compares with real scrapes.
fn exported_metrics() -> BTreeMap<String, (String, BTreeSet<String>)> {
    let mut code = String::new();
    for directory in ["cmd", "crates"] {
        sources(&Path::new("../..").join(directory), &mut code);
    }
    let page = fs::read_to_string("../../docs/reference/metrics.md").unwrap();
    let mut families = Vec::new();
    for row in page.lines().filter(|row| row.starts_with("| `noverlay_")) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let &[_, name, kind, _, labels, ..] = cells.as_slice() else {
            continue;
        };
        let name = name.trim_matches('`');
        if code.contains(&format!("\"{name}\"")) {
            families.push(family(name, kind, labels));
        }
    }
    families.extend(telemetry::deprecated_aliases(&families));
    let described = families.iter().map(|family| {
        let kind = format!("{:?}", family.get_field_type()).to_lowercase();
        let pairs = family.get_metric().iter().flat_map(Metric::get_label);
        let labels = pairs.map(|pair| pair.name().to_owned()).collect();
        (family.name().to_owned(), (kind, labels))
    });
    described.collect()
}

/// A family with one series, whose labels all have the value `default`.
fn family(name: &str, kind: &str, labels: &str) -> MetricFamily {
    use prometheus::proto::MetricType::{COUNTER, GAUGE, HISTOGRAM};
    let pairs = labels.split_terminator(", ").map(|label| {
        let mut pair = LabelPair::default();
        pair.set_name(label.to_owned());
        pair.set_value("default".to_owned());
        pair
    });
    let mut family = MetricFamily::default();
    family.set_name(name.to_owned());
    family.set_field_type(match kind {
        "counter" => COUNTER,
        "histogram" => HISTOGRAM,
        _ => GAUGE,
    });
    family.set_metric(vec![Metric::from_label(pairs.collect())]);
    family
}

#[test]
fn released_metrics_are_exported_with_their_type_and_labels() {
    let exported = exported_metrics();
    for (release, words) in entries("metric") {
        let name = &words[0];
        let Some((kind, labels)) = exported.get(name) else {
            panic!("{release}: {name} is gone; add it to crates/telemetry/src/deprecated.rs");
        };
        assert_eq!(*kind, words[1], "{release}: {name}");
        for label in &words[2..] {
            assert!(labels.contains(label), "{release}: {name} lacks {label}");
        }
    }
}

#[test]
fn released_json_keys_are_printed_with_their_type() {
    let (printed, mut missing) = (output::keys(), Vec::new());
    for command in JSON {
        for (release, words) in entries(command) {
            let key = format!("{command} {}", words.join(" "));
            if !printed.contains(&key) {
                missing.push(format!("{release}: {key}"));
            }
        }
    }
    assert!(missing.is_empty(), "no longer printed: {missing:#?}");
}
