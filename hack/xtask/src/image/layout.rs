//! An OCI image layout on disk (image-spec 1.0: image-layout.md, manifest.md, config.md, layer.md).
//!
//! In: root file systems. Out: `oci-layout`, `index.json`, `blobs/sha256`. Invariant: nothing of this machine or of this hour is in it:
//! names are sorted, times 0, owners root. Not here: which files there are (`root`).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use flate2::{Compression, GzBuilder};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};

use super::Image;
use super::notices::Labels;
use super::root::Root;

const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

/// The beginning of time, as RFC 3339 has it.
const CREATED: &str = "1970-01-01T00:00:00Z";

/// A layout that is being written.
pub(crate) struct Layout {
    folder: PathBuf,
    manifests: Vec<Value>,
    layers: BTreeMap<String, Value>,
    written: Vec<PathBuf>,
}

impl Layout {
    /// Begins with an empty one.
    pub(crate) fn new(folder: &Path) -> Result<Self> {
        if folder.exists() {
            std::fs::remove_dir_all(folder)
                .with_context(|| format!("cannot empty {}", folder.display()))?;
        }
        let blobs = folder.join("blobs/sha256");
        std::fs::create_dir_all(&blobs)
            .with_context(|| format!("cannot make {}", blobs.display()))?;
        Ok(Self {
            folder: folder.to_owned(),
            manifests: Vec::new(),
            layers: BTreeMap::new(),
            written: Vec::new(),
        })
    }

    /// Adds an image; returns the compressed size of its layers.
    pub(crate) fn add(
        &mut self,
        image: &Image,
        root: &Root,
        layers: &[BTreeSet<PathBuf>],
        commit: &str,
        notices: Labels,
    ) -> Result<u64> {
        let layers = layers
            .iter()
            .map(|names| self.layer(&archive(root.folder(), names)?));
        let (ids, layers): (Vec<String>, Vec<Value>) = layers.collect::<Result<_>>()?;
        let labels = json!({
            "org.opencontainers.image.title": format!("noverlay {}", image.name),
            "org.opencontainers.image.revision": commit,
        });
        let versions: BTreeMap<String, &String> = root
            .packages
            .iter()
            .filter(|(package, _)| *package == "frr" || *package == "nftables")
            .map(|(package, version)| (format!("io.noverlay.{package}.version"), version))
            .collect();
        let mut all = labels.as_object().cloned().unwrap_or_default();
        all.extend(versions.into_iter().map(|(key, of)| (key, json!(of))));
        all.extend(notices.into_iter().map(|(key, of)| (key, json!(of))));
        let config = json!({
            "created": CREATED,
            "architecture": architecture()?,
            "os": "linux",
            "config": {
                "Env": ["PATH=/usr/sbin:/usr/bin"],
                "Entrypoint": [image.programs.first()],
                "WorkingDir": "/",
                "Labels": all,
            },
            "rootfs": {"type": "layers", "diff_ids": ids},
            "history": vec![json!({"created": CREATED, "created_by": "hack/image"}); layers.len()],
        });
        let config = self.blob(CONFIG, config.to_string().as_bytes())?;
        let manifest = json!({
            "schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers,
        });
        let mut manifest = self.blob(MANIFEST, manifest.to_string().as_bytes())?;
        if let Some(map) = manifest.as_object_mut() {
            let name = json!({"org.opencontainers.image.ref.name": image.name});
            map.insert("annotations".to_owned(), name);
            let platform = json!({"architecture": architecture()?, "os": "linux"});
            map.insert("platform".to_owned(), platform);
        }
        self.manifests.push(manifest);
        Ok(layers
            .iter()
            .filter_map(|layer| layer.get("size")?.as_u64())
            .sum())
    }

    /// Writes a layer unless another image has it. Returns the archive's digest and the layer's descriptor.
    fn layer(&mut self, archive: &[u8]) -> Result<(String, Value)> {
        let id = format!("sha256:{}", digest(archive));
        if let Some(known) = self.layers.get(&id) {
            return Ok((id, known.clone()));
        }
        let mut zip = GzBuilder::new().write(Vec::new(), Compression::default());
        std::io::Write::write_all(&mut zip, archive).context("cannot compress")?;
        let descriptor = self.blob(LAYER, &zip.finish().context("cannot compress")?)?;
        self.layers.insert(id.clone(), descriptor.clone());
        Ok((id, descriptor))
    }

    /// Writes what refers to the images; all files of the layout.
    pub(crate) fn finish(mut self) -> Result<Vec<PathBuf>> {
        let index = json!({"schemaVersion": 2, "manifests": self.manifests});
        for (name, value) in [
            ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
            ("index.json", index),
        ] {
            let path = self.folder.join(name);
            std::fs::write(&path, value.to_string())
                .with_context(|| format!("cannot write {}", path.display()))?;
            self.written.push(path);
        }
        Ok(self.written)
    }

    /// Writes a blob; its descriptor.
    fn blob(&mut self, media_type: &str, bytes: &[u8]) -> Result<Value> {
        let digest = digest(bytes);
        let path = self.folder.join("blobs/sha256").join(&digest);
        std::fs::write(&path, bytes).with_context(|| format!("cannot write {}", path.display()))?;
        self.written.push(path);
        Ok(json!({
            "mediaType": media_type,
            "digest": format!("sha256:{digest}"),
            "size": bytes.len(),
        }))
    }
}

/// SHA-256, in hexadecimal digits.
pub(super) fn digest(bytes: &[u8]) -> String {
    let hash = Sha256::digest(bytes);
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// As the image specification spells it (Go's GOARCH).
fn architecture() -> Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("amd64"),
        "aarch64" => Ok("arm64"),
        other => bail!("no image for {other}; allowed: x86_64, aarch64"),
    }
}

/// An archive of some entries of a folder, with their parents.
fn archive(folder: &Path, names: &BTreeSet<PathBuf>) -> Result<Vec<u8>> {
    let names = names
        .iter()
        .flat_map(|name| name.ancestors())
        .filter(|name| name.file_name().is_some());
    let paths = BTreeSet::from_iter(names.map(|name| folder.join(name)));
    let mut builder = Builder::new(Vec::new());
    for path in paths {
        let name = path.strip_prefix(folder)?.to_owned();
        let metadata = std::fs::symlink_metadata(&path)?;
        let mut header = Header::new_gnu();
        header.set_mtime(0);
        header.set_uid(0);
        header.set_gid(0);
        header.set_size(0);
        let said = || format!("cannot archive {}", path.display());
        if metadata.is_symlink() {
            header.set_entry_type(EntryType::Symlink);
            header.set_mode(0o777);
            let target = std::fs::read_link(&path)?;
            builder
                .append_link(&mut header, &name, &target)
                .with_context(said)?;
        } else if metadata.is_dir() {
            header.set_entry_type(EntryType::Directory);
            header.set_mode(if name == Path::new("tmp") {
                0o1777
            } else {
                0o755
            });
            builder
                .append_data(&mut header, &name, std::io::empty())
                .with_context(said)?;
        } else {
            header.set_entry_type(EntryType::Regular);
            header.set_mode(metadata.permissions().mode() & 0o755);
            header.set_size(metadata.len());
            builder
                .append_data(&mut header, &name, File::open(&path)?)
                .with_context(said)?;
        }
    }
    builder.into_inner().context("cannot archive")
}
