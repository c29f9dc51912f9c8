//! EgressIPs that noverlay assigns, and which of their addresses a pod uses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::address::{Family, Mac, Prefix};
use crate::cause::Cause;
use crate::hash;
use crate::kernel::LinkFact;
use crate::names::{NetworkName, NodeName, ObjectKey};
use crate::selector::{LabelSelector, Labels};

/// The label of the nodes that may host addresses.
pub const ASSIGNABLE: &str = "k8s.ovn.org/egress-assignable";
/// The start of the egress devices' names.
pub const DEVICE_PREFIX: &str = "ovn-k8s-eg";

/// The cluster-wide number of one address in one network. All of its datapath identifiers derive from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot(u16);

impl Slot {
    /// How many there are.
    pub const COUNT: u16 = 4096;
    /// The one with the highest identifiers.
    pub const LAST: Self = Self(Self::COUNT - 1);
    /// The mark of slot 0. No mark has a bit that kube-proxy or portmap tests.
    pub const FIRST_MARK: u32 = 0x2000_0000;

    /// `None` if the number is out of range.
    #[must_use]
    pub fn new(number: u16) -> Option<Self> {
        (number < Self::COUNT).then_some(Self(number))
    }

    /// The number.
    #[must_use]
    pub fn number(self) -> u16 {
        self.0
    }

    /// The key of its port on the transit switch, and its offset in the transit subnet. Node IDs start at the other end.
    #[must_use]
    pub fn tunnel_key(self) -> u32 {
        u32::from(32_768 - Self::COUNT + self.0)
    }

    /// Its device on the egress node.
    #[must_use]
    pub fn device(self) -> String {
        format!("{DEVICE_PREFIX}{}", self.0)
    }

    /// Its packet mark and routing table on the egress node.
    #[must_use]
    pub fn mark(self) -> u32 {
        Self::FIRST_MARK | u32::from(self.0)
    }

    /// Its conntrack zone, above those that ovn-controller allocates.
    #[must_use]
    pub fn zone(self) -> u16 {
        crate::numbers::zone::EGRESS + self.0
    }
}

/// What the cluster-manager records in an EgressIP.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assignment {
    /// `status.items`.
    pub nodes: BTreeMap<IpAddr, NodeName>,
    /// The slots. `None` until noverlay has assigned an address.
    pub slots: Option<BTreeMap<(IpAddr, NetworkName), Slot>>,
    /// Why an address or a network is not served.
    pub problem: Option<String>,
}

/// One EgressIP.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Request {
    /// The creation time in Unix seconds. The oldest object wins a conflict.
    pub created: i64,
    /// The valid entries of `spec.egressIPs`.
    pub addresses: BTreeSet<IpAddr>,
    /// `spec.namespaceSelector`, if it is valid.
    pub namespaces: Option<LabelSelector>,
    /// `spec.podSelector`.
    pub pods: LabelSelector,
    /// One sentence for each invalid field.
    pub errors: Vec<String>,
    /// What is recorded now.
    pub assignment: Assignment,
}

impl Request {
    /// Whether another controller has assigned its addresses. noverlay then only advertises them.
    #[must_use]
    pub fn is_external(&self) -> bool {
        self.assignment.slots.is_none() && !self.assignment.nodes.is_empty()
    }

    /// Whether it selects a namespace with these labels.
    #[must_use]
    pub fn selects_namespace(&self, labels: &Labels) -> bool {
        self.namespaces
            .as_ref()
            .is_some_and(|selector| selector.matches(labels))
    }

    /// Its usable addresses, once for each network.
    pub fn exits(&self) -> impl Iterator<Item = Exit<'_>> {
        let slots = self.assignment.slots.iter().flatten();
        slots.filter_map(|((address, network), slot)| {
            let node = self.assignment.nodes.get(self.addresses.get(address)?)?;
            Some(Exit {
                address: *address,
                network,
                node,
                slot: *slot,
            })
        })
    }
}

/// Where the traffic of one network leaves with one address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Exit<'a> {
    /// The source address.
    pub address: IpAddr,
    /// The pods' network.
    pub network: &'a NetworkName,
    /// The egress node.
    pub node: &'a NodeName,
    /// The slot.
    pub slot: Slot,
}

/// An exit on its egress node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hosted {
    /// The source address.
    pub address: IpAddr,
    /// The slot.
    pub slot: Slot,
    /// `None` while the network is unknown. An existing device is then left unchanged.
    pub link: Option<TransitLink>,
}

/// How an egress device is connected to its network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransitLink {
    /// The logical switch port.
    pub port: String,
    /// The tunnels' MTU.
    pub mtu: u32,
    /// The next hop for replies, which is the node's cluster router.
    pub router: (IpAddr, Mac),
    /// The network's subnets of the address's family.
    pub subnets: Vec<Prefix>,
}

/// What a node reports about an address. It reports nothing about one that it could serve but does not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Service {
    /// The node holds it, and has found no obstacle.
    Served,
    /// Why this node cannot serve it. Another one may.
    Unable(String),
    /// What else has it. No node may announce it.
    InUse(String),
    /// What else answers for an address that this node holds. The node keeps it, because a move would not help.
    Contested(String),
}

/// The assigned addresses of one EgressIP that lose traffic, each with the cause and a message.
pub type Faults = BTreeMap<IpAddr, (Cause, String)>;

/// The link whose subnet contains the address. Links in VRFs have their own address spaces.
#[must_use]
pub fn segment(links: &[LinkFact], address: IpAddr) -> Option<&LinkFact> {
    links
        .iter()
        .filter(|link| link.master.is_none())
        .find(|link| {
            link.addresses
                .iter()
                .any(|own| own.ip != address && own.subnet().contains_ip(address))
        })
}

/// Whether a request's name is that of an EgressService.
#[must_use]
pub fn is_service(request: &str) -> bool {
    request.contains('/')
}

/// The kind and name of a request's object.
#[must_use]
pub fn title(request: &str) -> String {
    format!(
        "{} {request}",
        if is_service(request) {
            "EgressService"
        } else {
            "EgressIP"
        }
    )
}

/// EgressIPs by name, and EgressServices by `NAMESPACE/NAME`.
pub type Requests = BTreeMap<String, Request>;

/// What the choice of an address depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pod {
    /// The namespace and name.
    pub key: ObjectKey,
    /// The primary network.
    pub network: NetworkName,
    /// The pod's labels.
    pub labels: Labels,
    /// Its namespace's labels.
    pub namespace_labels: Labels,
}

impl Pod {
    /// The EgressIP that decides the pod's traffic of a family, and its exit. Without an exit, that traffic is dropped.
    ///
    /// The oldest object that has an exit decides, so the others are its standbys. EgressServices come first, in the families of their addresses.
    /// A pod keeps its address when other addresses move or are removed.
    #[must_use]
    pub fn exit<'a>(
        &self,
        requests: &'a Requests,
        family: Family,
    ) -> Option<(&'a str, Option<Exit<'a>>)> {
        let selecting = requests.iter().filter(|(name, request)| {
            !request.is_external()
                && (!is_service(name)
                    || request.addresses.iter().any(|ip| Family::of(*ip) == family))
                && request.selects_namespace(&self.namespace_labels)
                && request.pods.matches(&self.labels)
        });
        let exits = |request: &'a Request| {
            request
                .exits()
                .filter(|exit| *exit.network == self.network && Family::of(exit.address) == family)
        };
        let (name, request) = selecting.min_by_key(|(name, request)| {
            (
                exits(request).next().is_none(),
                !is_service(name),
                request.addresses.iter().all(|ip| Family::of(*ip) != family),
                request.created,
            )
        })?;
        let rank = |exit: &Exit<'_>| hash::short(&format!("{} {}", exit.address, self.key));
        Some((name, exits(request).max_by_key(rank)))
    }
}
