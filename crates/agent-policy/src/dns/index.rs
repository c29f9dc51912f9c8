//! Finds the targets that a domain name may concern, so that an answer costs no more on a node with many names.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Index(BTreeMap<String, BTreeSet<String>>);

impl Index {
    pub(super) fn insert(&mut self, domain: &str, id: &str) {
        let ids = self.0.entry(domain.to_owned()).or_default();
        ids.insert(id.to_owned());
    }

    pub(super) fn remove(&mut self, domain: &str, id: &str) {
        let ids = self.0.get_mut(domain);
        if ids.is_some_and(|ids| ids.remove(id) && ids.is_empty()) {
            self.0.remove(domain);
        }
    }

    /// The IDs under exactly this name.
    pub(super) fn at(&self, name: &str) -> impl Iterator<Item = &String> + use<'_> {
        self.0.get(name).into_iter().flatten()
    }

    /// The IDs under this name and under its parent domains.
    pub(super) fn above<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a String> {
        let domains = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
        domains.flat_map(|domain| self.at(domain))
    }
}
