//! Asks the installed FRR daemons for their versions.

use std::process::Command;

/// Empty if bgpd cannot run.
pub(crate) fn banner() -> String {
    banner_of("bgpd")
}

pub(crate) fn banner_of(daemon: &str) -> String {
    let output = Command::new(format!("/usr/lib/frr/{daemon}"))
        .arg("--version")
        .output();
    output
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .unwrap_or_default()
}
