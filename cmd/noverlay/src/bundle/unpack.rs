//! Reads named files from a directory, or from a tar archive that may be gzip-compressed.
//! In: the names and a size limit. Out: the contents of those that exist.
//! Invariant: a file's declared size is checked before it is read, and no error quotes the input.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use anyhow::{Context, anyhow, bail};
use flate2::read::MultiGzDecoder;

pub(super) const FOREIGN: &str = "it was not written by noverlay bundle";
/// Where a tar header has the word `ustar`.
const TAR_MAGIC: std::ops::Range<usize> = 257..262;

pub(super) type Files = BTreeMap<&'static str, Vec<u8>>;

fn too_large(limit: u64) -> anyhow::Error {
    anyhow!("it exceeds {} MiB when decompressed", limit >> 20)
}

pub(super) fn directory(path: &Path, names: &[&'static str], limit: u64) -> anyhow::Result<Files> {
    let (mut sizes, mut left) = (Vec::new(), limit);
    for &name in names {
        let size = match path.join(name).metadata() {
            Ok(found) if found.is_file() => found.len(),
            Ok(_) => bail!("{name} is not a regular file"),
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            Err(error) => return Err(error).context(name),
        };
        left = left.checked_sub(size).ok_or_else(|| too_large(limit))?;
        sizes.push((name, size));
    }
    let read = |(name, size): (&'static str, u64)| {
        let bytes = std::fs::File::open(path.join(name)).and_then(|file| contents(file, size));
        Ok((name, bytes.context(name)?))
    };
    sizes.into_iter().map(read).collect()
}

/// The files may be in any directory and order.
pub(super) fn archive(
    mut from: impl Read,
    names: &[&'static str],
    limit: u64,
) -> anyhow::Result<Files> {
    let head = contents(&mut from, u64::try_from(TAR_MAGIC.end)?)?;
    let all = head.as_slice().chain(from);
    let plain: Box<dyn Read> = if head.starts_with(&[0x1f, 0x8b]) {
        Box::new(MultiGzDecoder::new(all))
    } else if head.get(TAR_MAGIC) == Some(b"ustar") {
        Box::new(all)
    } else {
        bail!("{FOREIGN} (not a gzip file or a tar archive)");
    };
    let mut plain = plain.take(limit);
    match entries(&mut plain, names, limit).map_err(|error| error.kind()) {
        _ if plain.limit() == 0 => Err(too_large(limit)),
        Ok(files) => Ok(files),
        Err(ErrorKind::FileTooLarge) => Err(too_large(limit)),
        Err(ErrorKind::OutOfMemory) => bail!("there is not enough memory for its contents"),
        Err(_) => bail!("it is truncated, damaged or not a tar archive"),
    }
}

fn entries(plain: &mut impl Read, names: &[&'static str], limit: u64) -> io::Result<Files> {
    let mut files = Files::new();
    let mut tar = tar::Archive::new(plain);
    for entry in tar.entries()?.raw(true) {
        let entry = entry?;
        let size = entry.size();
        if entry.raw_file_position().saturating_add(size) > limit {
            return Err(ErrorKind::FileTooLarge.into());
        }
        let path = entry.path()?.into_owned();
        let name = names.iter().find(|name| path.ends_with(name));
        if let Some(name) = name.filter(|_| entry.header().entry_type().is_file()) {
            files.insert(name, contents(entry, size)?);
        }
    }
    // This reads gzip's checksum, and the second of the empty blocks that end a tar archive.
    match io::copy(tar.into_inner(), &mut io::sink())? {
        0 => Err(ErrorKind::UnexpectedEof.into()),
        _ => Ok(files),
    }
}

fn contents(from: impl Read, size: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(usize::try_from(size).unwrap_or(usize::MAX))?;
    from.take(size).read_to_end(&mut bytes)?;
    Ok(bytes)
}
