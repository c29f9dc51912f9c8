//! An image's licenses and sources, which `hack/notices` derives from Debian's package data.
//!
//! In: a root file system and its bill of materials. Out: both with licenses and sources, and the labels that state them.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use super::root::output;

/// Labels of an image, by their keys.
pub(crate) type Labels = BTreeMap<String, String>;

/// Adds files to `root`, so it must run before the layers are made.
pub(super) fn add(top: &Path, root: &Path, bill: &Path) -> Result<Labels> {
    let mut command = Command::new("python3");
    command.env("PYTHONPATH", top.join("hack"));
    command.args(["-B", "-m", "notices"]).args([root, bill]);
    let labels = output(&mut command)
        .with_context(|| format!("cannot state the licenses of {}", root.display()))?;
    serde_json::from_str(&labels).context("hack/notices printed invalid labels")
}
