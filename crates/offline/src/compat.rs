//! Released items that have a successor. No product code calls them.
#![expect(deprecated, reason = "adapters use each other")]

use plan_cluster::World;
use plan_cluster::in_force::Memory;
use settings::{InForce, Settings};

use crate::{Objects, Plans, Preview, cluster, passes, preview_changes};
use serde_json::Value;

/// The world of these objects.
#[must_use]
#[deprecated(note = "use `cluster`")]
pub fn world(settings: &Settings, objects: &Objects) -> World {
    cluster(settings, objects).into_annotated()
}

/// Writes what the cluster-manager would write.
///
/// # Errors
/// If the writes do not converge, which is a bug.
#[deprecated(note = "use `preview_changes`")]
pub fn preview(in_force: &InForce, objects: &mut Objects) -> Result<Preview, String> {
    Ok(preview_changes(in_force, in_force, objects)?.0)
}

/// Plans and writes until nothing is left to write.
///
/// # Errors
/// If the writes do not converge, which is a bug.
#[deprecated(note = "use `preview_changes`")]
pub fn settle_refusing(in_force: &InForce, objects: &mut Objects) -> Result<Plans, String> {
    passes::settle_remembering(in_force, &Memory::new(), objects)
}

impl Plans {
    /// The plans of a world, without VTEPs.
    #[must_use]
    #[deprecated(note = "use `Plans::new`")]
    pub fn of(world: &World, settings: &Settings) -> Self {
        Self::new(&plan_cluster::Cluster::from_annotated(world), settings)
    }
}

/// Plans and writes until nothing is left to write.
///
/// # Errors
/// Where there is no end of writing, which is a defect of ours.
#[deprecated(note = "use `preview_changes`")]
pub fn settle(settings: &Settings, objects: &mut Objects) -> Result<Plans, String> {
    passes::settled(settings, &Default::default(), &Memory::new(), objects)
}

impl Objects {
    /// Reads YAML or JSON documents; lists are taken apart.
    ///
    /// # Errors
    /// One sentence where the text is no YAML, or a document is no object.
    #[deprecated(note = "use `Objects::put`")]
    pub fn read(&mut self, text: &str) -> Result<(), String> {
        let documents: Vec<Value> =
            serde_saphyr::from_multiple(text).map_err(|error| error.to_string())?;
        for document in documents.into_iter().filter(|document| !document.is_null()) {
            match document.get("items").and_then(Value::as_array) {
                Some(items) => items.iter().try_for_each(|item| self.put(item.clone()))?,
                None => self.put(document)?,
            }
        }
        Ok(())
    }

    /// Merges objects without regard to field ownership: spec and status are replaced where they are given, labels and annotations are
    /// added, what only a server sets stays.
    ///
    /// # Errors
    /// One sentence where the text is no YAML, or a document is no object.
    #[deprecated(note = "use `Objects::add`")]
    pub fn apply(&mut self, text: &str) -> Result<(), String> {
        let mut given = Self::default();
        given.read(text)?;
        given
            .iter()
            .try_for_each(|(_, object)| self.add(object.clone()))
    }
}
