//! Tells whether the daemons that compute and install flows exist, which distinguishes a slow node from a broken one.
//!
//! A working daemon answers no request, and runs in another pod. But it holds a lock on its pid file until it exits.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, connect, socket};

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

    /// Without a pid file, the management socket of the integration bridge tells.
    pub(super) fn is_switch_stopped(&self) -> bool {
        let [.., switch] = &self.0;
        let has_listener = || {
            let attempt = || {
                let socket = socket(
                    AddressFamily::Unix,
                    SockType::Stream,
                    SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC,
                    None,
                )?;
                connect(
                    socket.as_raw_fd(),
                    &UnixAddr::new(&switch.with_file_name("br-int.mgmt"))?,
                )
            };
            !matches!(attempt(), Err(Errno::ENOENT | Errno::ECONNREFUSED))
        };
        is_locked(switch) != Some(true) && !has_listener()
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
    fn a_switch_without_a_pid_file_runs_while_it_listens() {
        let directory = tempfile::tempdir().unwrap();
        let daemons = Daemons::new(directory.path(), directory.path());
        assert!(daemons.is_switch_stopped());
        let listener =
            std::os::unix::net::UnixListener::bind(directory.path().join("br-int.mgmt")).unwrap();
        assert!(!daemons.is_switch_stopped());
        nix::sys::socket::shutdown(listener.as_raw_fd(), nix::sys::socket::Shutdown::Both).unwrap();
        assert!(daemons.is_switch_stopped());
    }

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
        assert!(daemons.are_running() && !daemons.is_switch_stopped());
        let unlock = whole_file(libc::F_UNLCK).unwrap();
        fcntl(&files[1], FcntlArg::F_OFD_SETLK(&unlock)).unwrap();
        assert!(!daemons.are_running());
    }
}
