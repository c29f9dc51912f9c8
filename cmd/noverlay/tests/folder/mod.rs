//! A temporary folder for input files, and small objects to put into them.

use serde_json::{Value, json};

use crate::ran::{Ran, noverlay};

/// A configuration without a managed fabric.
pub(crate) const BUILD: &str = "[ovn]\ntopology = build\n";
/// A configuration with a managed full mesh.
pub(crate) const FABRIC: &str = "[default]\ntransport = no-overlay\ncluster-subnets = 10.240.0.0/16/24\n[no-overlay]\n\
    outbound-snat = enabled\nrouting = managed\n[bgp-managed]\ntopology = full-mesh\n[ovn]\ntopology = build\n";

pub(crate) struct Folder(tempfile::TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// Writes a file and returns its path.
    pub(crate) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.0.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// Runs `noverlay plan`. An empty `change` means none.
    pub(crate) fn plan(&self, config: &str, world: &str, change: &str) -> Ran {
        let config = self.write("noverlay.conf", config);
        let (world, file) = (
            self.write("world.yaml", world),
            self.write("change.yaml", change),
        );
        let mut words = vec!["plan", "--config", &config, "--world", &world];
        if !change.is_empty() {
            words.extend(["-f", &file]);
        }
        noverlay(&words, "")
    }
}

/// The Node `n1`, `n2` and so on.
pub(crate) fn node(n: usize) -> Value {
    let name = format!("n{n}");
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
        "status": {"addresses": [{"type": "InternalIP", "address": format!("192.0.2.{n}")}]},
    })
}

/// The FRRConfiguration `tor`, with more fields for its neighbor.
pub(crate) fn peer(more: &str) -> String {
    format!(
        "apiVersion: frrk8s.metallb.io/v1beta1\nkind: FRRConfiguration\nmetadata: {{name: tor, namespace: frr-k8s-system}}\n\
         spec:\n  bgp: {{routers: [{{asn: 64512, neighbors: [{{address: 192.0.2.254, asn: 65000{more}}}]}}]}}\n"
    )
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in\n{text}");
    }
}
