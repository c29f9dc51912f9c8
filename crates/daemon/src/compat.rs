//! Released items that have a successor. No product code calls them.
#![expect(deprecated, reason = "adapters use each other")]

use std::path::Path;

use settings::{Config, Daemon, Settings};

use crate::Configuration;
use std::sync::Arc;

/// The file as a daemon goes by it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[deprecated(note = "use `Loaded`")]
pub struct Followed {
    /// What is in force.
    pub settings: Settings,
    /// What the file says and is not in force, a sentence each.
    pub refused: Vec<String>,
    /// Name and text of the file when it could be read the last time; none where there is no file.
    pub file: Option<(String, String)>,
}

impl From<Settings> for Followed {
    fn from(settings: Settings) -> Self {
        Self {
            settings,
            refused: Vec::new(),
            file: None,
        }
    }
}

impl Configuration {
    /// What is in force now.
    #[must_use]
    #[deprecated(note = "use `Configuration::loaded`")]
    pub fn now(&self) -> Arc<Followed> {
        let now = self.loaded();
        Arc::new(Followed {
            settings: now.config.settings.clone(),
            refused: now.refused.clone(),
            file: now.file.clone(),
        })
    }

    /// Follows the file from which `settings` were read.
    #[must_use]
    #[deprecated(note = "use `Configuration::of_file`")]
    pub fn follow(path: &Path, daemon: Daemon, settings: Settings) -> Self {
        let mut config = Config::load(path, daemon).unwrap_or_else(|_| settings.clone().into());
        config.settings = settings;
        Self::of_file(path, daemon, config)
    }
}
