//! Finds the links whose received packets nftables may forward.
//!
//! Some NICs report a sum of the whole packet. nftables' `fwd` leaves it stale when it changes the hop limit, and the kernel then
//! logs `hw csum failure`. No interface tells which NICs do so, so only drivers that are known not to are accepted.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

const DRIVERS: [&str; 14] = [
    "bnxt_en",
    "e1000",
    "e1000e",
    "ena",
    "i40e",
    "iavf",
    "igb",
    "igc",
    "ixgbe",
    "ixgbevf",
    "r8169",
    "tg3",
    "virtio_net",
    "vmxnet3",
];

/// The indexes of the links that may report such a sum.
pub(super) fn with_packet_sums() -> anyhow::Result<BTreeSet<u32>> {
    let all = netlink::devices::list()?.into_iter();
    let others = all
        .filter(|link| link.kind != "veth" && !is_known(Path::new("/sys/class/net"), &link.name));
    Ok(others.map(|link| link.index).collect())
}

/// A bond or VLAN device passes on what its lower devices receive.
fn is_known(root: &Path, name: &str) -> bool {
    let directory = root.join(name);
    if let Ok(driver) = fs::read_link(directory.join("device/driver")) {
        return DRIVERS.iter().any(|known| driver.ends_with(known));
    }
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let lower =
        Vec::from_iter(names.filter_map(|name| Some(name.strip_prefix("lower_")?.to_owned())));
    !lower.is_empty() && lower.iter().all(|name| is_known(root, name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_known_only_if_all_of_its_nics_are() {
        let root = tempfile::tempdir().unwrap();
        for (name, driver) in [("eno1", "ixgbe"), ("eno2", "mlx5_core")] {
            let device = root.path().join(name).join("device");
            fs::create_dir_all(&device).unwrap();
            std::os::unix::fs::symlink(format!("../drivers/{driver}"), device.join("driver"))
                .unwrap();
        }
        for path in [
            "vlan7/lower_eno1",
            "bond0/lower_eno1",
            "bond0/lower_eno2",
            "vxlan0",
        ] {
            fs::create_dir_all(root.path().join(path)).unwrap();
        }
        let known =
            ["eno1", "vlan7", "eno2", "bond0", "vxlan0"].map(|name| is_known(root.path(), name));
        assert_eq!(known, [true, true, false, false, false]);
    }
}
