//! Changes the neighbors that share the managed fabric's filters, without the reload tool.
//!
//! The tool reads the whole configuration several times, and starts one vtysh for each line that it deletes.
//! Not here: running the commands (`reload`).

use std::collections::{BTreeMap, BTreeSet};

/// The start of the names of shared filters, as `frr::fabric` renders them.
const SHARED: &str = "noverlay-fabric-";

/// A line of a configuration.
struct Line<'a> {
    text: &'a str,
    words: Vec<&'a str>,
    /// The enclosing `router bgp` line, only in the default VRF.
    router: Option<&'a str>,
    family: Option<&'a str>,
}

impl<'a> Line<'a> {
    fn neighbor(&self) -> Option<&'a str> {
        match *self.words {
            ["neighbor", peer, ..] => self.router.map(|_| peer),
            _ => None,
        }
    }

    /// The neighbor, family and direction, and the route-map that the line sets for them.
    fn binding(&self) -> Option<([&'a str; 3], &'a str)> {
        match *self.words {
            [_, _, "route-map", name, direction] => {
                Some(([self.neighbor()?, self.family?, direction], name))
            }
            _ => None,
        }
    }
}

fn parse(text: &str) -> Vec<Line<'_>> {
    let (mut router, mut family) = (None, None);
    let lines = text.lines().map(str::trim).map(|text| {
        let words = Vec::from_iter(text.split_whitespace());
        match *words {
            ["router", "bgp", _] => (router, family) = (Some(text), None),
            ["router", ..] => (router, family) = (None, None),
            ["address-family", ..] => family = Some(text),
            ["exit-address-family"] => family = None,
            _ => {}
        }
        Line {
            text,
            words,
            router,
            family,
        }
    });
    lines.collect()
}

/// The commands that enter these lines of a router.
fn commands(lines: &[&Line<'_>]) -> String {
    let mut out = String::new();
    for block in lines.chunk_by(|a, b| (a.router, a.family) == (b.router, b.family)) {
        let context = Vec::from_iter(
            block
                .iter()
                .take(1)
                .flat_map(|line| [line.router, line.family])
                .flatten(),
        );
        let all = context
            .iter()
            .copied()
            .chain(block.iter().map(|line| line.text));
        out.extend(
            all.chain(context.iter().map(|_| "exit"))
                .flat_map(|line| [line, "\n"]),
        );
    }
    out
}

fn members<'a>(lines: &[Line<'a>]) -> BTreeSet<&'a str> {
    let shared = lines
        .iter()
        .filter_map(Line::binding)
        .filter(|(_, name)| name.starts_with(SHARED));
    shared.map(|([peer, ..], _)| peer).collect()
}

/// Commands that turn `loaded` into `wanted`, if the only difference is that sharing neighbors join or leave. They hold passwords.
pub(crate) fn joins_and_leaves(loaded: &str, wanted: &str) -> Option<String> {
    let (loaded, wanted) = (parse(loaded), parse(wanted));
    let (before, after) = (members(&loaded), members(&wanted));
    let (left, joined) = (&before - &after, &after - &before);
    let is_of = |line: &Line<'_>, peers: &BTreeSet<&str>| {
        line.neighbor().is_some_and(|peer| peers.contains(peer))
    };
    let (added, kept): (Vec<_>, Vec<_>) = wanted.iter().partition(|line| is_of(line, &joined));
    let remaining = loaded.iter().filter(|line| !is_of(line, &left));
    if before == after
        || !remaining
            .map(|line| line.text)
            .eq(kept.iter().map(|line| line.text))
    {
        return None;
    }
    let router = loaded.iter().find_map(|line| line.router)?;
    let removals = String::from_iter(left.iter().map(|peer| format!("no neighbor {peer}\n")));
    Some(format!("{router}\n{removals}exit\n{}", commands(&added)))
}

/// Commands that move running neighbors to or from shared route-maps. The new filters come first, so a neighbor always has one.
pub(crate) fn rebinding(running: &str, wanted: &str) -> Option<String> {
    let (running, wanted) = (parse(running), parse(wanted));
    let bound = BTreeMap::from_iter(running.iter().filter_map(Line::binding));
    let moves = |line: &&Line<'_>| {
        let names = line
            .binding()
            .and_then(|(key, new)| Some((*bound.get(&key)?, new)));
        names.is_some_and(|(old, new)| {
            old != new && (old.starts_with(SHARED) || new.starts_with(SHARED))
        })
    };
    let moved = Vec::from_iter(wanted.iter().filter(moves));
    (!moved.is_empty()).then(|| new_filters(&running, &wanted) + &commands(&moved))
}

/// The prefix-lists and route-maps of `wanted` whose names `running` lacks.
fn new_filters(running: &[Line<'_>], wanted: &[Line<'_>]) -> String {
    fn filter<'a>(line: &Line<'a>) -> Option<[&'a str; 2]> {
        match *line.words {
            [kind @ ("ip" | "ipv6"), "prefix-list", name, ..] | [kind @ "route-map", name, ..] => {
                Some([kind, name])
            }
            _ => None,
        }
    }
    let existing = BTreeSet::from_iter(running.iter().filter_map(filter));
    let (mut out, mut is_new) = (String::new(), false);
    for line in wanted {
        match *line.words {
            [] | ["description", ..] => continue,
            [first, ..] if first.starts_with(['!', '#']) => continue,
            ["match" | "set" | "on-match" | "call" | "continue", ..] => {}
            _ => is_new = filter(line).is_some_and(|name| !existing.contains(&name)),
        }
        if is_new {
            out.extend([line.text, "\n"]);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(map: &str, hosts: &[u8]) -> String {
        let lines = |rest: &str| {
            String::from_iter(
                hosts
                    .iter()
                    .map(|host| format!(" neighbor 192.0.2.{host} {rest}\n")),
            )
        };
        let (sessions, bindings) = (lines("password a"), lines(&format!("route-map {map} in")));
        format!(
            "route-map {map} permit 1\n match tag 1\nrouter bgp 1\n{sessions} address-family ipv4 unicast\n{bindings} exit-address-family\n"
        )
    }

    #[test]
    fn only_joins_and_leaves_skip_the_reload() {
        let (loaded, wanted) = (config(SHARED, &[1, 2]), config(SHARED, &[2, 3]));
        let commands = joins_and_leaves(&loaded, &wanted).unwrap();
        assert!(commands.contains("no neighbor 192.0.2.1\n") && !commands.contains("192.0.2.2"));
        assert!(commands.contains("unicast\nneighbor 192.0.2.3 route-map"));
        for other in [
            loaded.clone(),
            wanted.replace("password a", "password b"),
            wanted.replace("tag 1", "tag 2"),
            config("own", &[1, 2]),
        ] {
            assert_eq!(joins_and_leaves(&loaded, &other), None, "{other}");
        }
    }

    #[test]
    fn a_route_map_is_defined_before_a_running_neighbor_moves_to_it() {
        assert_eq!(
            rebinding(&config(SHARED, &[1]), &config("own", &[1, 2])).unwrap(),
            "route-map own permit 1\nmatch tag 1\nrouter bgp 1\naddress-family ipv4 unicast\nneighbor 192.0.2.1 route-map own in\nexit\nexit\n"
        );
        assert_eq!(rebinding(&config("a", &[1]), &config("b", &[1])), None);
    }
}
