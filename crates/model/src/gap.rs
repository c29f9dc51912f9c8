//! A subnet of another node that lacks a route.
//! In and out: values. Invariant: the text form never changes, because earlier releases parse it.
//! Not here: finding gaps (`import`), and their form in NodeRoutes (`api`).

use std::fmt;

use crate::{NodeName, Prefix};

/// Where a route is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absence {
    /// Only in the kernel.
    Kernel,
    /// Only in OVN.
    Ovn,
    /// In the kernel and in OVN.
    Both,
    /// The node-agent cannot tell without the Northbound database.
    Unknown,
}

impl Absence {
    /// The description in messages.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Kernel => "in OVN, not in kernel",
            Self::Ovn => "in kernel, not in OVN",
            Self::Both => "neither in kernel nor in OVN",
            Self::Unknown => "unknown while the Northbound database is down",
        }
    }
}

/// A subnet without a route. `N` is the node's name, owned or borrowed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap<N = NodeName> {
    /// The node that has the subnet.
    pub node: N,
    /// The subnet.
    pub subnet: Prefix,
    /// Where its route is missing.
    pub absence: Absence,
}

impl<N: fmt::Display> fmt::Display for Gap<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}: {}",
            self.node,
            self.subnet,
            self.absence.as_str()
        )
    }
}
