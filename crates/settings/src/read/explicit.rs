//! Which of the keys that adopt mode can read from OVN-Kubernetes the file sets.
//! In: the keys, already validated. Out: their values without defaults. Invariant: an empty value counts as not set.
//! Not here: the comparison (`model::discovery`).

use model::Prefix;
use model::address::ClusterSubnet;
use model::discovery::Parameters;

use super::Keys;
use crate::Gateway;

impl Keys<'_> {
    pub(super) fn explicit(
        &self,
        cluster_subnets: &[ClusterSubnet],
        mtu: Option<u32>,
        gateway: &Gateway,
    ) -> Parameters {
        let per_family = |subnets: &[Prefix], name: &str| -> Vec<Prefix> {
            let key = |subnet: &Prefix| format!("{}-{name}-subnet", subnet.family().version());
            let is_set = |subnet: &Prefix| self.0.is_set("gateway", &key(subnet));
            subnets.iter().copied().filter(is_set).collect()
        };
        let has_subnets = self.0.is_set("default", "cluster-subnets");
        Parameters {
            cluster_subnets: if has_subnets {
                cluster_subnets.to_vec()
            } else {
                Vec::new()
            },
            mtu,
            mode: self.0.is_set("gateway", "mode").then_some(gateway.mode),
            join_subnets: per_family(&gateway.join_subnets, "join"),
            masquerade_subnets: per_family(&gateway.masquerade_subnets, "masquerade"),
        }
    }
}
