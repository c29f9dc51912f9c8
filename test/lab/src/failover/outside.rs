//! A router outside of the cluster: a bgpd on the outside host, with which a node has a session.
//!
//! In: a running lab, a node, prefixes. Out: the node learns them; prefixes come and go with the router's own configuration, and no
//! API server has a part in it.

use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;

use crate::apiserver::kubectl;
use crate::family::Family;
use crate::process;
use crate::run::{tell, tool, until};
use crate::state::{Lab, Node, text};

/// The outside host's AS.
const AS: u32 = 64_999;

/// Of 198.18.0.0/15, which is for tests of devices (RFC 2544), a prefix a number.
pub(super) fn prefix(number: u16) -> String {
    let low = (number & 31) << 3;
    format!(
        "198.{}.{}.{low}/29",
        18 + (number >> 13),
        (number >> 5) & 255
    )
}

/// A bgpd on the outside host, and the object that gives the node a session with it.
pub(super) struct Outside<'a> {
    lab: &'a Lab,
    child: Child,
}

const OBJECT: &str = "lab-failover-outside";

impl<'a> Outside<'a> {
    /// Starts it, with these prefixes to announce.
    ///
    /// # Errors
    ///
    /// Where it does not start, or its session cannot be asked for.
    pub(super) fn start(lab: &'a Lab, node: &Node, routes: &[String]) -> Result<Self> {
        let dir = lab.node_dir("outside").join("frr");
        std::fs::create_dir_all(&dir)?;
        let place = text(&dir);
        // One of a run that was killed still has the file of its number locked.
        if let Ok(pid) = std::fs::read_to_string(dir.join("bgpd.pid"))
            && let Ok(pid) = pid.trim().parse()
            && let Some(born) = process::born(pid)
            && std::fs::read_to_string(format!("/proc/{pid}/cmdline"))
                .is_ok_and(|line| line.contains(&place))
        {
            process::end_all(&[(pid, born)], Duration::from_secs(2));
        }
        drop(std::fs::remove_file(dir.join("bgpd.vty")));
        // `down` ends it where this program does not come to its end.
        let child = tool("/usr/lib/frr/bgpd")
            .words("--skip_runas --no_zebra -P 0 --vty_socket")
            .args([&place, "-i", &format!("{place}/bgpd.pid")])
            .with(|c| {
                c.stdin(Stdio::null())
                    .stdout(Stdio::null())
                    .stderr(Stdio::null());
            })
            .inside(&lab.namespace("outside"))
            .spawn()?;
        let outside = Self { lab, child };
        let socket = dir.join("bgpd.vty");
        until(Duration::from_secs(10), Duration::from_millis(20), || {
            socket.exists().then_some(())
        })
        .context("bgpd on the external host did not open its socket")?;
        let own = lab.values.outside_address(Family::V4)?;
        let (peer, asn) = (lab.address(node), lab.values.as_number);
        let mut config = format!(
            "router bgp {AS}\n bgp router-id {own}\n no bgp ebgp-requires-policy\n \
             no bgp network import-check\n neighbor {peer} remote-as {asn}\n \
             neighbor {peer} timers connect 2\n address-family ipv4 unicast\n"
        );
        for route in routes {
            config.push_str(&format!("  network {route}\n"));
        }
        std::fs::write(dir.join("vtysh.conf"), "")?;
        outside.configure(&config)?;
        let object = json!({
            "apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
            "metadata": {"name": OBJECT, "namespace": "frr-k8s-system"},
            "spec": {
                "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node.name}},
                "bgp": {"routers": [{"asn": asn, "neighbors": [{
                    "address": own.to_string(), "asn": AS, "connectTime": "2s",
                    "toReceive": {"allowed": {"mode": "all"}},
                }]}]},
            },
        });
        let apply = kubectl(lab).args(["apply", "-f", "-"]);
        apply.input(object.to_string()).run()?;
        Ok(outside)
    }

    /// Announces a prefix.
    ///
    /// # Errors
    ///
    /// Where bgpd refuses it or does not run.
    pub(super) fn announce(&self, prefix: &str) -> Result<()> {
        self.network(&format!("network {prefix}"))
    }

    /// Withdraws a prefix.
    ///
    /// # Errors
    ///
    /// Where bgpd does not have it or does not run.
    pub(super) fn withdraw(&self, prefix: &str) -> Result<()> {
        self.network(&format!("no network {prefix}"))
    }

    /// Kills bgpd. The node keeps the neighbor in its configuration.
    pub(super) fn kill(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }

    fn network(&self, statement: &str) -> Result<()> {
        self.configure(&format!(
            "router bgp {AS}\n address-family ipv4 unicast\n  {statement}\n"
        ))
    }

    fn configure(&self, config: &str) -> Result<()> {
        let dir = self.lab.node_dir("outside").join("frr");
        let place = text(&dir);
        let file = dir.join("outside.conf");
        std::fs::write(&file, config)?;
        tool("vtysh")
            .args(["--vty_socket", &place, "--config_dir", &place])
            .args(["-d", "bgpd", "-f", &text(&file)])
            .inside(&self.lab.namespace("outside"))
            .run()
            .map(drop)
    }
}

impl Drop for Outside<'_> {
    fn drop(&mut self) {
        self.kill();
        let words = "delete frrconfiguration --ignore-not-found -n frr-k8s-system";
        let deleted = kubectl(self.lab).words(words).args([OBJECT]).run();
        if let Err(error) = deleted {
            tell(&format!("cannot delete {OBJECT}: {error:#}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ipnet::Ipv4Net;

    use super::super::frr_stop::MOST;
    use super::*;

    #[test]
    fn each_number_has_a_prefix_of_its_own_in_the_block_for_tests() {
        let block: Ipv4Net = "198.18.0.0/15".parse().unwrap();
        let all: BTreeSet<Ipv4Net> = (0..MOST).map(|n| prefix(n).parse().unwrap()).collect();
        assert_eq!(all.len(), usize::from(MOST));
        assert!(all.iter().all(|p| block.contains(p) && p.trunc() == *p));
    }
}
