//! Recognizes a change that only adds prefixes, so that it need not wait for the reload tool.
//! In: the loaded text of frr.conf and the next one. Out: commands for one run of vtysh.
//! Invariant: the commands make the whole change or there are none; filters come before the networks that pass them.
//! Not here: running the commands (`reload`).

use std::collections::BTreeSet;

/// A text, split into the lines that can be added in any order and the rest.
#[derive(Debug, Default)]
struct Parts<'a> {
    /// Numbered `permit` entries of prefix-lists.
    entries: BTreeSet<&'a str>,
    /// Router, address family and `network` line.
    networks: BTreeSet<[&'a str; 3]>,
    rest: Vec<&'a str>,
}

/// Commands that turn `loaded` into `wanted`. `None` if anything is removed, or anything but prefixes is added.
pub(crate) fn commands(loaded: &str, wanted: &str) -> Option<String> {
    let (loaded, wanted) = (split(loaded), split(wanted));
    if loaded.rest != wanted.rest
        || !loaded.entries.is_subset(&wanted.entries)
        || !loaded.networks.is_subset(&wanted.networks)
    {
        return None;
    }
    let entries = wanted.entries.difference(&loaded.entries);
    let mut out: String = entries.flat_map(|entry| [entry, "\n"]).collect();
    for [router, family, network] in wanted.networks.difference(&loaded.networks) {
        out.push_str(&format!(
            "{router}\n {family}\n  {network}\n exit-address-family\nexit\n"
        ));
    }
    (!out.is_empty()).then_some(out)
}

fn split(text: &str) -> Parts<'_> {
    let mut parts = Parts::default();
    let (mut router, mut family) = (None, None);
    for indented in text.lines() {
        let line = indented.trim();
        let words: Vec<&str> = line.split_whitespace().collect();
        if let (["network", _], Some(router), Some(family)) = (words.as_slice(), router, family) {
            parts.networks.insert([router, family, line]);
            continue;
        }
        family = None;
        match words.as_slice() {
            ["ip" | "ipv6", "prefix-list", _, "seq", _, "permit", ..] => {
                router = None;
                parts.entries.insert(line);
                continue;
            }
            ["router", "bgp", ..] => router = Some(line),
            ["address-family", "ipv4" | "ipv6", "unicast"] => family = Some(line),
            [
                "neighbor" | "bgp" | "no" | "import" | "exit-address-family",
                ..,
            ] => {}
            // Any other line may leave the router.
            _ => router = None,
        }
        parts.rest.push(indented);
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRY: &str = "ip prefix-list out seq 1 permit 10.2.0.0/24\n";
    const NETWORK: &str = "    network 10.2.0.0/24\n";

    fn text(entries: &str, networks: &str) -> String {
        format!(
            "hostname a\n{entries}router bgp 1\n  no bgp default ipv4-unicast\nrouter bgp 1 vrf red\n  neighbor 192.0.2.1 remote-as 1\n  address-family ipv4 unicast\n{networks}  exit-address-family\n"
        )
    }

    fn grown() -> String {
        text(
            &format!("ip prefix-list out seq 2 permit 10.1.0.0/24\n{ENTRY}"),
            &format!("    network 10.1.0.0/24\n{NETWORK}"),
        )
    }

    #[test]
    fn a_new_prefix_is_permitted_and_then_originated_in_its_vrf() {
        assert_eq!(
            commands(&text(ENTRY, NETWORK), &grown()).unwrap(),
            "ip prefix-list out seq 2 permit 10.1.0.0/24\nrouter bgp 1 vrf red\n address-family ipv4 unicast\n  network 10.1.0.0/24\n exit-address-family\nexit\n"
        );
    }

    #[test]
    fn any_other_difference_leaves_the_whole_change_to_the_reload_tool() {
        let loaded = text(ENTRY, NETWORK);
        assert_eq!(commands(&loaded, &loaded), None);
        for wanted in [
            grown().replace(ENTRY, ""),
            grown().replace(NETWORK, ""),
            grown().replace("seq 2 permit", "seq 2 deny"),
            grown().replace("seq 2 permit", "permit"),
            grown().replace("network 10.1.0.0/24", "network 10.1.0.0/24 route-map x"),
            grown().replace("remote-as 1", "remote-as 2"),
            grown() + "route-map out deny 1\n",
        ] {
            assert_eq!(commands(&loaded, &wanted), None, "{wanted}");
        }
    }

    #[test]
    fn a_network_of_another_protocol_is_not_taken_for_bgps() {
        let loaded = "router bgp 1\n router eigrp 1\n address-family ipv4 unicast\n";
        let wanted = format!("{loaded} network 10.1.0.0/24\n");
        assert_eq!(commands(loaded, &wanted), None);
    }
}
