//! The conntrack settings that keep a TCP connection working although conntrack sees only samples of it.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::error::Error;

/// Where a container has the host's writable files, and where any other process has them.
const DIRECTORIES: [&str; 2] = ["/host/proc/sys/net/netfilter", "/proc/sys/net/netfilter"];
/// Each sysctl, with the one whose value it gets. The others get 1.
const WANTED: [(&str, Option<&str>); 5] = [
    // The next sample is outside the window.
    ("be_liberal", None),
    // So is a reset.
    ("ignore_invalid_rst", None),
    // The last sample of an idle connection can be unacknowledged data, or a zero window.
    ("timeout_unacknowledged", Some("timeout_established")),
    ("timeout_max_retrans", Some("timeout_established")),
    // The acknowledgment of a half-closed connection's FIN can be cached.
    ("timeout_fin_wait", Some("timeout_close_wait")),
];

/// The host's `nf_conntrack_tcp_*` sysctls.
#[derive(Debug, Clone)]
pub struct Sysctls {
    directory: PathBuf,
    record: PathBuf,
}

fn at<T>(path: &Path, result: std::io::Result<T>) -> Result<T, Error> {
    result.map_err(|source| Error::File {
        path: path.to_owned(),
        source,
    })
}

impl Sysctls {
    /// The file `record` keeps the original values. Like them, it should last until a reboot.
    #[must_use]
    pub fn new(record: PathBuf) -> Self {
        let [mounted, own] = DIRECTORIES.map(PathBuf::from);
        let directory = if mounted.is_dir() { mounted } else { own };
        Self { directory, record }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(format!("nf_conntrack_tcp_{name}"))
    }

    fn read(&self, name: &str) -> Result<String, Error> {
        let path = self.path(name);
        Ok(at(&path, fs::read_to_string(&path))?.trim().to_owned())
    }

    fn write(&self, name: &str, value: &str) -> Result<(), Error> {
        let path = self.path(name);
        if self.read(name)? == value {
            return Ok(());
        }
        at(&path, fs::write(&path, value))
    }

    /// Whether [`Self::apply`] has run since the last [`Self::restore`], in any process.
    #[must_use]
    pub fn are_applied(&self) -> bool {
        self.record.exists()
    }

    /// Writes the values that differ.
    ///
    /// # Errors
    /// If a sysctl is missing or read-only, or the record cannot be written.
    pub fn apply(&self) -> Result<(), Error> {
        if !self.are_applied() {
            let lines = WANTED.map(|(name, _)| Ok(format!("{name} {}\n", self.read(name)?)));
            let text: String = lines.into_iter().collect::<Result<_, Error>>()?;
            at(&self.record, fs::write(&self.record, text))?;
        }
        WANTED
            .into_iter()
            .try_for_each(|(name, model)| match model {
                Some(model) => self.write(name, &self.read(model)?),
                None => self.write(name, "1"),
            })
    }

    /// Writes the original values, if there is a record of them.
    ///
    /// # Errors
    /// If a file cannot be accessed.
    pub fn restore(&self) -> Result<(), Error> {
        let text = match fs::read_to_string(&self.record) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            result => at(&self.record, result)?,
        };
        for (name, value) in text.lines().filter_map(|line| line.split_once(' ')) {
            if WANTED.iter().any(|(known, _)| *known == name) {
                self.write(name, value)?;
            }
        }
        at(&self.record, fs::remove_file(&self.record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_values_return_after_any_number_of_changes() {
        let directory = tempfile::tempdir().unwrap();
        let sysctls = Sysctls {
            directory: directory.path().to_owned(),
            record: directory.path().join("record"),
        };
        let all = || WANTED.map(|(name, _)| sysctls.read(name).unwrap());
        let error = sysctls.apply().unwrap_err().to_string();
        assert!(error.contains("nf_conntrack_tcp_be_liberal"), "{error}");
        for ((name, _), value) in WANTED.into_iter().zip(["0", "1", "300", "200", "120"]) {
            fs::write(sysctls.path(name), format!("{value}\n")).unwrap();
        }
        fs::write(sysctls.path("timeout_close_wait"), "3600").unwrap();
        for established in ["432000", "86400"] {
            fs::write(sysctls.path("timeout_established"), established).unwrap();
            sysctls.apply().unwrap();
            assert_eq!(all(), ["1", "1", established, established, "3600"]);
        }
        sysctls.restore().unwrap();
        assert_eq!(all(), ["0", "1", "300", "200", "120"]);
        assert!(!sysctls.are_applied());
    }
}
