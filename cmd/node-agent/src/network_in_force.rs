//! The default network with the transport and routing that the cluster-manager has put in force.
//!
//! Nodes get a changed file at different times, so they take both from the network's NetworkAttachmentDefinition.

use daemon::Configuration;
use model::Network;
use model::network::IN_FORCE;
use plan_node::Declared;
use settings::Settings;
use telemetry::Chain;

/// What the network runs with. Differences from the file are logged once.
pub(crate) struct NetworkInForce {
    configuration: Configuration,
    /// The annotation as it was last read.
    stored: Option<String>,
    running: Option<Settings>,
    refused: Vec<String>,
}

impl NetworkInForce {
    pub(crate) fn new(configuration: Configuration) -> Self {
        Self {
            configuration,
            stored: None,
            running: None,
            refused: Vec::new(),
        }
    }

    /// The network to build, or `None` until the NetworkAttachmentDefinitions are listed.
    pub(crate) fn network(&mut self, declared: &Declared) -> Option<Network> {
        if !declared.listed {
            return None;
        }
        let asked = self.configuration.config().settings.clone();
        let (text, tunneling) = declared.default_in_force.clone().unzip();
        if let Some(text) = text.filter(|text| self.stored.as_ref() != Some(text)) {
            let what = format!(
                "annotation {IN_FORCE} of NetworkAttachmentDefinition {}",
                asked.network.nad
            );
            match Settings::of_network_in_force(&what, &text) {
                Ok(stored) => self.running = Some(stored),
                Err(error) => {
                    tracing::warn!(error = %Chain(&error), "cannot be read and is ignored")
                }
            }
            self.stored = Some(text);
        }
        let running = self.running.take().unwrap_or_else(|| asked.clone());
        let kept = asked.keeping_network(&running);
        let network = Network {
            tunneling: tunneling.unwrap_or_default(),
            ..kept.settings.default_network()
        };
        self.running = Some(kept.settings);
        if self.refused != kept.refused {
            for refused in &kept.refused {
                tracing::warn!("{refused}");
            }
            self.configuration.tell_kept(kept.refused.len());
            self.refused = kept.refused;
        }
        Some(network)
    }
}
