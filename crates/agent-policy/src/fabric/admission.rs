//! Lets the CNI server wait until a switch has the fabric guard.
//!
//! It reads the rows themselves, so the guard of an earlier process counts, and one that the database has lost does not.

use std::time::Duration;

use ovsdb::{Client, Replica, Uuid};

use crate::north::PORT_GROUP;

/// The guard follows a new switch within one transaction.
const DEADLINE: Duration = Duration::from_secs(5);

/// Reports which switches have the guard.
pub struct Guarded(pub(super) Client);

/// A switch did not get the guard in time.
#[derive(Debug, thiserror::Error)]
#[error("the switch of port {0} has no fabric guard yet; see the node-agent's /readyz")]
pub struct Unguarded(String);

impl Guarded {
    /// Returns when the Northbound database has the guard of the switch with this management port.
    ///
    /// # Errors
    /// After 5 s. The caller must not create the pod's port.
    pub async fn wait(&self, management_port: &str) -> Result<(), Unguarded> {
        let (name, mut status) = (super::group_name(management_port), self.0.watch());
        let deadline = tokio::time::Instant::now() + DEADLINE;
        while self.0.with_replica(|replica| has_group(replica, &name)) != Some(true) {
            let changed = tokio::time::timeout_at(deadline, status.changed()).await;
            if !matches!(changed, Ok(Ok(()))) {
                return Err(Unguarded(management_port.to_owned()));
            }
        }
        Ok(())
    }
}

/// A group loses its port when the switch is deleted.
fn has_group(replica: &Replica, name: &str) -> bool {
    let mut groups = replica.table(PORT_GROUP).into_iter().flatten();
    groups.any(|(_, row)| {
        let has = |column| {
            row.get::<Vec<Uuid>>(column)
                .is_ok_and(|all| !all.is_empty())
        };
        row.get::<&str>("name").is_ok_and(|own| own == name) && has("ports") && has("acls")
    })
}
