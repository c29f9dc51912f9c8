//! Keeps the agent's own queries away from mgmtd during a reload.
//!
//! In FRR 9 to 10.3, the end of any session of mgmtd resets the candidate configuration that another session is editing. That
//! session's changes are lost. If it is committing them, mgmtd sends freed memory to zebra and stays locked.

use std::sync::Arc;

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// The daemon's name.
pub(crate) const NAME: &str = "mgmtd";

/// Orders the tasks that connect to mgmtd, first come, first served. vtysh connects to it unless it is given another daemon.
#[derive(Debug, Clone, Default)]
pub(crate) struct Access(Arc<RwLock<()>>);

impl Access {
    /// Waits until no reload runs, and delays the next one while the guard exists.
    pub(crate) async fn query(&self) -> OwnedRwLockReadGuard<()> {
        Arc::clone(&self.0).read_owned().await
    }

    /// Waits until no query runs, and delays the next ones while the guard exists.
    pub(crate) async fn reload(&self) -> OwnedRwLockWriteGuard<()> {
        Arc::clone(&self.0).write_owned().await
    }
}
