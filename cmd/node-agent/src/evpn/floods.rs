//! Removes the VTEPs without a BGP route from the flood lists of MAC-VRFs.
//!
//! zebra never deletes the entry of a VTEP that left while FRR was restarting.
//! Invariant: an entry stays unless bgpd has answered without its VTEP for the whole time of a graceful restart.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use frr_edge::Frr;
use netlink::evpn::Kernel;
use plan_node::evpn::Site;
use telemetry::WarnOnce;
use tokio::time::sleep;

use super::Sites;

const PERIOD: Duration = Duration::from_secs(30);
/// These span the 120 s for which zebra keeps its predecessor's routes.
const CHECKS: u32 = 5;

type Vteps = BTreeSet<Ipv4Addr>;

/// In how many consecutive checks each entry of one flood list had no route.
#[derive(Default)]
struct Unrouted(BTreeMap<Ipv4Addr, u32>);

impl Unrouted {
    /// Returns the entries to remove. A removal interrupts traffic, so one that does not help is not repeated.
    fn check(&mut self, own: Ipv4Addr, installed: &Vteps, routed: &Vteps) -> Vteps {
        // Without the node's own route, bgpd does not run the VNI, and its answer proves nothing.
        let unrouted = installed
            .difference(routed)
            .filter(|_| routed.contains(&own));
        let count = |vtep| self.0.get(vtep).map_or(1, |count| count.saturating_add(1));
        self.0 = unrouted.map(|vtep| (*vtep, count(vtep))).collect();
        let due = self.0.iter().filter(|(_, count)| **count == CHECKS);
        due.map(|(vtep, _)| *vtep).collect()
    }
}

pub(super) async fn run(frr: Frr, mut sites: Sites) {
    let (mut lists, mut warned) = (BTreeMap::new(), WarnOnce::default());
    let is_bridged = |site: &Site| site.tenants.values().any(|own| own.evpn.mac_vrf.is_some());
    while let Ok(Some(site)) = sites
        .wait_for(|site| site.as_deref().is_some_and(is_bridged))
        .await
        .map(|site| site.clone())
    {
        lists = check(&frr, &site, lists).await.unwrap_or_else(|error| {
            warned.warn((), format!("cannot check the EVPN flood lists: {error}"));
            BTreeMap::new()
        });
        sleep(PERIOD).await;
    }
}

/// Takes and returns the state of each list, by VNI.
async fn check(
    frr: &Frr,
    site: &Site,
    mut before: BTreeMap<u32, Unrouted>,
) -> std::io::Result<BTreeMap<u32, Unrouted>> {
    let (lists, mut after) = (Kernel::open().await?.flood_lists().await?, BTreeMap::new());
    for (network, tenant) in &site.tenants {
        let Some((vrf, installed)) = tenant.evpn.mac_vrf.as_ref().zip(lists.get(&tenant.id)) else {
            continue;
        };
        // Other reports cover a bgpd that does not answer.
        let routed = frr.evpn_flood_list(vrf.vni).await.unwrap_or_default();
        let mut unrouted = before.remove(&vrf.vni).unwrap_or_default();
        let vteps = unrouted.check(tenant.address, installed, &routed);
        if !vteps.is_empty() {
            tracing::warn!(%network, ?vteps, "removing VTEPs without a route from the flood list");
            let kernel = Kernel::open().await?;
            kernel.stop_flooding(tenant.id, &vteps).await?;
        }
        after.insert(vrf.vni, unrouted);
    }
    Ok(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checks, counted from 1, that remove an entry. The node is VTEP 1, and floods to 2 and 3.
    fn removals(answers: &[&[u8]]) -> Vec<(usize, Vteps)> {
        let mut unrouted = Unrouted::default();
        let check = |routed: &&[u8]| unrouted.check(address(1), &vteps(&[2, 3]), &vteps(routed));
        let all = (1..).zip(answers.iter().map(check));
        all.filter(|(_, removed)| !removed.is_empty()).collect()
    }

    fn address(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(192, 0, 2, host)
    }

    fn vteps(hosts: &[u8]) -> Vteps {
        hosts.iter().copied().map(address).collect()
    }

    #[test]
    fn a_departed_vtep_is_removed_once_after_the_restart_time() {
        assert_eq!(removals(&[&[1_u8, 2][..]; 20]), [(5, vteps(&[3]))]);
    }

    #[test]
    fn a_returning_route_or_a_silent_bgpd_restarts_the_wait() {
        for interruption in [&[1, 2, 3][..], &[], &[2]] {
            let mut answers = [&[1_u8, 2][..]; 10];
            answers[4] = interruption;
            assert_eq!(removals(&answers), [(10, vteps(&[3]))]);
        }
    }
}
