//! The objects that the members of the fabric load of one another.

use std::collections::{BTreeMap, BTreeSet};

use model::{NodeName, ObjectKey};

use crate::fabric::roles::{self, Awaited, Role};

/// What members load of one another, as it will be when all labels are set.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    /// The members.
    pub(super) roles: BTreeMap<NodeName, Role>,
    /// What a change of topology that is under way waits for.
    pub(super) awaited: Option<Awaited>,
    /// Peer objects that every member loads, and those that only reflectors load, each with the members that do not.
    pub(super) of_all: BTreeMap<ObjectKey, BTreeSet<NodeName>>,
    pub(super) of_reflectors: BTreeMap<ObjectKey, BTreeSet<NodeName>>,
}

impl Shared {
    /// The label that a node is to have.
    pub(crate) fn label_of(&self, node: &NodeName) -> Option<(String, String)> {
        let role = self.roles.get(node)?;
        Some((roles::ROLE_LABEL.to_owned(), role.word().to_owned()))
    }

    /// The role that a node is to have.
    pub(crate) fn role_of(&self, node: &NodeName) -> Option<Role> {
        self.roles.get(node).copied()
    }

    /// Keys of the peer objects that a node loads.
    pub(super) fn keys_of<'s>(&'s self, node: &'s NodeName) -> impl Iterator<Item = &'s ObjectKey> {
        let role = self.roles.get(node).copied();
        let of_all = self.of_all.iter().filter(move |_| role.is_some());
        let of_reflectors = self.of_reflectors.iter();
        let of_reflectors = of_reflectors.filter(move |_| role == Some(Role::Reflector));
        let all = of_all.chain(of_reflectors);
        all.filter_map(move |(key, without)| (!without.contains(node)).then_some(key))
    }
}
