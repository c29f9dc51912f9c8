//! Removes the container runtime's cached CNI results that a power cut has truncated.
//! containerd 1.7 cannot stop a sandbox whose result it cannot parse, so the pod would never restart.

use std::fs::DirEntry;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::Result;

use crate::system;

/// A newer file may still be open for writing.
const SETTLED: Duration = Duration::from_secs(5);

pub(super) fn remove_damaged(directory: &Path, now: SystemTime) -> Result<()> {
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        if is_damaged(&entry, now) == Some(true) {
            system::remove(&entry.path())?;
            system::log(&format!(
                "removed the damaged CNI result {}",
                entry.path().display()
            ));
        }
    }
    Ok(())
}

fn is_damaged(entry: &DirEntry, now: SystemTime) -> Option<bool> {
    let written = entry
        .metadata()
        .ok()
        .filter(std::fs::Metadata::is_file)?
        .modified()
        .ok()?;
    // Without a hardware clock, a host can boot at an earlier time.
    let distance = now
        .duration_since(written)
        .unwrap_or_else(|ahead| ahead.duration());
    let content = std::fs::read(entry.path()).ok()?;
    Some(distance > SETTLED && serde_json::from_slice::<serde_json::Value>(&content).is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_old_files_that_are_not_json_are_removed() {
        let (now, minute) = (SystemTime::now(), Duration::from_secs(60));
        for (content, written, stays) in [
            ("", now - minute, false),
            ("\0\0\0", now + minute, false),
            ("{\"kind\":", now - minute, false),
            ("{}", now - minute, true),
            ("", now, true),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("noverlay-0a1b-eth0");
            std::fs::write(&path, content).unwrap();
            std::fs::File::open(&path)
                .unwrap()
                .set_modified(written)
                .unwrap();
            remove_damaged(directory.path(), now).unwrap();
            assert_eq!(path.exists(), stays, "{content:?}");
        }
    }
}
