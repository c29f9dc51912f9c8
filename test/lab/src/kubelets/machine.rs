//! What makes a node a machine of its own: mount, PID and UTS namespaces, and an init process that holds them.
//!
//! In: a node with a network namespace. Out: the daemon `init`, and ways to run programs next to it.
//! Invariant: all that a node writes is in a tmpfs of its mount namespace, and all its processes end with its init process.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use nix::mount::{MsFlags, mount};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};

use crate::process::{self, Start, tail};
use crate::run::{Tool, slower, tool, until};
use crate::state::{Lab, text, write_whole};
use crate::supervisor;
use crate::up::own_program;

const INIT: &str = "init";
/// Where a node sees the programs of `hack/tools --for-kubelets`.
const PROGRAMS: &str = "/run/bin";
/// Exists on a node once its file systems are mounted.
const BOOTED: &str = "/run/booted";
const BOOT_LIMIT: Duration = Duration::from_secs(30);

/// Directories that start with the machine's contents, and take the node's changes.
const COPIED: [&str; 2] = ["/etc", "/opt"];
/// Directories that start empty.
const EMPTY: [&str; 6] = [
    "/etc/kubernetes/manifests",
    "/etc/cni/net.d",
    "/opt/cni/bin",
    "/var/lib",
    "/var/log",
    "/tmp",
];
/// A kubelet sets these for the whole machine, so it gets copies.
const SYSCTLS: [&str; 6] = [
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
];

/// Starts the init process of a node and waits for its file systems.
pub(super) fn boot(lab: &Lab, node: &str) -> Result<()> {
    let (supervisor, _) = supervisor::running(&lab.name).context("the supervisor has exited")?;
    // `ip netns exec` hides /sys/fs/cgroup. The supervisor has the machine's mounts.
    let mut argv = words(&format!(
        "nsenter --mount=/proc/{supervisor}/ns/mnt unshare --uts --pid --mount-proc --kill-child"
    ));
    argv.push(text(&own_program()?));
    argv.extend(words(&format!("--name {} node-init {node}", lab.name)));
    let init = process::start(lab, daemon(lab, node, INIT, argv), 0)?;
    let marker = PathBuf::from(format!("/proc/{}/root{BOOTED}", init.pid));
    until(BOOT_LIMIT * slower(), Duration::from_millis(20), || {
        (marker.exists() || !init.alive()).then_some(())
    });
    ensure!(
        marker.exists(),
        "cannot mount the node's file systems:\n{}",
        tail(&init.start.log, 10)
    );
    Ok(())
}

fn words(line: &str) -> Vec<String> {
    line.split_whitespace().map(str::to_owned).collect()
}

fn daemon(lab: &Lab, node: &str, name: &str, argv: Vec<String>) -> Start {
    Start {
        node: node.to_owned(),
        name: name.to_owned(),
        argv,
        env: Vec::new(),
        log: lab.node_dir(node).join(format!("{name}.log")),
        pidfile: None,
    }
}

/// The /proc directory of the parent of a node's init process.
fn parent_of_init(lab: &Lab, node: &str) -> Result<String> {
    let init = process::record(lab, node, INIT)?;
    ensure!(init.alive(), "{INIT} on {node} is not running");
    Ok(format!("/proc/{}", init.pid))
}

/// Arguments for nsenter that run a command on a node. The command ends with nsenter, and does not get the caller's environment.
fn entering(lab: &Lab, node: &str) -> Result<Vec<String>> {
    let ns = parent_of_init(lab, node)? + "/ns";
    Ok(words(&format!(
        "--net={ns}/net --mount={ns}/mnt --uts={ns}/uts --pid={ns}/pid_for_children \
         setpriv --pdeathsig KILL env -i PATH={PROGRAMS}:/usr/sbin:/usr/bin:/sbin:/bin"
    )))
}

/// Begins a command that runs in all the namespaces of a node.
pub(crate) fn on_node(lab: &Lab, node: &str) -> Result<Tool> {
    Ok(tool("nsenter").args(entering(lab, node)?))
}

/// The path by which the lab reaches an absolute path of a node.
pub(crate) fn node_path(lab: &Lab, node: &str, path: &str) -> Result<PathBuf> {
    Ok(format!("{}/root{path}", parent_of_init(lab, node)?).into())
}

/// Starts a program of `hack/tools --for-kubelets` as a daemon of a node.
pub(super) fn start_daemon(lab: &Lab, node: &str, name: &str, arguments: &[String]) -> Result<()> {
    let mut argv = vec!["nsenter".to_owned()];
    argv.extend(entering(lab, node)?);
    argv.push(name.to_owned());
    argv.extend_from_slice(arguments);
    process::start(lab, daemon(lab, node, name, argv), 0).map(drop)
}

/// Runs as process 1 of a node: mounts its file systems, then reaps orphans until SIGTERM.
pub(crate) fn become_init(lab: &Lab, node: &str) -> Result<()> {
    ensure!(
        std::process::id() == 1,
        "node-init must be process 1 of a new PID namespace"
    );
    let signals: SigSet = [Signal::SIGCHLD, Signal::SIGTERM].into_iter().collect();
    signals.thread_block()?;
    std::fs::write("/proc/sys/kernel/hostname", node)?;
    mount_file_systems(lab, node)?;
    std::fs::write(BOOTED, "")?;
    while signals.wait()? != Signal::SIGTERM {
        while waitpid(None, Some(WaitPidFlag::WNOHANG)).is_ok_and(|s| s != WaitStatus::StillAlive) {
        }
    }
    Ok(())
}

fn mount_file_systems(lab: &Lab, node: &str) -> Result<()> {
    let disk = lab.node_dir(node).join("disk");
    let on_disk = |part: &str, path: &str| -> Result<PathBuf> {
        let directory = disk.join(part).join(path.trim_start_matches('/'));
        std::fs::create_dir_all(&directory)?;
        Ok(directory)
    };
    std::fs::create_dir_all(&disk)?;
    mount_new("tmpfs", &disk, "mode=755")?;
    // First what the mounts below may hide.
    let programs = super::tools(lab)?.join("bin");
    bind(&programs, &on_disk("own", PROGRAMS)?, MsFlags::empty())?;
    let state = on_disk("own", &text(&lab.dir()))?;
    bind(&lab.dir(), &state, MsFlags::empty())?;
    for path in COPIED {
        let (upper, work) = (on_disk("upper", path)?, on_disk("work", path)?);
        let (upper, work) = (upper.display(), work.display());
        let options = format!("lowerdir={path},upperdir={upper},workdir={work}");
        mount_new("overlay", Path::new(path), &options)?;
    }
    for path in EMPTY {
        std::fs::create_dir_all(path)?;
        bind(&on_disk("own", path)?, Path::new(path), MsFlags::empty())?;
    }
    replace(
        "/etc/hosts",
        &format!("127.0.0.1 localhost {node}\n::1 localhost\n"),
    )?;
    replace("/etc/resolv.conf", "")?;
    for name in SYSCTLS {
        let setting = Path::new("/proc/sys").join(name);
        if let Ok(value) = std::fs::read(&setting) {
            let copy = on_disk("sysctl", name)?.join("value");
            std::fs::write(&copy, value)?;
            bind(&copy, &setting, MsFlags::empty())?;
        }
    }
    bind(&on_disk("own", "/run")?, Path::new("/run"), MsFlags::MS_REC)?;
    // Volumes with mount propagation need this. The machine's mounts are no peers of these.
    let shared = MsFlags::MS_SHARED | MsFlags::MS_REC;
    mount(None::<&str>, "/", None::<&str>, shared, None::<&str>).context("making / shared")
}

/// Replaces a file. If it is a symbolic link, its target stays as it is.
fn replace(path: &str, content: &str) -> Result<()> {
    write_whole(Path::new(path), content)
}

fn mount_new(kind: &str, target: &Path, options: &str) -> Result<()> {
    mount(
        Some(kind),
        target,
        Some(kind),
        MsFlags::empty(),
        Some(options),
    )
    .with_context(|| format!("mounting {kind} on {}", target.display()))
}

fn bind(source: &Path, target: &Path, more: MsFlags) -> Result<()> {
    let flags = MsFlags::MS_BIND | more;
    mount(Some(source), target, None::<&str>, flags, None::<&str>)
        .with_context(|| format!("mounting {} on {}", source.display(), target.display()))
}
