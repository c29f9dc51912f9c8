//! Released items that have a successor. No product code calls them.

use std::net::SocketAddr;
use std::path::Path;

use crate::reader::{Reader, Syntax};
use crate::{Config, Daemon, Hosts, Resolvers, Settings, SettingsError, Source, limits, read};

/// Reads a daemon's file.
///
/// # Errors
/// If the file cannot be read or is invalid.
#[deprecated(note = "use `Config::load`")]
pub fn load(path: &Path, daemon: Daemon) -> Result<Settings, SettingsError> {
    Ok(Config::load(path, daemon)?.settings)
}

/// Parses text for no particular daemon. `metrics` is the default metrics address.
///
/// # Errors
/// If the syntax or a value is invalid.
#[deprecated(note = "use `Config::parse`")]
pub fn parse(file: &str, text: &str, metrics: SocketAddr) -> Result<Settings, SettingsError> {
    let mut source = Source::new(file, text, None);
    source.metrics = Some(metrics);
    Ok(Config::parse(source)?.settings)
}

/// Parses text for a daemon.
///
/// # Errors
/// If the syntax or a value is invalid.
#[deprecated(note = "use `Config::parse`")]
pub fn parse_for(file: &str, text: &str, daemon: Daemon) -> Result<Settings, SettingsError> {
    Ok(Config::parse(Source::new(file, text, Some(daemon)))?.settings)
}

/// Parses text with the name and text of [`Source::overrides`].
///
/// # Errors
/// If the syntax or a value is invalid.
#[deprecated(note = "use `Config::parse`")]
pub fn parse_over(
    file: &str,
    text: &str,
    overrides: (&str, &str),
    daemon: Daemon,
) -> Result<Settings, SettingsError> {
    let mut source = Source::new(file, text, Some(daemon));
    source.overrides = Some(overrides);
    Ok(Config::parse(source)?.settings)
}

/// Reads only the keys of [`Hosts`].
///
/// # Errors
/// If the syntax or a value is invalid.
#[deprecated(note = "use `Config::hosts`")]
pub fn parse_hosts(file: &str, text: &str) -> Result<Hosts, SettingsError> {
    part(file, text, Hosts::read)
}

/// Reads only `[logging] acl-logging-rate-limit`.
///
/// # Errors
/// If the syntax or a value is invalid.
#[deprecated(note = "use `Config::acl_log_rate`")]
pub fn parse_log_rate(file: &str, text: &str) -> Result<u32, SettingsError> {
    part(file, text, limits::log_rate)
}

/// Reads only `[pod-network] dns-resolvers`.
///
/// # Errors
/// If the syntax or a value is invalid.
#[deprecated(note = "use `Config::resolvers`")]
pub fn parse_resolvers(file: &str, text: &str) -> Result<Resolvers, SettingsError> {
    part(file, text, Resolvers::read)
}

fn part<T>(
    file: &str,
    text: &str,
    read: fn(&mut Reader<'_>) -> Result<T, SettingsError>,
) -> Result<T, SettingsError> {
    read(&mut Reader::new(
        file,
        Syntax::of(file),
        &read::table(file, text)?,
    ))
}
