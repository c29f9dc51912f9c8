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

/// The current faults and their messages. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Faults(Arc<Mutex<BTreeMap<Fault, String>>>);

impl Faults {
    /// Raises a fault, or clears it with `None`. Each new message causes an API write, so omit counters and times.
    pub fn set(&self, fault: Fault, message: Option<String>) {
        let mut faults = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match message {
            Some(message) => faults.insert(fault, message),
            None => faults.remove(&fault),
        };
    }

    /// The faults that are raised now.
    #[must_use]
    pub fn current(&self) -> BTreeMap<Fault, String> {
        let faults = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        faults.clone()
    }
}
