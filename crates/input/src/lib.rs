//! Reads the files that users give to noverlay, as kubectl reads them.
//! In: a path or a stream. Out: text, or Kubernetes objects with their position in the file.
//! Invariant: input past a limit of [`limits`] is rejected as soon as the limit is reached.
//! Not here: schemas and validation rules (`admission`), the syntax of configuration files (`settings`).

mod builder;
mod json;
pub mod limits;
mod objects;
mod output;
mod scalar;
mod text;
mod yaml;

pub use objects::{Documents, Entry, List, Object};
pub use output::to_yaml;
pub use text::{read, read_path};

/// Why a file cannot be read. The message names the file and the position.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

/// A key that a map repeats. As in kubectl, the last value is used.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {message}")]
pub struct Duplicate {
    /// The file, the document and the object's name.
    pub place: String,
    /// The key's path, and the effect.
    pub message: String,
}

/// The text of a file, and its name in messages.
#[derive(Debug)]
pub struct File {
    /// The path, or `standard input`.
    pub name: String,
    /// The decoded text.
    pub text: String,
}

#[cfg(test)]
mod tests;
