//! Recognizes a change that only adds prefixes, so that it need not wait for the reload tool.
//! In: the loaded text of frr.conf and the next one. Out: commands for one run of vtysh.
//! Invariant: the commands make the whole change, apart from renumbering, or there are none; filters come before the networks
//! that pass them.
//! Not here: running the commands (`reload`).

use std::collections::{BTreeMap, BTreeSet};

/// The only entry of a generated prefix-list that permits nothing.
const DENY_ALL: &str = "deny any";

/// The entries of a prefix-list by sequence number, such as `permit 10.1.0.0/24`.
type Entries = BTreeMap<u32, String>;

/// A text, split into the lines that can be added in any order and the rest.
#[derive(Debug, Default)]
struct Parts<'a> {
    /// Numbered prefix-lists by family (`ip` or `ipv6`) and name.
    lists: BTreeMap<[&'a str; 2], Entries>,
    /// Router, address family and `network` line.
    networks: BTreeSet<[&'a str; 3]>,
    rest: Vec<&'a str>,
}

/// Commands that turn `loaded` into `wanted`. `None` if anything is removed, or anything but prefixes is added.
pub(crate) fn commands(loaded: &str, wanted: &str) -> Option<String> {
    let (loaded, wanted) = (split(loaded), split(wanted));
    if loaded.rest != wanted.rest
        || !loaded
            .lists
            .keys()
            .all(|key| wanted.lists.contains_key(key))
        || !loaded.networks.is_subset(&wanted.networks)
    {
        return None;
    }
    let (mut out, none) = (String::new(), Entries::new());
    for (key @ [family, name], entries) in &wanted.lists {
        let before = loaded.lists.get(key).unwrap_or(&none);
        if before != entries {
            out += &extend_list(&format!("{family} prefix-list {name}"), before, entries)?;
        }
    }
    for [router, family, network] in wanted.networks.difference(&loaded.networks) {
        out.push_str(&format!(
            "{router}\n {family}\n  {network}\n exit-address-family\nexit\n"
        ));
    }
    (!out.is_empty()).then_some(out)
}

/// Commands that add the new entries of a list. Only a list of `permit` entries qualifies, because their order has no effect.
/// An entry whose sequence number is in use goes to the end, and the reload renumbers it.
fn extend_list(list: &str, loaded: &Entries, wanted: &Entries) -> Option<String> {
    let mut out = String::new();
    let mut kept = loaded.clone();
    if loaded.values().eq([DENY_ALL]) {
        let (number, entry) = kept.pop_first()?;
        out += &format!("no {list} seq {number} {entry}\n");
    }
    let (old, new): (BTreeSet<_>, BTreeSet<_>) =
        (kept.values().collect(), wanted.values().collect());
    if !old.is_subset(&new) || !new.iter().all(|entry| entry.starts_with("permit ")) {
        return None;
    }
    let mut last = *kept.keys().chain(wanted.keys()).max()?;
    for (mut number, entry) in wanted.iter().map(|(number, entry)| (*number, entry)) {
        if old.contains(entry) {
            continue;
        }
        if kept.contains_key(&number) {
            last = last.checked_add(1)?;
            number = last;
        }
        out += &format!("{list} seq {number} {entry}\n");
    }
    Some(out)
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
        if let [
            ip @ ("ip" | "ipv6"),
            "prefix-list",
            name,
            "seq",
            number,
            entry @ ..,
        ] = words.as_slice()
            && let Ok(number) = number.parse()
        {
            router = None;
            let entries = parts.lists.entry([ip, name]).or_default();
            entries.insert(number, entry.join(" "));
            continue;
        }
        match words.as_slice() {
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
    fn the_first_prefix_replaces_the_entry_that_denies_everything() {
        let loaded = text("ip prefix-list out seq 1 deny any\n", "");
        assert_eq!(
            commands(&loaded, &text(ENTRY, "")).unwrap(),
            format!("no ip prefix-list out seq 1 deny any\n{ENTRY}")
        );
        assert_eq!(commands(&text(ENTRY, ""), &loaded), None);
    }

    #[test]
    fn a_prefix_that_renumbers_the_list_overwrites_no_entry() {
        let wanted = "ip prefix-list out seq 1 permit 10.1.0.0/24\nip prefix-list out seq 2 permit 10.2.0.0/24\n";
        assert_eq!(
            commands(&text(ENTRY, ""), &text(wanted, "")).unwrap(),
            "ip prefix-list out seq 3 permit 10.1.0.0/24\n"
        );
    }

    #[test]
    fn a_list_in_which_order_matters_is_left_to_the_reload_tool() {
        let loaded = format!("{ENTRY}ip prefix-list out seq 9 deny any\n");
        let wanted = format!("{loaded}ip prefix-list out seq 2 permit 10.1.0.0/24\n");
        assert_eq!(commands(&text(&loaded, ""), &text(&wanted, "")), None);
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
