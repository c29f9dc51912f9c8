//! `noverlay status`: the verdict, then one line for each node, network and RouteAdvertisements.
//! In: a snapshot. Out: a report, as text, JSON, YAML or a graph.
//! Invariant: what is not known is shown as such, never as good.
//! Not here: reading the cluster (`source`), and finding causes (`diagnosis`).

mod command;
mod dot;
pub(crate) mod escape;
mod pending;
mod poll;
pub(crate) mod repeats;
mod table;
mod text;
mod view;

pub(crate) use command::run;
pub use command::{Format, StatusArguments};

pub use crate::facts::{AdvertisementLine, FabricLine, NetworkLine, NodeLine, Report};

impl Report {
    /// The report as JSON that is safe to print on a terminal.
    ///
    /// # Errors
    /// If serialization fails.
    pub fn json(&self) -> serde_json::Result<String> {
        Ok(escape::json(&serde_json::to_string_pretty(self)?) + "\n")
    }
}

#[cfg(test)]
mod tests;
