//! Commands of a page of docs/, run as they stand there.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::path::Path;
use std::process::Command;

use kube_tests::{ApiServer, tools, top};

/// The annotation by which a node-agent reports that OVN-Kubernetes' own route advertisements are off.
pub(crate) const AGENT_REPORT: &str = "noverlay.io/ovn-route-advertisements=disabled";

/// The blocks of code of a language in a section of the second level, in order.
pub(crate) fn blocks(page: &str, section: &str, language: &str) -> Vec<String> {
    let page = std::fs::read_to_string(top().join("docs").join(page)).unwrap();
    let text = page
        .strip_prefix(&format!("# {section}\n"))
        .unwrap_or_else(|| {
            let (_, text) = page.split_once(&format!("\n## {section}\n")).unwrap();
            text.split("\n## ").next().unwrap()
        });
    let mark = format!("```{language}");
    let mut found = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        // A block inside a list item is indented like its fence.
        let Some(indent) = line.strip_suffix(mark.as_str()) else {
            continue;
        };
        let code: Vec<&str> = lines
            .by_ref()
            .take_while(|line| line.trim() != "```")
            .map(|line| line.strip_prefix(indent).unwrap_or(line))
            .collect();
        found.push(code.join("\n"));
    }
    found
}

/// Runs a script in a folder as the cluster's administrator; gives what it says where it fails.
pub(crate) fn run(api: &ApiServer, folder: &Path, script: &str) -> Result<(), String> {
    let mut path = tools().unwrap().into_os_string();
    path.push(":");
    path.push(std::env::var_os("PATH").unwrap());
    let said = Command::new("bash")
        .args(["-c", &format!("set -euo pipefail\n{script}")])
        .current_dir(folder)
        .env("KUBECONFIG", api.kubeconfig("admin"))
        .env("HOME", api.path("home"))
        .env("PATH", path)
        .output()
        .unwrap();
    if said.status.success() {
        return Ok(());
    }
    Err(String::from_utf8_lossy(&said.stdout).into_owned() + &String::from_utf8_lossy(&said.stderr))
}
