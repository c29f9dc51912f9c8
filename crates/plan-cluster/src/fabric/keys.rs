//! The names of the members' objects.

use model::{Asn, NodeName, ObjectKey};

use super::{base_key, base_name};
use crate::generated;
use crate::world::FabricSettings;

/// Key of the object by which others have the node as a neighbor.
#[must_use]
pub fn peer_key(settings: &FabricSettings, node: &NodeName) -> ObjectKey {
    key(settings, &format!("peer/{node}"))
}

/// A webhook that converts all objects of a node refuses two AS numbers for one router: objects of another number are other
/// objects, so that those of the old one can go first.
pub(super) fn key(settings: &FabricSettings, what: &str) -> ObjectKey {
    let number = match settings.asn {
        asn if asn == Asn::DEFAULT => String::new(),
        asn => format!("/{asn}"),
    };
    let what = format!("{what}{number}");
    let name = generated::name(&base_name(), &base_key(settings), &what);
    ObjectKey::new(&settings.namespace, name)
}
