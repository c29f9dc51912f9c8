//! Periodic repairs while Open vSwitch runs.
//! Invariant: a failure is only logged, and does not delay the other repairs.

use std::collections::BTreeSet;

use anyhow::Result;
use model::names::is_management_device;
use nix::net::if_::{if_nameindex, if_nametoindex};

use crate::options::{Directories, Options};
use crate::sysctls::{self, multipath};
use crate::system::{self, command, log, output};
use crate::uplink::steps::{Datapath, Kind, Record};
use crate::{bridge, resolver};

/// DNS servers rarely change, so only one of this many rounds compares them.
const ROUNDS_PER_DNS_CHECK: u64 = 30;

#[derive(Debug, Default)]
pub(super) struct Maintenance {
    round: u64,
    known_ports: BTreeSet<u32>,
    /// The index of the node's interface when the management ports were last checked.
    node_index: Option<u32>,
    is_multipath: Option<bool>,
}

impl Maintenance {
    fn keep_multipath(&mut self, options: &Options) -> Result<()> {
        if self.is_multipath.is_none() {
            self.is_multipath = Some(multipath::is_needed(options.node_address()?)?);
        }
        if self.is_multipath == Some(true) {
            multipath::apply(&options.host.sysctl_dir)?;
        }
        Ok(())
    }

    pub(super) fn run(&mut self, options: &Options, record: &Record) {
        let host = &options.host;
        let mut results = vec![disable_offloads(record, &mut self.known_ports)];
        if record.kind == Kind::Moved {
            results.push(bridge::repair(host, record).map(drop));
            if self.round.is_multiple_of(ROUNDS_PER_DNS_CHECK) {
                results.push(resolver::copy_to_bridge(host, record));
            }
        }
        if record.kind == Kind::NoUplink {
            results.push(self.keep_multipath(options));
        }
        if self.is_multipath != Some(true) {
            results.push(sysctls::loosen_reverse_path_filter(&host.sysctl_dir));
        }
        results.push(sysctls::keep(&host.sysctl_dir, options.has_ipv6()));
        results.push(keep_node_interface_first(
            options,
            record,
            &mut self.node_index,
        ));
        self.round += 1;
        for error in results.into_iter().filter_map(Result::err) {
            log(&format!("warning: {error:#}"));
        }
    }
}

/// A kubelet without `--node-ip` may take the address of the interface with the lowest index, which must therefore not be a
/// management port. A bridge, bond or VLAN gets a new index whenever it is recreated.
/// Each index is handled once: a NIC that was moved into a container can have a higher one than new devices get.
fn keep_node_interface_first(
    options: &Options,
    record: &Record,
    known: &mut Option<u32>,
) -> Result<()> {
    let name = if record.kind == Kind::NoUplink {
        let found = system::addresses()?.find(|(_, ip)| options.node_ips.contains(ip));
        found.map(|(name, _)| name)
    } else {
        Some(record.bridge.clone())
    };
    let index = name.and_then(|name| if_nametoindex(name.as_str()).ok());
    if let Some(index) = index.filter(|index| *known != Some(*index)) {
        remove_management_ports_before(&options.host.directories, index)?;
        *known = Some(index);
    }
    Ok(())
}

/// The node-agent creates them again.
pub(super) fn remove_management_ports_before(directories: &Directories, index: u32) -> Result<()> {
    for device in &if_nameindex()? {
        let name = device.name().to_string_lossy();
        if is_management_device(&name) && device.index() < index {
            log(&format!(
                "recreating {name}, so that the kubelet does not select its address"
            ));
            output(&mut directories.command(&format!(
                "ovs-vsctl --timeout=30 --if-exists del-port {name}"
            )))?;
        }
    }
    Ok(())
}

/// Turns off checksum offload on new internal ports. In the userspace datapath of Open vSwitch 3.5, the host's packets
/// would otherwise leave with incomplete checksums.
fn disable_offloads(record: &Record, known: &mut BTreeSet<u32>) -> Result<()> {
    if record.datapath == Datapath::Kernel {
        return Ok(());
    }
    for device in &if_nameindex()? {
        let name = device.name().to_string_lossy();
        let is_internal = name == record.bridge || name.starts_with("ovn-k8s-");
        if is_internal && known.insert(device.index()) {
            output(&mut command(&format!("ethtool -K {name} tx off")))?;
        }
    }
    Ok(())
}
