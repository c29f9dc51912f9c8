//! Reports whether the node-agent can query FRR, and what is turned off if it cannot.
//! In: the probes of FRR. Out: `noverlay_frr_reachable`, and a warning.
//! Invariant: a lack of access is logged once, not at each probe. Not here: FRR's failures, which the import reports.

use std::path::{Path, PathBuf};

use import::retention::FrrStatus;
use prometheus::IntGauge;
use telemetry::WarnOnce;

use super::FrrProbe;

impl FrrProbe {
    /// Keeps the gauge up to date and warns if the sockets in `directory` are not accessible. Never returns.
    pub(crate) fn report_access(
        &self,
        reachable: IntGauge,
        directory: PathBuf,
        is_adopt: bool,
    ) -> impl Future<Output = ()> + Send + use<> {
        let mut probes = self.seen.clone();
        async move {
            let mut warned = WarnOnce::default();
            loop {
                let seen = probes.borrow_and_update().clone();
                if let Some(seen) = seen {
                    reachable.set(i64::from(matches!(seen.status, FrrStatus::Up(_))));
                    if let Some(text) = warning(&seen.status, &directory, is_adopt) {
                        warned.warn((), text);
                    }
                }
                // The probes end before this task does at shutdown, and a source that returns counts as failed.
                if probes.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        }
    }
}

fn warning(status: &FrrStatus, directory: &Path, is_adopt: bool) -> Option<String> {
    let cause = match status {
        FrrStatus::Absent => "the directory does not exist, which is expected with frr-k8s",
        FrrStatus::Unseen => {
            "permission denied; add the sockets' group to the pod's supplementalGroups"
        }
        FrrStatus::Gone | FrrStatus::Up(_) => return None,
    };
    let effect = if is_adopt {
        "a rollback waits for this node's FRRNodeState instead"
    } else {
        "route retention and mass-withdrawal suppression are off"
    };
    let directory = directory.display();
    Some(format!(
        "cannot query FRR through [frr] vty-socket = {directory} ({cause}): {effect}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_access_is_explained_and_a_stopped_frr_is_not() {
        let text = |status, is_adopt| warning(&status, Path::new("/var/run/frr"), is_adopt);
        let absent = text(FrrStatus::Absent, true).unwrap();
        assert!(absent.contains("/var/run/frr") && absent.contains("FRRNodeState"));
        let denied = text(FrrStatus::Unseen, false).unwrap();
        assert!(denied.contains("supplementalGroups") && denied.contains("retention"));
        assert_eq!(text(FrrStatus::Gone, false), None);
    }
}
