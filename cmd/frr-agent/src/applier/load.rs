//! Loads frr.conf into FRR's daemons, and records the result.

use std::time::Duration;

use frr::compare::compare;
use frr::config::NodeConfig;
use frr_edge::show::Running;
use frr_edge::{Frr, ReloadError};
use model::hash;
use telemetry::Chain;

use super::failure::remember;
use super::note::fresh;
use super::{Applier, Outcome, attributed};

/// How often one load repeats its reload while the result keeps changing.
const REPEATED_RELOADS: usize = 3;
/// Less than a new FRR needs between the starts of zebra and bgpd.
const RESTART_POLL: Duration = Duration::from_millis(50);

/// Returns when zebra or bgpd is no longer the one in `daemons`.
async fn restart(frr: Frr, daemons: &str) {
    let is_routing = |name: &str| matches!(name, "zebra" | "bgpd");
    while !fresh(daemons, &frr.daemons()).into_iter().any(is_routing) {
        tokio::time::sleep(RESTART_POLL).await;
    }
}

impl Applier {
    /// Brings frr.conf, which holds `text`, into the daemons. They run `loaded`, if that is known.
    /// Returns the result of [`Self::settle`].
    pub(super) async fn reload(
        &mut self,
        text: &str,
        loaded: Option<String>,
        daemons: &str,
    ) -> Result<Option<Running>, ReloadError> {
        let _reload = self.mgmtd.reload().await;
        let fresh = self.note().map(|note| fresh(&note.daemons, daemons));
        // The reload tool does not give bgpd a filter that another daemon already has, so the others are filled afterwards.
        let (before, after): (Vec<_>, Vec<_>) = fresh
            .into_iter()
            .flatten()
            .partition(|name| *name == "bgpd");
        self.frr.fill(&before).await?;
        if let Some(loaded) = loaded {
            self.frr.add_prefixes(&loaded, text).await?;
        }
        let reloaded = self.frr.reload().await;
        let filled = self.frr.fill(&after).await;
        reloaded?;
        filled?;
        self.settle(text).await
    }

    /// Adds and removes neighbors of a large fabric without a reload. Returns what FRR runs if that was the whole change.
    async fn change_members(&self, loaded: Option<&str>, text: &str) -> Option<Running> {
        let loaded = loaded.filter(|loaded| loaded.contains(frr::fabric::SHARED))?;
        let _reload = self.mgmtd.reload().await;
        // The comparison below would miss a password that was changed by hand.
        let before = self.frr.running().await;
        let is_intact = before.silent.is_empty() && self.note()?.others(&before)?.is_empty();
        if !is_intact || !self.frr.change_members(loaded, text).await.ok()? {
            return None;
        }
        let running = self.frr.running().await;
        let found = compare(&self.frr.running_config().await.ok()?, text);
        found
            .iter()
            .all(|one| self.lasting.contains(one))
            .then_some(running)
    }

    /// Reverts what others changed during a reload, which would otherwise be recorded as its result.
    /// Returns what FRR then runs, or `None` if FRR or frr.conf keeps changing.
    async fn settle(&mut self, text: &str) -> Result<Option<Running>, ReloadError> {
        let mut previous = Vec::new();
        for _ in 0..REPEATED_RELOADS {
            // The digests come first, so that a change which the comparison misses makes them differ later.
            let running = self.frr.running().await;
            if !running.silent.is_empty() {
                return Ok(Some(running));
            }
            let shown = match self.frr.running_config().await {
                Ok(shown) => shown,
                Err(error) => {
                    tracing::warn!(error = %Chain(&error), "cannot compare FRR with frr.conf");
                    return Ok(Some(running));
                }
            };
            let found = compare(&shown, text);
            if found == previous || found.iter().all(|one| self.lasting.contains(one)) {
                self.lasting = found;
                return Ok(Some(running));
            }
            if self.frr.config().as_deref() != Some(text) {
                break;
            }
            tracing::info!("FRR differs from frr.conf after the reload, reloading again");
            previous = found;
            self.frr.reload().await?;
        }
        Ok(None)
    }

    pub(super) async fn load(
        &mut self,
        text: &str,
        loaded: Option<String>,
        daemons: String,
        config: &NodeConfig,
    ) -> Outcome {
        let digest = hash::short(text);
        if let Some(running) = self.change_members(loaded.as_deref(), text).await {
            tracing::info!("updated FRR's neighbors without a reload");
            self.keep(text).await;
            self.write_note(digest, daemons, running).await;
            self.metrics.held_since(self.frr.loaded_at());
            return Outcome::Holds;
        }
        let timer = self.metrics.reload_seconds.start_timer();
        let outcome = tokio::select! {
            // The reload tool would give new daemons their VNIs too late and no time to learn routes. They would then delete
            // the forwarding entries of their predecessors.
            () = restart(self.frr.clone(), &daemons) => {
                let why = "FRR restarted during the reload".to_owned();
                return remember(&mut self.unloaded, digest, daemons, why, false);
            }
            outcome = self.reload(text, loaded, &daemons) => outcome,
        };
        let seconds = timer.stop_and_record();
        // What FRR took may be another's text.
        let ours = self.frr.config().is_some_and(|t| t == text);
        if ours && matches!(outcome, Ok(_) | Err(ReloadError::Refused(_))) {
            self.keep(text).await;
        }
        let why = match outcome {
            Ok(Some(running)) if ours => {
                tracing::info!(seconds, "FRR loaded its configuration");
                self.metrics.reloads.with_label_values(&["success"]).inc();
                self.unloaded = None;
                self.write_note(digest, daemons, running).await;
                self.metrics.held_since(self.frr.loaded_at());
                return Outcome::Holds;
            }
            Ok(None) if ours => "another process keeps changing FRR's configuration".to_owned(),
            Ok(_) => "another process modified frr.conf during the reload".to_owned(),
            Err(ReloadError::Refused(lines)) => format!(
                "FRR rejected {}; the rest of the configuration is applied",
                attributed(config, &lines)
            ),
            Err(error) if error.is_interruption() => {
                if error.is_timeout() {
                    // No backoff: the timeout already spaces the attempts, and sessions may be missing.
                    self.unloaded = None;
                }
                format!("{}; FRR may be partly configured", Chain(&error))
            }
            Err(error) => Chain(&error).to_string(),
        };
        self.metrics.reloads.with_label_values(&["failure"]).inc();
        remember(&mut self.unloaded, digest, daemons, why, false)
    }
}
