//! Gives the uplink its addresses back after the container was killed, as by `kubeadm reset` or a forced deletion.
//!
//! No process of the pod survives that, so a copy of this program runs on the host as a transient systemd unit.
//! Invariant: the guard changes the bridge, and exits, only while it holds the lock of the pod that runs Open vSwitch.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::handover::{Locks, acquired};
use crate::options::Host;
use crate::system::{self, log, output};
use crate::{bridge, bus};

/// The time in which a standby pod or a restarted container can take the bridge over as it is.
const GRACE_SECONDS: u32 = 5;
/// The programs of a rollback.
const PROGRAMS: [&str; 5] = ["node-setup", "ip", "ovs-dpctl", "nft", "ethtool"];
/// The subdirectory with the programs and their libraries.
const FILES: &str = "guard-files";
const SYSTEMD: &str =
    "org.freedesktop.systemd1 /org/freedesktop/systemd1 org.freedesktop.systemd1.Manager";

fn lock_file(host: &Host) -> Result<File> {
    File::create(host.directories.state().join("guard.lock")).context("cannot create guard.lock")
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The directory with the guard's programs, which it deletes when it is done.
    #[arg(long)]
    guard_dir: Option<PathBuf>,
    #[command(flatten)]
    host: Host,
}

pub(crate) fn run(Options { guard_dir, host }: &Options) -> Result<()> {
    let locks = Locks::open(&host.directories.state())?;
    // Dropped before `locks`, so that the next pod starts another guard.
    let running = lock_file(host)?;
    running.lock()?;
    let mut unused = 0;
    loop {
        std::thread::sleep(Duration::from_secs(1));
        unused = if locks.take_if_unused()? {
            unused + 1
        } else {
            0
        };
        if unused > GRACE_SECONDS {
            log("no pod runs Open vSwitch");
            bridge::roll_back(host)?;
            return guard_dir.as_deref().map_or(Ok(()), uninstall);
        }
        locks.release()?;
    }
}

/// Starts the guard on the host, unless it runs.
pub(super) fn start(host: &Host, directory: &Path) -> Result<()> {
    let is_running = || anyhow::Ok(!acquired(lock_file(host)?.try_lock())?);
    if is_running()? {
        return Ok(());
    }
    let socket = host.system_bus.as_ref();
    ensure!(
        socket.is_some_and(|path| path.exists()),
        "the host has no D-Bus"
    );
    for name in PROGRAMS {
        install(name, directory)
            .with_context(|| format!("cannot copy {name} to {}", directory.display()))?;
    }
    let request = format!(
        "{SYSTEMD} StartTransientUnit ssa(sv)a(sa(sv)) noverlay-bridge-guard.service replace 4 \
         Description s noverlay-bridge-guard CollectMode s inactive-or-failed OOMScoreAdjust i -999 \
         ExecStart a(sasb) 1 /usr/bin/env 6 env PATH={0} node-setup guard --guard-dir={0} --run-dir={1} false 0",
        directory.display(),
        host.directories.run_dir.display()
    );
    // systemd may not have removed the previous guard's unit yet.
    let timeout = Duration::from_secs(10);
    system::retry(timeout, || bus::call(host, &request))?;
    system::retry(timeout, || {
        ensure!(
            is_running()?,
            "it did not start; see journalctl -u noverlay-bridge-guard"
        );
        Ok(())
    })
}

/// Copies a program with its libraries and dynamic loader, and adds a script that runs it on any host.
fn install(name: &str, directory: &Path) -> Result<()> {
    let search = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&search).map(|path| path.join(name));
    let program = candidates
        .find(|path| path.exists())
        .context("it is not in the PATH")?;
    let listed = output(Command::new(&program).env("LD_TRACE_LOADED_OBJECTS", "1"))?;
    let libraries = listed
        .split_whitespace()
        .filter(|word| word.starts_with('/'));
    let target = directory.join(FILES);
    std::fs::create_dir_all(&target)?;
    for file in libraries.map(Path::new).chain([program.as_path()]) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let name = if name.starts_with("ld-") {
            "ld.so"
        } else {
            &name
        };
        system::remove(&target.join(name))?;
        std::fs::copy(file, target.join(name))?;
    }
    let lib = target.display();
    let script = format!("#!/bin/sh\nexec {lib}/ld.so --library-path {lib} {lib}/{name} \"$@\"\n");
    system::replace(&directory.join(name), script.as_bytes(), 0o755)
}

/// The directory itself stays, because a new pod may have mounted it.
fn uninstall(directory: &Path) -> Result<()> {
    for name in PROGRAMS {
        system::remove(&directory.join(name))?;
    }
    Ok(std::fs::remove_dir_all(directory.join(FILES))?)
}
