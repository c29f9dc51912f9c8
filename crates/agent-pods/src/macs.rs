//! Finds the pods whose MAC address a chained plugin has changed. Port security drops all of their packets.

use std::collections::{BTreeMap, BTreeSet};

use model::address::Mac;

use crate::port::Port;

/// The devices that need no further check.
#[derive(Default)]
pub(crate) struct Checked(BTreeSet<String>);

impl Checked {
    /// Describes the affected pods. The ports must be those of pods with an address, whose plugins have all finished.
    pub(crate) async fn changed(&mut self, ports: &[Port]) -> Vec<String> {
        let mut due = BTreeMap::from_iter(ports.iter().map(|port| (port.device(), port)));
        self.0.retain(|device| due.remove(device).is_some());
        if due.is_empty() {
            return Vec::new();
        }
        let devices = BTreeSet::from_iter(due.keys().cloned());
        let read = tokio::task::spawn_blocking(move || netlink::devices::peer_macs(&devices));
        let Ok(Ok(macs)) = read.await else {
            return Vec::new();
        };
        let mut found = Vec::new();
        for (device, port) in due {
            match macs
                .get(&device)
                .copied()
                .map(Mac)
                .filter(|mac| *mac != port.mac())
            {
                Some(mac) => found.push(format!(
                    "{} ({mac} instead of {})",
                    port.pod.key,
                    port.mac()
                )),
                None => drop(self.0.insert(device)),
            }
        }
        found
    }
}
