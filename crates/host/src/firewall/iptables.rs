//! Reads iptables' tables, and keeps noverlay's chain in them.
//!
//! Invariant: the jump to that chain is the last rule of FORWARD, so it overrides the policy and no rule.

use model::Family;

use crate::nft::command::{NftError, protocol, run_program};

pub(super) const NFT: [&str; 2] = ["iptables-nft", "ip6tables-nft"];
pub(super) const LEGACY: [&str; 2] = ["iptables-legacy", "ip6tables-legacy"];
const CHAIN: &str = "NOVERLAY-FORWARD";

/// One table, as iptables-save prints it.
#[derive(Debug)]
pub(super) struct Saved {
    pub(super) command: &'static str,
    pub(super) family: Family,
    /// Empty if the table could not be read.
    pub(super) text: String,
    /// Why it could not be read.
    pub(super) error: Option<String>,
}

pub(super) fn legacy_tables(family: Family) -> String {
    std::fs::read_to_string(format!(
        "/proc/thread-self/net/{}_tables_names",
        protocol(family)
    ))
    .unwrap_or_default()
}

/// Whether the host has tables of iptables-legacy, whose changes cause no event.
#[must_use]
pub fn has_legacy_tables() -> bool {
    Family::ALL
        .into_iter()
        .any(|family| !legacy_tables(family).is_empty())
}

impl Saved {
    /// Reads a table with one of [`NFT`] and [`LEGACY`]. Reading a legacy table that does not exist would create it.
    pub(super) async fn read([v4, v6]: [&'static str; 2], family: Family, table: &str) -> Self {
        let command = if family == Family::V4 { v4 } else { v6 };
        let (text, error) = match run_program(&format!("{command}-save"), &["-t", table], None)
            .await
        {
            Ok(text) if text.contains("\nCOMMIT") => (text, None),
            Ok(_) => (
                String::new(),
                Some("it printed no table, as it does without the capability NET_RAW".to_owned()),
            ),
            Err(NftError::Failed(message)) => (
                String::new(),
                Some(format!("{message}; it needs the capability NET_RAW")),
            ),
            Err(error) => (
                String::new(),
                Some(
                    std::error::Error::source(&error)
                        .unwrap_or(&error)
                        .to_string(),
                ),
            ),
        };
        Self {
            command,
            family,
            text,
            error,
        }
    }

    pub(super) fn has_chain(&self, name: &str) -> bool {
        self.text.contains(&format!("\n:{name} "))
    }

    fn rules(&self, chain: &str) -> Vec<&str> {
        let start = format!("-A {chain} ");
        self.text
            .lines()
            .filter_map(|line| line.strip_prefix(&start))
            .collect()
    }

    /// The input for iptables-restore, if anything differs. The chain stays while a reload changes the policy.
    pub(super) fn changes(&self, matches: &[String]) -> Option<String> {
        let (jump, forward) = (format!("-j {CHAIN}"), self.rules("FORWARD"));
        let jumps = forward.iter().filter(|rule| **rule == jump).count();
        let mut lines = vec![format!("*filter\n:{CHAIN} - [0:0]")];
        lines.extend(std::iter::repeat_n(format!("-D FORWARD {jump}"), jumps));
        let differs = if matches.is_empty() {
            lines.push(format!("-X {CHAIN}"));
            self.has_chain(CHAIN)
        } else {
            let rules =
                Vec::from_iter(matches.iter().map(|options| format!("{options} -j ACCEPT")));
            lines.extend(rules.iter().map(|rule| format!("-A {CHAIN} {rule}")));
            lines.push(format!("-A FORWARD {jump}"));
            // Calico also keeps an accept rule last, and would move it again.
            let mut later = forward.iter().rev().take_while(|rule| **rule != jump);
            let is_last = jumps == 1
                && later.all(|rule| rule.ends_with("-j ACCEPT") || rule.contains("\"cali:"));
            let is_needed = self.has_chain(CHAIN) || self.text.contains("\n:FORWARD DROP");
            is_needed && !(is_last && self.rules(CHAIN) == rules)
        };
        differs.then(|| format!("{}\nCOMMIT\n", lines.join("\n")))
    }

    pub(super) async fn accept(&self, matches: &[String]) -> Result<bool, String> {
        let Some(input) = self.changes(matches) else {
            return Ok(false);
        };
        let program = format!("{}-restore", self.command);
        match run_program(&program, &["--noflush", "--wait"], Some(input)).await {
            Ok(_) => Ok(true),
            Err(NftError::Failed(message)) => Err(format!("{program} failed: {message}")),
            Err(NftError::Run(error)) => Err(format!("cannot run {program}: {error}")),
            Err(NftError::Deadline) => Err(format!("{program} timed out")),
        }
    }
}
