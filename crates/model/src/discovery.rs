//! The settings that adopt mode reads from OVN-Kubernetes, and how they combine with the configuration file.
//! In: the keys that the file sets, and what was observed. Out: the values in effect, and the keys that contradict OVN-Kubernetes.
//! Invariant: an unknown value contradicts nothing and replaces nothing.
//! Not here: reading the values (`api`, `ovn`, `plan_node`), agreement between nodes (`plan_cluster`).

use std::fmt::{self, Display};

use crate::address::{ClusterSubnet, Family, Prefix};
use crate::gateway::GatewayMode;
use crate::network::Network;

/// Reason of a problem: a key of the configuration file contradicts OVN-Kubernetes.
pub const MISMATCH: &str = "ConfigurationMismatch";

/// Values of the cluster. `None`, an empty list or a missing IP family means unknown, or not set in the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Parameters {
    /// `[default] cluster-subnets`.
    pub cluster_subnets: Vec<ClusterSubnet>,
    /// `[default] mtu`.
    pub mtu: Option<u32>,
    /// `[gateway] mode`.
    pub mode: Option<GatewayMode>,
    /// `[gateway] v4-join-subnet` and `v6-join-subnet`.
    pub join_subnets: Vec<Prefix>,
    /// `[gateway] v4-masquerade-subnet` and `v6-masquerade-subnet`.
    pub masquerade_subnets: Vec<Prefix>,
}

impl Parameters {
    /// Writes the known values into the default network.
    pub fn apply_to(&self, network: &mut Network) {
        if !self.cluster_subnets.is_empty() {
            network.subnets.clone_from(&self.cluster_subnets);
        }
        network.mtu = self.mtu.or(network.mtu);
        let families = network.families();
        network.join_subnets = per_family(&self.join_subnets, &network.join_subnets);
        network
            .join_subnets
            .retain(|subnet| families.contains(&subnet.family()));
    }
}

/// One subnet per IP family: from `preferred` if it has one, otherwise from `fallback`.
#[must_use]
pub fn per_family(preferred: &[Prefix], fallback: &[Prefix]) -> Vec<Prefix> {
    let pick = |family| of_family(preferred, family).or_else(|| of_family(fallback, family));
    Family::ALL.into_iter().filter_map(pick).collect()
}

fn of_family(subnets: &[Prefix], family: Family) -> Option<Prefix> {
    subnets.iter().copied().find(|s| s.family() == family)
}

/// A key that can be read from OVN-Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Key {
    /// `[default] cluster-subnets`.
    ClusterSubnets,
    /// `[default] mtu`.
    Mtu,
    /// `[gateway] mode`.
    Mode,
    /// `[gateway] v4-join-subnet` or `v6-join-subnet`.
    JoinSubnet(Family),
    /// `[gateway] v4-masquerade-subnet` or `v6-masquerade-subnet`.
    MasqueradeSubnet(Family),
}

impl Key {
    /// Whether the key also applies to user-defined networks.
    #[must_use]
    pub fn is_node_wide(self) -> bool {
        matches!(self, Self::Mode | Self::MasqueradeSubnet(_))
    }

    fn source(self) -> &'static str {
        match self {
            Self::ClusterSubnets => "the gateway router's static routes in OVN_Northbound",
            Self::Mtu => "options:gateway_mtu in OVN_Northbound, or else the management port",
            Self::Mode => "Node annotation k8s.ovn.org/l3-gateway-config",
            Self::JoinSubnet(_) => "Logical_Router_Port rtoj-ovn_cluster_router",
            Self::MasqueradeSubnet(_) => "Node annotation k8s.ovn.org/node-masquerade-subnet",
        }
    }
}

impl Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClusterSubnets => f.write_str("[default] cluster-subnets"),
            Self::Mtu => f.write_str("[default] mtu"),
            Self::Mode => f.write_str("[gateway] mode"),
            Self::JoinSubnet(family) => write!(f, "[gateway] {}-join-subnet", family.version()),
            Self::MasqueradeSubnet(family) => {
                write!(f, "[gateway] {}-masquerade-subnet", family.version())
            }
        }
    }
}

/// A key whose value in the file contradicts OVN-Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contradiction {
    /// The key.
    pub key: Key,
    /// Its value in the file.
    pub configured: String,
    /// OVN-Kubernetes' value.
    pub observed: String,
}

impl Display for Contradiction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} is {} in the configuration file, but OVN-Kubernetes uses {} (read from {}); remove or correct the key, then restart the daemons",
            self.key,
            self.configured,
            self.observed,
            self.key.source()
        )
    }
}

/// The result of [`resolve`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resolved {
    /// The values in effect. The defaults apply to those that are still unknown.
    pub effective: Parameters,
    /// The keys to correct.
    pub contradictions: Vec<Contradiction>,
}

/// Combines the keys that the file sets with what OVN-Kubernetes uses.
///
/// A configured subnet agrees if it contains the observed one; host prefix lengths are not compared. Observed cluster subnets are
/// always in effect. So is any observed value after a contradiction, so that the rollback is planned for the real network.
#[must_use]
pub fn resolve(file: &Parameters, observed: &Parameters) -> Resolved {
    let mut found = Comparison::default();
    let covers = |file: &Subnets<'_>, observed: &Subnets<'_>| {
        let is_covered = |o: &ClusterSubnet| file.0.iter().any(|f| f.cidr.contains(&o.cidr));
        observed.0.iter().all(is_covered)
    };
    let subnets = [file, observed].map(|of| Subnets::known(&of.cluster_subnets));
    let subnets = found.pick(Key::ClusterSubnets, subnets, covers);
    // Probe policies need the real host prefix lengths.
    let subnets = Subnets::known(&observed.cluster_subnets).or(subnets);
    let mtu = found.pick(Key::Mtu, [file.mtu, observed.mtu], PartialEq::eq);
    let modes = [file, observed].map(|of| of.mode.map(Mode));
    let mode = found.pick(Key::Mode, modes, |file, observed| file.0 == observed.0);
    let joins = [file, observed].map(|of| of.join_subnets.as_slice());
    let masquerades = [file, observed].map(|of| of.masquerade_subnets.as_slice());
    Resolved {
        effective: Parameters {
            cluster_subnets: subnets.map(|list| list.0.to_vec()).unwrap_or_default(),
            mtu,
            mode: mode.map(|mode| mode.0),
            join_subnets: found.pick_per_family(Key::JoinSubnet, joins),
            masquerade_subnets: found.pick_per_family(Key::MasqueradeSubnet, masquerades),
        },
        contradictions: found.0,
    }
}

#[derive(Default)]
struct Comparison(Vec<Contradiction>);

impl Comparison {
    fn pick<T: Display>(
        &mut self,
        key: Key,
        [file, observed]: [Option<T>; 2],
        agrees: impl Fn(&T, &T) -> bool,
    ) -> Option<T> {
        match (file, observed) {
            (Some(file), Some(observed)) if !agrees(&file, &observed) => {
                self.0.push(Contradiction {
                    key,
                    configured: file.to_string(),
                    observed: observed.to_string(),
                });
                Some(observed)
            }
            (file, observed) => file.or(observed),
        }
    }

    fn pick_per_family(&mut self, key: fn(Family) -> Key, lists: [&[Prefix]; 2]) -> Vec<Prefix> {
        let pick = |family| {
            let both = lists.map(|list| of_family(list, family));
            self.pick(key(family), both, Prefix::contains)
        };
        Family::ALL.into_iter().filter_map(pick).collect()
    }
}

/// Cluster subnets in the file's notation.
struct Subnets<'a>(&'a [ClusterSubnet]);

impl<'a> Subnets<'a> {
    fn known(list: &'a [ClusterSubnet]) -> Option<Self> {
        (!list.is_empty()).then_some(Self(list))
    }
}

impl Display for Subnets<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let texts: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&texts.join(","))
    }
}

/// A gateway mode in the file's notation.
struct Mode(GatewayMode);

impl Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            GatewayMode::Shared => "shared",
            GatewayMode::Local => "local",
        })
    }
}

/// What a node's Northbound database shows of the default network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Northbound {
    /// The prefixes that the gateway router routes to the cluster router.
    pub routed: Vec<Prefix>,
    /// The subnets of the cluster router's port on the join switch.
    pub join_subnets: Vec<Prefix>,
    /// `options:gateway_mtu` of the cluster router's port on the node's switch.
    pub mtu: Option<u32>,
}
