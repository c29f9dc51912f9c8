//! The address layout of a Layer 2 network.

use std::net::IpAddr;

use super::UserNetwork;
use crate::address::Prefix;

/// The ranges in which pods get no addresses.
#[must_use]
pub fn excluded(network: &UserNetwork) -> Vec<Prefix> {
    let listed = network
        .layer2
        .reserved
        .iter()
        .chain(&network.layer2.infrastructure);
    listed.filter_map(|text| text.parse().ok()).collect()
}

/// Why the layout cannot be built. The gateway and the management port need the first two addresses of each subnet.
#[must_use]
pub fn unsupported(network: &UserNetwork) -> Option<String> {
    let nth = |offset| {
        let subnets = network.subnets.iter();
        subnets.filter_map(move |subnet| subnet.cidr.nth(offset))
    };
    let firsts: Vec<IpAddr> = nth(1).collect();
    let mut gateways = network.layer2.gateways.iter();
    if let Some(gateway) =
        gateways.find(|text| !text.parse().is_ok_and(|ip: IpAddr| firsts.contains(&ip)))
    {
        let allowed: Vec<String> = firsts.iter().map(ToString::to_string).collect();
        return Some(format!(
            "defaultGatewayIPs has {gateway}; noverlay uses the first address of each subnet as the gateway; allowed: absent, or {}",
            allowed.join(",")
        ));
    }
    let infrastructure = network.layer2.infrastructure.iter();
    let infrastructure: Vec<Prefix> = infrastructure.filter_map(|s| s.parse().ok()).collect();
    let mut needed = nth(1).chain(nth(2));
    let outside = needed.find(|ip| {
        let mut same = infrastructure
            .iter()
            .filter(|s| s.family() == Prefix::host(*ip).family())
            .peekable();
        same.peek().is_some() && !same.any(|subnet| subnet.contains_ip(*ip))
    });
    outside.map(|ip| {
        format!(
            "infrastructureSubnets is {} without {ip}; noverlay uses the first and second address of each subnet for the gateway and management port; allowed: absent, or subnets that contain them",
            network.layer2.infrastructure.join(",")
        )
    })
}
