//! Installs the CNI plugin and its network configuration on the host.
//! Invariant: the configuration, which makes the node Ready, appears only after the plugin's STATUS has succeeded.
//! Both files stay when the pod stops, so that the runtime can still delete pods.

mod network_list;
mod results;

use std::io::Write;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use self::network_list::{PLUGIN, Portmap};
use crate::children::{TICK, Termination};
use crate::{host_ports, system};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// noverlay's configuration file.
    #[arg(long)]
    config: PathBuf,
    /// The Node's addresses, separated by commas.
    #[arg(long, required = true, value_delimiter = ',')]
    node_ips: Vec<IpAddr>,
    /// The plugin to install.
    #[arg(long, default_value = "/usr/bin/noverlay-cni")]
    plugin: PathBuf,
    /// The container runtime's plugin directory.
    #[arg(long, default_value = "/opt/cni/bin")]
    bin_dir: PathBuf,
    /// The container runtime's network configuration directory.
    #[arg(long, default_value = "/etc/cni/net.d")]
    conf_dir: PathBuf,
    /// Write the network configuration to the subdirectory `noverlay`, where only Multus finds it.
    #[arg(long)]
    for_multus: bool,
    /// The container runtime's cache of CNI results.
    #[arg(long, default_value = "/host/var/lib/cni/results")]
    results_dir: PathBuf,
}

pub(crate) fn install(options: &Options) -> Result<()> {
    let mut termination = Termination::watch()?;
    let settings = settings::Config::load(&options.config, settings::Daemon::NodeAgent)?;
    let socket = &settings.pod_network.cni_socket;
    ensure!(
        settings.pod_network.cni,
        "{}: [pod-network] cni is false; the plugin needs true",
        options.config.display()
    );
    let hosts = settings.hosts;
    ensure!(
        !(options.for_multus && hosts.migrate),
        "{}: [pod-network] migrate is true; --for-multus needs false, so finish the migration first",
        options.config.display()
    );
    if let Err(error) = results::remove_damaged(&options.results_dir, std::time::SystemTime::now())
    {
        system::log(&format!("warning: {error:#}"));
    }
    copy(&options.plugin, &options.bin_dir.join(PLUGIN))?;
    add_missing_programs(options)?;
    let portmap = options.bin_dir.join("portmap").symlink_metadata().is_ok();
    if !portmap {
        system::log("the node has no portmap plugin, so hostPort will not work");
    } else if !settings.pod_network.services {
        system::output(&mut system::command(&host_ports::command(
            &options.node_ips,
        )))?;
    }
    if !wait_for_agent(&options.plugin, socket, &mut termination) {
        return Ok(());
    }
    let backend = portmap_backend();
    let keep = || {
        add_missing_programs(options)?;
        let portmap = options.bin_dir.join("portmap").symlink_metadata().is_ok();
        let portmap = if portmap { backend } else { Portmap::Missing };
        let conf_dir = network_list::relocate(&options.conf_dir, options.for_multus)?;
        network_list::keep(&conf_dir, socket, portmap, hosts.migrate)
    };
    keep()?;
    let mut reported = String::new();
    while !termination.requested() {
        std::thread::sleep(10 * TICK);
        let message = keep()
            .err()
            .map(|error| format!("warning: {error:#}"))
            .unwrap_or_default();
        if !message.is_empty() && message != reported {
            system::log(&message);
        }
        reported = message;
    }
    Ok(())
}

/// Returns false if the installer must stop first.
fn wait_for_agent(plugin: &Path, socket: &Path, termination: &mut Termination) -> bool {
    let mut reported = String::new();
    while let Err(error) = status(plugin, socket) {
        let message = format!("waiting for the node-agent: {error:#}");
        if message != reported {
            system::log(&message);
            reported = message;
        }
        if termination.requested() {
            return false;
        }
        std::thread::sleep(5 * TICK);
    }
    true
}

fn portmap_backend() -> Portmap {
    // iptables-legacy needs no nft_compat, through which the kernel is asked.
    let has_legacy = Path::new("/proc/net/ip_tables_names").exists();
    if !has_legacy && netlink::filter::lacks_iptables_extensions() {
        system::log("the kernel lacks the iptables extensions, so portmap will use nftables");
        return Portmap::Nftables;
    }
    Portmap::Automatic
}

fn copy(source: &Path, target: &Path) -> Result<()> {
    let program =
        std::fs::read(source).with_context(|| format!("cannot read {}", source.display()))?;
    system::replace(target, &program, 0o755)?;
    system::log(&format!("installed {}", target.display()));
    Ok(())
}

/// The host's own versions of the standard plugins stay. So does a symbolic link, whose target this container may not see.
fn add_missing_programs(options: &Options) -> Result<()> {
    let standard = ["loopback", "portmap"].map(|name| (options.plugin.with_file_name(name), name));
    for (source, name) in standard
        .into_iter()
        .chain([(options.plugin.clone(), PLUGIN)])
    {
        let target = options.bin_dir.join(name);
        if target.symlink_metadata().is_err() && source.exists() {
            copy(&source, &target)?;
        }
    }
    Ok(())
}

fn status(plugin: &Path, socket: &Path) -> Result<()> {
    let request =
        json!({"cniVersion": "1.1.0", "name": "noverlay", "type": PLUGIN, "socket": socket});
    let mut child = Command::new(plugin)
        .env("CNI_COMMAND", "STATUS")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    child
        .stdin
        .take()
        .context("no standard input")?
        .write_all(request.to_string().as_bytes())?;
    let result = child.wait_with_output()?;
    ensure!(
        result.status.success(),
        "{}",
        String::from_utf8_lossy(&result.stdout).trim()
    );
    Ok(())
}
