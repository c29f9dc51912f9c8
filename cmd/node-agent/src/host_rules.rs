//! Follows the firewall rules and IPsec policies that other programs have on the host.

use std::time::Duration;

use anyhow::Context;
use host::firewall::{chain_for_forwarded, has_legacy_tables, is_own_table};
use netlink::forwarding::PolicyWatcher;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

/// The shortest time between two readings.
const REST: Duration = Duration::from_secs(1);
/// The interval for iptables-legacy, which has no events, and after errors.
const POLL: Duration = Duration::from_secs(5);

/// A subscription for one reading of the rules. Open it first, so that it misses no change.
pub(crate) struct Subscription {
    policies: PolicyWatcher,
    opened: Instant,
}

impl Subscription {
    pub(crate) fn open() -> anyhow::Result<Self> {
        Ok(Self {
            policies: PolicyWatcher::open().context("cannot follow the host's rules")?,
            opened: Instant::now(),
        })
    }

    /// Call it after the reading. It resolves when the next one is due.
    pub(crate) fn changed(mut self) -> impl Future<Output = ()> {
        let rest = self.opened + REST.max(5 * self.opened.elapsed());
        async move {
            let legacy = async {
                sleep(POLL).await;
                while !has_legacy_tables() {
                    sleep(POLL).await;
                }
            };
            tokio::select! {
                () = self.policies.changed(is_own_table) => {}
                () = legacy => {}
            }
            sleep_until(rest).await;
        }
    }
}

/// Publishes whether the host is known to have no rules of its own for forwarded packets.
pub(crate) async fn publish_open_forwarding(sender: watch::Sender<Option<bool>>) {
    loop {
        let subscription = Subscription::open();
        let chain = chain_for_forwarded().await;
        if let (Ok(subscription), Ok(chain)) = (subscription, chain) {
            sender.send_replace(Some(chain.is_none()));
            subscription.changed().await;
        } else {
            sender.send_replace(Some(false));
            sleep(POLL).await;
        }
    }
}
