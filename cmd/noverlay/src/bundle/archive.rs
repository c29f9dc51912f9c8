//! The bundle's file format: a gzip-compressed tar archive with `manifest.json` and one Kubernetes List for each kind.
//! In and out: the file.
//! Invariant: reading is bounded and writes nothing to disk; a file appears complete or not at all, readable only by its owner.
//! Not here: what the lists contain (`bundle`).

use std::io::{BufReader, BufWriter, Read, Write};
use std::path::Path;

use anyhow::{Context, anyhow, bail, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use k8s_openapi::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::unpack::{self, FOREIGN, Files};
use crate::snapshot::Kind;
use crate::source::answer::{Answer, Page, Visitor};
use crate::source::configuration::Configuration;
use crate::source::environment::Survey;

/// Increase it if an older reader would misread a new bundle.
pub(super) const FORMAT: u64 = 1;
const DIRECTORY: &str = "noverlay-bundle";
const MANIFEST: &str = "manifest.json";
/// The limit for the decompressed archive.
const LARGEST: u64 = 512 << 20;
/// An upper bound for the manifest and tar's headers.
const OVERHEAD: u64 = 16 << 20;

/// Everything in a bundle that is not a list of objects.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Manifest {
    pub(super) format: u64,
    /// The version of noverlay that wrote it.
    pub(super) version: String,
    /// kubeadm's ranges, for a file in `--config`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kubeadm: Option<crate::source::configuration::KubeadmData>,
    /// The API server's time.
    #[serde(with = "time")]
    pub(super) created: Timestamp,
    pub(super) not_installed: Vec<Kind>,
    pub(super) denied: Vec<Kind>,
    pub(crate) definitions: Vec<String>,
    pub(crate) configuration: Configuration,
    pub(crate) survey: Survey,
}

/// A time in Kubernetes' format.
mod time {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use k8s_openapi::jiff::Timestamp;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(time: &Timestamp, to: S) -> Result<S::Ok, S::Error> {
        Time(*time).serialize(to)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Timestamp, D::Error> {
        Time::deserialize(from).map(|time| time.0)
    }
}

/// A bundle in memory.
pub(crate) struct Archive {
    pub(crate) manifest: Manifest,
    files: Files,
}

fn file_of(kind: Kind) -> anyhow::Result<&'static str> {
    kind.row()
        .file
        .with_context(|| format!("a bundle has no {}", kind.plural()))
}

impl Archive {
    pub(super) fn new(manifest: Manifest) -> Self {
        let files = Files::new();
        Self { manifest, files }
    }

    /// Adds a list, with one object on each line.
    pub(super) fn insert(
        &mut self,
        kind: Kind,
        objects: impl Iterator<Item = serde_json::Result<Value>>,
    ) -> anyhow::Result<()> {
        let mut bytes = br#"{"apiVersion":"v1","kind":"List","items":["#.to_vec();
        for (index, object) in objects.enumerate() {
            bytes.extend_from_slice(if index == 0 { b"\n" } else { b",\n" });
            serde_json::to_writer(&mut bytes, &object?)?;
        }
        bytes.extend_from_slice(b"\n]}\n");
        self.files.insert(file_of(kind)?, bytes);
        Ok(())
    }

    /// Visits the objects of a kind, with the answer that the API server gave.
    pub(crate) fn each(&self, kind: Kind, visit: Visitor<'_>) -> anyhow::Result<Answer> {
        if self.manifest.not_installed.contains(&kind) {
            return Ok(Answer::NotInstalled);
        }
        if self.manifest.denied.contains(&kind) {
            let message = "permission was denied when the bundle was created";
            return Ok(Answer::Denied(message.to_owned()));
        }
        let file = file_of(kind)?;
        if !kind.row().in_every_bundle && !self.files.contains_key(file) {
            return Ok(Answer::NotInstalled);
        }
        let damaged = || format!("the bundle is damaged: {file}");
        let bytes = self
            .files
            .get(file)
            .context("it is missing")
            .with_context(damaged)?;
        let page: Page<'_> = serde_json::from_slice(bytes).with_context(damaged)?;
        page.items().try_for_each(visit).with_context(damaged)?;
        Ok(Answer::Read(Some(self.manifest.created)))
    }

    /// Writes a temporary file next to `path` and renames it.
    pub(super) fn save(&self, path: &Path) -> anyhow::Result<()> {
        let save = || {
            let size: usize = self.files.values().map(Vec::len).sum();
            let limit = LARGEST - OVERHEAD;
            ensure!(
                u64::try_from(size)? <= limit,
                "the objects exceed {} MiB",
                limit >> 20
            );
            // A rename would replace a device or a pipe instead of writing to it.
            let is_special = path.symlink_metadata().is_ok_and(|found| !found.is_file());
            ensure!(!is_special, "it exists and is not a regular file");
            let folder = path
                .parent()
                .filter(|folder| !folder.as_os_str().is_empty());
            // Its mode is 0600.
            let file = tempfile::NamedTempFile::new_in(folder.unwrap_or(Path::new(".")));
            let file = file.map_err(|error| anyhow!("{}", error.kind()))?;
            self.write(BufWriter::new(file.as_file()))?;
            file.as_file().sync_all()?;
            file.persist(path).map_err(|failure| failure.error)?;
            Ok(())
        };
        save().with_context(|| format!("cannot write bundle {}", path.display()))
    }

    fn write(&self, to: impl Write) -> anyhow::Result<()> {
        let manifest = serde_json::to_vec_pretty(&self.manifest)?;
        let mut tar = tar::Builder::new(GzEncoder::new(to, Compression::default()));
        for (name, bytes) in std::iter::once((&MANIFEST, &manifest)).chain(&self.files) {
            let mut header = tar::Header::new_ustar();
            header.set_size(u64::try_from(bytes.len())?);
            header.set_mode(0o600);
            header.set_uid(0);
            header.set_gid(0);
            header.set_mtime(u64::try_from(self.manifest.created.as_second()).unwrap_or(0));
            tar.append_data(&mut header, format!("{DIRECTORY}/{name}"), bytes.as_slice())?;
        }
        Ok(tar.into_inner()?.finish()?.flush()?)
    }

    /// Reads an archive, or the directory that it was unpacked to.
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        let open = || {
            if !path.is_dir() {
                return Self::read(BufReader::new(std::fs::File::open(path)?), LARGEST);
            }
            let inner = path.join(DIRECTORY);
            let directory = if path.join(MANIFEST).exists() {
                path
            } else {
                &inner
            };
            Self::of_files(unpack::directory(directory, &file_names(), LARGEST)?)
        };
        open().with_context(|| format!("cannot read bundle {}", path.display()))
    }

    fn read(from: impl Read, limit: u64) -> anyhow::Result<Self> {
        Self::of_files(unpack::archive(from, &file_names(), limit)?)
    }

    fn of_files(mut files: Files) -> anyhow::Result<Self> {
        let Some(manifest) = files.remove(MANIFEST) else {
            bail!("{FOREIGN} (no {MANIFEST})");
        };
        #[derive(Deserialize)]
        struct Head {
            format: u64,
        }
        let head = serde_json::from_slice::<Head>(&manifest);
        let format = head
            .map_err(|_| anyhow!("{FOREIGN} (no format in {MANIFEST})"))?
            .format;
        ensure!(
            format == FORMAT,
            "it has format {format}, but this noverlay reads format {FORMAT}; use a newer noverlay"
        );
        let manifest = serde_json::from_slice(&manifest).context("its manifest is damaged")?;
        Ok(Self { manifest, files })
    }
}

fn file_names() -> Vec<&'static str> {
    Kind::bundled()
        .map(|(_, file)| file)
        .chain([MANIFEST])
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn bytes(format: u64) -> Vec<u8> {
        let mut archive = Archive::new(Manifest {
            format,
            version: "1".to_owned(),
            kubeadm: None,
            created: Timestamp::UNIX_EPOCH,
            not_installed: vec![Kind::EgressIp],
            denied: vec![Kind::Pod],
            definitions: Vec::new(),
            configuration: Configuration::NotFound,
            survey: Survey::default(),
        });
        let nodes = ["n1", "n2"].map(|name| Ok(json!({"metadata": {"name": name}})));
        archive.insert(Kind::Node, nodes.into_iter()).unwrap();
        let mut bytes = Vec::new();
        archive.write(&mut bytes).unwrap();
        bytes
    }

    fn error(bytes: &[u8], limit: u64) -> String {
        Archive::read(bytes, limit).err().unwrap().to_string()
    }

    #[test]
    fn a_bundle_repeats_the_api_servers_answers() {
        let archive = Archive::read(bytes(FORMAT).as_slice(), LARGEST).unwrap();
        let mut count = 0;
        let mut answer = |kind| {
            archive.each(kind, &mut |_| {
                count += 1;
                Ok(())
            })
        };
        assert_eq!(
            answer(Kind::Node).unwrap().time(),
            Some(Timestamp::UNIX_EPOCH)
        );
        assert_eq!(answer(Kind::EgressIp).unwrap(), Answer::NotInstalled);
        assert!(matches!(answer(Kind::Pod).unwrap(), Answer::Denied(_)));
        assert!(
            answer(Kind::Lease).is_err(),
            "a missing file is not an empty list"
        );
        assert_eq!(
            answer(Kind::NetworkPolicy).unwrap(),
            Answer::NotInstalled,
            "older bundles lack this list"
        );
        assert_eq!(count, 2);
    }

    #[test]
    fn every_truncation_and_a_wrong_checksum_are_errors() {
        let mut bytes = bytes(FORMAT);
        for length in 2..bytes.len() {
            assert!(
                error(&bytes[..length], LARGEST).contains("truncated"),
                "{length}"
            );
        }
        let checksum = bytes.len() - 8;
        bytes[checksum] ^= 1;
        assert!(error(&bytes, LARGEST).contains("damaged"));
    }

    #[test]
    fn foreign_newer_and_oversized_files_are_refused() {
        let empty = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        let empty = empty.into_inner().unwrap().finish().unwrap();
        assert!(error(&empty, LARGEST).contains("no manifest.json"));
        assert!(error(b"", LARGEST).contains("not a gzip file"));
        assert!(error(&bytes(FORMAT + 1), LARGEST).contains("use a newer noverlay"));
        assert!(error(&bytes(FORMAT), 1024).contains("exceeds"));
    }

    #[test]
    fn a_decompressed_or_unpacked_bundle_has_the_same_files() {
        let (packed, mut plain) = (bytes(FORMAT), Vec::new());
        flate2::read::GzDecoder::new(packed.as_slice())
            .read_to_end(&mut plain)
            .unwrap();
        let directory = tempfile::tempdir().unwrap();
        tar::Archive::new(plain.as_slice())
            .unpack(&directory)
            .unwrap();
        std::fs::write(directory.path().join("plain.tar"), &plain).unwrap();
        let expected = Archive::read(packed.as_slice(), LARGEST).unwrap().files;
        for name in ["plain.tar", ".", DIRECTORY] {
            assert_eq!(
                Archive::open(&directory.path().join(name)).unwrap().files,
                expected
            );
        }
        for length in (512..plain.len() - 512).step_by(128) {
            assert!(
                error(&plain[..length], LARGEST).contains("truncated"),
                "{length}"
            );
        }
    }

    #[test]
    fn an_oversized_file_is_refused_before_it_is_read() {
        let mut header = tar::Header::new_ustar();
        header.set_path("pods.json").unwrap();
        header.set_size(LARGEST);
        header.set_cksum();
        assert!(error(header.as_bytes(), LARGEST).contains("exceeds 512 MiB"));

        let directory = tempfile::tempdir().unwrap();
        let sparse = std::fs::File::create(directory.path().join(MANIFEST)).unwrap();
        sparse.set_len(LARGEST + 1).unwrap();
        let error = Archive::open(directory.path()).err().unwrap();
        assert!(format!("{error:#}").contains("exceeds 512 MiB"));
    }
}
