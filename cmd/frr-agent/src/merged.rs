//! Keeps the last good configuration with the cluster's objects, which a start from the bootstrap file replaces in frr.conf.
//! In: the text that FRR took. Out: that text, if the cluster's objects cannot be loaded after a reboot.
//! Invariant: it returns only for the same Node object and bootstrap configuration, so it has no other node's subnets or old uplinks.

use frr_edge::Frr;
use telemetry::Chain;

pub(crate) struct Merged {
    frr: Frr,
    /// Only its file is used: `merged.conf.last-good`, beside frr.conf.
    store: Frr,
}

/// Identifies the Node object and the bootstrap configuration.
pub(crate) fn owner(node_uid: &str, bootstrap: &str) -> String {
    format!("! {node_uid} {}\n", model::hash::short(bootstrap))
}

impl Merged {
    pub(crate) fn new(frr: Frr) -> Self {
        let store = Frr {
            config_file: frr.config_file.with_file_name("merged.conf"),
            ..frr.clone()
        };
        Self { frr, store }
    }

    /// Saves the last good configuration if it is `wanted`, and returns whether it is.
    pub(crate) async fn save(&self, owner: &str, wanted: &str) -> bool {
        let is_wanted = |kept: &String| *kept == frr::keep_sequence_numbers(wanted, kept);
        let Some(text) = self.frr.kept().filter(is_wanted) else {
            return false;
        };
        if let Err(error) = self.store.keep(&format!("{owner}{text}")).await {
            tracing::warn!(error = %Chain(&error), "cannot save the merged configuration");
        }
        true
    }

    /// The saved text, if another has replaced it as the last good configuration.
    fn replaced(&self, owner: &str) -> Option<String> {
        let saved = self.store.kept()?;
        let text = saved.strip_prefix(owner)?;
        (self.frr.kept().as_deref() != Some(text)).then(|| text.to_owned())
    }

    /// Makes the saved text the last good configuration again. Returns whether that changed anything.
    pub(crate) async fn reinstate(&self, owner: &str) -> anyhow::Result<bool> {
        let Some(text) = self.replaced(owner) else {
            return Ok(false);
        };
        self.frr.prepare(&text).await?;
        self.frr.keep(&text).await?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_text_returns_only_for_the_same_node_and_bootstrap_configuration() {
        let directory = tempfile::tempdir().unwrap();
        let frr = Frr::new(directory.path().into(), directory.path().join("frr.conf"));
        let (bootstrap, full) = ("router bgp 1\n", "router bgp 1\n network 10.1.0.0/24\n");
        let (merged, own) = (Merged::new(frr.clone()), owner("a", bootstrap));
        frr.keep(full).await.unwrap();
        assert!(merged.save(&own, full).await);
        assert_eq!(merged.replaced(&own), None);

        frr.keep(bootstrap).await.unwrap();
        assert!(!merged.save(&own, "rejected\n").await);
        assert_eq!(merged.replaced(&own).as_deref(), Some(full));
        assert_eq!(merged.replaced(&owner("b", bootstrap)), None);
        assert_eq!(merged.replaced(&owner("a", "router bgp 2\n")), None);
    }
}
