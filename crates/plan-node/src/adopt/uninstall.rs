//! The progress of removing noverlay from a node.
//! In: the flag `--leave`, the uninstall annotation, and whether anything but annotations is left. Out: the phase.
//! Invariant: the annotations go last; a Node that cannot be read keeps its last request. Not here: the rollback (`steps`).

use std::time::Duration;

use crate::adopt::observed::OwnNode;
use crate::adopt::timers::ANNOTATION_REMOVAL;

/// What requested the uninstall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    Annotation,
    Flag,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Uninstall {
    has_flag: bool,
    has_annotation: bool,
    /// Since when only annotations are left.
    clean_since: Option<Duration>,
}

impl Uninstall {
    pub(super) fn new(has_flag: bool) -> Self {
        Self {
            has_flag,
            ..Self::default()
        }
    }

    pub(super) fn observe(&mut self, own: Option<&OwnNode>) {
        self.has_annotation = own.map_or(self.has_annotation, |own| own.uninstall);
    }

    pub(super) fn trigger(&self) -> Option<Trigger> {
        let by_annotation = self.has_annotation.then_some(Trigger::Annotation);
        by_annotation.or(self.has_flag.then_some(Trigger::Flag))
    }

    pub(super) fn is_requested(&self) -> bool {
        self.trigger().is_some()
    }

    /// Records whether only annotations are left.
    pub(super) fn set_clean(&mut self, now: Duration, is_clean: bool) {
        self.clean_since = is_clean.then(|| self.clean_since.unwrap_or(now));
    }

    pub(super) fn is_clean(&self) -> bool {
        self.clean_since.is_some()
    }

    /// Whether the annotations are gone too, or have been waited for long enough.
    pub(super) fn is_complete(&self, now: Duration, own: Option<&OwnNode>) -> bool {
        let is_unpublished = own.is_none_or(|own| own.published.is_empty());
        self.clean_since
            .is_some_and(|since| is_unpublished || now.saturating_sub(since) >= ANNOTATION_REMOVAL)
    }
}
