//! Faults that a component reports without making its daemon unready.
//! In: faults as they begin and end. Out: the current ones. Not here: detecting them, or writing them to NodeRoutes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// A fault that needs an operator, and that restarting the daemon would not repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A subnet of the node has no free address for a new pod.
    PodAddressesExhausted,
    /// CNI requests keep failing for another reason.
    CniRequestsFailing,
}

/// A condition that a component adds to its node's report.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Condition {
    /// The type.
    pub kind: String,
    /// The status.
    pub is_true: bool,
    /// The reason.
    pub reason: &'static str,
    /// The message.
    pub message: String,
}

impl Condition {
    /// A condition with these fields.
    #[must_use]
    pub fn new(kind: &str, is_true: bool, reason: &'static str, message: String) -> Self {
        Self {
            kind: kind.to_owned(),
            is_true,
            reason,
            message,
        }
    }
}

/// Conditions by the common prefix of their types.
pub type Conditions = BTreeMap<&'static str, Vec<Condition>>;

/// The current faults and their messages. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Faults(Arc<Mutex<BTreeMap<Fault, String>>>, Arc<Mutex<Conditions>>);

impl Faults {
    /// Raises a fault, or clears it with `None`. Each new message causes an API write, so omit counters and times.
    pub fn set(&self, fault: Fault, message: Option<String>) {
        let mut faults = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match message {
            Some(message) => faults.insert(fault, message),
            None => faults.remove(&fault),
        };
    }

    /// Replaces the conditions whose types start with `prefix`.
    pub fn set_conditions(&self, prefix: &'static str, conditions: Vec<Condition>) {
        let mut all = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        all.insert(prefix, conditions);
    }

    /// The current conditions. A prefix is absent until its component has reported.
    #[must_use]
    pub fn conditions(&self) -> Conditions {
        self.1
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// The faults that are raised now.
    #[must_use]
    pub fn current(&self) -> BTreeMap<Fault, String> {
        let faults = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        faults.clone()
    }
}
