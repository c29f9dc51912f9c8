//! Which rack a node is in, and the names and numbers of the routers.

use std::net::{Ipv4Addr, Ipv6Addr};

use clap::Args;
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};

/// The label whose value is a Node's rack.
pub(crate) const LABEL: &str = "rack";
/// A leaf's address in its rack's subnet.
pub(crate) const GATEWAY: u32 = 254;

/// The shape of the underlay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Args, Serialize, Deserialize)]
pub(crate) struct Layout {
    /// Put the nodes into this many racks in turn, each with its own subnet and a leaf router below one spine.
    ///
    /// The nodes peer with their leaf over eBGP. With `--routing managed` they do not, and the routers know no pod subnets.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=4), conflicts_with_all = ["example", "ovn_kubernetes"])]
    racks: Option<u32>,
    /// Give each node a loopback address, and unnumbered links eth0 and eth1 to two leaves. Implies the local gateway without an uplink.
    ///
    /// The link mgmt0 leads only to the API server.
    #[arg(long, conflicts_with_all = ["example", "ovn_kubernetes", "adopt", "gateway_mode", "routing"])]
    pub(crate) dual_homed: bool,
}

/// A top-of-rack router.
#[derive(Debug, Clone)]
pub(crate) struct Leaf {
    pub(crate) name: String,
    pub(crate) rack: u32,
    /// The number of the nodes' link to it: 0 or 1.
    pub(crate) side: u32,
}

impl Leaf {
    /// Unique among the routers. The spine has 0.
    pub(crate) fn number(&self) -> u32 {
        self.rack + 10 * self.side
    }
}

impl Layout {
    /// The number of racks, or 0 for a single segment.
    pub(crate) fn count(self) -> u32 {
        self.racks.unwrap_or(self.dual_homed.into())
    }

    pub(crate) fn has_racks(self) -> bool {
        self.count() > 0
    }

    /// The rack of the node with this index. Both count from 1.
    pub(crate) fn rack_of(self, index: u32) -> Option<u32> {
        Some(index.checked_sub(1)?.checked_rem(self.count())? + 1)
    }

    pub(crate) fn leaves(self) -> Vec<Leaf> {
        let suffixes: &[&str] = if self.dual_homed { &["a", "b"] } else { &[""] };
        let of_rack = |rack| {
            (0..).zip(suffixes).map(move |(side, suffix)| Leaf {
                name: format!("leaf{rack}{suffix}"),
                rack,
                side,
            })
        };
        (1..=self.count()).flat_map(of_rack).collect()
    }

    /// The leaves of the node with this index.
    pub(crate) fn leaves_of(self, index: u32) -> Vec<Leaf> {
        let mut leaves = self.leaves();
        leaves.retain(|leaf| Some(leaf.rack) == self.rack_of(index));
        leaves
    }
}

/// The racks' subnets follow that of the core segment, which is rack 0.
pub(crate) fn subnet(core: IpNet, rack: u32) -> IpNet {
    match core {
        IpNet::V4(core) => {
            let first = core.network().to_bits() + (rack << 8);
            Ipv4Net::new_assert(Ipv4Addr::from_bits(first), core.prefix_len()).into()
        }
        IpNet::V6(core) => {
            let first = core.network().to_bits() + (u128::from(rack) << 64);
            Ipv6Net::new_assert(Ipv6Addr::from_bits(first), 64).into()
        }
    }
}
