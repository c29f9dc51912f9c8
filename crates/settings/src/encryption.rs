//! The section `[encryption]`.

use crate::reader::Reader;
use crate::{OvnTopology, Settings, SettingsError};

const SECTION: &str = "encryption";

/// `[encryption] type`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encryption {
    /// Pod traffic crosses the underlay in clear text.
    #[default]
    None,
    /// WireGuard encrypts it.
    WireGuard,
}

impl Encryption {
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, SettingsError> {
        let types = [("none", Self::None), ("wireguard", Self::WireGuard)];
        Ok(reader.word(SECTION, "type", &types)?.unwrap_or_default())
    }

    /// Whether the host routes all traffic between nodes, and noverlay starts the pods.
    #[must_use]
    pub fn is_possible(settings: &Settings) -> bool {
        settings.ovn.topology == OvnTopology::Build
            && settings.gateway.mode == model::gateway::GatewayMode::Local
            && settings.gateway.allow_no_uplink
            && settings.pod_network.cni
    }

    pub(crate) fn check(
        self,
        reader: &Reader<'_>,
        settings: &Settings,
    ) -> Result<(), SettingsError> {
        if self == Self::None || Self::is_possible(settings) {
            return Ok(());
        }
        let why = "WireGuard needs the installation cni-routed; allowed: none, or wireguard with [ovn] topology = build, [gateway] mode = local and allow-no-uplink = true, and [pod-network] cni = true";
        Err(reader.wrong(SECTION, "type", "wireguard", why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Source};

    #[test]
    fn only_cni_routed_accepts_wireguard() {
        let parse = |base: &str, value: &str| {
            let text = format!("{base}\n[encryption]\ntype = {value}\n");
            Config::parse(Source::new("f", &text, None)).map(|config| config.encryption)
        };
        let routed = include_str!("../../../manifests/overlays/cni-routed/noverlay.conf");
        assert_eq!(parse(routed, "wireguard").unwrap(), Encryption::WireGuard);
        assert!(
            parse(routed, "ipsec")
                .unwrap_err()
                .to_string()
                .contains("wireguard")
        );
        let cni = include_str!("../../../manifests/overlays/cni/noverlay.conf");
        for other in [cni, &format!("{cni}\n[gateway]\nmode = local"), ""] {
            assert_eq!(parse(other, "none").unwrap(), Encryption::None);
            let error = parse(other, "wireguard").unwrap_err().to_string();
            assert!(
                error.contains("needs the installation cni-routed"),
                "{error}"
            );
        }
    }
}
