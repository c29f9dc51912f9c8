//! The keys of `[pod-network]` that concern other software on the hosts.

use std::net::IpAddr;

use crate::read::BOOL;
use crate::reader::Reader;
use crate::{Encryption, Settings, SettingsError};

const SECTION: &str = "pod-network";
const PROBE_SOURCES: &str = "probe-sources";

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
    /// `drop-foreign-policies`: nodes move although Calico's or Cilium's own policies then end.
    pub drop_foreign_policies: bool,
    /// `[gateway] fast-path`. The default depends on the mode.
    pub fast_path: Option<bool>,
    /// `connection-cache`. Its default is `never` if the fast path is turned off.
    pub connection_cache: ConnectionCache,
    /// At most one of each family.
    probe_sources: [Option<IpAddr>; 2],
}

impl Hosts {
    /// `probe-sources`: the addresses to which a service mesh translates the kubelet's probes.
    #[must_use]
    pub fn probe_sources(&self) -> Vec<IpAddr> {
        self.probe_sources.into_iter().flatten().collect()
    }

    fn read_probe_sources(reader: &mut Reader<'_>) -> Result<[Option<IpAddr>; 2], SettingsError> {
        const ALLOWED: &str = "one link-local IPv4 address, one unique local IPv6 address, or both";
        let mut out = [None; 2];
        for address in reader
            .list(SECTION, PROBE_SOURCES, ALLOWED)?
            .unwrap_or_default()
        {
            let [v4, v6] = &mut out;
            let (slot, is_allowed) = match address {
                IpAddr::V4(ip) => (v4, ip.is_link_local()),
                IpAddr::V6(ip) => (v6, ip.is_unique_local()),
            };
            if slot.replace(address).is_some() || !is_allowed {
                return Err(reader.wrong(
                    SECTION,
                    PROBE_SOURCES,
                    &address.to_string(),
                    &format!("allowed: {ALLOWED}"),
                ));
            }
        }
        Ok(out)
    }

    /// Replies to the probes must pass the host, as for encryption.
    pub(crate) fn check(
        &self,
        reader: &Reader<'_>,
        settings: &Settings,
    ) -> Result<(), SettingsError> {
        for address in self.probe_sources() {
            let mut pods = settings.network.cluster_subnets.iter();
            let why = if !Encryption::is_possible(settings) {
                "it needs the installation cni-routed; allowed: no value"
            } else if pods.any(|range| range.cidr.contains_ip(address)) {
                "it is a pod address; allowed: addresses outside cluster-subnets"
            } else {
                continue;
            };
            return Err(reader.wrong(SECTION, PROBE_SOURCES, &address.to_string(), why));
        }
        Ok(())
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, SettingsError> {
        let fast_path = reader.word("gateway", "fast-path", BOOL)?;
        let modes = [
            ("auto", ConnectionCache::Auto),
            ("always", ConnectionCache::Always),
            ("never", ConnectionCache::Never),
        ];
        let connection_cache = reader.word(SECTION, "connection-cache", &modes)?;
        let default = (fast_path == Some(false)).then_some(ConnectionCache::Never);
        let probe_sources = Self::read_probe_sources(reader)?;
        let mut is_on = |section, key| -> Result<bool, SettingsError> {
            Ok(reader.word(section, key, BOOL)? == Some(true))
        };
        let hosts = Self {
            accept_forwarding: is_on(SECTION, "accept-forwarding")?,
            migrate: is_on(SECTION, "migrate")?,
            drop_foreign_policies: is_on(SECTION, "drop-foreign-policies")?,
            fast_path,
            probe_sources,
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
    fn probe_sources_need_cni_routed_and_unused_addresses() {
        let parse = |base: &str, value: &str| {
            let text = base.replace(
                "\n[pod-network]\n",
                &format!("\n[pod-network]\nprobe-sources = {value}\n"),
            );
            let config = crate::Config::parse(crate::Source::new("f", &text, None));
            config
                .map(|config| config.hosts.probe_sources().len())
                .map_err(|error| error.to_string())
        };
        let routed = include_str!("../../../manifests/overlays/cni-routed/noverlay.conf");
        assert_eq!(parse(routed, "169.254.7.127, fd16::1"), Ok(2));
        for value in [
            "192.0.2.11",
            "169.254.7.1, 169.254.7.2",
            "2001:db8::1",
            "istio",
        ] {
            assert!(
                parse(routed, value).unwrap_err().contains("one link-local"),
                "{value}"
            );
        }
        let shared = include_str!("../../../manifests/overlays/cni/noverlay.conf");
        assert!(
            parse(shared, "169.254.7.127")
                .unwrap_err()
                .contains("cni-routed")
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
