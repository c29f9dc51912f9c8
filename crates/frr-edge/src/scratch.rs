//! A private directory for the files of one reload, which hold passwords.
//! In: texts. Out: files that only the agent's user can reach. Invariant: the directory is removed with the value, or by the next
//! reload if the process was killed.
//! Not here: frr.conf itself (`file`).

use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::program::ProgramError;

const PREFIX: &str = ".noverlay-reload.";

/// The directory, with mode 0700.
pub(crate) struct Scratch(TempDir);

impl Scratch {
    /// Creates it in FRR's runtime directory, and removes what interrupted reloads left there.
    pub(crate) fn new(parent: &Path) -> Result<Self, ProgramError> {
        remove_leftovers(parent);
        tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)
            .map(Self)
            .map_err(|source| unwritable(parent, source))
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    /// Writes a new file.
    pub(crate) fn write(&self, name: &str, text: &str) -> Result<PathBuf, ProgramError> {
        let path = self.path().join(name);
        let mut options = std::fs::OpenOptions::new();
        let file = options.write(true).create_new(true).mode(0o600).open(&path);
        match file.and_then(|mut file| file.write_all(text.as_bytes())) {
            Ok(()) => Ok(path),
            Err(source) => Err(unwritable(&path, source)),
        }
    }

    /// Makes a file of another directory visible here.
    pub(crate) fn link(&self, directory: &Path, name: &str) -> Result<(), ProgramError> {
        let path = self.path().join(name);
        std::path::absolute(directory.join(name))
            .and_then(|target| std::os::unix::fs::symlink(target, &path))
            .map_err(|source| unwritable(&path, source))
    }
}

fn unwritable(path: &Path, source: std::io::Error) -> ProgramError {
    ProgramError::Input {
        path: path.display().to_string(),
        source,
    }
}

/// Best effort: a leftover that cannot be removed must not stop the reload.
fn remove_leftovers(parent: &Path) {
    for entry in std::fs::read_dir(parent).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        // Earlier releases let the reload tool write these directly into the runtime directory, readable by everyone.
        let random = name
            .strip_prefix("reload-")
            .and_then(|rest| rest.strip_suffix(".txt"));
        if name.starts_with(PREFIX) {
            drop(std::fs::remove_dir_all(entry.path()));
        } else if random.is_some_and(|random| random.len() == 6) {
            drop(std::fs::remove_file(entry.path()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leftovers_of_killed_reloads_are_removed_and_nothing_else() {
        let parent = tempfile::tempdir().unwrap();
        let killed = Scratch::new(parent.path()).unwrap();
        killed.write("frr.conf", "secret").unwrap();
        drop(killed.0.keep());
        for name in ["reload-A1B2C3.txt", "reload-notes.txt", "bgpd.pid"] {
            std::fs::write(parent.path().join(name), "").unwrap();
        }
        drop(Scratch::new(parent.path()).unwrap());
        let entries = std::fs::read_dir(parent.path()).unwrap();
        let mut left: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["bgpd.pid", "reload-notes.txt"]);
    }
}
