//! One result of the diagnosis.
//! In: a cause and a message. Out: a finding with the catalog's advice.
//! Invariant: the message is only for display; decisions use the other fields.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use model::cause::{Cause, Entry, Step};
use serde::Serialize;

/// How many names a message lists.
const NAMED: usize = 5;

/// One cause, and where it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    /// The node at fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<String>,
    /// The second node, if the evidence cannot tell two nodes apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) peer: Option<String>,
    /// The network, if only one is concerned. Named as in NodeRoutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<String>,
    pub(crate) cause: String,
    pub(crate) message: String,
    pub(crate) fix: String,
    /// `docs/troubleshooting.md#ANCHOR`.
    pub(crate) docs: String,
    /// The step of `why` that it breaks.
    #[serde(skip)]
    pub(crate) step: Step,
}

impl Finding {
    pub(super) fn new(cause: Cause, message: impl Into<String>) -> Self {
        let Entry {
            fix, anchor, step, ..
        } = cause.entry();
        Self {
            node: None,
            peer: None,
            network: None,
            cause: cause.name().to_owned(),
            step,
            message: message.into(),
            fix: fix.to_owned(),
            docs: format!("docs/troubleshooting.md#{anchor}"),
        }
    }

    /// A condition's reason and message. A reason that the catalog lacks keeps its name.
    pub(crate) fn reported(condition: &Condition) -> Self {
        Self {
            cause: condition.reason.clone(),
            ..Self::new(Cause::named(&condition.reason), &condition.message)
        }
    }

    /// Its cause in the catalog.
    pub(crate) fn kind(&self) -> Cause {
        Cause::named(&self.cause)
    }

    pub(super) fn at_step(mut self, step: Step) -> Self {
        self.step = step;
        self
    }

    pub(crate) fn on(mut self, node: &str) -> Self {
        self.node = Some(node.to_owned());
        self
    }

    pub(super) fn in_network(mut self, network: Option<&str>) -> Self {
        self.network = network.map(str::to_owned);
        self
    }

    /// The nodes that it names: none, one or a pair.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &str> {
        self.node.iter().chain(&self.peer).map(String::as_str)
    }
}

/// The first names, and the number of the others.
pub(crate) fn list(names: &[impl AsRef<str>]) -> String {
    let named: Vec<&str> = names.iter().take(NAMED).map(AsRef::as_ref).collect();
    match names.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
