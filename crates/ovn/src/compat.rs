//! Released items that have a successor. No product code calls them.
#![expect(deprecated, reason = "adapters use each other")]

use std::collections::{BTreeMap, BTreeSet};

use model::Prefix;
use model::nb::{ImportTarget, ImportedRoute, RouteRow};
use ovsdb::{AccessError, Replica, Uuid};

use crate::north::RouteFollower;

/// The routes of one gateway router.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[deprecated(note = "use `RouteFollower`")]
pub struct Imports {
    /// Imported routes in the form that we write, with every row of each.
    pub rows: BTreeMap<ImportedRoute, Vec<Uuid>>,
    /// Marked rows in another form: edited by hand, or unreadable. Surplus.
    pub malformed: Vec<Uuid>,
    /// Prefixes of rows without the owner marker of imports, or of another importer.
    pub taken: BTreeSet<Prefix>,
    /// The router, of several with the name the network's own; `None` while it does not exist.
    pub router: Option<Uuid>,
}

/// Decodes the routes of a gateway router.
///
/// # Errors
/// When a table is not followed or a column holds what it cannot.
#[deprecated(note = "use `RouteFollower`")]
pub fn decode_imports(replica: &Replica, target: &ImportTarget) -> Result<Imports, AccessError> {
    let mut follower = RouteFollower::new(target.clone());
    let mut imports = Imports::default();
    for change in follower.follow(replica)? {
        match change.after {
            Some(RouteRow::Import(route)) => {
                imports.rows.entry(route).or_default().push(change.id);
            }
            Some(RouteRow::Malformed) => imports.malformed.push(change.id),
            Some(RouteRow::Other(prefix)) => imports.taken.extend(prefix),
            Some(RouteRow::Discard(prefix) | RouteRow::Topology { prefix, .. }) => {
                imports.taken.insert(prefix);
            }
            None => {}
        }
    }
    imports.router = follower.router();
    Ok(imports)
}
