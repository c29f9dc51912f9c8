//! The recent answers that one pod has received, whether or not a rule matched them. A new rule starts with these. No I/O.

use tokio::time::Instant;

use super::answer::Answer;

/// The names and addresses that one pod's history holds.
pub(super) const MAX_RECORDS: usize = 4000;

/// An answer, and how it arrived.
#[derive(Debug, Clone)]
pub(super) struct Seen {
    pub(super) answer: Answer,
    pub(super) at: Instant,
    /// An answer that may be forged counts only for denied names.
    pub(super) is_authentic: bool,
}

impl Seen {
    fn records(&self) -> usize {
        self.answer.names.len() + self.answer.addresses.len()
    }

    fn repeats(&self, other: &Self) -> bool {
        self.answer.addresses == other.answer.addresses
            && self.answer.names == other.answer.names
            && self.is_authentic == other.is_authentic
    }
}

#[derive(Debug)]
pub(super) struct History {
    /// In the order of their first arrival, so that a CNAME record precedes the lookups of its target.
    pub(super) answers: Vec<Seen>,
    /// When a policy with names last selected the pod.
    pub(super) selected: Instant,
    records: usize,
}

impl History {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            answers: Vec::new(),
            selected: now,
            records: 0,
        }
    }

    pub(super) fn add(&mut self, seen: Seen) {
        if seen.records() <= 1 {
            return;
        }
        if let Some(earlier) = self.answers.iter_mut().rfind(|old| old.repeats(&seen)) {
            *earlier = seen;
            return;
        }
        self.records += seen.records();
        self.answers.push(seen);
        if self.records > MAX_RECORDS {
            self.shrink();
        }
    }

    /// Forgets a tenth of the records: those that were received longest ago.
    fn shrink(&mut self) {
        let mut by_age = Vec::from_iter(std::mem::take(&mut self.answers).into_iter().enumerate());
        by_age.sort_by_key(|(_, seen)| seen.at);
        by_age.retain(|(_, seen)| {
            let stays = self.records <= MAX_RECORDS * 9 / 10;
            self.records -= if stays { 0 } else { seen.records() };
            stays
        });
        by_age.sort_by_key(|(position, _)| *position);
        self.answers = by_age.into_iter().map(|(_, seen)| seen).collect();
    }
}
