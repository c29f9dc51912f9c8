//! Forwards the default network's traffic at nftables' ingress hook, past the host's routing and netfilter hooks.
//!
//! Invariant: the host's normal path carries the same traffic, so the table can go at any time. It goes whenever it may be
//! out of date, and with this process.

mod drivers;
mod routes;
mod rules;
pub(crate) mod scope;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use api::reports::FAST_PATH;
use daemon::Daemon;
use host::firewall::{chain_for_forwarded, has_legacy_tables, is_own_table};
use host::nft::owned::Owner;
use model::route::Hints;
use netlink::forwarding::{PolicyWatcher, survey};
use netlink::{Change, Watcher};
use telemetry::{Condition, Faults};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until, timeout};

use self::rules::Rules;
use self::scope::Scope;
use crate::PlannedReceiver;
use crate::planned::Planned;
use crate::sources::Sources;

const PACKETS: &str = "netdev noverlay-fast-path";
/// The shortest time between two surveys. An earlier change removes the table until the next one.
const REST: Duration = Duration::from_secs(1);
/// The interval for what has no event: iptables-legacy, sysctls, and the exit of nft.
const POLL: Duration = Duration::from_secs(3);
const RETRY: Duration = Duration::from_secs(30);
const EVENT_BUFFER: usize = 1 << 20;

/// Returns whether the table may exist.
pub(crate) fn start(
    daemon: &mut Daemon,
    sources: &Sources,
    planned: &PlannedReceiver,
) -> watch::Receiver<bool> {
    let (is_installed, receiver) = watch::channel(false);
    let configured = sources.settings.hosts.fast_path;
    if !configured.unwrap_or(!sources.is_beside()) {
        daemon
            .readiness
            .faults()
            .set_conditions(FAST_PATH, Vec::new());
    } else {
        let task = FastPath {
            planned: planned.clone(),
            faults: daemon.readiness.faults().clone(),
            installed: None,
            is_installed,
        };
        daemon.spawn_source("fast path", task.run());
    }
    receiver
}

struct FastPath {
    planned: PlannedReceiver,
    faults: Faults,
    installed: Option<(Rules, Owner)>,
    /// True while the plan has a scope, because the table may then appear at any time.
    is_installed: watch::Sender<bool>,
}

impl FastPath {
    async fn run(mut self) {
        loop {
            let scope = self
                .planned
                .borrow_and_update()
                .as_ref()
                .and_then(|all| all.fast_path.clone());
            if scope.is_none() {
                self.remove().await;
            }
            self.is_installed.send_replace(scope.is_some());
            let Some(scope) = scope else {
                self.faults.set_conditions(FAST_PATH, Vec::new());
                if self.planned.changed().await.is_err() {
                    return;
                }
                continue;
            };
            if let Err(error) = self.follow(&scope).await {
                self.refuse("FastPathUnavailable", format!("{error:#}"))
                    .await;
                let has_no_scope = |plan: &Option<Arc<Planned>>| {
                    plan.as_ref().is_none_or(|plan| plan.fast_path.is_none())
                };
                drop(timeout(RETRY, self.planned.wait_for(has_no_scope)).await);
            }
        }
    }

    async fn remove(&mut self) {
        if let Some((_, owner)) = self.installed.take() {
            owner.stop().await;
        }
    }

    async fn refuse(&mut self, reason: &'static str, message: String) {
        self.remove().await;
        self.report(false, reason, message);
    }

    fn report(&self, is_used: bool, reason: &'static str, message: String) {
        let condition = Condition::new(FAST_PATH, is_used, reason, message);
        self.faults.set_conditions(FAST_PATH, vec![condition]);
    }

    /// Updates the table, and returns when that is due again. It subscribes before it reads, so it misses no change.
    async fn follow(&mut self, scope: &Arc<Scope>) -> anyhow::Result<()> {
        let mut routing = Watcher::open_with(EVENT_BUFFER)?;
        let start = Instant::now();
        let mut policies = PolicyWatcher::open().context("cannot follow the host's rules")?;
        let disabled = disabled_forwarding(scope);
        if disabled.is_empty() {
            self.update(scope).await?;
        } else {
            self.refuse(
                "FastPathUnavailable",
                format!("{} is 0", disabled.join(", ")),
            )
            .await;
        }
        let next = start + REST.max(5 * start.elapsed());
        let mut poll = interval_at(next.max(start + POLL), POLL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let has_changed = tokio::select! {
                change = routing.changed() => is_relevant(&change?, scope),
                () = policies.changed(is_own_table) => true,
                Ok(()) = self.planned.changed() => {
                    self.planned.borrow().as_ref().and_then(|all| all.fast_path.as_ref()) != Some(scope)
                }
                _ = poll.tick() => {
                    has_legacy_tables()
                        || disabled_forwarding(scope) != disabled
                        || self.installed.take_if(|(_, owner)| !owner.is_alive()).is_some()
                }
            };
            if has_changed {
                break;
            }
        }
        if Instant::now() < next {
            self.remove().await;
            sleep_until(next).await;
        }
        Ok(())
    }

    async fn update(&mut self, scope: &Scope) -> anyhow::Result<()> {
        let ranges = scope.ranges.clone();
        let read = move || anyhow::Ok((survey(&ranges)?, drivers::with_packet_sums()?));
        let (host, summing) = tokio::task::spawn_blocking(read).await??;
        let wanted = match rules::plan(scope, &host, &summing) {
            Ok(wanted) => wanted,
            Err((reason, message)) => {
                self.refuse(reason, message).await;
                return Ok(());
            }
        };
        // Before the slower check, so that a failover does not wait for it.
        if !self
            .installed
            .as_mut()
            .is_some_and(|(rules, owner)| *rules == wanted && owner.is_alive())
        {
            self.remove().await;
        }
        if let Some(chain) = chain_for_forwarded().await? {
            self.refuse(
                "HostForwardRules",
                format!("the host has its own rules in chain {chain}"),
            )
            .await;
        } else if self.installed.is_none() {
            self.install(wanted).await?;
        }
        Ok(())
    }

    async fn install(&mut self, rules: Rules) -> anyhow::Result<()> {
        let mut owner = Owner::start()?;
        let created = owner.create(PACKETS, &rules.packets).await;
        created.context("cannot create its table; check the kernel option NFT_FWD_NETDEV")?;
        let mut message = "in use between pods".to_owned();
        if rules.is_partial {
            message += ", except on routes that lack a single plain next hop or the full MTU";
        }
        self.installed = Some((rules, owner));
        self.report(true, FAST_PATH, message);
        Ok(())
    }
}

/// The probes must fail if the host forwards no other traffic.
fn disabled_forwarding(scope: &Scope) -> Vec<String> {
    let read = |file: &str| std::fs::read_to_string(format!("/proc/sys/{file}")).ok();
    scope
        .forwarding
        .iter()
        .flat_map(|sysctls| sysctls.disabled(read))
        .collect()
}

fn is_relevant(change: &Change, scope: &Scope) -> bool {
    let Hints::Events(events) = &change.hints else {
        return true;
    };
    let others = change.other_destinations.iter().map(|(_, prefix)| prefix);
    let mut prefixes = events.iter().map(|event| &event.route.prefix).chain(others);
    change.rules || prefixes.any(|prefix| scope.ranges.iter().any(|range| range.overlaps(prefix)))
}
