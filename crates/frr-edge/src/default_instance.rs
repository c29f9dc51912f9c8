//! Keeps a reload from deleting a default BGP instance that bgpd could not create again.
//!
//! From FRR 10.2 on, bgpd only hides that instance if it has ever leaked a route between VRFs. When the instance returns, bgpd
//! no longer listens, and with another AS number, 10.3 selects no routes either.

use crate::program::ProgramError;
use crate::vty::VtyError;
use crate::{Frr, version};

/// A file in the socket directory. node-setup restarts FRR if it exists.
const RESTART_REQUEST: &str = "restart-requested";
const FIRST_AFFECTED: (u32, u32) = (10, 2);

pub(crate) fn asn(text: &str) -> Option<&str> {
    text.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        match *words {
            ["router", "bgp", asn]
            | ["router", "bgp", asn, "vrf", "default", ..]
            | ["router", "bgp", asn, "as-notation", _] => Some(asn),
            _ => None,
        }
    })
}

impl Frr {
    /// Asks for a restart of FRR, and returns the failure to report until then.
    pub(crate) fn request_restart(&self, old: &str, new: &str) -> ProgramError {
        // If the write fails, the message still asks the administrator.
        drop(std::fs::File::create_new(
            self.vty_socket.join(RESTART_REQUEST),
        ));
        ProgramError::Failed {
            program: "bgpd".to_owned(),
            words: format!(
                "it has imported routes between VRFs, so it cannot change from AS {old} to {new} while running; restart FRR on this node, including zebra (the overlays cni and cni-routed do that automatically)"
            ),
        }
    }

    pub(crate) async fn would_hide_instance(&self) -> Result<bool, VtyError> {
        let shown = self.ask("bgpd", "show version").await?;
        let release = shown.split_whitespace().nth(1).and_then(version::release);
        if release.is_some_and(|release| release < FIRST_AFFECTED) {
            return Ok(false);
        }
        for family in ["ipv4", "ipv6"] {
            // No route has this version, so bgpd lists only the route distinguishers.
            let command = format!("show bgp {family} vpn version {} json", u32::MAX);
            let table = self.ask("bgpd", &command).await?;
            if table.contains("routeDistinguishers") {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
