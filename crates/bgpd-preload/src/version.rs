//! Asks the installed bgpd for its version.

use std::process::Command;

/// Empty if bgpd cannot run.
pub(crate) fn banner() -> String {
    let output = Command::new("/usr/lib/frr/bgpd").arg("--version").output();
    output
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .unwrap_or_default()
}
