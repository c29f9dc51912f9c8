//! Finds the VNIs of the IP-VRFs in a configuration. A new zebra needs them before bgpd starts EVPN.
//!
//! Otherwise it takes their devices for MAC-VRFs, and deletes the forwarding entries of its predecessor when it corrects that.

pub(crate) fn commands(config: &str) -> Option<String> {
    let lines = Vec::from_iter(config.lines().map(str::trim));
    let blocks = lines.windows(2).filter_map(|pair| match pair {
        [vrf, vni] if vrf.starts_with("vrf ") && vni.starts_with("vni ") => {
            Some(format!("{vrf}\n {vni}\nexit-vrf\n"))
        }
        _ => None,
    });
    Some(String::from_iter(blocks)).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_vnis_of_ip_vrfs_are_loaded_early() {
        let routed = "vrf red\n vni 200\nexit-vrf\n";
        let bridged = "router bgp 1\n address-family l2vpn evpn\n  vni 300\n  exit-vni\nexit\n";
        assert_eq!(super::commands(bridged), None);
        assert_eq!(
            super::commands(&format!("{bridged}{routed}")).unwrap(),
            routed
        );
    }
}
