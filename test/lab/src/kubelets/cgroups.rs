//! The control groups that hold a lab's pods.
//!
//! In: the names of a lab and a node. Out: `noverlay-lab-LAB/NODE` in every hierarchy, created and removed.
//! Invariant: the lab's name is enough to remove them.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::run::until;

const ROOT: &str = "/sys/fs/cgroup";

/// How long the kernel may take to end the processes of a node.
const EXIT_LIMIT: Duration = Duration::from_secs(60);

/// The one hierarchy of cgroup v2, or all those of cgroup v1.
fn hierarchies() -> Vec<PathBuf> {
    if is_unified() {
        return vec![ROOT.into()];
    }
    let entries = std::fs::read_dir(ROOT).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|path| !path.is_symlink() && path.join("cgroup.procs").exists())
        .collect()
}

fn is_unified() -> bool {
    Path::new(ROOT).join("cgroup.controllers").exists()
}

fn of_lab(lab: &str) -> String {
    format!("noverlay-lab-{lab}")
}

/// Creates the control group of a node and returns its name for the kubelet.
pub(super) fn create(lab: &str, node: &str) -> Result<String> {
    let name = format!("{}/{node}", of_lab(lab));
    for hierarchy in hierarchies() {
        let path = hierarchy.join(&name);
        std::fs::create_dir_all(&path).with_context(|| format!("creating {}", path.display()))?;
    }
    if is_unified() {
        delegate(Path::new(ROOT))?;
        delegate(&Path::new(ROOT).join(of_lab(lab)))?;
    }
    Ok(format!("/{name}"))
}

/// Enables the controllers that a kubelet requires for the children of a cgroup v2.
fn delegate(parent: &Path) -> Result<()> {
    let available = std::fs::read_to_string(parent.join("cgroup.controllers"))?;
    let required = ["cpu", "cpuset", "memory", "hugetlb", "pids"];
    let file = parent.join("cgroup.subtree_control");
    for controller in available.split_whitespace() {
        if required.contains(&controller) {
            std::fs::write(&file, format!("+{controller}"))
                .with_context(|| format!("enabling {controller} in {}", file.display()))?;
        }
    }
    Ok(())
}

/// Removes the control groups of a lab, once their processes have exited.
pub(crate) fn remove(lab: &str) -> Result<()> {
    remove_everywhere(&of_lab(lab))
}

/// Removes the control groups of one node.
pub(crate) fn remove_node(lab: &str, node: &str) -> Result<()> {
    remove_everywhere(&format!("{}/{node}", of_lab(lab)))
}

fn remove_everywhere(name: &str) -> Result<()> {
    for hierarchy in hierarchies() {
        let path = hierarchy.join(name);
        let mut result = Ok(());
        until(EXIT_LIMIT, Duration::from_millis(50), || {
            result = remove_tree(&path);
            result.is_ok().then_some(())
        });
        result.with_context(|| format!("removing {}", path.display()))?;
    }
    Ok(())
}

/// A control group's files cannot be removed. They go with their directory.
fn remove_tree(path: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_tree(&entry.path())?;
        }
    }
    std::fs::remove_dir(path)
}
