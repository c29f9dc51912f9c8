//! What bgpd shows of its EVPN sessions and routes.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use serde_json::Value;

use crate::Frr;
use crate::neighbors::members;
use crate::show::ShowError;

/// The established sessions on which bgpd offers EVPN.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sessions {
    /// The neighbors that do not offer it.
    pub refusing: Vec<String>,
    /// The number of EVPN routes from the others.
    pub routes: u64,
    /// The number of UPDATE messages from them.
    pub updates: u64,
}

/// What received routes have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Origin {
    /// The VNI.
    pub vni: u32,
    /// The next hop.
    pub vtep: Ipv4Addr,
    /// The route targets.
    pub targets: Vec<String>,
}

fn sessions(neighbors: &Value) -> Sessions {
    let mut all = Sessions::default();
    for (name, neighbor) in members(neighbors) {
        let number = |path| neighbor.pointer(path).and_then(Value::as_u64).unwrap_or(0);
        let is_established = neighbor
            .get("bgpState")
            .is_some_and(|state| state == "Established");
        let Some(family) = neighbor
            .pointer("/neighborCapabilities/multiprotocolExtensions/l2VpnEvpn")
            .filter(|_| is_established)
        else {
            continue;
        };
        all.refusing
            .extend(family.get("advertised").map(|_| name.clone()));
        all.routes += number("/addressFamilyInfo/l2VpnEvpn/acceptedPrefixCounter");
        all.updates += number("/messageStats/updatesRecv");
    }
    all
}

/// The nesting of paths differs between versions of FRR.
fn collect(value: &Value, origins: &mut BTreeSet<Origin>) {
    let text = |path| value.pointer(path).and_then(Value::as_str);
    let Some(Ok(vtep)) = text("/nexthops/0/ip").map(str::parse) else {
        return children(value).for_each(|child| collect(child, origins));
    };
    let communities = text("/extendedCommunity/string")
        .unwrap_or_default()
        .split(' ');
    let targets =
        Vec::from_iter(communities.filter_map(|word| Some(word.strip_prefix("RT:")?.to_owned())));
    let labels = text("/vni")
        .unwrap_or_default()
        .split('/')
        .flat_map(str::parse);
    let flooded = value
        .pointer("/pmsi/label")
        .and_then(|label| label.as_u64()?.try_into().ok());
    origins.extend(labels.chain(flooded).map(|vni| Origin {
        vni,
        vtep,
        targets: targets.clone(),
    }));
}

/// The originators and next hops of type 3 routes, whose keys are `[3]:[TAG]:[32]:[ADDRESS]`.
fn flooded(routes: &Value) -> BTreeSet<Ipv4Addr> {
    let mut vteps = BTreeSet::new();
    for (key, route) in members(routes).filter(|(key, _)| key.starts_with("[3]:")) {
        let originator = key.trim_end_matches(']').rsplit('[').next();
        vteps.extend(originator.and_then(|text| text.parse::<Ipv4Addr>().ok()));
        next_hops(route, &mut vteps);
    }
    vteps
}

fn next_hops(value: &Value, found: &mut BTreeSet<Ipv4Addr>) {
    let own = value.pointer("/nexthops/0/ip").and_then(Value::as_str);
    found.extend(own.and_then(|text| text.parse::<Ipv4Addr>().ok()));
    children(value).for_each(|child| next_hops(child, found));
}

fn children(value: &Value) -> impl Iterator<Item = &Value> {
    members(value)
        .map(|(_, child)| child)
        .chain(value.as_array().into_iter().flatten())
}

impl Frr {
    /// Reads which VTEPs request the broadcasts of a MAC-VRF. The node's own is among them once bgpd runs that VNI.
    ///
    /// # Errors
    /// If bgpd does not answer.
    pub async fn evpn_flood_list(&self, vni: u32) -> Result<BTreeSet<Ipv4Addr>, ShowError> {
        let command = format!("show bgp l2vpn evpn route vni {vni} type multicast json");
        Ok(flooded(&self.bgpd_json(&command).await?))
    }

    /// Reads the sessions of the default VRF.
    ///
    /// # Errors
    /// If bgpd does not answer.
    pub async fn evpn_sessions(&self) -> Result<Sessions, ShowError> {
        Ok(sessions(&self.bgpd_json("show bgp neighbors json").await?))
    }

    /// Reads the whole EVPN table.
    ///
    /// # Errors
    /// If bgpd does not answer.
    pub async fn evpn_origins(&self) -> Result<BTreeSet<Origin>, ShowError> {
        let mut origins = BTreeSet::new();
        collect(
            &self
                .bgpd_json("show bgp l2vpn evpn route detail json")
                .await?,
            &mut origins,
        );
        Ok(origins)
    }
}
