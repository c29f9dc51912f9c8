//! Brings a text into FRR, and knows whether FRR holds it.
//! In: the text of frr.conf and what it was made from. Out: FRR runs it, or why not and when to try again.
//! Invariant: what FRR holds already is not loaded again, also after a restart of the agent; a text that failed is tried again
//! after a growing time, a changed one at once; the last good text stays on any failure, and FRR runs it meanwhile, also one
//! that has started again; what others write into frr.conf is never loaded.
//! Not here: what the text says (`frr`), the tool (`frr-edge`).
//!
//! The note beside frr.conf says what was loaded: digest of the text, of what FRR ran afterwards, identity of its daemons.
//! A daemon that starts again, or is reconfigured by hand, no longer matches its note.
//! A copy beside it holds the text that FRR took last, whole or but for lines that it refused.

mod failure;
mod load;
mod note;

use std::time::Duration;

use frr::compare::Difference;
use frr::config::NodeConfig;
use frr_edge::show::Running;
use frr_edge::{CheckError, Frr, Refusal, VersionError, refusal};
use model::{NodeName, hash};
use telemetry::Chain;

use crate::PROBE;
use crate::metrics::Metrics;
use crate::mgmtd;
use failure::{Failure, remember};
use note::Note;

/// What came of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// FRR runs the text.
    Holds,
    /// It does not, for this reason. `None`: only another text or another FRR can help.
    Failed {
        why: String,
        again: Option<Duration>,
    },
}

/// Whether FRR holds a text.
enum Held {
    Yes,
    No,
    /// A daemon cannot be asked; what is to be said of it.
    Unclear(Outcome),
}

/// Whether a text has a session that BFD is to watch: `neighbor PEER bfd`, `neighbor PEER bfd profile NAME`, and so on.
fn watches(text: &str) -> bool {
    text.lines().any(|line| {
        let mut words = line.split_whitespace();
        words.next() == Some("neighbor") && words.nth(1) == Some("bfd")
    })
}

/// Applies texts to one FRR.
pub(crate) struct Applier {
    frr: Frr,
    mgmtd: mgmtd::Access,
    metrics: Metrics,
    node: NodeName,
    /// A text that did not take frr.conf's place.
    unplaced: Option<Failure>,
    /// A text in frr.conf that did not load whole.
    unloaded: Option<Failure>,
    /// Why it was not clear last whether FRR holds a text.
    unclear: Option<String>,
    /// Why the last version check failed.
    incompatible: Option<String>,
    /// It was logged that bfdd does not run.
    unwatched: bool,
    /// The differences from frr.conf that a second reload did not remove, such as abbreviations in raw configuration.
    lasting: Vec<Difference>,
}

impl Applier {
    pub(crate) fn new(frr: Frr, mgmtd: mgmtd::Access, metrics: Metrics, node: NodeName) -> Self {
        Self {
            frr,
            mgmtd,
            metrics,
            node,
            unplaced: None,
            unloaded: None,
            unclear: None,
            incompatible: None,
            unwatched: false,
            lasting: Vec::new(),
        }
    }

    /// Brings FRR to run the text; where it cannot be, to run the last good one.
    pub(crate) async fn apply(&mut self, text: &str, config: &NodeConfig) -> Outcome {
        let text = frr::keep_sequence_numbers(text, &self.last_good().unwrap_or_default());
        match self.bring(&text, config).await {
            Outcome::Holds => self.held(&text).await,
            outcome => outcome,
        }
    }

    /// FRR holds the text. It takes what is said of BFD without a word where nobody does it, and the sessions come up.
    async fn held(&mut self, text: &str) -> Outcome {
        // One that cannot be asked is told of by whoever compares what the daemons run.
        let is_away = watches(text) && !self.frr.runs("bfdd").await.unwrap_or(true);
        if !is_away {
            self.unwatched = false;
            return Outcome::Holds;
        }
        let why = "bfdd is not running, so no session uses BFD and only the BGP hold timer detects a link failure; the rest of the configuration is applied";
        if !std::mem::replace(&mut self.unwatched, true) {
            tracing::warn!("{why}");
        }
        // Whoever follows the daemons tells when it runs again.
        Outcome::Failed {
            why: why.to_owned(),
            again: None,
        }
    }

    async fn bring(&mut self, text: &str, config: &NodeConfig) -> Outcome {
        let digest = hash::short(text);
        let daemons = self.frr.daemons();
        if let Some(outcome) = self.away().await {
            return outcome;
        }
        let known = self.unplaced.as_ref().filter(|f| f.is(&digest, &daemons));
        if let Some(outcome) = known.and_then(Failure::stands) {
            return self.and_restore(outcome).await;
        }
        let failed = self.unloaded.as_ref().filter(|f| f.is(&digest, &daemons));
        if let Some(failed) = failed {
            if let Some(outcome) = failed.stands() {
                return outcome;
            }
        } else {
            match self.holds(&digest, &daemons).await {
                Held::Yes => {
                    (self.unplaced, self.unloaded) = (None, None);
                    self.keep(text).await;
                    return Outcome::Holds;
                }
                Held::Unclear(outcome) => return outcome,
                Held::No => {}
            }
        }
        if let Some(outcome) = self.incompatible().await {
            return outcome;
        }
        let loaded = self.loaded_into(&daemons);
        if let Err(error) = self.frr.prepare(text).await {
            let (why, hopeless) = match error {
                CheckError::Unknown(lines) => (
                    format!(
                        "FRR does not recognize {}; keeping the last good configuration",
                        attributed(config, &lines)
                    ),
                    true,
                ),
                CheckError::File(_) | CheckError::Program(_) => (Chain(&error).to_string(), false),
            };
            let outcome = remember(&mut self.unplaced, digest, daemons, why, hopeless);
            return self.and_restore(outcome).await;
        }
        self.unplaced = None;
        self.load(text, loaded, daemons, config).await
    }

    /// Without a text to go by: FRR gets, and keeps, the last good one. `None` where nothing was ever loaded.
    pub(crate) async fn restore(&mut self) -> Option<Outcome> {
        match self.bring_last_good().await {
            Some(Outcome::Holds) => {
                let text = self.last_good().unwrap_or_default();
                Some(self.held(&text).await)
            }
            outcome => outcome,
        }
    }

    async fn bring_last_good(&mut self) -> Option<Outcome> {
        let Some(text) = self.last_good() else {
            self.note()?;
            return Some(Outcome::Failed {
                why: "frr.conf differs from the last loaded configuration and there is no backup; nothing is loaded until the FRRConfigurations are valid".to_owned(),
                again: None,
            });
        };
        if let Some(outcome) = self.away().await {
            return Some(outcome);
        }
        let digest = hash::short(&text);
        let daemons = self.frr.daemons();
        let failed = self.unloaded.as_ref().filter(|f| f.is(&digest, &daemons));
        if let Some(failed) = failed {
            if let Some(outcome) = failed.stands() {
                return Some(outcome);
            }
        } else {
            match self.holds(&digest, &daemons).await {
                Held::Yes => {
                    self.unloaded = None;
                    self.keep(&text).await;
                    return Some(Outcome::Holds);
                }
                Held::Unclear(outcome) => return Some(outcome),
                Held::No => {}
            }
        }
        if let Some(outcome) = self.incompatible().await {
            return Some(outcome);
        }
        tracing::warn!("FRR is not running the last good configuration, loading it");
        if let Err(error) = self.frr.prepare(&text).await {
            let why = Chain(&error).to_string();
            return Some(remember(&mut self.unloaded, digest, daemons, why, false));
        }
        let nothing = NodeConfig::empty(self.node.clone(), String::new());
        Some(self.load(&text, None, daemons, &nothing).await)
    }

    /// frr.conf where it is what the note tells of, else our copy of the text that FRR took last.
    fn last_good(&self) -> Option<String> {
        let note = self.note();
        let loaded = |text: &String| note.is_some_and(|n| n.text == hash::short(text));
        self.frr.config().filter(loaded).or_else(|| self.frr.kept())
    }

    /// frr.conf, if the last reload of these daemons loaded all of it.
    fn loaded_into(&self, daemons: &str) -> Option<String> {
        let (note, text) = (self.note()?, self.frr.config()?);
        let is_loaded = note.daemons == daemons && note.text == hash::short(&text);
        (is_loaded && self.unloaded.is_none()).then_some(text)
    }

    /// The failure to report if our vtysh must not write to this FRR.
    async fn incompatible(&mut self) -> Option<Outcome> {
        let before = self.incompatible.take();
        let error = self.frr.check_version().await.err()?;
        let why = Chain(&error).to_string();
        if before.as_ref() != Some(&why) {
            tracing::error!("cannot configure FRR: {why}");
        }
        self.incompatible = Some(why.clone());
        // A version changes only with a restart of bgpd, which causes a new pass.
        let again = (!matches!(error, VersionError::Mismatch { .. })).then_some(PROBE);
        Some(Outcome::Failed { why, again })
    }

    async fn keep(&self, text: &str) {
        if let Err(error) = self.frr.keep(text).await {
            tracing::warn!(error = %Chain(&error), "cannot save a backup of the loaded configuration");
        }
    }

    /// A failure of the wanted text, while the last good one is looked after.
    async fn and_restore(&mut self, outcome: Outcome) -> Outcome {
        match (outcome, self.restore().await) {
            (
                Outcome::Failed { why, again },
                Some(Outcome::Failed {
                    why: more,
                    again: sooner,
                }),
            ) => Outcome::Failed {
                why: format!("{why}; restoring the last good configuration: {more}"),
                again: match (again, sooner) {
                    (Some(a), Some(b)) => Some(a.min(b)),
                    (a, b) => a.or(b),
                },
            },
            (outcome, _) => outcome,
        }
    }

    /// What is to be said of an FRR that does not run, or of which that cannot be found out.
    async fn away(&self) -> Option<Outcome> {
        for daemon in ["bgpd", "zebra"] {
            let (why, again) = match self.frr.runs(daemon).await {
                Ok(true) => continue,
                // Whoever follows the sockets tells when it runs again.
                Ok(false) => (
                    format!("FRR is not running: {daemon} is not listening on its vty socket"),
                    None,
                ),
                Err(error) => (Chain(&error).to_string(), Some(PROBE)),
            };
            return Some(Outcome::Failed { why, again });
        }
        None
    }

    async fn write_note(&self, text: String, daemons: String, running: Running) {
        let noted = if let Some(error) = running.silent.values().next() {
            Err(Chain(error).to_string())
        } else {
            let running = note::encode_running(&running.digests);
            let note = Note {
                text,
                running,
                daemons,
            };
            let noted = self.frr.note_loaded(note.encode()).await;
            noted.map_err(|e| Chain(&e).to_string())
        };
        if let Err(error) = noted {
            tracing::warn!(
                error,
                "cannot record the loaded configuration; it will be loaded again"
            );
        }
    }

    fn note(&self) -> Option<Note> {
        Note::decode(&self.frr.loaded()?)
    }

    /// Whether these daemons run the text, as frr.conf and the note say.
    async fn holds(&mut self, text: &str, daemons: &str) -> Held {
        let Some(note) = self.note() else {
            return Held::No;
        };
        if note.text != text || note.daemons != daemons {
            return Held::No;
        }
        // A text that failed after it may lie there, or another's.
        if self.frr.config().is_none_or(|t| hash::short(&t) != text) {
            return Held::No;
        }
        let running = self.frr.running().await;
        let Some(others) = note.others(&running) else {
            return Held::No;
        };
        let silent = running.silent.values();
        let silent: Vec<String> = silent.map(|e| Chain(e).to_string()).collect();
        if silent.is_empty() {
            self.unclear = None;
            if others.is_empty() {
                self.metrics.held_since(self.frr.loaded_at());
                return Held::Yes;
            }
            tracing::warn!(
                daemons = others.join(", "),
                "FRR's running configuration was changed externally, restoring it"
            );
            self.metrics.corrected.inc();
            return Held::No;
        }
        let silent = silent.join("; ");
        let why = if others.is_empty() {
            format!("{silent}; the other daemons are running the loaded configuration")
        } else {
            // The tool would wait for it, too.
            format!(
                "{silent}; the running configuration of {} has drifted and will be restored when all daemons respond",
                others.join(", ")
            )
        };
        if self.unclear.as_ref() != Some(&why) {
            tracing::warn!("cannot verify FRR's running configuration: {why}");
            self.unclear = Some(why.clone());
        }
        Held::Unclear(Outcome::Failed {
            why,
            again: Some(PROBE),
        })
    }
}

/// Refused lines with the objects that brought them.
fn attributed(config: &NodeConfig, lines: &[Refusal]) -> String {
    let mut text = refusal::list(lines);
    let objects: std::collections::BTreeSet<String> = lines
        .iter()
        .flat_map(|refusal| frr::attribute(config, &refusal.line))
        .map(|key| key.to_string())
        .collect();
    if !objects.is_empty() {
        let names: Vec<String> = objects.into_iter().collect();
        text.push_str(&format!(" (from FRRConfiguration {})", names.join(", ")));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::watches;

    #[test]
    fn a_session_is_watched_where_its_neighbor_has_bfd_and_not_where_a_word_looks_like_it() {
        for watched in [
            "router bgp 1\n neighbor 192.0.2.1 bfd\n",
            "router bgp 1 vrf red\n  neighbor 192.0.2.1 bfd profile fast\n",
            "neighbor fd00::1 bfd check-control-plane-failure",
        ] {
            assert!(watches(watched), "{watched}");
        }
        for other in [
            "bfd\n profile fast\n",
            "neighbor 192.0.2.1 description uplink watched by bfd",
            "neighbor 192.0.2.1 peer-group bfd",
            "neighbor 192.0.2.1 password bfd",
            "no neighbor 192.0.2.1 bfd",
            "",
        ] {
            assert!(!watches(other), "{other}");
        }
    }
}
