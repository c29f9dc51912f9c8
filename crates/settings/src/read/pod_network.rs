//! `[pod-network]`: the parts of a complete pod network that build mode provides.

use super::{BOOL, Keys};
use crate::{OvnTopology, PodNetwork, SettingsError};

const SECTION: &str = "pod-network";

impl Keys<'_> {
    pub(super) fn pod_network(&mut self, mode: OvnTopology) -> Result<PodNetwork, SettingsError> {
        let socket = self.0.text(SECTION, "cni-socket")?;
        let socket = socket.unwrap_or_else(|| "/run/noverlay/cni.sock".to_owned());
        if !socket.starts_with('/') {
            let why = "allowed: an absolute path";
            return Err(self.0.wrong(SECTION, "cni-socket", &socket, why));
        }
        Ok(PodNetwork {
            cni: self.component("cni", mode)?,
            services: self.component("services", mode)?,
            network_policy: self.component("network-policy", mode)?,
            cni_socket: socket.into(),
        })
    }

    fn component(&mut self, key: &'static str, mode: OvnTopology) -> Result<bool, SettingsError> {
        let enabled = self.0.word(SECTION, key, BOOL)? == Some(true);
        if enabled && mode == OvnTopology::Adopt {
            let why = "OVN-Kubernetes provides this in adopt mode; allowed: false, or true with [ovn] topology = build";
            return Err(self.0.wrong(SECTION, key, "true", why));
        }
        Ok(enabled)
    }
}
