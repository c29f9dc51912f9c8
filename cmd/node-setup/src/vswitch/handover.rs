//! Two file locks by which an old and a new pod agree on which of them runs Open vSwitch.
//! The pod that runs it holds `owner`. A pod that wants it holds `successor` exclusively; the others test that with a shared lock.
//! Invariant: the kernel releases the locks of a killed process, so none is ever stale.

use std::fs::{File, TryLockError};
use std::path::Path;

use anyhow::{Context, Result};

#[derive(Debug)]
pub(crate) struct Locks {
    owner: File,
    successor: File,
}

impl Locks {
    pub(crate) fn open(directory: &Path) -> Result<Self> {
        let open = || -> std::io::Result<Self> {
            std::fs::create_dir_all(directory)?;
            Ok(Self {
                owner: File::create(directory.join("owner.lock"))?,
                successor: File::create(directory.join("successor.lock"))?,
            })
        };
        open().with_context(|| format!("cannot create lock files in {}", directory.display()))
    }

    /// Asks the owner, if there is one, to stop, and waits until it has.
    pub(crate) fn take_over(&self) -> Result<()> {
        self.successor.lock()?;
        self.owner.lock()?;
        Ok(self.successor.unlock()?)
    }

    pub(crate) fn successor_waits(&self) -> Result<bool> {
        let free = acquired(self.successor.try_lock_shared())?;
        self.successor.unlock()?;
        Ok(!free)
    }

    /// A daemon that inherits this file keeps the lock held if it outlives a killed supervisor.
    pub(crate) fn for_daemon(&self) -> Result<File> {
        Ok(self.owner.try_clone()?)
    }

    pub(crate) fn release(&self) -> Result<()> {
        Ok(self.owner.unlock()?)
    }

    /// Becomes the owner if no other pod is, or wants to be.
    pub(crate) fn take_if_unused(&self) -> Result<bool> {
        Ok(!self.successor_waits()? && acquired(self.owner.try_lock())?)
    }
}

pub(super) fn acquired(result: Result<(), TryLockError>) -> Result<bool> {
    match result {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error).context("cannot lock a file"),
    }
}
