//! Finds what a soak test leaves behind: state on the nodes, and memory and open files in the daemons.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use crate::beside::found::{Lines, between, look};
use crate::daemons::{MANAGERS, PROGRAMS};
use crate::measure::resident;
use crate::node::ovs::br_ex;
use crate::process::{Record, records};
use crate::run::tell;
use crate::state::Lab;

/// The rows, ports, bridge flows, routes and rules of all nodes.
pub(super) struct Snapshot(Lines);

impl Snapshot {
    pub(super) fn take(lab: &Lab) -> Result<Self> {
        let mut all = Lines::new();
        for node in &lab.nodes {
            let mut parts = look(lab, node)?;
            // The faults' repairs set these.
            parts.remove("sysctls");
            let flows = br_ex(lab, &node.name, "dump-flows")
                .words("--no-stats --names")
                .run()?;
            parts.insert(
                "flows".to_owned(),
                flows.lines().map(|flow| (flow.to_owned(), 1)).collect(),
            );
            for (part, lines) in parts {
                let counts = all.entry(format!("{}: {part}", node.name)).or_default();
                for (line, count) in lines {
                    *counts.entry(without_identifiers(&line)).or_default() += count;
                }
            }
        }
        Ok(Self(all))
    }

    /// Fails if the nodes differ now.
    pub(super) fn check(&self, lab: &Lab) -> Result<()> {
        let difference = between(&self.0, &Self::take(lab)?.0);
        ensure!(difference.is_empty(), "{difference:#?}");
        Ok(())
    }
}

/// Removes what differs if an entry is created again: UUIDs, next-hop IDs and timestamps.
fn without_identifiers(line: &str) -> String {
    let words = line
        .split([' ', ',', '"', '[', ']', '{', '}', '='])
        .filter(|word| !word.is_empty());
    let mut previous = "";
    let words = words.map(|word| {
        let key = std::mem::replace(&mut previous, word);
        let is_uuid = word.split('-').map(str::len).eq([8, 4, 4, 4, 12]);
        if is_uuid || ["nhid", "ovn-installed-ts"].contains(&key) {
            "_"
        } else {
            word
        }
    });
    // A tap device has no operational state until its carrier first changes.
    words
        .collect::<Vec<_>>()
        .join(" ")
        .replace("state UNKNOWN", "state UP")
}

/// The anonymous memory in KiB and the open files of each of noverlay's processes, after each step.
#[derive(Default)]
pub(super) struct Usage(BTreeMap<String, (Vec<u64>, Vec<u64>)>);

/// A process with fewer samples is still warming up.
const FEWEST_SAMPLES: usize = 30;

impl Usage {
    pub(super) fn sample(&mut self, lab: &Lab) {
        let is_ours = |record: &Record| {
            PROGRAMS
                .iter()
                .chain(&MANAGERS)
                .any(|name| *name == record.start.name)
        };
        for record in records(&lab.dir()).into_iter().filter(is_ours) {
            if let (Some(memory), Ok(files)) = (
                // Evicted pages of the program file would hide a leak.
                resident(&record, "RssAnon:"),
                std::fs::read_dir(format!("/proc/{}/fd", record.pid)),
            ) {
                let name = format!(
                    "{} on {} (pid {})",
                    record.start.name, record.start.node, record.pid
                );
                let samples = self.0.entry(name).or_default();
                samples.0.push(memory);
                samples.1.push(files.map(|_| 1).sum());
            }
        }
    }

    pub(super) fn check(&self) -> Result<()> {
        let mut judged = self
            .0
            .iter()
            .filter(|(_, (memory, _))| memory.len() >= FEWEST_SAMPLES)
            .peekable();
        if judged.peek().is_none() {
            tell(&format!(
                "memory and open files were not judged, which needs {FEWEST_SAMPLES} steps"
            ));
        }
        for (name, (memory, files)) in judged {
            let ((early, late), (few, many)) = (trend(memory), trend(files));
            tell(&format!(
                "{name}: {early} to {late} KiB, {few} to {many} open files"
            ));
            ensure!(
                late <= early + (early / 20).max(1024),
                "the memory of {name} grows by more than 5% and 1 MiB"
            );
            ensure!(many <= few + 2, "{name} leaks open files");
        }
        Ok(())
    }
}

/// The medians of the middle third and of the last third.
fn trend(samples: &[u64]) -> (u64, u64) {
    let mut medians = samples.rchunks((samples.len() / 3).max(1)).map(|third| {
        let mut third = third.to_vec();
        third.sort_unstable();
        third.get(third.len() / 2).copied().unwrap_or_default()
    });
    let late = medians.next().unwrap_or_default();
    (medians.next().unwrap_or_default(), late)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_growth_is_a_leak_but_warming_up_is_not() {
        let growing: Vec<u64> = (100..130).map(|mib| mib * 1024).collect();
        let warming: Vec<u64> = (1..=30).map(|step| step.min(10) * 10).collect();
        let is_flat = |memory: &[u64], files: &[u64]| {
            Usage([(String::new(), (memory.to_vec(), files.to_vec()))].into())
                .check()
                .is_ok()
        };
        assert!(is_flat(&warming, &warming));
        assert!(!is_flat(&growing, &warming));
        assert!(!is_flat(&warming, &growing));
    }

    #[test]
    fn only_identifiers_are_ignored() {
        let line = "[0c1f6a52-7d1e-4b0a-9f55-1b2c3d4e5f60] 10.0.1.0/24 nhid 17 metric 20";
        assert_eq!(without_identifiers(line), "_ 10.0.1.0/24 nhid _ metric 20");
    }
}
