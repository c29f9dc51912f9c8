//! The details of bgpd's neighbors that explain a failed session or an unused route.
//! Invariant: a field that this version of FRR lacks is absent or zero, and is no error.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::Family;
use model::frr::SessionState;
use serde::Deserialize;
use serde_json::Value;

use crate::Frr;
use crate::notifications::Notification;
use crate::show::{ShowError, read_with};

/// One neighbor.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Details {
    /// The AS number that bgpd presents.
    pub local_as: u32,
    /// The one that it expects, or 0.
    pub remote_as: u32,
    /// How often the session was established.
    pub connections_established: u64,
    /// Absent in FRR 8.
    pub prefix_stats: Option<Rejected>,
    /// The address of an unnumbered neighbor.
    pub bgp_neighbor_addr: String,
    authentication_enabled: u8,
    bgp_state_is: String,
    message_stats: Messages,
    last_error_code_subcode: String,
    last_notification_reason: String,
    last_reset_due_to: String,
}

/// The numbers of rejected routes since the neighbor was configured.
#[derive(Debug, Clone, Copy, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Rejected {
    /// By the inbound filter.
    pub inbound_filtered: u64,
    /// For the local AS in the path.
    pub aspath_loop: u64,
    /// For an invalid attribute.
    pub withdrawn: u64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Messages {
    updates_recv: u64,
}

impl Details {
    /// Whether bgpd has a password for the neighbor.
    #[must_use]
    pub fn has_password(&self) -> bool {
        self.authentication_enabled != 0
    }

    /// Whether bgpd has stopped connecting, because it expects the neighbor to connect after a graceful restart.
    #[must_use]
    pub fn waits_for_restarted_peer(&self) -> bool {
        self.bgp_state_is == "passiveNSF"
    }

    /// The number of UPDATE messages received.
    #[must_use]
    pub fn updates(&self) -> u64 {
        self.message_stats.updates_recv
    }

    /// The notification that caused the last reset, if bgpd still shows it.
    #[must_use]
    pub fn notification(&self) -> Option<Notification> {
        let code = u16::from_str_radix(&self.last_error_code_subcode, 16).ok()?;
        Some(Notification {
            sent: !self.last_reset_due_to.ends_with("received"),
            code: code.to_be_bytes().into(),
            text: self.last_notification_reason.clone(),
        })
    }
}

pub(crate) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn is_valid(entry: &Value) -> bool {
    entry.get("valid") == Some(&Value::Bool(true))
}

impl Frr {
    /// Every BGP session with its details, sorted.
    ///
    /// # Errors
    /// If bgpd does not answer, or its answer has an unknown form.
    pub async fn neighbors(&self) -> Result<Vec<(SessionState, Details)>, ShowError> {
        let text = self.ask("bgpd", "show bgp vrf all neighbors json").await?;
        read_with(&text, |value| {
            Details::deserialize(value).unwrap_or_default()
        })
        .map_err(ShowError::Json)
    }

    /// The number of paths with each unreachable next hop, by VRF.
    ///
    /// # Errors
    /// If bgpd does not answer, or lacks the command, as in FRR 8.
    pub async fn unreachable_next_hops(
        &self,
    ) -> Result<BTreeMap<(String, IpAddr), u64>, ShowError> {
        let vrfs = self.bgpd_json("show bgp vrf all nexthop json").await?;
        let mut out = BTreeMap::new();
        for (vrf, families) in members(&vrfs) {
            let hops = members(families).flat_map(|(_, hops)| members(hops));
            out.extend(hops.filter_map(|(hop, entry)| {
                let paths = entry.get("pathCount")?.as_u64()?;
                (paths > 0 && !is_valid(entry)).then_some(((vrf.clone(), hop.parse().ok()?), paths))
            }));
        }
        Ok(out)
    }

    /// The next hop of one invalid path for each neighbor address. It reads the whole table.
    ///
    /// # Errors
    /// If bgpd does not answer.
    pub async fn invalid_paths(
        &self,
        vrf: &str,
        family: Family,
    ) -> Result<BTreeMap<String, IpAddr>, ShowError> {
        let table = self
            .bgpd_json(&format!(
                "show bgp vrf {vrf} ip{} unicast json",
                family.version()
            ))
            .await?;
        let routes = table.get("routes").into_iter().flat_map(members);
        let paths = routes.filter_map(|(_, paths)| paths.as_array()).flatten();
        let invalid = paths.filter(|path| !is_valid(path)).filter_map(|path| {
            let hop = path.pointer("/nexthops/0/ip")?.as_str()?.parse().ok()?;
            Some((path.get("peerId")?.as_str()?.to_owned(), hop))
        });
        Ok(invalid.collect())
    }

    pub(crate) async fn bgpd_json(&self, command: &str) -> Result<Value, ShowError> {
        serde_json::from_str(&self.ask("bgpd", command).await?).map_err(ShowError::Json)
    }
}
