//! Counts the free pod addresses of the node's subnets.
//! In: the networks, and the addresses in use. Out: a gauge for each network, and the fault `PodAddressesExhausted`.
//! Invariant: both depend only on the Northbound database, so they survive a restart and clear when an address is freed.

use std::collections::BTreeSet;
use std::net::IpAddr;

use pod_network::{Networks, NodeNetwork};
use prometheus::IntGaugeVec;
use telemetry::{Fault, Faults};

use crate::allocator;

/// `used` returns `None` for a network whose switch does not exist yet.
pub(crate) fn report(
    networks: &Networks,
    used: impl Fn(&NodeNetwork) -> Option<BTreeSet<IpAddr>>,
    gauges: &IntGaugeVec,
    faults: &Faults,
) {
    let (mut counts, mut exhausted) = (Vec::new(), Vec::new());
    let built = networks.built.iter();
    for (name, network) in built.filter(|(_, network)| network.network.layer2.is_none()) {
        let Some(used) = used(network) else { continue };
        // A pod needs an address of each family.
        let subnets = network.subnets.iter();
        let free = subnets.map(|subnet| (allocator::available(*subnet, &used), subnet));
        let Some((free, subnet)) = free.min() else {
            continue;
        };
        counts.push((name, i64::try_from(free).unwrap_or(i64::MAX)));
        // A tenant chooses the size of its subnets, and sees the error in the events of its pods.
        if free == 0 && !model::user_network::tenant::is_namespaced(name) {
            exhausted.push(format!("subnet {subnet} of network {name}"));
        }
    }
    gauges.reset();
    for (name, free) in counts {
        gauges.with_label_values(&[name.as_str()]).set(free);
    }
    let message = (!exhausted.is_empty()).then(|| {
        let subnets = model::text::abridged(&exhausted.join(", "), 500);
        format!("no pod address is free in {subnets}")
    });
    faults.set(Fault::PodAddressesExhausted, message);
}

#[cfg(test)]
mod tests {
    use prometheus::Opts;

    use super::*;
    use crate::testing::networks;

    #[test]
    fn a_full_subnet_is_reported_until_an_address_is_freed() {
        let gauges = IntGaugeVec::new(Opts::new("a", "a"), &["network"]).unwrap();
        let faults = Faults::default();
        for (network, octet, last) in [("cluster_udn_red", 150, 6), ("default", 128, 254)] {
            let state = |first: u8| {
                let used = || (first..=last).map(|host| IpAddr::from([10, octet, 0, host]));
                report(&networks(), |_| Some(used().collect()), &gauges, &faults);
                let message = faults.current().remove(&Fault::PodAddressesExhausted);
                (gauges.with_label_values(&[network]).get(), message)
            };
            let subnet = networks().built[&network.into()].subnets[0];
            let message = format!("no pod address is free in subnet {subnet} of network {network}");
            assert_eq!(state(3), (0, Some(message)));
            assert_eq!(state(4), (1, None));
        }
    }
}
