//! Installs OVN-Kubernetes' CNI plugin on a node with a kubelet.
//!
//! ovnkube runs outside the node's mount namespace, so a wrapper translates the path of each pod's network namespace.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use anyhow::Result;
use serde_json::json;

use super::machine::node_path;
use crate::state::{Lab, text, write_whole};

const PLUGIN: &str = "ovn-k8s-cni-overlay";
/// The userspace datapath reads raw packets. They need finished checksums, and the kernel must not process them again.
const RAW_PORT: &str = r#"[ "$CNI_COMMAND" = ADD ] || exit 0
exec >&2
port=$(printf %.15s "$CNI_CONTAINERID")
ethtool -K "$port" tx off tso off gso off gro off
nsenter --net="$CNI_NETNS" ethtool -K "$CNI_IFNAME" tx off tso off gso off gro off
nft "add chain netdev lab in-$port { type filter hook ingress device \"$port\" priority 0; policy drop; }"
"#;

pub(super) fn install(lab: &Lab, node: &str, directory: &Path) -> Result<()> {
    let root = node_path(lab, node, "")?;
    let sockets = lab.node_dir(node).join("ovnkube/run/ovn-kubernetes");
    symlink(sockets, root.join("run/ovn-kubernetes"))?;
    let wrapper = root.join("opt/cni/bin").join(PLUGIN);
    fs::copy(directory.join(PLUGIN), wrapper.with_extension("real"))?;
    let rest = if lab.outward.by_kernel() {
        ""
    } else {
        RAW_PORT
    };
    let script = format!(
        "#!/bin/sh -e\nCNI_NETNS={}${{CNI_NETNS#/var}} \"$0.real\"\n{rest}",
        text(&root)
    );
    fs::write(&wrapper, script)?;
    fs::set_permissions(&wrapper, Permissions::from_mode(0o755))?;
    let network = json!({
        "cniVersion": "1.0.0",
        "name": "ovn-kubernetes",
        "plugins": [{"type": PLUGIN}, {"type": "portmap", "capabilities": {"portMappings": true}}],
    });
    let file = root.join("etc/cni/net.d/10-ovn-kubernetes.conflist");
    write_whole(&file, &network.to_string())
}
