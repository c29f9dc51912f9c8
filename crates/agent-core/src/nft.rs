//! Keeps nftables tables in place: the kernel's event tells their writers that someone else has changed them.
//!
//! Invariant: a lost event counts as a change. A keeper's own writes do not, so a large table is not listed after each update.
//! Not here: the rules.

use std::time::Duration;

use host::nft::NftError;
use host::nft::elements::{ElementTable, Elements};
use netlink::FilterWatcher;
use reconcile::Backoff;
use telemetry::{Chain, WarnOnce};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::readiness::Check;

/// Limits the work that a program causes by changing the ruleset without pause.
const SPACING: Duration = Duration::from_millis(50);
/// The interval between comparisons while the kernel refuses the subscription.
const POLL: Duration = Duration::from_secs(10);

/// Follows one table, or the whole ruleset. Create it before the first read.
#[derive(Debug)]
pub struct Keeper {
    table: Option<&'static str>,
    events: Option<FilterWatcher>,
    is_disturbed: bool,
    reported: Instant,
}

impl Keeper {
    /// Follows the tables with this name, in all families.
    #[must_use]
    pub fn of(table: &'static str) -> Self {
        Self {
            table: Some(table),
            ..Self::of_ruleset()
        }
    }

    /// Follows all tables.
    #[must_use]
    pub fn of_ruleset() -> Self {
        Self {
            table: None,
            events: FilterWatcher::open().ok(),
            is_disturbed: false,
            reported: Instant::now(),
        }
    }

    /// Runs a write of at most one transaction, which returns whether it made one.
    ///
    /// # Errors
    /// Those of `write`.
    pub async fn write(
        &mut self,
        write: impl Future<Output = Result<bool, NftError>>,
    ) -> Result<bool, NftError> {
        let wrote = write.await?;
        // The kernel queues the events before nft exits.
        if let Some(events) = &mut self.events {
            self.is_disturbed |= events.take_commits(self.table) > usize::from(wrote);
        }
        Ok(wrote)
    }

    /// Waits until something other than [`Self::write`] may have changed the table. It can be canceled.
    pub async fn disturbed(&mut self) {
        if !self.is_disturbed {
            let is_subscribed = match &mut self.events {
                Some(events) => events.committed(self.table).await.is_ok(),
                None => false,
            };
            if !is_subscribed {
                self.events = None;
                sleep_until(self.reported + POLL).await;
                self.events = FilterWatcher::open().ok();
            }
            self.is_disturbed = true;
        }
        sleep_until(self.reported + SPACING).await;
        (self.is_disturbed, self.reported) = (false, Instant::now());
    }
}

/// Keeps the table `name` equal to the plan for the latest input. While there is no input, the table is left unchanged.
pub async fn keep<T>(
    name: &'static str,
    mut input: watch::Receiver<Option<T>>,
    plan: impl Fn(&T) -> (ElementTable, Elements),
    mut check: Check,
) {
    let (mut keeper, mut warned) = (Keeper::of(name), WarnOnce::default());
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
    loop {
        let wanted = input.borrow_and_update().as_ref().map(&plan);
        if let Some((table, elements)) = wanted {
            if let Err(error) = keeper.write(table.sync(&elements, true)).await {
                let message = format!("cannot write table inet {name}: {}", Chain(&error));
                check.record(Some(&message));
                warned.warn((), message);
                check.during(sleep(backoff.pause())).await;
                continue;
            }
            check.record(None);
            warned.clear(&());
            backoff.reset();
        }
        tokio::select! {
            Ok(()) = input.changed() => {}
            () = keeper.disturbed() => {}
        }
    }
}
