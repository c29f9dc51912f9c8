//! Finds the items that a label selector matches without testing every item.

use std::collections::{BTreeMap, BTreeSet};

use model::selector::{LabelSelector, Operator};
use serde::Deserialize;
use serde_json::Value;

pub(super) type Labels = BTreeMap<String, String>;

pub(super) fn selector(value: &Value) -> Option<LabelSelector> {
    api::selector::decode(&Deserialize::deserialize(value).ok()?).ok()
}

pub(super) struct Index<T> {
    items: Vec<(Labels, T)>,
    /// The positions in `items`, by label key and value.
    positions: BTreeMap<String, BTreeMap<String, Vec<usize>>>,
}

impl<T> Index<T> {
    pub(super) fn new(items: impl IntoIterator<Item = (Labels, T)>) -> Self {
        let items = Vec::from_iter(items);
        let mut positions: BTreeMap<String, BTreeMap<String, Vec<usize>>> = BTreeMap::new();
        for (position, (labels, _)) in items.iter().enumerate() {
            for (key, value) in labels {
                let values = positions.entry(key.clone()).or_default();
                values.entry(value.clone()).or_default().push(position);
            }
        }
        Self { items, positions }
    }

    /// The matching items, in their original order.
    pub(super) fn select(&self, selector: &LabelSelector) -> Vec<&T> {
        let with = |key: &String, value: &String| self.positions.get(key)?.get(value);
        let equal = selector
            .match_labels
            .iter()
            .map(|(key, value)| Vec::from_iter(with(key, value)));
        let others = selector
            .match_expressions
            .iter()
            .filter_map(|term| match term.operator {
                Operator::In => Some(Vec::from_iter(
                    term.values
                        .iter()
                        .filter_map(|value| with(&term.key, value)),
                )),
                Operator::Exists => Some(Vec::from_iter(
                    self.positions
                        .get(&term.key)
                        .into_iter()
                        .flat_map(BTreeMap::values),
                )),
                Operator::NotIn | Operator::DoesNotExist => None,
            });
        let fewest = equal
            .chain(others)
            .min_by_key(|lists| lists.iter().map(|list| list.len()).sum::<usize>());
        let candidates: BTreeSet<usize> = match fewest {
            Some(lists) => lists.into_iter().flatten().copied().collect(),
            None => (0..self.items.len()).collect(),
        };
        let candidates = candidates
            .into_iter()
            .filter_map(|position| self.items.get(position));
        candidates
            .filter(|(labels, _)| selector.matches(labels))
            .map(|(_, item)| item)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_index_finds_what_a_full_search_finds() {
        let labels = |n: usize| {
            Labels::from_iter(
                [("a", n % 2), ("b", n % 3), ("c", n)]
                    .into_iter()
                    .take(n % 4)
                    .map(|(key, value)| (key.to_owned(), value.to_string())),
            )
        };
        let index = Index::new((0..24).map(|n| (labels(n), n)));
        let term = |key, operator, values: &[&str]| json!({"key": key, "operator": operator, "values": values});
        for value in [
            json!({}),
            json!({"matchLabels": {"a": "1", "b": "2"}}),
            json!({"matchLabels": {"d": "1"}}),
            json!({"matchExpressions": [term("c", "In", &["7", "3", "3"]), term("b", "NotIn", &["0"])]}),
            json!({"matchExpressions": [term("b", "Exists", &[]), term("c", "DoesNotExist", &[])]}),
        ] {
            let selector = selector(&value).unwrap();
            let expected = Vec::from_iter((0..24).filter(|n| selector.matches(&labels(*n))));
            assert_eq!(
                Vec::from_iter(index.select(&selector).into_iter().copied()),
                expected,
                "{value}"
            );
        }
    }
}
