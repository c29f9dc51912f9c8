//! Deletion of CustomResourceDefinitions, to its end.

use crate::{ApiServer, until};

impl ApiServer {
    /// Deletes a CustomResourceDefinition and waits until it is gone.
    pub fn delete_crd(&self, name: &str) {
        self.kubectl(&["delete", "crd", name, "--wait=false"]);
        self.await_deleted_crds();
    }

    /// Waits until no CustomResourceDefinition is terminating; one whose objects a finalizer keeps ends the test.
    ///
    /// The API server's own finalizer gives up after a conflict with its own write, and looks again after five minutes or when
    /// the definition changes (Kubernetes 1.34). So one that lingers is annotated.
    pub fn await_deleted_crds(&self) {
        let terminating = "jsonpath={.items[?(@.metadata.deletionTimestamp)].metadata.name}";
        let mut round = 0;
        until("deleted CustomResourceDefinitions are gone", 30, || {
            let names = self.try_kubectl(&["get", "crds", "-o", terminating])?;
            let Some(name) = names.split_whitespace().next() else {
                return Ok(());
            };
            let gone = self.try_kubectl(&["wait", "--for=delete", "--timeout=5s", "crd", name]);
            if gone.is_err() {
                round += 1;
                let changed = format!("test/round={round}");
                self.try_kubectl(&["annotate", "--overwrite", "crd", name, &changed])?;
            }
            Err(names)
        });
    }
}
