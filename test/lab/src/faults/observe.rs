//! Reads what packets and the `noverlay` command say about a running lab.
//!
//! In: a lab. Out: lost pings, parsed command output, bundles. Invariant: `noverlay` runs under the role noverlay-view.
//! Not here: what is expected (`expect`), metrics (`alerts`).

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::expect::{Status, Why};
use super::inject::Target;
use crate::objects::kubeconfig_of;
use crate::reach::attached;
use crate::run::{Tool, each, tool};
use crate::state::{Lab, Node, text};

fn noverlay(lab: &Lab) -> Tool {
    tool(&text(&lab.places.daemons.join("noverlay")))
        .env("KUBECONFIG", &text(&kubeconfig_of(lab, "noverlay-view")))
        .inside(&lab.namespace("underlay"))
}

/// The exit status of a command with `-o json`, and the value at a JSON pointer in its output.
fn query<T: DeserializeOwned>(lab: &Lab, words: &str, pointer: &str) -> Result<(Option<i32>, T)> {
    let output = noverlay(lab).words(words).words("-o json").output()?;
    let value = serde_json::from_slice::<Value>(&output.stdout)
        .ok()
        .and_then(|document| T::deserialize(document.pointer(pointer)?).ok())
        .with_context(|| {
            let errors = String::from_utf8_lossy(&output.stderr);
            format!("noverlay {words}: {}: {}", output.status, errors.trim())
        })?;
    Ok((output.status.code(), value))
}

pub(super) fn status(lab: &Lab) -> Result<Status> {
    let (exit_status, verdict) = query(lab, "status", "/verdict")?;
    Ok(Status {
        exit_status,
        verdict,
    })
}

/// `noverlay why` from the pod of the faulty node to that of its peer.
pub(super) fn why(Target { lab, node, peer }: Target<'_>) -> Result<Why> {
    let address = |node: &Node| {
        let pod = lab.pod(&node.name);
        pod.and_then(|pod| Some(pod.addresses.first()?.address))
            .with_context(|| format!("{} has no pod", node.name))
    };
    let words = format!("why {} {}", address(node)?, address(peer)?);
    query(lab, &words, "").map(|(_, why)| why)
}

/// The text that `noverlay status` prints.
pub(super) fn status_text(lab: &Lab) -> Result<String> {
    let output = noverlay(lab).words("status").output()?;
    Ok(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Writes `NAME.tar.gz` into a directory, and what the command printed into `NAME.txt`.
pub(super) fn save_bundle(lab: &Lab, directory: &Path, name: &str) -> Result<String> {
    std::fs::create_dir_all(directory).with_context(|| text(directory))?;
    let file = format!("{name}.tar.gz");
    let command = noverlay(lab).args(["bundle", "-o", &file]).with(|command| {
        command.current_dir(directory);
    });
    let output = command.output()?;
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8_lossy(&printed);
    ensure!(output.status.success(), "noverlay bundle: {printed}");
    std::fs::write(directory.join(format!("{name}.txt")), printed.as_bytes())?;
    Ok(text(&directory.join(file)))
}

/// Pings between all pods, with small and with full-size packets; returns the pings of which none of three was answered.
pub(super) fn lost_pings(lab: &Lab) -> Vec<String> {
    let pods = attached(lab);
    let mut pings = Vec::new();
    for (from, _) in &pods {
        for (to, pod) in pods.iter().filter(|(to, _)| to != from) {
            for own in &pod.addresses {
                pings.extend([100, lab.outward.mtu()].map(|size| (from, to, own.address, size)));
            }
        }
    }
    let lost = each(&pings, |(from, to, address, size)| {
        let payload = size - if address.is_ipv4() { 28 } else { 48 };
        let words = format!("-n -q -c 3 -i 0.1 -W 0.5 -M do -s {payload} {address}");
        let ping = tool("ping").words(&words);
        let is_lost = ping.inside(&lab.pod_namespace(&from.name)).run().is_err();
        is_lost.then(|| format!("{}>{}/{size}", from.name, to.name))
    });
    lost.into_iter().flatten().collect()
}
