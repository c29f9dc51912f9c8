//! The configuration files of containerd, the kubelet and the CNI network.
//!
//! In: a lab. Out: their contents. The settings differ from a kubeadm node's only so that several nodes fit on one machine.

use std::path::Path;

use anyhow::Result;
use serde_json::{Value, json};

use super::pods::dns_address;
use crate::state::Lab;

/// containerd's configuration. Sockets, state and CNI directories are at their default paths.
pub(super) const CONTAINERD: &str = r#"version = 2
disabled_plugins = [
  "io.containerd.internal.v1.opt",
  "io.containerd.internal.v1.restart",
  "io.containerd.snapshotter.v1.aufs",
  "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper",
  "io.containerd.snapshotter.v1.zfs",
]

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "lab/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
# Each period walks through the files of every container.
stats_collect_period = 3600
"#;

/// The configuration of a kubelet that keeps its pods below `cgroup`.
pub(super) fn kubelet(lab: &Lab, cgroup: &str) -> Result<Value> {
    Ok(json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"x509": {"clientCAFile": lab.node_dir("underlay").join("ca.crt")}},
        "clusterDNS": [dns_address(lab)?],
        "clusterDomain": "cluster.local",
        // The machine's name servers are not reachable.
        "resolvConf": "",
        "staticPodPath": "/etc/kubernetes/manifests",
        "cgroupRoot": cgroup,
        "volumePluginDir": "/var/lib/kubelet/volume-plugins",
        "makeIPTablesUtilChains": false,
        // The machine's memory, swap and disks are not the node's to manage.
        "failSwapOn": false,
        // Nor is its cgroup version. From Kubernetes 1.35, a kubelet refuses v1 by default.
        "failCgroupV1": false,
        "oomScoreAdj": 0,
        "enforceNodeAllocatable": [],
        "localStorageCapacityIsolation": false,
        "evictionHard": {"nodefs.available": "0%"},
        // A deleted image could not be pulled again.
        "imageGCHighThresholdPercent": 100,
        "volumeStatsAggPeriod": "-1s",
    }))
}

/// The CNI network of a node whose node-agent listens on `socket`. portmap implements `hostPort`.
pub(super) fn network(socket: &Path) -> Value {
    json!({
        "cniVersion": "1.0.0",
        "name": "noverlay",
        "plugins": [
            {"type": "noverlay-cni", "socket": socket},
            {"type": "portmap", "capabilities": {"portMappings": true}},
        ],
    })
}
