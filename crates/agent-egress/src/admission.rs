//! Lets the CNI server wait until a new pod can leave only with its egress address.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use ovsdb::Uuid;
use tokio::sync::watch;

use crate::inputs::Inputs;

/// Shorter than the time that the plugin waits, so that the kubelet learns the cause.
const DEADLINE: Duration = Duration::from_secs(20);

/// The result of the last pass.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The ports that may be connected, with the UID of the pod whose labels decided that.
    pub(crate) settled: BTreeMap<Uuid, String>,
    pub(crate) obstacle: Option<String>,
}

/// Admits pods.
#[derive(Debug, Clone)]
pub struct EgressIps {
    pub(crate) inputs: Inputs,
    pub(crate) progress: watch::Receiver<Progress>,
}

/// A pod's EgressIP could not be applied in time.
#[derive(Debug, thiserror::Error)]
#[error("cannot apply EgressIPs to the pod within {DEADLINE:?}: {0}")]
pub struct AdmitError(String);

impl EgressIps {
    /// Whether there is an EgressIP, or they have not been listed yet.
    #[must_use]
    pub fn may_exist(&self) -> bool {
        self.inputs.may_exist()
    }

    /// Returns when no EgressIP selects the pod, or its rules are in the Southbound database. `ports` must be committed.
    ///
    /// # Errors
    /// After 20 s. The caller must not connect the pod.
    pub async fn admit(&self, pod: &Pod, ports: &[Uuid]) -> Result<(), AdmitError> {
        let mut progress = self.progress.clone();
        // A static pod has no UID until its mirror pod exists.
        let is_this_pod = |uid: &String| pod.metadata.uid.as_ref().is_none_or(|own| own == uid);
        let settled = progress.wait_for(|now| {
            !self.may_exist()
                || ports
                    .iter()
                    .filter_map(|port| now.settled.get(port))
                    .any(is_this_pod)
        });
        if matches!(tokio::time::timeout(DEADLINE, settled).await, Ok(Ok(_))) {
            return Ok(());
        }
        let obstacle = self.progress.borrow().obstacle.clone();
        Err(AdmitError(obstacle.unwrap_or_else(|| {
            "waiting for ovn-northd, or for the pod's labels".to_owned()
        })))
    }
}
