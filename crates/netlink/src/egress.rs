//! The rules, routes and addresses of an egress node.
//!
//! A rule sends marked replies back to their device. Unmarked packets from a device are dropped, so that nothing leaves
//! untranslated if the nftables table is deleted: IPv4 by the reverse path filter, and IPv6 by a second rule.

mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use model::Prefix;
use model::egress::{DEVICE_PREFIX, Hosted, Slot, TransitLink};
use model::kernel::{LinkFact, PROTOCOL};
use model::numbers::rule::{EGRESS_DEVICE, EGRESS_MARK};
use model::route::RoutePath;
use netlink_packet_core::{DefaultNla, Emitable};
use netlink_packet_route::address::{AddressAttribute, AddressFlags, CacheInfo};
use netlink_packet_route::link::LinkAttribute;
use netlink_packet_route::rule::{RuleAction, RuleAttribute};
use rtnetlink::{Handle, LinkUnspec, RouteMessageBuilder};

pub use self::survey::{Survey, survey};
pub use crate::compat::*;
use crate::dump::{self, DumpError};
use crate::facts::{Address, EGRESS_METRIC, IFA_RT_PRIORITY, Neighbor, Rule, TableRoute};
use crate::message::{AF_INET, AF_INET6, NEW_ADDRESS, NEW_ROUTE, NEW_RULE};
use crate::write::{DEADLINE, is_gone};

/// For each address, the routes that its traffic takes instead of the main table's.
pub type LinkRoutes = BTreeMap<IpAddr, Vec<(Prefix, RoutePath)>>;

/// Why the kernel differs from the plan.
#[derive(Debug, thiserror::Error)]
pub enum EgressError {
    /// ovs-vswitchd has not followed its database yet.
    #[error("waiting for Open vSwitch to create or delete device {0}")]
    Device(String),
    /// The kernel cannot be read.
    #[error(transparent)]
    Dump(#[from] DumpError),
    /// The kernel rejected an addition.
    #[error("cannot configure egress address {0}")]
    Write(IpAddr, #[source] Box<rtnetlink::Error>),
    /// A socket or a deletion failed.
    #[error("a netlink request failed")]
    Io(#[from] io::Error),
}

/// What an egress node must have.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Wanted {
    /// Its addresses and their devices.
    pub hosted: Vec<Hosted>,
    /// The routes of the traffic that leaves.
    pub routes: LinkRoutes,
    /// The addresses that a load balancer announces, and that no link gets.
    pub balanced: BTreeSet<IpAddr>,
}

/// Applies a plan. Returns the addresses that are in a link's subnet, for which the kernel answers ARP and neighbor discovery.
///
/// # Errors
/// The first failure. The other addresses are still applied.
pub async fn sync(plan: Wanted) -> Result<Vec<(IpAddr, LinkFact)>, EgressError> {
    let (wanted, owned) = (&plan.hosted, plan.hosted.clone());
    let kernel =
        tokio::task::spawn_blocking(move || Kernel::prune(&owned, plan.routes, plan.balanced))
            .await
            .map_err(io::Error::other)??;
    let (connection, handle, _) = rtnetlink::new_connection()?;
    let task = tokio::spawn(connection);
    let additions = async {
        let mut result = kernel
            .surplus_device(wanted)
            .map_or(Ok(()), |name| Err(EgressError::Device(name.to_owned())));
        for hosted in wanted {
            result = result.and(kernel.add(&handle, hosted).await);
        }
        result
    };
    let result = tokio::time::timeout(DEADLINE, additions).await;
    task.abort();
    result.map_err(io::Error::from)??;
    Ok(wanted
        .iter()
        .filter_map(|hosted| Some((hosted.address, kernel.segment(hosted.address)?.clone())))
        .collect())
}

fn family(address: IpAddr) -> u8 {
    if address.is_ipv4() { AF_INET } else { AF_INET6 }
}

fn is_rule_of(rule: &Rule, hosted: &Hosted) -> bool {
    rule.table == hosted.slot.mark() && rule.payload.first() == Some(&family(hosted.address))
}

fn is_route(found: &TableRoute, (to, path): (Prefix, RoutePath)) -> bool {
    (found.link, found.to, found.via) == (Some(path.oif), Some(to), path.gateway)
}

fn delete(kind: u16, payload: &[u8]) -> io::Result<()> {
    dump::change(kind, payload).or_else(|error| if is_gone(&error) { Ok(()) } else { Err(error) })
}

#[derive(Default)]
struct Kernel {
    links: Vec<LinkFact>,
    addresses: Vec<Address>,
    rules: Vec<Rule>,
    neighbors: Vec<Neighbor>,
    routes: Vec<TableRoute>,
    /// The wanted routes through other links than the devices.
    outward: LinkRoutes,
    balanced: BTreeSet<IpAddr>,
}

impl Kernel {
    /// Reads the kernel, and deletes surplus addresses, routes and rules. Neighbors disappear with their device.
    fn prune(
        wanted: &[Hosted],
        outward: LinkRoutes,
        balanced: BTreeSet<IpAddr>,
    ) -> Result<Self, EgressError> {
        let mut kernel = Self {
            links: dump::links()?,
            outward,
            balanced,
            ..Self::default()
        };
        for found in dump::addresses()?
            .into_iter()
            .filter(|found| found.is_egress)
        {
            let ip = found
                .address
                .map(|own| own.ip)
                .filter(|ip| wanted.iter().any(|hosted| hosted.address == *ip));
            if ip
                .and_then(|ip| kernel.segment(ip))
                .is_some_and(|link| link.index == found.link)
            {
                kernel.addresses.push(found);
            } else {
                delete(NEW_ADDRESS + 1, &found.payload)?;
            }
        }
        for family in [AF_INET, AF_INET6] {
            kernel.neighbors.extend(dump::neighbors(family)?);
            kernel.rules.extend(dump::rules(family)?);
        }
        kernel.rules.retain(|rule| {
            rule.protocol == PROTOCOL && [EGRESS_DEVICE, EGRESS_MARK].contains(&rule.preference)
        });
        kernel.prune_routes(wanted)?;
        if kernel.surplus_device(wanted).is_none() {
            for rule in kernel
                .rules
                .iter()
                .filter(|rule| !wanted.iter().any(|hosted| is_rule_of(rule, hosted)))
            {
                delete(NEW_RULE + 1, &rule.payload)?;
            }
        }
        Ok(kernel)
    }

    /// A table's rule is added before its routes and deleted after them, so the rules lead to all of them.
    fn prune_routes(&mut self, wanted: &[Hosted]) -> Result<(), EgressError> {
        for rule in self
            .rules
            .iter()
            .filter(|rule| rule.preference == EGRESS_MARK)
        {
            let hosted = wanted.iter().find(|hosted| is_rule_of(rule, hosted));
            let device = hosted.and_then(|hosted| {
                self.links
                    .iter()
                    .find(|link| link.name == hosted.slot.device())
            });
            let family = rule.payload.first().copied().unwrap_or_default();
            for route in dump::table_routes(family, rule.table, PROTOCOL)? {
                let is_outward = hosted.is_some_and(|hosted| {
                    self.outward_routes(hosted).any(|own| is_route(&route, own))
                });
                if is_outward || device.is_some_and(|device| route.link == Some(device.index)) {
                    self.routes.push(route);
                } else {
                    delete(NEW_ROUTE + 1, &route.payload)?;
                }
            }
        }
        Ok(())
    }

    /// Leaves out those that would divert the replies to pods.
    fn outward_routes(&self, hosted: &Hosted) -> impl Iterator<Item = (Prefix, RoutePath)> {
        let subnets = hosted.link.iter().flat_map(|link| &link.subnets);
        let all = self
            .outward
            .get(&hosted.address)
            .into_iter()
            .flatten()
            .copied();
        all.filter(move |(to, _)| !subnets.clone().any(|subnet| subnet.contains(to)))
    }

    fn surplus_device(&self, wanted: &[Hosted]) -> Option<&str> {
        let mut names = self.links.iter().map(|link| link.name.as_str());
        names.find(|name| {
            name.starts_with(DEVICE_PREFIX)
                && wanted.iter().all(|hosted| hosted.slot.device() != *name)
        })
    }

    fn segment(&self, address: IpAddr) -> Option<&LinkFact> {
        model::egress::segment(&self.links, address).filter(|_| !self.balanced.contains(&address))
    }

    async fn add(&self, handle: &Handle, hosted: &Hosted) -> Result<(), EgressError> {
        let Some(link) = &hosted.link else {
            return Ok(());
        };
        let failed = |error| EgressError::Write(hosted.address, Box::new(error));
        self.add_rules(handle, hosted).await.map_err(failed)?;
        for route in self.outward_routes(hosted) {
            self.add_route(handle, hosted.slot, route)
                .await
                .map_err(failed)?;
        }
        let name = hosted.slot.device();
        let device = self
            .links
            .iter()
            .find(|link| link.name == name)
            .ok_or(EgressError::Device(name))?;
        self.add_routes(handle, device.index, hosted.slot, link)
            .await
            .map_err(failed)?;
        self.add_address(handle, hosted.address)
            .await
            .map_err(failed)
    }

    async fn add_rules(&self, handle: &Handle, hosted: &Hosted) -> Result<(), rtnetlink::Error> {
        let mark = hosted.slot.mark();
        let device = RuleAttribute::Iifname(hosted.slot.device());
        let mut rules = Vec::new();
        if hosted.address.is_ipv6() {
            let unmarked = vec![device, RuleAttribute::FwMask(Slot::FIRST_MARK)];
            rules.push((EGRESS_DEVICE, RuleAction::Blackhole, unmarked));
        } else if self.outward_routes(hosted).next().is_some() {
            // The reverse path check of a reply looks up its source as if it came from the device, and without the mark.
            rules.push((EGRESS_DEVICE, RuleAction::ToTable, vec![device]));
        }
        rules.push((
            EGRESS_MARK,
            RuleAction::ToTable,
            vec![RuleAttribute::FwMark(mark)],
        ));
        for (preference, action, selectors) in rules {
            if self
                .rules
                .iter()
                .any(|rule| rule.preference == preference && is_rule_of(rule, hosted))
            {
                continue;
            }
            // The table identifies both rules.
            let mut add = handle
                .rule()
                .add()
                .table_id(mark)
                .priority(preference)
                .action(action);
            let message = add.message_mut();
            message.header.family = family(hosted.address).into();
            message.attributes.extend(selectors);
            message
                .attributes
                .push(RuleAttribute::Protocol(PROTOCOL.into()));
            add.execute().await?;
        }
        Ok(())
    }

    async fn add_routes(
        &self,
        handle: &Handle,
        device: u32,
        slot: Slot,
        link: &TransitLink,
    ) -> Result<(), rtnetlink::Error> {
        let (router, mac) = link.router;
        // A device that is new, or has been down, has no neighbors.
        if !self
            .neighbors
            .iter()
            .any(|found| (found.link, found.ip, found.mac) == (device, router, mac))
        {
            let up = LinkUnspec::new_with_index(device)
                .up()
                .append_extra_attribute(source_validation_by_mark());
            handle.link().set(up.build()).execute().await?;
            handle
                .neighbours()
                .add(device, router)
                .link_layer_address(&mac.0)
                .flags(crate::facts::gateway_flags(router))
                .replace()
                .execute()
                .await?;
        }
        let path = RoutePath {
            gateway: Some(router),
            oif: device,
        };
        for subnet in &link.subnets {
            self.add_route(handle, slot, (*subnet, path)).await?;
        }
        Ok(())
    }

    async fn add_route(
        &self,
        handle: &Handle,
        slot: Slot,
        (to, path): (Prefix, RoutePath),
    ) -> Result<(), rtnetlink::Error> {
        if self
            .routes
            .iter()
            .any(|found| found.table == slot.mark() && is_route(found, (to, path)))
        {
            return Ok(());
        }
        let route = RouteMessageBuilder::<IpAddr>::new()
            .table_id(slot.mark())
            .protocol(PROTOCOL.into())
            .output_interface(path.oif);
        let route = route
            .destination_prefix(to.network(), to.bits())
            .and_then(|route| match path.gateway {
                Some(gateway) => route.onlink().gateway(gateway),
                None => Ok(route),
            });
        let route = route.map_err(|_| rtnetlink::Error::RequestFailed)?;
        handle.route().add(route.build()).replace().execute().await
    }

    async fn add_address(&self, handle: &Handle, address: IpAddr) -> Result<(), rtnetlink::Error> {
        let exists = self
            .addresses
            .iter()
            .filter_map(|found| found.address)
            .any(|own| own.ip == address);
        let Some(link) = self.segment(address).filter(|_| !exists) else {
            return Ok(());
        };
        let mut add = handle
            .address()
            .add(link.index, address, model::Family::of(address).host_len())
            .replace();
        // Without a preferred lifetime, the host does not choose it as a source.
        let mut lifetimes = CacheInfo::default();
        lifetimes.ifa_valid = u32::MAX;
        let attributes = &mut add.message_mut().attributes;
        attributes.retain(|attribute| !matches!(attribute, AddressAttribute::Broadcast(_)));
        attributes.extend([
            AddressAttribute::CacheInfo(lifetimes),
            AddressAttribute::Flags(AddressFlags::Nodad | AddressFlags::Noprefixroute),
            AddressAttribute::Other(DefaultNla::new(
                IFA_RT_PRIORITY,
                EGRESS_METRIC.to_ne_bytes().into(),
            )),
        ]);
        add.execute().await
    }
}

/// Sets `rp_filter` and `src_valid_mark`, because a container cannot write the sysctls. Without an address on the device, even
/// the loose filter accepts only sources whose route uses the device.
fn source_validation_by_mark() -> LinkAttribute {
    const IFLA_AF_SPEC: u16 = 26;
    const IFLA_INET_CONF: u16 = 1;
    const IPV4_DEVCONF_RP_FILTER: u16 = 8;
    const IPV4_DEVCONF_SRC_VMARK: u16 = 24;
    let nested = |kind: u16, inner: &[DefaultNla]| {
        let mut bytes = vec![0; inner.buffer_len()];
        inner.emit(&mut bytes);
        DefaultNla::new(kind | netlink_packet_core::NLA_F_NESTED, bytes)
    };
    let keys = [IPV4_DEVCONF_RP_FILTER, IPV4_DEVCONF_SRC_VMARK];
    let settings = nested(
        IFLA_INET_CONF,
        &keys.map(|key| DefaultNla::new(key, 1_u32.to_ne_bytes().into())),
    );
    LinkAttribute::Other(nested(IFLA_AF_SPEC, &[nested(AF_INET.into(), &[settings])]))
}
