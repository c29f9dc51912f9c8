//! Adds the settings that differ between nodes to the node-agent's configuration.
//! In: the cluster's file and the bridge's record. Out: a copy of the file with one more `[gateway]` section.
//! Invariant: a configured `next-hop` is never overridden.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use model::gateway::GatewayMode;
use settings::{Daemon, Settings};

use crate::bridge;
use crate::options::Directories;
use crate::system;
use crate::uplink::steps::{Datapath, Kind, Record};

const HOST_PORTS: &str = "/proc/sys/net/ipv4/ip_local_port_range";
/// The smallest SNAT port range that is worth using.
const MINIMUM_PORTS: u16 = 1024;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The cluster's configuration file, in gcfg syntax.
    #[arg(long)]
    config: PathBuf,
    /// The file to write.
    #[arg(long)]
    output: PathBuf,
    #[command(flatten)]
    directories: Directories,
}

pub(crate) fn write(options: &Options) -> Result<()> {
    let settings = settings::Config::load(&options.config, Daemon::NodeAgent)?;
    let record = bridge::wait(&options.directories)?;
    let range = system::read(Path::new(HOST_PORTS))?;
    let mut ports = range
        .split_whitespace()
        .filter_map(|port| port.parse().ok());
    let host_ports = ports
        .next()
        .zip(ports.next())
        .with_context(|| format!("{HOST_PORTS}: invalid range {range:?}"))?;
    let keys = gateway_keys(&settings, &record, host_ports)?;
    system::log(&format!("[gateway] keys for this node: {keys:?}"));
    let text = with_keys(&options.config, &keys)?;
    system::replace(&options.output, text.as_bytes(), 0o644)
}

fn with_keys(config: &Path, keys: &[String]) -> Result<String> {
    let text = input::read_path(config, input::limits::CONFIGURATION_FILE)
        .with_context(|| format!("cannot read {}", config.display()))?;
    Ok(format!("{text}\n\n[gateway]\n{}\n", keys.join("\n")))
}

fn gateway_keys(
    settings: &Settings,
    record: &Record,
    (host_first, host_last): (u16, u16),
) -> Result<Vec<String>> {
    let gateway = &settings.gateway;
    ensure!(
        gateway.interface == record.bridge,
        "[gateway] interface is {:?}, but the DaemonSet openvswitch created {:?}; set its --bridge to the same name",
        gateway.interface,
        record.bridge
    );
    ensure!(
        record.kind != Kind::NoUplink
            || gateway.allow_no_uplink && gateway.mode == GatewayMode::Local,
        "bridge {} has no uplink; set [gateway] mode = local and allow-no-uplink = true, as in the overlay cni-routed",
        record.bridge
    );
    let mut keys = Vec::new();
    let mut routers = record.uplink.default_routers();
    let subnets = &settings.network.cluster_subnets;
    routers.retain(|router| {
        settings.use_kubeadm_subnets
            || subnets
                .iter()
                .any(|subnet| subnet.cidr.network().is_ipv4() == router.is_ipv4())
    });
    if gateway.next_hops.is_empty() && !routers.is_empty() {
        let routers: Vec<String> = routers.iter().map(IpAddr::to_string).collect();
        keys.push(format!("next-hop = {}", routers.join(", ")));
    }
    // Not an error: the node may learn its default route over BGP, or need none.
    if gateway.next_hops.is_empty() && routers.is_empty() && gateway.mode == GatewayMode::Shared {
        system::log(&format!(
            "warning: {} has no default route, so pods have no egress unless BGP provides one; set [gateway] next-hop or mode = local",
            record.bridge
        ));
    }
    // The userspace datapath can give a pod's connection the source port of a host connection.
    let (first, last) = gateway.ephemeral_port_range;
    if record.datapath == Datapath::Userspace && first <= host_last && host_first <= last {
        ensure!(
            u16::MAX - host_last >= MINIMUM_PORTS,
            "[gateway] ephemeral-port-range {first}-{last} overlaps net.ipv4.ip_local_port_range {host_first}-{host_last}; \
             with the userspace datapath, set a range outside it"
        );
        keys.push(format!(
            "ephemeral-port-range = {}-{}",
            host_last + 1,
            u16::MAX
        ));
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::uplink::tests::record;

    const SHIPPED: &str = include_str!("../../../manifests/overlays/cni/noverlay.conf");

    fn keys(gateway: &str, datapath: Datapath, host_ports: (u16, u16)) -> Result<Vec<String>> {
        let text = format!("{SHIPPED}\n[gateway]\n{gateway}\n");
        let settings = settings::parse_for("noverlay.conf", &text, Daemon::NodeAgent)?;
        gateway_keys(&settings, &record(datapath), host_ports)
    }

    #[test]
    fn a_utf16_file_is_copied_as_utf8() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let units = "\u{feff}[default]\r\nmtu = 1400".encode_utf16();
        std::fs::write(&file, units.flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
        let text = with_keys(file.path(), &["mode = local".to_owned()]).unwrap();
        assert_eq!(text, "[default]\nmtu = 1400\n\n[gateway]\nmode = local\n");
    }

    #[test]
    fn the_default_router_is_used_unless_one_is_configured() {
        let ports = (32768, 60999);
        assert_eq!(
            keys("", Datapath::Kernel, ports).unwrap(),
            ["next-hop = 192.0.2.254"]
        );
        assert!(
            keys("next-hop = 192.0.2.9", Datapath::Kernel, ports)
                .unwrap()
                .is_empty()
        );
    }

    #[test]
    fn the_userspace_datapath_avoids_the_ports_of_the_host() {
        let keys = |ports| keys("next-hop = 192.0.2.9", Datapath::Userspace, ports);
        assert_eq!(
            keys((32768, 60999)).unwrap(),
            ["ephemeral-port-range = 61000-65535"]
        );
        assert!(keys((10000, 29999)).unwrap().is_empty());
        assert!(
            keys((1024, 65535))
                .unwrap_err()
                .to_string()
                .contains("overlaps")
        );
    }

    #[test]
    fn a_different_bridge_name_is_an_error() {
        let error = keys("interface = breth0", Datapath::Kernel, (1, 2)).unwrap_err();
        assert!(error.to_string().contains("--bridge"), "{error}");
    }
}
