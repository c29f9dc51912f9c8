//! Build mode: the tunnels of a no-overlay network, and what remains of a change of its transport.
//!
//! The cluster-manager writes both to the network's NetworkAttachmentDefinitions, and the nodes follow.

use std::collections::BTreeMap;
use std::fmt;

/// The annotation with the [`Step`].
pub const STEP: &str = "noverlay.io/tunnel";
/// The annotation with the [`Original`] transport.
pub const ORIGINAL: &str = "noverlay.io/original-transport";
/// The annotation that reports what a change of the default network waits for.
pub const PROGRESS: &str = "noverlay.io/transport-change";

/// Ends a node's report on a standby step if all its traffic that a drain affects uses the tunnels. `noverlay status` relies on it.
pub const DRAINED: &str = "is reached through the tunnel during a drain";

/// When pod traffic uses the tunnels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// If the underlay fails, or either node is drained.
    Standby,
    /// Whenever they work.
    Preferred,
}

/// An instruction to all nodes, such as `standby/1798467388`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Step {
    /// The role of the tunnels.
    pub role: Role,
    /// Distinguishes a node's confirmation from that of an earlier step.
    pub serial: u64,
}

impl Step {
    /// Reads what `Display` writes.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (role, serial) = match text.split_once('/')? {
            ("standby", serial) => (Role::Standby, serial),
            ("preferred", serial) => (Role::Preferred, serial),
            _ => return None,
        };
        let serial = serial.parse().ok()?;
        Some(Self { role, serial })
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = match self.role {
            Role::Standby => "standby",
            Role::Preferred => "preferred",
        };
        write!(f, "{role}/{}", self.serial)
    }
}

/// The transport that a network started with. It keeps deciding the default MTU, because running pods keep theirs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Original {
    /// `geneve`.
    Geneve,
    /// `no-overlay`.
    NoOverlay,
}

impl Original {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Geneve => "geneve",
            Self::NoOverlay => "no-overlay",
        }
    }
}

/// Both annotations of a network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tunneling {
    /// Without it, a no-overlay network has no tunnels.
    pub step: Option<Step>,
    /// Set once the transport or routing has changed.
    pub original: Option<Original>,
}

impl Tunneling {
    /// Reads the annotations. An unreadable step keeps the tunnels.
    #[must_use]
    pub fn of(annotations: &BTreeMap<String, String>) -> Self {
        let standby = Step {
            role: Role::Standby,
            serial: 0,
        };
        let original = annotations.get(ORIGINAL).map(String::as_str);
        let mut kinds = [Original::Geneve, Original::NoOverlay].into_iter();
        Self {
            step: annotations
                .get(STEP)
                .map(|text| Step::parse(text).unwrap_or(standby)),
            original: kinds.find(|kind| Some(kind.as_str()) == original),
        }
    }

    /// The annotations to write.
    pub fn annotations(self) -> impl Iterator<Item = (&'static str, String)> {
        let step = self.step.map(|step| (STEP, step.to_string()));
        let original = self
            .original
            .map(|kind| (ORIGINAL, kind.as_str().to_owned()));
        step.into_iter().chain(original)
    }
}
