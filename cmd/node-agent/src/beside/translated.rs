//! The rows of NAT by which OVN-Kubernetes translates networks on their way to the host.
//! In: what was read of them, and the time. Out: the rows that ours are made of.
//! Invariant: one that is deleted counts for a while longer. OVN-Kubernetes may make it anew, and without our exemption beside it it
//! would translate what goes between pods. Not here: our rows (`plan_node::beside::north`).

use std::collections::BTreeMap;
use std::time::Duration;

use model::NetworkName;
use model::nb::Columns;
use plan_node::beside::Translations;
use tokio::time::Instant;

/// For so long a row counts after it was first missed.
const RETAINED: Duration = Duration::from_secs(60);

/// Rows by network, each with since when it is missed.
#[derive(Debug, Default)]
pub(super) struct Translated(BTreeMap<NetworkName, Vec<(Columns, Option<Instant>)>>);

impl Translated {
    /// These are a network's rows now.
    pub(super) fn note(&mut self, network: &NetworkName, rows: Option<&Vec<Columns>>) {
        let rows = rows.map_or(&[][..], Vec::as_slice);
        let known = self.0.entry(network.clone()).or_default();
        known.retain_mut(|(old, missed)| {
            let is_replaced = rows
                .iter()
                .any(|row| row.get("logical_ip") == old.get("logical_ip"));
            !is_replaced && missed.get_or_insert_with(Instant::now).elapsed() < RETAINED
        });
        known.extend(rows.iter().map(|row| (row.clone(), None)));
    }

    /// Networks that are not here are forgotten.
    pub(super) fn retain(&mut self, is_here: impl Fn(&NetworkName) -> bool) {
        self.0.retain(|name, _| is_here(name));
    }

    /// The rows that count.
    pub(super) fn rows(&self) -> Translations {
        let all = self.0.iter();
        all.map(|(name, rows)| {
            (
                name.clone(),
                rows.iter().map(|(row, _)| row.clone()).collect(),
            )
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use model::nb::Value;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_deleted_row_counts_for_a_minute_and_a_changed_one_at_once() {
        let row = |subnet: &str, to: &str| {
            Columns::from(
                [("logical_ip", subnet), ("external_ip", to)]
                    .map(|(name, text)| (name, Value::Text(text.to_owned()))),
            )
        };
        let (mut translated, red) = (Translated::default(), NetworkName::from("red"));
        let (v4, v6, other) = (
            row("10.1.0.0/24", "a"),
            row("fd00::/64", "a"),
            row("fd00::/64", "b"),
        );
        translated.note(&red, Some(&vec![v4.clone(), v6]));
        tokio::time::advance(RETAINED * 2).await;
        let now = vec![other.clone()];
        translated.note(&red, Some(&now));
        assert_eq!(translated.rows()[&red], [v4, other]);
        tokio::time::advance(RETAINED).await;
        translated.note(&red, Some(&now));
        assert_eq!(translated.rows()[&red], now);
    }
}
