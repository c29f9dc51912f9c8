//! Development tasks of this workspace; the checks of its structure are its tests.
//! In: the checkout. Out: generated files under `manifests/`, images, or failures by name.
//! Invariant: nothing of the product depends on it.
//! Not here: building, testing, linting (`hack/verify.sh`).

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};

mod api_reference;
#[cfg(test)]
mod cycles;
#[cfg(test)]
mod documented;
mod image;
mod modules;
mod public_api;
#[cfg(test)]
mod tidy;

/// The checkout's top folder; asked when it runs, for a program of a shared build may have been built for another checkout.
fn top() -> PathBuf {
    let package = std::env::var_os("CARGO_MANIFEST_DIR");
    package
        .map_or_else(PathBuf::new, PathBuf::from)
        .join("../..")
}

fn main() -> anyhow::Result<()> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["crds"] => {
            write_crds(&top().join("manifests/crds")).and_then(|()| api_reference::write(&top()))
        }
        ["images", programs, to, commit] => {
            image::make(&top(), Path::new(programs), Path::new(to), commit)
        }
        ["roots", programs, to] => image::roots(Path::new(programs), Path::new(to)),
        ["public-api", release, sources] => public_api::record(&top(), release, Path::new(sources)),
        other => bail!(
            "unknown task {other:?}; allowed: crds (writes manifests/crds and the API reference from the Rust types), images PROGRAMS FOLDER COMMIT (makes images of \
             built programs in a folder), roots PROGRAMS FOLDER (their root file systems alone), public-api RELEASE CHECKOUT \
             (records the public Rust items of a release)"
        ),
    }
}

fn write_crds(folder: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("cannot make {}", folder.display()))?;
    for (name, text) in api::crds::files().context("cannot generate the CRDs")? {
        let path = folder.join(name);
        std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
}
