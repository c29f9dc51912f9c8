//! Decides when a difference between the databases is a fault, repairs it, and reports it if it lasts.
//!
//! Invariant: a slow ovn-northd is never blamed or given more work. A difference counts only if it outlasts an acknowledged
//! increment of `nb_cfg`.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::compare::Differences;

/// The time between two comparisons. Most differences end within it, and cause no increment.
const PERIOD: Duration = Duration::from_millis(500);
/// The time between two recomputes for a difference that lasts.
const REPEAT: Duration = Duration::from_secs(30);
/// The differences that a message names.
const SHOWN: usize = 3;

/// The node's OVN.
pub(super) trait Ovn {
    /// `None` while a database cannot be read.
    fn differences(&mut self) -> Option<Differences>;
    /// Waits until a row may have changed since the last comparison.
    async fn changed(&mut self);
    /// Waits until ovn-northd has processed all writes so far.
    async fn processed(&mut self);
    /// Makes ovn-northd rebuild the Southbound database.
    async fn recompute(&mut self) -> Result<(), String>;
}

/// Never ends. `report` has the description of a difference that a recompute did not repair.
pub(super) async fn run(mut ovn: impl Ovn, report: watch::Sender<Option<String>>) {
    loop {
        sleep(PERIOD).await;
        let mut found = compare(&mut ovn).await;
        if found.is_empty() {
            report.send_replace(None);
            ovn.changed().await;
            continue;
        }
        sleep(PERIOD).await;
        let is_fault = remains(&mut ovn, &mut found).await
            && outlasts_northd(&mut ovn, &mut found).await
            && !repair(&mut ovn, &mut found, &report).await;
        if !is_fault {
            report.send_replace(None);
        }
        let until = Instant::now() + REPEAT;
        while is_fault && Instant::now() < until && remains(&mut ovn, &mut found).await {
            sleep(PERIOD).await;
        }
    }
}

/// Waits until both databases can be read.
async fn compare(ovn: &mut impl Ovn) -> Differences {
    loop {
        if let Some(found) = ovn.differences() {
            return found;
        }
        sleep(PERIOD).await;
    }
}

/// Keeps the differences that still exist, and returns whether there are any.
async fn remains(ovn: &mut impl Ovn, found: &mut Differences) -> bool {
    let now = compare(ovn).await;
    found.retain(|difference| now.contains(difference));
    !found.is_empty()
}

async fn outlasts_northd(ovn: &mut impl Ovn, found: &mut Differences) -> bool {
    ovn.processed().await;
    remains(ovn, found).await
}

/// Returns whether it succeeded.
async fn repair(
    ovn: &mut impl Ovn,
    found: &mut Differences,
    report: &watch::Sender<Option<String>>,
) -> bool {
    if report.borrow().is_none() {
        tracing::warn!("{}; asking ovn-northd to recompute", describe(found));
    }
    let outcome = match ovn.recompute().await {
        Ok(()) if !outlasts_northd(ovn, found).await => return true,
        Ok(()) => "a recompute of ovn-northd did not repair it".to_owned(),
        Err(cause) => format!("cannot ask ovn-northd to recompute: {cause}"),
    };
    report.send_replace(Some(format!("{}; {outcome}", describe(found))));
    false
}

fn describe(found: &Differences) -> String {
    let mut shown = Vec::from_iter(found.iter().take(SHOWN).map(ToString::to_string));
    shown.extend((found.len() > SHOWN).then(|| format!("and {} more", found.len() - SHOWN)));
    format!(
        "policies may not be enforced, because in the Southbound database {}",
        shown.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use super::super::compare::tests::lacking;
    use super::*;

    /// An OVN with one difference, which ends at the given event.
    struct Fake {
        ends_with: &'static str,
        events: RefCell<Vec<&'static str>>,
        differs: Cell<bool>,
    }

    impl Fake {
        fn record(&self, event: &'static str) {
            self.events.borrow_mut().push(event);
            self.differs
                .set(self.differs.get() && event != self.ends_with);
        }
    }

    impl Ovn for &Fake {
        fn differences(&mut self) -> Option<Differences> {
            Some(self.differs.get().then(lacking).into_iter().collect())
        }

        async fn changed(&mut self) {
            std::future::pending::<()>().await;
        }

        async fn processed(&mut self) {
            sleep(Duration::from_secs(5)).await;
            self.record("processed");
        }

        async fn recompute(&mut self) -> Result<(), String> {
            self.record("recompute");
            Ok(())
        }
    }

    /// The events and the report after 20 s, and the report shortly after the difference has ended.
    async fn outcome(ends_with: &'static str) -> (String, Option<String>, Option<String>) {
        let fake = Fake {
            ends_with,
            events: RefCell::default(),
            differs: Cell::new(true),
        };
        let (report, reported) = watch::channel(None);
        let observe = async {
            sleep(Duration::from_secs(20)).await;
            let (events, lasting) = (fake.events.borrow().join(" "), reported.borrow().clone());
            fake.differs.set(false);
            sleep(PERIOD * 3).await;
            (events, lasting, reported.borrow().clone())
        };
        tokio::select! {
            () = run(&fake, report) => unreachable!(),
            outcome = observe => outcome,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_northd_gets_no_recompute() {
        assert_eq!(outcome("processed").await, ("processed".into(), None, None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_repaired_difference_is_not_reported() {
        let events = "processed recompute processed".into();
        assert_eq!(outcome("recompute").await, (events, None, None));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lasting_difference_is_reported_until_it_ends() {
        let (events, lasting, after) = outcome("nothing").await;
        assert_eq!((&*events, after), ("processed recompute processed", None));
        let expected = "Port_Group own lacks web; a recompute of ovn-northd did not repair it";
        assert!(lasting.unwrap().ends_with(expected));
    }
}
