//! Plans the fast path's nftables declarations. No I/O.
//!
//! Invariant: a packet matches only if the host would forward it unchanged to the same neighbor.
//! There are no anonymous sets, because an older nft on the host can crash when it lists those of a newer one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use model::kernel::LinkFact;
use model::route::RoutePath;
use model::{Family, Prefix};
use netlink::forwarding::{LOCAL_TABLE, Survey};

use super::routes::Routes;
use super::scope::Scope;

/// After other programs' ingress chains.
const PRIORITY: i32 = i32::MAX - 2;
const MAIN_RULE: u32 = 32766;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Rules {
    /// The table for pod-to-pod packets.
    pub(super) packets: Vec<String>,
    /// Some routed subnet keeps the normal path.
    pub(super) is_partial: bool,
}

/// A condition's reason and message.
type Obstacle = (&'static str, String);

/// The links in `summing` get no rule for received packets.
pub(super) fn plan(
    scope: &Scope,
    host: &Survey,
    summing: &BTreeSet<u32>,
) -> Result<Rules, Obstacle> {
    if host.has_ipsec {
        return Err(("HostIpsec", "the host has IPsec policies".to_owned()));
    }
    let last = if scope.is_adopt_mode {
        model::steering::preference::TUNNEL
    } else {
        MAIN_RULE
    };
    if let Some(rule) = host.diverting_rules.iter().find(|rule| **rule <= last) {
        return Err((
            "HostRoutingRules",
            format!("ip rule {rule} may apply to pod traffic"),
        ));
    }
    let port = host
        .links
        .iter()
        .find(|link| link.name == scope.port && link.up);
    let port = port.ok_or_else(|| ("FastPathUnavailable", format!("{} is not up", scope.port)))?;
    let routes = Routes::new(&host.routes);
    let planner = Planner {
        scope,
        host,
        port,
        routes,
    };
    let mut rules = Rules::default();
    let uplinks = planner.outbound(&mut rules).into_values();
    let receiving = uplinks.filter(|link| !summing.contains(&link.index));
    rules
        .packets
        .extend(receiving.map(|link| planner.inbound(link)));
    Ok(rules)
}

type Links<'a> = BTreeMap<u32, &'a LinkFact>;

struct Planner<'a> {
    scope: &'a Scope,
    host: &'a Survey,
    port: &'a LinkFact,
    routes: Routes<'a>,
}

impl<'a> Planner<'a> {
    fn uplink(&self, path: RoutePath) -> Option<&'a LinkFact> {
        let link = self.host.links.iter().find(|link| link.index == path.oif)?;
        let is_quotable = link
            .name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        (link.mac.is_some() && link.master.is_none() && link != self.port && is_quotable)
            .then_some(link)
    }

    fn own(&self, family: Family) -> impl Iterator<Item = &Prefix> {
        self.scope
            .own
            .iter()
            .filter(move |own| own.family() == family)
    }

    fn paths(&self, peer: Prefix) -> Vec<RoutePath> {
        // Adopt mode's ip rules ignore routes that cover a whole cluster subnet.
        let range = self.scope.ranges.iter().find(|range| range.contains(&peer));
        let shortest = |range: &Prefix| {
            if self.scope.is_adopt_mode {
                range.bits() + 1
            } else {
                0
            }
        };
        range.map_or_else(Vec::new, |range| self.routes.paths(peer, shortest(range)))
    }

    /// Adds the management port's chain and its maps. Returns the links that lead to other nodes' pods.
    fn outbound(&self, rules: &mut Rules) -> Links<'a> {
        let (mut uplinks, mut maps) = (Links::new(), BTreeMap::<_, Vec<String>>::new());
        for peer in &self.scope.peers {
            let paths = self.paths(*peer);
            uplinks.extend(
                paths
                    .iter()
                    .filter_map(|path| Some((path.oif, self.uplink(*path)?))),
            );
            if let [path] = *paths
                && let Some((hop, link)) = path.gateway.zip(self.uplink(path))
                && Family::of(hop) == peer.family()
                && link.mtu >= self.port.mtu
                && self.routes.within(*peer).next().is_none()
            {
                let elements = maps.entry((mask(*peer), link.index)).or_default();
                elements.push(format!("{} : {hop}", peer.network()));
            } else {
                rules.is_partial |= !paths.is_empty();
            }
        }
        let mut lines = Vec::new();
        for (index, ((mask, link), elements)) in maps.into_iter().enumerate() {
            let (ip, is_alive) = words(Family::of(mask));
            // With a size, the kernel chooses a faster hash table.
            rules.packets.push(format!(
                "map hops-{index} {{ typeof {ip} daddr : {ip} daddr; size {}; elements = {{ {} }}; }}",
                elements.len(),
                elements.join(", ")
            ));
            lines.extend(self.own(Family::of(mask)).map(|own| {
                format!("{ip} saddr {own} {is_alive} fwd {ip} to {ip} daddr & {mask} map @hops-{index} device {}", by_index(link))
            }));
        }
        rules.packets.push(ingress(self.port, &lines));
        uplinks
    }

    fn inbound(&self, link: &LinkFact) -> String {
        let mut lines = Vec::new();
        for own in &self.scope.own {
            let on_link = RoutePath {
                gateway: None,
                oif: self.port.index,
            };
            let parts = Vec::from_iter(self.routes.within(*own));
            if self.routes.paths(*own, 0) != [on_link]
                || parts.iter().any(|part| part.table != LOCAL_TABLE)
            {
                continue;
            }
            let family = own.family();
            let (ip, is_alive) = words(family);
            let local = parts
                .iter()
                .map(|part| format!("{ip} daddr != {} ", part.prefix));
            let forged = self.own(family).map(|own| format!("{ip} saddr != {own} "));
            let exceptions = String::from_iter(BTreeSet::from_iter(local.chain(forged)));
            for range in self
                .scope
                .ranges
                .iter()
                .filter(|range| range.family() == family)
            {
                // The hook also sees the frames of the link's VLAN and macvlan devices.
                lines.extend(self.sizes(link, family).iter().map(|fits| format!(
                    "ether type {ip} {ip} daddr {own} {ip} saddr {range} {exceptions}{is_alive} meta pkttype host {fits}fwd {ip} to {ip} daddr device {}",
                    by_index(self.port.index)
                )));
            }
        }
        ingress(link, &lines)
    }

    /// Alternative matches for the packets that fit the pods. TCP negotiates its size, and all fragments must take one path.
    fn sizes(&self, link: &LinkFact, family: Family) -> Vec<String> {
        if link.mtu <= self.port.mtu {
            return vec![String::new()];
        }
        let (tcp, whole) = match family {
            Family::V4 => (
                "ip protocol tcp ip frag-off & 0x3fff == 0",
                "ip frag-off & 0x3fff == 0",
            ),
            Family::V6 => ("ip6 nexthdr tcp", "exthdr frag missing"),
        };
        vec![
            format!("{tcp} "),
            format!("{whole} meta length <= {} ", self.port.mtu),
        ]
    }
}

/// An expression whose value is always `index`. nft would list a plain index as the link's name, and a saved ruleset would then
/// not load before that link exists.
fn by_index(index: u32) -> String {
    format!("jhash meta protocol mod 1 seed 0x0 offset {index}")
}

/// The name has the link's index, so that the rules change if the link is recreated.
fn ingress(link: &LinkFact, rules: &[String]) -> String {
    let rules = String::from_iter(rules.iter().map(|rule| format!("{rule}; ")));
    format!(
        "chain link-{} {{ type filter hook ingress device \"{}\" priority {PRIORITY}; {rules}}}",
        link.index, link.name
    )
}

/// The protocol, and the match for a packet that survives one more hop.
const fn words(family: Family) -> (&'static str, &'static str) {
    match family {
        Family::V4 => ("ip", "ip ttl != 0 ip ttl != 1"),
        Family::V6 => ("ip6", "ip6 hoplimit > 1"),
    }
}

fn mask(subnet: Prefix) -> IpAddr {
    let bits = subnet.bits().into();
    match subnet.family() {
        Family::V4 => Ipv4Addr::from_bits(!u32::MAX.unbounded_shr(bits)).into(),
        Family::V6 => Ipv6Addr::from_bits(!u128::MAX.unbounded_shr(bits)).into(),
    }
}
