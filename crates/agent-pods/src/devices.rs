//! Publishes the pods' devices whose packets need not all pass through Open vSwitch.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::node::Node;
use crate::switch::State;

/// Merges the database changes of a burst of requests.
const PAUSE: Duration = Duration::from_millis(250);

/// The pods' devices on the integration bridge.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Devices {
    /// Whether the bridge has the userspace datapath.
    pub is_userspace: bool,
    /// The names of those that have their flows, and no bandwidth limit. A meter must see every packet.
    pub unmetered: BTreeSet<String>,
}

/// The last value stays in place while a database is not connected.
pub(crate) async fn publish(node: Arc<Node>, sender: Option<watch::Sender<Option<Devices>>>) {
    let Some(sender) = sender else {
        return;
    };
    let (mut north, mut switch) = (node.north.watch(), node.switch.watch());
    loop {
        let next = read(&node);
        if next.is_some() && next != *sender.borrow() {
            sender.send_replace(next);
        }
        tokio::select! {
            Ok(()) = north.changed() => {}
            Ok(()) = switch.changed() => {}
            else => return,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn read(node: &Node) -> Option<Devices> {
    let (north, switch) = (node.north.now().ok()?, node.switch.now().ok()?);
    let unmetered = switch.ports.iter().filter(|(_, row)| {
        row.state == State::Installed
            && north
                .row(&row.port)
                .is_some_and(|row| row.limits.is_empty())
    });
    Some(Devices {
        is_userspace: switch.bridge().ok()?.is_userspace,
        unmetered: unmetered.map(|(device, _)| device.clone()).collect(),
    })
}
