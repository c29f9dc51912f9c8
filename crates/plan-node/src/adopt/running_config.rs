//! The prefixes that FRR originates, according to its running configuration.
//! In: the output of `show running-config`. Out: the `network` and `import vrf` statements of each BGP router.
//! Invariant: an empty or truncated text is never taken as proof that a prefix is not advertised.
//! Not here: redistributed routes, which the text does not list.

use std::collections::{BTreeMap, BTreeSet};

use model::Prefix;

const DEFAULT_VRF: &str = "default";

/// The parts of a running configuration that tell which prefixes are originated.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunningConfig {
    routers: BTreeMap<String, Router>,
    /// The text ends with FRR's `end` line.
    is_complete: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Router {
    networks: BTreeSet<Prefix>,
    imports: BTreeSet<String>,
}

impl RunningConfig {
    /// Reads a running configuration. Other statements are ignored.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        let mut config = Self::default();
        let mut vrf = None;
        for line in text.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            match (words.as_slice(), vrf) {
                ([] | ["!", ..], _) => continue,
                (["router", "bgp", _, "vrf", name, ..], _) => vrf = Some(*name),
                (["router", "bgp", ..], _) => vrf = Some(DEFAULT_VRF),
                (["router", ..], _) => vrf = None,
                (["network", prefix, ..], Some(vrf)) => {
                    let router = config.routers.entry(vrf.to_owned()).or_default();
                    router.networks.extend(prefix.parse::<Prefix>().ok());
                }
                (["import", "vrf", other], Some(vrf)) => {
                    let router = config.routers.entry(vrf.to_owned()).or_default();
                    router.imports.insert((*other).to_owned());
                }
                _ => {}
            }
            config.is_complete = words == ["end"];
        }
        config
    }

    /// Whether a subnet of the network in `vrf` (`None` is the default VRF) is originated there, or in a VRF that leaks routes
    /// to or from it. Returns `None` if the text is too incomplete to tell.
    #[must_use]
    pub fn originates(&self, vrf: Option<&str>, subnet: &Prefix) -> Option<bool> {
        let vrf = vrf.unwrap_or(DEFAULT_VRF);
        let own = self.routers.get(vrf);
        let found = self.routers.iter().any(|(name, router)| {
            let is_leaked =
                router.imports.contains(vrf) || own.is_some_and(|own| own.imports.contains(name));
            (name == vrf || is_leaked) && router.networks.contains(subnet)
        });
        (found || self.is_complete).then_some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "Building configuration...

Current configuration:
!
frr version 10.4.3
ip prefix-list out seq 1 permit 10.128.2.0/24
!
router bgp 64512
 no bgp network import-check
 !
 address-family ipv4 unicast
  network 10.128.1.0/24
  network 10.150.1.0/24 route-map tagged
  import vrf red
 exit-address-family
 !
 address-family ipv6 unicast
  network fd00:10:0:1::/64
 exit-address-family
exit
!
router bgp 64512 vrf blue
 address-family ipv4 unicast
  network 10.151.1.0/24
 exit-address-family
exit
!
router bgp 64512 vrf green
 address-family ipv4 unicast
  import vrf default
 exit-address-family
exit
!
router ospf
 network 10.128.3.0/24 area 0
exit
!
end
";

    fn originates(text: &str, vrf: Option<&str>, subnet: &str) -> Option<bool> {
        RunningConfig::parse(text).originates(vrf, &subnet.parse().unwrap())
    }

    #[test]
    fn only_network_statements_of_the_vrf_and_of_leaking_vrfs_count() {
        for (vrf, subnet, expected) in [
            (None, "10.128.1.0/24", true),
            (None, "fd00:10:0:1::/64", true),
            (None, "10.128.1.0/25", false),
            (None, "10.128.2.0/24", false),
            (Some("green"), "10.128.3.0/24", false),
            (None, "10.151.1.0/24", false),
            (Some("blue"), "10.151.1.0/24", true),
            (Some("red"), "10.150.1.0/24", true),
            (Some("green"), "10.150.1.0/24", true),
            (Some("blue"), "10.150.1.0/24", false),
        ] {
            let found = originates(TEXT, vrf, subnet);
            assert_eq!(found, Some(expected), "{subnet} in {vrf:?}");
        }
    }

    #[test]
    fn an_empty_or_truncated_text_proves_no_withdrawal() {
        let (start, _) = TEXT.split_once("  network 10.150").unwrap();
        let truncated = format!("{start}\n... 900 bytes more\n");
        assert_eq!(originates("", None, "10.128.1.0/24"), None);
        assert_eq!(originates(&truncated, None, "10.150.1.0/24"), None);
        assert_eq!(originates(&truncated, None, "10.128.1.0/24"), Some(true));
    }
}
