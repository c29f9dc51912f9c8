//! Keeps the host's side of EVPN networks: their devices, their local stations and their nftables tables.
//!
//! Invariant: the tables are written before the first device and deleted after the last. A network's failure affects no other.

mod databases;
mod diagnosis;
mod floods;
mod health;
mod pings;
mod rules;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agent_core::nft::Keeper;
use agent_core::resync::Resync;
use anyhow::Result;
use daemon::Daemon;
use host::nft::elements::{self, Elements};
use kube_edge::Cache;
use model::NetworkName;
use netlink::Watcher;
use netlink::evpn::{Kernel, Vni};
use plan_node::evpn::{Site, Tenant};
use telemetry::WarnOnce;
use tokio::sync::watch;
use tokio::time::sleep;

use self::databases::Databases;
use crate::PlannedReceiver;
use crate::planned::{NodeEntry, RETRY};
use crate::sources::Sources;

/// Merges the events of a burst.
const PAUSE: Duration = Duration::from_millis(20);
const EVENT_BUFFER: usize = 1 << 20;

type Sites = watch::Receiver<Option<Arc<Site>>>;
/// Why a network's devices are not as planned.
type Failures = BTreeMap<NetworkName, String>;

pub(crate) fn start(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: &PlannedReceiver,
    nodes: Cache<NodeEntry>,
) -> Result<()> {
    if sources.is_beside() {
        return Ok(());
    }
    let ((sender, sites), (report, failures)) =
        (watch::channel(None), watch::channel(Failures::new()));
    daemon.spawn_source(
        "EVPN networks",
        crate::pod_network::publish(planned.clone(), sender, |plan| plan.evpn.clone()),
    );
    let monitor = health::Monitor::new(daemon, sources, nodes)?;
    daemon.spawn_source("EVPN health", monitor.run(sites.clone(), failures));
    daemon.spawn_source(
        "EVPN flood lists",
        floods::run(sources.frr(), sites.clone()),
    );
    let writer = Writer {
        databases: Databases::new(sources)?,
        keeper: None,
        tables: None,
        links: None,
    };
    daemon.spawn_source("EVPN devices", writer.run(sites, report));
    Ok(())
}

/// Its subscriptions exist only while the node has an EVPN network.
struct Writer {
    databases: Databases,
    keeper: Option<Keeper>,
    /// The input that the nftables tables are known to match.
    tables: Option<Arc<Site>>,
    links: Option<Watcher>,
}

fn vnis(tenant: &Tenant) -> impl Iterator<Item = Vni<'_>> {
    let both = [(false, &tenant.evpn.ip_vrf), (true, &tenant.evpn.mac_vrf)].into_iter();
    both.filter_map(|(is_mac_vrf, vrf)| {
        Some(Vni::new(
            tenant.id,
            is_mac_vrf,
            vrf.as_ref()?.vni,
            tenant.address,
            &tenant.vrf,
            tenant.mtu,
        ))
    })
}

async fn link_event(slot: &mut Option<Watcher>) -> Option<()> {
    loop {
        match slot.as_mut()?.changed().await {
            Ok(change) if change.links || change.addresses || change.lost => return Some(()),
            Ok(_) => {}
            Err(_) => return slot.take().map(drop),
        }
    }
}

impl Writer {
    async fn run(mut self, mut sites: Sites, report: watch::Sender<Failures>) {
        let (mut resync, mut warned) = (Resync::default(), WarnOnce::default());
        while let Ok(Some(site)) = sites
            .wait_for(Option::is_some)
            .await
            .map(|site| site.clone())
        {
            let result = self.pass(&site).await;
            let is_done = result.as_ref().is_ok_and(Failures::is_empty);
            report.send_replace(result.unwrap_or_else(|error| {
                warned.warn((), format!("cannot configure EVPN: {error:#}"));
                site.tenants
                    .keys()
                    .map(|name| (name.clone(), format!("{error:#}")))
                    .collect()
            }));
            sleep(PAUSE).await;
            let disturbed = async {
                self.keeper.as_mut()?.disturbed().await;
                Some(())
            };
            tokio::select! {
                _ = sites.changed() => {}
                Some(()) = disturbed => self.tables = None,
                Some(()) = link_event(&mut self.links) => {}
                Some(()) = self.databases.changed() => {}
                () = sleep(RETRY), if !is_done => {}
                () = resync.due(), if !site.is_empty() => {}
            }
        }
    }

    async fn pass(&mut self, site: &Arc<Site>) -> Result<Failures> {
        if self.links.is_none() && !site.is_empty() {
            self.links = Some(Watcher::open_with(EVENT_BUFFER)?);
        }
        let mut kernel = Kernel::open().await?;
        if site.is_empty() && self.keeper.is_none() && !kernel.has_devices() {
            return Ok(Failures::new());
        }
        let mut site = Arc::clone(site);
        if !site.waiting.is_empty() {
            Arc::make_mut(&mut site).identify_waiting(|vni| kernel.id_of(vni));
        }
        let site = &site;
        let wanted = Vec::from_iter(site.tenants.values().flat_map(vnis));
        kernel
            .prune(|id, link| {
                site.unknown.contains_key(&id) || wanted.iter().any(|vni| vni.owns(link))
            })
            .await?;
        self.write_tables(site).await?;
        kernel.set_addresses(&site.managed).await?;
        let ports = self.databases.write_ports(site).await;
        let mut failures = Failures::new();
        for (name, tenant) in &site.tenants {
            if let Err(error) = self.write_tenant(&mut kernel, name, tenant).await {
                failures.insert(name.clone(), format!("{error:#}"));
            }
        }
        ports?;
        if site.is_empty() {
            (self.keeper, self.links) = (None, None);
        }
        Ok(failures)
    }

    async fn write_tables(&mut self, site: &Arc<Site>) -> Result<()> {
        if self.tables.as_ref() != Some(site) {
            let keeper = self.keeper.get_or_insert_with(|| Keeper::of(rules::TABLE));
            for (family, table) in rules::tables(site) {
                match table {
                    Some(table) => drop(
                        keeper
                            .write(table.sync_in(family, &Elements::new(), false))
                            .await?,
                    ),
                    None => drop(keeper.write(elements::delete(family, rules::TABLE)).await?),
                }
            }
            self.tables = Some(Arc::clone(site));
        }
        Ok(())
    }

    async fn write_tenant(
        &self,
        kernel: &mut Kernel,
        name: &NetworkName,
        tenant: &Tenant,
    ) -> Result<()> {
        for vni in Vec::from_iter(vnis(tenant)) {
            kernel.ensure(&vni).await?;
        }
        if let Some(segment) = &tenant.segment {
            let mut stations = self.databases.pods(name)?;
            stations.extend(
                segment
                    .join
                    .iter()
                    .map(|ip| (model::Mac::of_ip(*ip), Vec::new())),
            );
            kernel.set_stations(tenant.id, &stations).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use model::Problem;
    use model::evpn::{ANNOTATION, Addresses};
    use model::transport::NetworkTransport;
    use plan_node::declared::Trouble;
    use plan_node::{Declared, Request, plan_node};

    use super::*;

    /// The plan of a new node-agent that cannot use the only definition of an EVPN network.
    fn site(trouble: fn(Problem) -> Trouble) -> Site {
        let (name, view) = (NetworkName::from("cluster_udn_red"), testkit::mk_view(1));
        let snapshot = testkit::mk_snapshot(&view.node, std::slice::from_ref(&view.share));
        let mut declared = Declared::default();
        let problem = Problem::new("red", "AttachmentMalformed", "no spec.config");
        declared.troubles.insert(name.clone(), trouble(problem));
        let stored = "vtep=fabric mac-vrf=171 managed cidr=192.0.2.0/24".to_owned();
        let transport = NetworkTransport::from_annotations(&[(ANNOTATION.into(), stored)].into());
        let transports = [(name, transport.unwrap())].into();
        let vteps = Addresses::from([("fabric".to_owned(), [192, 0, 2, 1].into())]);
        let mut request = Request::new(&snapshot);
        (request.declared, request.vteps) = (Some(&declared), Some(&vteps));
        request.transports = &transports;
        plan_node(request).evpn.unwrap()
    }

    #[test]
    fn an_unreadable_network_keeps_its_devices_address_and_tables_after_a_restart() {
        let mut site = site(Trouble::Waits);
        site.identify_waiting(|vni| (vni == 171).then_some(7));
        assert!(site.unknown.keys().eq(&[7]));
        assert_eq!(site.managed, [[192, 0, 2, 1].into()].into());
        assert!(
            rules::tables(&site)
                .into_iter()
                .all(|(_, table)| table.is_some())
        );
    }

    #[test]
    fn a_rejected_network_keeps_nothing() {
        let site = site(Trouble::Refused);
        assert!(site.is_empty() && site.managed.is_empty());
    }
}
