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
        let children = members(value)
            .map(|(_, child)| child)
            .chain(value.as_array().into_iter().flatten());
        return children.for_each(|child| collect(child, origins));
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

impl Frr {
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
