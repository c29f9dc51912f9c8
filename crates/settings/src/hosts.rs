//! The keys of `[pod-network]` that concern other software on the hosts.

use crate::SettingsError;
use crate::read::BOOL;
use crate::reader::Reader;

const SECTION: &str = "pod-network";

/// `connection-cache`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionCache {
    /// Unless the host has its own firewall or IPsec policies.
    #[default]
    Auto,
    /// On those hosts too.
    Always,
    /// Off.
    Never,
}

/// How the pod network shares its hosts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hosts {
    /// `accept-forwarding`: exempt pod traffic from a DROP policy in iptables' FORWARD chain.
    pub accept_forwarding: bool,
    /// `migrate`: another CNI plugin keeps each node until the node is labeled.
    pub migrate: bool,
    /// `[gateway] fast-path`. The default depends on the mode.
    pub fast_path: Option<bool>,
    /// `connection-cache`. Its default is `never` if the fast path is turned off.
    pub connection_cache: ConnectionCache,
}

impl Hosts {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, SettingsError> {
        let fast_path = reader.word("gateway", "fast-path", BOOL)?;
        let modes = [
            ("auto", ConnectionCache::Auto),
            ("always", ConnectionCache::Always),
            ("never", ConnectionCache::Never),
        ];
        let connection_cache = reader.word(SECTION, "connection-cache", &modes)?;
        let default = (fast_path == Some(false)).then_some(ConnectionCache::Never);
        let mut is_on = |section, key| -> Result<bool, SettingsError> {
            Ok(reader.word(section, key, BOOL)? == Some(true))
        };
        let hosts = Self {
            accept_forwarding: is_on(SECTION, "accept-forwarding")?,
            migrate: is_on(SECTION, "migrate")?,
            fast_path,
            connection_cache: connection_cache.or(default).unwrap_or_default(),
        };
        if hosts.migrate && (is_on("kubernetes", "use-kubeadm-subnets")? || !is_on(SECTION, "cni")?)
        {
            let why = "noverlay needs its own pod range; allowed: false, or true with cni = true and [kubernetes] use-kubeadm-subnets = false";
            return Err(reader.wrong(SECTION, "migrate", "true", why));
        }
        Ok(hosts)
    }
}

#[cfg(test)]
mod tests {
    use crate::parse_hosts;

    #[test]
    fn turning_the_fast_path_off_also_turns_the_cache_off_unless_it_is_set() {
        use super::ConnectionCache::{Always, Never};
        let mode = |text: &str| parse_hosts("f", text).map(|hosts| hosts.connection_cache);
        let off = "[gateway]\nfast-path = false\n";
        assert_eq!(mode(off).unwrap(), Never);
        let set = |value| mode(&format!("{off}[pod-network]\nconnection-cache = {value}\n"));
        assert_eq!(set("always").unwrap(), Always);
        let error = set("true").unwrap_err().to_string();
        assert!(
            error.contains(r#""auto" or "always" or "never""#),
            "{error}"
        );
    }

    #[test]
    fn a_migration_cannot_take_the_range_of_the_other_plugin() {
        assert_eq!(parse_hosts("f", "").unwrap(), super::Hosts::default());
        let text = "[pod-network]\ncni = true\nmigrate = true\n";
        assert!(parse_hosts("f", text).unwrap().migrate);
        let text = format!("{text}[kubernetes]\nuse-kubeadm-subnets = true\n");
        let error = parse_hosts("f", &text).unwrap_err().to_string();
        assert!(error.contains("use-kubeadm-subnets = false"), "{error}");
    }
}
