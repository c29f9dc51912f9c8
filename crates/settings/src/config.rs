//! The whole configuration as one value, and the only function that parses it.

use std::net::SocketAddr;
use std::ops::Deref;
use std::path::Path;

use crate::read::{self, Keys};
use crate::reader::{Reader, Syntax};
use crate::{Daemon, Encryption, Hosts, Resolvers, Settings, SettingsError, limits};

/// Every configuration key. A new key becomes a field here, because [`Settings`] cannot grow.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// The keys that dereferencing also gives.
    pub settings: Settings,
    /// How the pod network shares its hosts.
    pub hosts: Hosts,
    /// `[pod-network] dns-resolvers`.
    pub resolvers: Resolvers,
    /// `[logging] acl-logging-rate-limit`.
    pub acl_log_rate: u32,
    /// `[encryption] type`.
    pub encryption: Encryption,
}

/// The text to parse.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Source<'a> {
    /// The file's name. If it ends in `.toml`, the syntax is TOML, and otherwise that of ovnkube.conf (gcfg).
    pub file: &'a str,
    /// The file's text.
    pub text: &'a str,
    /// The daemon that reads it, which selects the metrics address.
    pub daemon: Option<Daemon>,
    /// The name and TOML text of OpenShift's operator settings, whose keys take precedence.
    pub overrides: Option<(&'a str, &'a str)>,
    /// The metrics address if the file sets none.
    pub(crate) metrics: Option<SocketAddr>,
}

impl<'a> Source<'a> {
    /// A file without overrides.
    #[must_use]
    pub const fn new(file: &'a str, text: &'a str, daemon: Option<Daemon>) -> Self {
        Self {
            file,
            text,
            daemon,
            overrides: None,
            metrics: None,
        }
    }
}

impl Config {
    /// Parses a configuration.
    ///
    /// # Errors
    /// If the syntax or a value is invalid.
    pub fn parse(source: Source<'_>) -> Result<Self, SettingsError> {
        let (mut name, mut table) = (
            source.file.to_owned(),
            read::table(source.file, source.text)?,
        );
        if let Some((other, text)) = source.overrides {
            read::override_keys(&mut table, other, text)?;
            name = format!("{name} and {other}");
        }
        let reader = Reader::new(&name, Syntax::of(source.file), &table);
        Self::read(&mut Keys(reader), source)
    }

    /// Reads a daemon's file, and the operator file if it names one.
    ///
    /// # Errors
    /// If a file cannot be read or is invalid.
    pub fn load(path: &Path, daemon: Daemon) -> Result<Self, SettingsError> {
        let (file, text) = text_of(path)?;
        let mut source = Source::new(&file, &text, Some(daemon));
        let config = Self::parse(source)?;
        let Some(other) = config.operator_file(daemon) else {
            return Ok(config);
        };
        let (name, overrides) = text_of(other)?;
        source.overrides = Some((&name, &overrides));
        Self::parse(source)
    }

    fn read(keys: &mut Keys<'_>, source: Source<'_>) -> Result<Self, SettingsError> {
        let default = source
            .daemon
            .unwrap_or(Daemon::ClusterManager)
            .metrics_default();
        let config = Self {
            encryption: Encryption::read(&mut keys.0)?,
            hosts: Hosts::read(&mut keys.0)?,
            resolvers: Resolvers::read(&mut keys.0)?,
            acl_log_rate: limits::log_rate(&mut keys.0)?,
            // This comes last, because it warns of every key that has not been read.
            settings: keys.settings(source.daemon, source.metrics.unwrap_or(default))?,
        };
        config.encryption.check(&keys.0, &config.settings)?;
        config.hosts.check(&keys.0, &config.settings)?;
        Ok(config)
    }
}

impl From<Settings> for Config {
    /// The other keys get their defaults.
    fn from(settings: Settings) -> Self {
        Self {
            settings,
            hosts: Hosts::default(),
            resolvers: Resolvers::cluster_dns(),
            acl_log_rate: limits::LOG_RATE,
            encryption: Encryption::None,
        }
    }
}

impl Deref for Config {
    type Target = Settings;

    fn deref(&self) -> &Settings {
        &self.settings
    }
}

fn text_of(path: &Path) -> Result<(String, String), SettingsError> {
    let file = path.display().to_string();
    match input::read_path(path, input::limits::CONFIGURATION_FILE) {
        Ok(text) => Ok((file, text)),
        Err(source) => Err(SettingsError::Read { file, source }),
    }
}

/// The sections and keys that reading a valid file looks up, in alphabetical order.
pub(crate) fn known_keys(
    file: &str,
    table: &toml::Table,
) -> Result<Vec<(&'static str, &'static str)>, SettingsError> {
    let mut keys = Keys(Reader::new(file, Syntax::of(file), table));
    Config::read(&mut keys, Source::new(file, "", None))?;
    Ok(keys.0.seen().collect())
}
