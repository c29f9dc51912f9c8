//! Writes the routes and ip rules that lead into the WireGuard devices. The calls block.
//!
//! Invariant: additions come before deletions, and a table has its routes for as long as a rule leads to it.

use std::collections::BTreeMap;
use std::io;

use model::encryption::{Action, Routing, Rule, SMALL_MTU, SMALL_TABLE, Selector, TABLES, Target};
use model::kernel::{LAST_METRIC, PROTOCOL};
use model::numbers::rule::{
    ENCRYPT_HOST, ENCRYPT_ISOLATED, ENCRYPT_LOOSE, ENCRYPT_VRF, ENCRYPTED_DROP, ENCRYPTED_INPUT,
};
use model::route::TableId;
use model::{Family, Prefix};
use netlink_packet_core::{NLM_F_CREATE, NLM_F_REPLACE};
use netlink_packet_route::route::{
    RouteAttribute, RouteMessage, RouteMetric, RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::rule::{RuleAction, RuleAttribute, RuleMessage, RulePortRange};
use netlink_packet_route::{AddressFamily, IpProtocol};
use netlink_sys::Socket;
use netlink_sys::protocols::NETLINK_ROUTE;

use super::{bytes, change};
use crate::conntrack::attribute;
use crate::dump;
use crate::facts::TableRoute;
use crate::message::{AF_INET, AF_INET6, NEW_ROUTE, NEW_RULE};
use crate::write::is_gone;

/// In the order of addition: a rule needs its exceptions, and those need their target.
const PREFERENCES: [u32; 6] = [
    ENCRYPT_VRF,
    ENCRYPT_ISOLATED,
    ENCRYPT_LOOSE,
    ENCRYPT_HOST,
    ENCRYPTED_INPUT,
    ENCRYPTED_DROP,
];
const METRIC: u32 = 1;

/// Makes the kernel's entries equal to `wanted`. If a device is missing, its destinations are unreachable.
///
/// # Errors
/// If the kernel refuses a request.
pub fn sync(wanted: &Routing) -> io::Result<()> {
    let socket = dump::connect(NETLINK_ROUTE)?;
    let (mut routes, mut rules) = (BTreeMap::new(), Vec::new());
    for family in [AF_INET, AF_INET6] {
        for &table in TABLES {
            let found = dump::table_routes(family, table, PROTOCOL).map_err(io::Error::other)?;
            routes.extend(
                found
                    .into_iter()
                    .map(|route| ((route.table, route.to, route.metric), route)),
            );
        }
        rules.extend(dump::rules(family).map_err(io::Error::other)?);
    }
    rules.retain(|rule| rule.protocol == PROTOCOL && PREFERENCES.contains(&rule.preference));
    add_routes(&socket, wanted, &mut routes)?;
    for preference in PREFERENCES {
        for message in wanted
            .rules
            .iter()
            .filter(|rule| rule.1 == preference)
            .map(rule)
        {
            let own = bytes(&message);
            let own = identity(&own);
            match rules
                .iter()
                .position(|found| identity(&found.payload) == own)
            {
                Some(index) => drop(rules.remove(index)),
                None => change(&socket, NEW_RULE, NLM_F_CREATE, &message)?,
            }
        }
    }
    rules.sort_by_key(|rule| {
        PREFERENCES
            .iter()
            .rev()
            .position(|own| *own == rule.preference)
    });
    let rules = rules.iter().map(|rule| (NEW_RULE + 1, &rule.payload));
    for (kind, payload) in rules.chain(routes.values().map(|route| (NEW_ROUTE + 1, &route.payload)))
    {
        dump::change(kind, payload)
            .or_else(|error| if is_gone(&error) { Ok(()) } else { Err(error) })?;
    }
    Ok(())
}

/// Leaves only the surplus ones in `routes`.
fn add_routes(
    socket: &Socket,
    wanted: &Routing,
    routes: &mut BTreeMap<(TableId, Option<Prefix>, u32), TableRoute>,
) -> io::Result<()> {
    let unreachable = wanted.unreachable.iter().map(|key| (*key, None));
    let mut devices = BTreeMap::new();
    for ((table, to), target) in unreachable.chain(
        wanted
            .routes
            .iter()
            .map(|(key, target)| (*key, Some(*target))),
    ) {
        let link = match target {
            Some(Target::Device(generation, _)) => {
                let index = || nix::net::if_::if_nametoindex(generation.device().as_str()).ok();
                let Some(index) = *devices.entry(generation).or_insert_with(index) else {
                    continue;
                };
                Some(index)
            }
            _ => None,
        };
        let found = routes.remove(&(table, Some(to), target.map_or(LAST_METRIC, |_| METRIC)));
        if !found.is_some_and(|found| leads_to(&found, target, link)) {
            change(
                socket,
                NEW_ROUTE,
                NLM_F_CREATE | NLM_F_REPLACE,
                &route((table, to), target, link),
            )?;
        }
    }
    Ok(())
}

fn leads_to(found: &TableRoute, target: Option<Target>, link: Option<u32>) -> bool {
    match target {
        Some(Target::Device(_, source)) => (found.link, found.source) == (link, source),
        Some(_) => found.kind.is_none(),
        None => true,
    }
}

fn family(family: Family) -> AddressFamily {
    match family {
        Family::V4 => AddressFamily::Inet,
        Family::V6 => AddressFamily::Inet6,
    }
}

fn route(
    (table, to): (TableId, Prefix),
    target: Option<Target>,
    link: Option<u32>,
) -> RouteMessage {
    let mut message = RouteMessage::default();
    let header = &mut message.header;
    (header.address_family, header.destination_prefix_length) = (family(to.family()), to.bits());
    header.protocol = RouteProtocol::from(PROTOCOL);
    (header.kind, header.scope) = match target {
        Some(Target::Device(..)) => (RouteType::Unicast, RouteScope::Link),
        Some(_) => (RouteType::Throw, RouteScope::Universe),
        None => (RouteType::Unreachable, RouteScope::Universe),
    };
    message.attributes = vec![
        RouteAttribute::Table(table),
        RouteAttribute::Destination(to.network().into()),
        RouteAttribute::Priority(target.map_or(LAST_METRIC, |_| METRIC)),
    ];
    message.attributes.extend(link.map(RouteAttribute::Oif));
    if table == SMALL_TABLE && link.is_some() {
        message
            .attributes
            .push(RouteAttribute::Metrics(vec![RouteMetric::Mtu(SMALL_MTU)]));
    }
    if let Some(Target::Device(_, Some(source))) = target {
        message
            .attributes
            .push(RouteAttribute::PrefSource(source.into()));
    }
    message
}

fn rule((own_family, preference, selectors, action): &Rule) -> RuleMessage {
    let mut message = RuleMessage::default();
    let (header, all) = (&mut message.header, &mut message.attributes);
    header.family = family(*own_family);
    all.extend([
        RuleAttribute::Priority(*preference),
        RuleAttribute::Protocol(PROTOCOL.into()),
    ]);
    let (kind, argument) = match *action {
        Action::Lookup(table) => (RuleAction::ToTable, Some(RuleAttribute::Table(table))),
        Action::Goto(target) => (RuleAction::Goto, Some(RuleAttribute::Goto(target))),
        _ => (RuleAction::Blackhole, None),
    };
    header.action = kind;
    all.extend(argument);
    for selector in selectors {
        match selector {
            Selector::From(prefix) => {
                header.src_len = prefix.bits();
                all.push(RuleAttribute::Source(prefix.network()));
            }
            Selector::To(prefix) => {
                header.dst_len = prefix.bits();
                all.push(RuleAttribute::Destination(prefix.network()));
            }
            Selector::Input(device) => all.push(RuleAttribute::Iifname(device.clone())),
            Selector::Mark(mark) => all.push(RuleAttribute::FwMark(*mark)),
            &Selector::UdpPort(port) => all.extend([
                RuleAttribute::IpProtocol(IpProtocol::Udp),
                RuleAttribute::DestinationPortRange(RulePortRange {
                    start: port,
                    end: port,
                }),
            ]),
            _ => {}
        }
    }
    message
}

type Identity<'a> = ([u8; 4], [Option<&'a [u8]>; 9]);

/// The parts of a rule's message that [`rule`] writes. The kernel adds others, and a table to every rule.
fn identity(payload: &[u8]) -> Option<Identity<'_>> {
    /// `FRA_DST`, `SRC`, `IIFNAME`, `GOTO`, `PRIORITY`, `FWMARK`, `TABLE`, `IP_PROTO` and `DPORT_RANGE`.
    const KINDS: [u16; 9] = [1, 2, 3, 4, 6, 10, 15, 22, 24];
    let (&[family, to, from, _, _, _, _, action, ..], all) = payload.split_first_chunk::<12>()?;
    let value = |kind| attribute(all, kind).filter(|value| value.iter().any(|byte| *byte != 0));
    Some(([family, to, from, action], KINDS.map(value)))
}
