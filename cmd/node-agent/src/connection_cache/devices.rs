//! Chooses the devices that get the cache's programs. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use api::reports::host::abridged;
use connection_cache::Role;
use model::encryption::DEVICE_PREFIX;
use netlink::devices::Device;
use netlink::is_pod_device;

/// The kinds of uplinks, besides the veth pair of a node that is a container. Hardware has an empty kind.
const UPLINKS: [&str; 5] = ["", "bond", "team", "vlan", "macvlan"];
/// A device in a bond or a Linux bridge does not decide where its packets go.
const MASTERS: [&str; 2] = ["openvswitch", "vrf"];

/// The names and roles, by index.
pub(super) type Chosen = BTreeMap<u32, (String, Role)>;

/// `pods` are the pods' devices that may bypass Open vSwitch.
pub(super) fn choose(all: &[Device], pods: &BTreeSet<String>) -> Chosen {
    let is_allowed_master = |index: u32| {
        let master = all.iter().find(|device| device.index == index);
        master.is_some_and(|master| MASTERS.contains(&&*master.kind))
    };
    let role = |device: &Device| {
        if is_pod_device(&device.name) {
            return (pods.contains(&device.name) && !device.has_queue).then_some(Role::Pod);
        }
        let is_uplink = UPLINKS.contains(&&*device.kind) || leads_to_container(device);
        (is_uplink && device.master.is_none_or(is_allowed_master)).then_some(Role::Uplink)
    };
    let chosen = all.iter().filter_map(|one| {
        // The programs run before tc filters, and would bypass them.
        let role = role(one).filter(|_| one.is_ethernet && !one.has_filters);
        let is_own_tunnel = one.kind == "wireguard" && one.name.starts_with(DEVICE_PREFIX);
        let role = role.or((is_own_tunnel && !one.has_filters).then_some(Role::WireGuard));
        let role = role.or(leads_to_container(one).then_some(Role::Excluded))?;
        Some((one.index, (one.name.clone(), role)))
    });
    chosen.collect()
}

/// Says where the cache is in use. It has no numbers, so that a new pod does not change the node's report.
pub(super) fn coverage(all: &[Device], chosen: &Chosen, pods: &BTreeSet<String>) -> String {
    let role = |device: &Device| chosen.get(&device.index).map(|(_, role)| *role);
    let names = |is_wanted: &dyn Fn(&Device) -> bool| {
        let devices = all.iter().filter(|device| is_wanted(device));
        let names = Vec::from_iter(devices.map(|device| device.name.clone()));
        (!names.is_empty()).then(|| abridged(&names))
    };
    let is_bridged = |device: &Device| {
        let master = all
            .iter()
            .find(|master| Some(master.index) == device.master);
        master.is_some_and(|master| master.kind == "bridge")
    };
    let is_uplink = |device: &Device| device.is_ethernet && UPLINKS.contains(&&*device.kind);
    let has_qdisc = |device: &Device| match role(device) {
        Some(Role::Excluded) => pods.contains(&device.name),
        _ => is_uplink(device) && device.has_filters,
    };
    let uplinks = names(&|device| matches!(role(device), Some(Role::Uplink | Role::WireGuard)));
    let mut text = uplinks.map_or("between this node's pods".to_owned(), |names| {
        format!("on the pods and {names}")
    });
    text.extend(names(&has_qdisc).map(|names| format!("; not on {names} (tc qdisc)")));
    let bridged = names(&|device| is_uplink(device) && is_bridged(device));
    text.extend(bridged.map(|names| format!("; not on {names} (Linux bridge)")));
    text
}

fn leads_to_container(device: &Device) -> bool {
    ["veth", "netkit"].contains(&&*device.kind) && device.leads_elsewhere
}

/// Whether a container can send packets that no program sees first.
pub(super) fn has_open_entrance(all: &[Device], attached: &BTreeSet<u32>) -> bool {
    all.iter()
        .any(|device| leads_to_container(device) && !attached.contains(&device.index))
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: &str = "pod0123456789ab";

    fn host() -> Vec<Device> {
        let links = [
            ("ovs-system", "openvswitch", None),
            ("bond0", "bond", None),
            ("eno1", "", Some(2)),
            ("bond0.7", "vlan", Some(5)),
            ("red", "vrf", None),
            ("eno2", "", Some(1)),
            ("docker0", "bridge", None),
            ("eno3", "", Some(7)),
            ("genev_sys_6081", "geneve", Some(1)),
            (POD, "veth", Some(1)),
        ];
        let device = |((name, kind, master), index): ((&str, &str, _), _)| {
            let mut device = Device::default();
            (device.index, device.name, device.kind) = (index, name.into(), kind.into());
            (device.master, device.is_ethernet) = (master, true);
            device.leads_elsewhere = name == POD;
            device
        };
        links.into_iter().zip(1..).map(device).collect()
    }

    fn names(all: &[Device], pods: &[&str]) -> Vec<String> {
        let pods = pods.iter().map(|name| (*name).to_owned()).collect();
        let cached = choose(all, &pods)
            .into_values()
            .filter(|(_, role)| *role != Role::Excluded);
        Vec::from_iter(cached.map(|(name, _)| name))
    }

    #[test]
    fn the_devices_that_route_or_switch_get_the_programs() {
        assert_eq!(names(&host(), &[POD]), ["bond0", "bond0.7", "eno2", POD]);
    }

    #[test]
    fn only_noverlays_own_wireguard_devices_get_the_programs() {
        let mut all = host();
        for (device, name) in all.iter_mut().zip(["noverlay-wg1", "wg0"]) {
            (device.name, device.kind) = (name.into(), "wireguard".into());
            device.is_ethernet = false;
        }
        assert_eq!(names(&all[..2], &[]), ["noverlay-wg1"]);
    }

    #[test]
    fn meters_queues_and_filters_keep_their_packets() {
        assert_eq!(names(&host(), &[]), ["bond0", "bond0.7", "eno2"]);
        let mut all = host();
        (all[1].has_filters, all[5].has_queue, all[9].has_queue) = (true, true, true);
        assert_eq!(names(&all, &[POD]), ["bond0.7", "eno2"]);
        let pods = [POD.to_owned()].into();
        let chosen = choose(&all, &pods);
        assert_eq!(chosen[&10].1, Role::Excluded);
        let expected = format!(
            "on the pods and bond0.7, eno2; not on bond0, {POD} (tc qdisc); not on eno3 (Linux bridge)"
        );
        assert_eq!(coverage(&all, &chosen, &pods), expected);
    }

    #[test]
    fn a_pod_without_the_programs_is_an_open_entrance() {
        assert!(has_open_entrance(&host(), &[2].into()));
        assert!(!has_open_entrance(&host(), &[10].into()));
    }
}
