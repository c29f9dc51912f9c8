//! The UUIDs of this component's Northbound rows.

use ovsdb::Uuid;
use sha2::{Digest, Sha256};

/// A UUID that depends only on `name`.
pub(crate) fn hashed_uuid(name: &str) -> Uuid {
    let digest = Sha256::digest(format!("noverlay services {name}"));
    Uuid::version4(digest.first_chunk().copied().unwrap_or_default())
}
