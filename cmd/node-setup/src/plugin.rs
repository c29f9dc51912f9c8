//! Installs the CNI plugin and its network configuration on the host.
//! Invariant: the configuration, which makes the node Ready, appears only after the plugin's STATUS has succeeded.
//! Both files stay when the pod stops, so that the runtime can still delete pods.

use std::io::Write;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::children::{TICK, Termination};
use crate::{host_ports, system};

const PLUGIN: &str = "noverlay-cni";
const CONFIGURATION: &str = "10-noverlay.conflist";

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
}

pub(crate) fn install(options: &Options) -> Result<()> {
    let mut termination = Termination::watch()?;
    let settings = settings::load(&options.config, settings::Daemon::NodeAgent)?;
    let socket = &settings.pod_network.cni_socket;
    ensure!(
        settings.pod_network.cni,
        "{}: [pod-network] cni is false; the plugin needs true",
        options.config.display()
    );
    let program = std::fs::read(&options.plugin)
        .with_context(|| format!("cannot read {}", options.plugin.display()))?;
    system::replace(&options.bin_dir.join(PLUGIN), &program, 0o755)?;
    drop(program);
    let portmap = options.bin_dir.join("portmap").exists();
    if !portmap {
        system::log("the node has no portmap plugin, so hostPort will not work");
    } else if !settings.pod_network.services {
        system::output(&mut system::command(&host_ports::command(
            &options.node_ips,
        )))?;
    }
    let mut reported = String::new();
    while let Err(error) = status(&options.plugin, socket) {
        let message = format!("waiting for the node-agent: {error:#}");
        if message != reported {
            system::log(&message);
            reported = message;
        }
        if termination.requested() {
            return Ok(());
        }
        std::thread::sleep(5 * TICK);
    }
    let list = serde_json::to_vec_pretty(&configuration(socket, portmap))?;
    system::replace(&options.conf_dir.join(CONFIGURATION), &list, 0o644)?;
    system::log(&format!("installed {PLUGIN} and {CONFIGURATION}"));
    warn_if_shadowed(&options.conf_dir)?;
    while !termination.requested() {
        std::thread::sleep(5 * TICK);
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

/// The version is not 1.1.0. containerd 1.6 rejects it, and newer runtimes would poll STATUS and make the node NotReady
/// whenever the node-agent restarts. CHECK is off because a restarted CRI-O replaces every pod for which it fails.
fn configuration(socket: &Path, portmap: bool) -> Value {
    let mut plugins = vec![json!({"type": PLUGIN, "socket": socket})];
    if portmap {
        plugins.push(json!({"type": "portmap", "capabilities": {"portMappings": true}}));
    }
    json!({"cniVersion": "1.0.0", "name": "noverlay", "disableCheck": true, "plugins": plugins})
}

/// Runtimes use the first configuration by name.
fn warn_if_shadowed(directory: &Path) -> Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_configuration = [".conf", ".conflist", ".json"]
            .iter()
            .any(|end| name.ends_with(end));
        if is_configuration && name.as_str() < CONFIGURATION {
            system::log(&format!(
                "warning: the container runtime prefers {name} to {CONFIGURATION}"
            ));
        }
    }
    Ok(())
}
