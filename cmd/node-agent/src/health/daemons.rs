//! Tells whether the daemons that compute and install flows exist, which distinguishes a slow node from a broken one.
//!
//! A working daemon answers no request, and runs in another pod. But it holds a lock on its pid file until it exits.

use std::fs::File;
use std::path::{Path, PathBuf};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

/// The pid files of ovn-northd, ovn-controller and ovs-vswitchd.
pub(super) struct Daemons([PathBuf; 3]);

impl Daemons {
    /// Takes the run directories of OVN and Open vSwitch.
    pub(super) fn new(ovn: &Path, switch: &Path) -> Self {
        Self([
            ovn.join("ovn-northd.pid"),
            ovn.join("ovn-controller.pid"),
            switch.join("ovs-vswitchd.pid"),
        ])
    }

    pub(super) fn are_running(&self) -> bool {
        self.0.iter().all(|path| is_locked(path) == Some(true))
    }
}

fn is_locked(path: &Path) -> Option<bool> {
    let mut lock = whole_file(libc::F_RDLCK)?;
    fcntl(File::open(path).ok()?, FcntlArg::F_OFD_GETLK(&mut lock)).ok()?;
    Some(libc::c_int::from(lock.l_type) != libc::F_UNLCK)
}

fn whole_file(kind: libc::c_int) -> Option<libc::flock> {
    Some(libc::flock {
        l_type: kind.try_into().ok()?,
        l_whence: 0,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pid_file_counts_only_while_it_is_locked() {
        let directory = tempfile::tempdir().unwrap();
        let daemons = Daemons::new(directory.path(), directory.path());
        assert!(!daemons.are_running());
        let files = daemons.0.each_ref().map(|path| File::create(path).unwrap());
        for file in &files {
            assert!(!daemons.are_running());
            let lock = whole_file(libc::F_WRLCK).unwrap();
            fcntl(file, FcntlArg::F_OFD_SETLK(&lock)).unwrap();
        }
        assert!(daemons.are_running());
        let unlock = whole_file(libc::F_UNLCK).unwrap();
        fcntl(&files[1], FcntlArg::F_OFD_SETLK(&unlock)).unwrap();
        assert!(!daemons.are_running());
    }
}
