//! Decodes a file into text.
//! In: bytes in UTF-8 or UTF-16. Out: text without byte order marks, with line feeds as line ends.
//! Invariant: at most one byte more than the limit is read.

use std::io::{self, Read};
use std::path::Path;

use crate::limits::MIB;

/// Reads a file of at most `limit` bytes.
///
/// # Errors
/// If the file cannot be read, is too large or is not text. The error does not name the file.
pub fn read_path(path: &Path, limit: usize) -> io::Result<String> {
    let file = std::fs::File::open(path)?;
    if file.metadata()?.len() > limit as u64 {
        return Err(too_large(limit));
    }
    read(file, limit)
}

/// Reads a stream of at most `limit` bytes.
///
/// # Errors
/// As [`read_path`].
pub fn read(stream: impl Read, limit: usize) -> io::Result<String> {
    let mut bytes = Vec::new();
    stream.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > limit {
        return Err(too_large(limit));
    }
    bytes.shrink_to_fit();
    decode(bytes).map(normalize).map_err(invalid)
}

fn too_large(limit: usize) -> io::Error {
    invalid(format!(
        "it is larger than the limit of {} MiB",
        limit / MIB
    ))
}

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

fn decode(bytes: Vec<u8>) -> Result<String, String> {
    match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            Err("it is encoded in UTF-32; save it as UTF-8".to_owned())
        }
        [0x1f, 0x8b, ..] => Err("it is compressed with gzip; decompress it first".to_owned()),
        [0xff, 0xfe, ..] | [1..=255, 0, 1..=255, 0, ..] => utf16(&bytes, u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=255, 0, 1..=255, ..] => utf16(&bytes, u16::from_be_bytes),
        _ => utf8(bytes),
    }
}

fn utf8(bytes: Vec<u8>) -> Result<String, String> {
    let line = |bytes: &[u8], at: usize| bytes.iter().take(at).filter(|b| **b == b'\n').count() + 1;
    let text = String::from_utf8(bytes).map_err(|error| {
        let line = line(error.as_bytes(), error.utf8_error().valid_up_to());
        format!("line {line} is not valid UTF-8; save the file as UTF-8")
    })?;
    // The YAML parser would take a NUL byte as the end of the file.
    match text.find('\0') {
        Some(at) => Err(format!(
            "line {} contains a NUL byte; save the file as UTF-8 text",
            line(text.as_bytes(), at)
        )),
        None => Ok(text),
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (pairs, rest) = bytes.as_chunks();
    let characters = char::decode_utf16(pairs.iter().copied().map(unit));
    let text: Option<String> = characters.map(|c| c.ok().filter(|c| *c != '\0')).collect();
    text.filter(|_| rest.is_empty()).ok_or_else(|| {
        "it starts as UTF-16 but is not valid UTF-16 text; save it as UTF-8".to_owned()
    })
}

fn normalize(mut text: String) -> String {
    const MARK: char = '\u{feff}';
    if text.contains('\r') {
        text = text.replace("\r\n", "\n");
    }
    if text.contains('\r') {
        text = text.replace('\r', "\n");
    }
    if text.starts_with(MARK) {
        text.remove(0);
    }
    // Concatenated files have a byte order mark at the start of each part.
    if text.contains("\n\u{feff}") {
        text = text.replace("\n\u{feff}", "\n");
    }
    text
}
