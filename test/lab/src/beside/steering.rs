//! Which path a node in adopt mode has selected for each remote pod subnet.
//!
//! In: a node's Northbound database. Out: the subnets of each path, and what is missing from the configured paths.
//! Invariant: a node without direct-path rows is complete with the host path alone, unless `--path direct` was given. The
//! lab also runs older daemons. Not here: whether packets follow the rows (`proof`).

use std::collections::BTreeSet;

use anyhow::Result;

use crate::look::{members, rows, word};
use crate::state::Lab;

/// The name of the default network in noverlay's rows.
pub(crate) const DEFAULT: &str = "default";

/// How packets between pods of two nodes travel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PodPath {
    Direct,
    Host,
    Tunnel,
}

/// The steering address sets of one network on one node. A path is `None` if it has no sets.
#[derive(Debug, Default)]
pub(crate) struct Steering {
    direct: Option<BTreeSet<String>>,
    host: Option<BTreeSet<String>>,
}

impl Steering {
    pub(crate) fn read(lab: &Lab, node: &str, network: &str) -> Result<Self> {
        let mut steering = Self::default();
        for set in rows(lab, node, "address_set", &[])? {
            for (kind, subnets) in [
                ("direct", &mut steering.direct),
                ("routed", &mut steering.host),
            ] {
                let name = word(&set, "name");
                let family = name.strip_prefix(&format!("noverlay_{kind}_{network}_"));
                if matches!(family, Some("v4" | "v6")) {
                    let subnets = subnets.get_or_insert_default();
                    subnets.extend(members(&set, "addresses"));
                }
            }
        }
        Ok(steering)
    }

    /// Whether the node has rows for the direct path.
    pub(crate) fn has_direct_path(&self) -> bool {
        self.direct.is_some()
    }

    /// The subnets that bypass the tunnel, on either path.
    pub(crate) fn subnets(&self) -> BTreeSet<String> {
        let sets = self.direct.iter().chain(&self.host);
        sets.flatten().cloned().collect()
    }

    /// The path that pods take to a subnet.
    pub(crate) fn path_to(&self, subnet: &str) -> PodPath {
        if contains(self.direct.as_ref(), subnet) {
            PodPath::Direct
        } else if contains(self.host.as_ref(), subnet) {
            PodPath::Host
        } else {
            PodPath::Tunnel
        }
    }

    /// What is wrong, unless exactly the paths that `[no-overlay] path` allows are in use for a subnet.
    pub(crate) fn problem(&self, configured: Option<&str>, subnet: &str) -> Option<String> {
        let needs_direct = configured == Some("direct") || self.has_direct_path();
        let problem = if configured == Some("host") && self.has_direct_path() {
            "has direct-path address sets although path = host"
        } else if needs_direct && !contains(self.direct.as_ref(), subnet) {
            "is missing from the direct path's address sets"
        } else if configured != Some("direct") && !contains(self.host.as_ref(), subnet) {
            "is missing from the host path's address sets"
        } else {
            return None;
        };
        Some(format!("{subnet} {problem}"))
    }
}

fn contains(set: Option<&BTreeSet<String>>, subnet: &str) -> bool {
    set.is_some_and(|set| set.contains(subnet))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_allowed_path_must_contain_the_subnet() {
        let subnet = "10.128.1.0/24";
        let (absent, empty) = (None, Some(BTreeSet::new()));
        let full = Some(BTreeSet::from([subnet.to_owned()]));
        for (configured, direct, host, is_complete) in [
            (None, &full, &full, true),
            (None, &absent, &full, true),
            (None, &empty, &full, false),
            (None, &full, &empty, false),
            (Some("direct"), &full, &empty, true),
            (Some("direct"), &absent, &full, false),
            (Some("host"), &absent, &full, true),
            (Some("host"), &full, &full, false),
        ] {
            let (direct, host) = (direct.clone(), host.clone());
            let steering = Steering { direct, host };
            let problem = steering.problem(configured, subnet);
            assert_eq!(
                problem.is_none(),
                is_complete,
                "{configured:?} {steering:?}"
            );
        }
    }
}
