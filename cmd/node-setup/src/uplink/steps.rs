//! The commands that move an uplink into the external bridge and back. No I/O.
//! Invariants: an address is added to its new device before it is removed from the old one.
//! [`Record::rollback`] works after any prefix of [`Record::create`] or of itself, and does not need Open vSwitch to run.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Address, Route, Uplink};

/// The uplink's OpenFlow port number.
const UPLINK_PORT: u32 = 1;
/// Keeps the kernel from processing the packets that the userspace datapath also reads from the uplink.
const FILTER_TABLE: &str = "netdev noverlay-uplink";
/// That table drops only the frames of a NIC in this device group. A reboot resets the group, so a saved ruleset cannot cut the
/// node off before Open vSwitch runs.
const FILTER_GROUP: u32 = 0x6e6f;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub(crate) enum Datapath {
    Kernel,
    Userspace,
}

impl Datapath {
    /// The value of `Bridge.datapath_type`.
    pub(crate) fn ovs_name(self) -> &'static str {
        match self {
            Self::Kernel => "system",
            Self::Userspace => "netdev",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Step {
    /// A command that must succeed, unless it reports that its object already exists.
    Run(String),
    /// A command that fails if there is nothing to do.
    Try(String),
    /// A path below `/proc/sys/net` and its value.
    Sysctl(String, &'static str),
}

/// How the bridge is connected to the physical network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// This program has moved an interface and its addresses to it.
    #[default]
    Moved,
    /// Not at all; the host routes.
    NoUplink,
    /// The host has created it, in its own Open vSwitch.
    HostOwned,
}

/// Everything that is needed to roll the bridge back. It is saved before the first change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) bridge: String,
    #[serde(default)]
    pub(crate) kind: Kind,
    pub(crate) datapath: Datapath,
    pub(crate) uplink: Uplink,
    /// IPv6 was enabled on the uplink.
    pub(crate) ipv6: bool,
    /// It stays enabled there. NetworkManager would try every 10 s to add a link-local address, and restore all others with it.
    #[serde(default)]
    pub(crate) keeps_link_local: bool,
    /// The receive offloads that were on, by their `ethtool` names. They merge packets that the userspace datapath must forward.
    pub(crate) offloads: Vec<String>,
    /// The node has reached the API server through the bridge, and no rollback has started.
    pub(crate) verified: bool,
}

impl Record {
    /// A bridge to which nothing moves.
    pub(crate) fn new(bridge: &str, kind: Kind, datapath: Datapath) -> Self {
        Self {
            bridge: bridge.to_owned(),
            kind,
            datapath,
            // The address is not visible outside the node. The host's routes limit the packet size.
            uplink: Uplink {
                mac: "0a:59:00:00:00:01".to_owned(),
                mtu: 65000,
                ..Uplink::default()
            },
            ipv6: false,
            keeps_link_local: false,
            offloads: Vec::new(),
            verified: false,
        }
    }

    pub(crate) fn create(&self) -> Vec<Step> {
        let bridge = &self.bridge;
        let Uplink { name, mac, mtu, .. } = &self.uplink;
        let mut steps = vec![Step::Run(format!(
            "ovs-vsctl --timeout=30 add-br {bridge} \
             -- set bridge {bridge} datapath_type={} fail_mode=secure other_config:hwaddr={mac} \
             -- set interface {bridge} mtu_request={mtu}",
            self.datapath.ovs_name()
        ))];
        steps.extend(self.host_flows());
        if self.ipv6 {
            steps.push(Step::Sysctl(
                format!("ipv6/conf/{bridge}/disable_ipv6"),
                "0",
            ));
        }
        steps.push(Step::Run(format!("ip link set dev {bridge} up")));
        if self.kind != Kind::Moved {
            return steps;
        }
        steps.push(Step::Run(format!(
            "ovs-vsctl --timeout=30 add-port {bridge} {name} -- set interface {name} ofport_request={UPLINK_PORT}"
        )));
        if self.datapath == Datapath::Userspace {
            steps.push(Step::Run(format!("ethtool -K {bridge} tx off")));
            steps.extend(self.set_offloads("off"));
            steps.push(Step::Run(format!(
                "ip link set dev {name} group {FILTER_GROUP}"
            )));
            steps.push(Step::Run(format!(
                "nft add table {FILTER_TABLE} ; flush table {FILTER_TABLE} ; add chain {FILTER_TABLE} ingress \
                 {{ type filter hook ingress device \"{name}\" priority 0 ; policy accept ; }} ; \
                 add rule {FILTER_TABLE} ingress iifgroup {FILTER_GROUP} drop"
            )));
        }
        steps.extend(self.move_to_bridge());
        steps
    }

    /// Flows that connect the host until the node-agent writes the bridge's table.
    pub(crate) fn host_flows(&self) -> Vec<Step> {
        if self.kind != Kind::Moved {
            return Vec::new();
        }
        [
            (UPLINK_PORT.to_string(), "LOCAL".to_owned()),
            ("LOCAL".to_owned(), format!("output:{UPLINK_PORT}")),
        ]
        .map(|(from, to)| {
            Step::Run(format!(
                "ovs-ofctl --timeout=30 add-flow {} priority=10,in_port={from},actions={to}",
                self.bridge
            ))
        })
        .into()
    }

    pub(crate) fn disables_ipv6(&self) -> bool {
        self.ipv6 && !self.keeps_link_local
    }

    pub(crate) fn move_to_bridge(&self) -> Vec<Step> {
        let Uplink {
            name,
            addresses,
            routes,
            ..
        } = &self.uplink;
        let mut steps: Vec<Step> = addresses
            .iter()
            .map(|address| address.add(&self.bridge))
            .collect();
        steps.extend(
            routes
                .iter()
                .map(|route| Step::Try(route.command("del", name))),
        );
        steps.extend(
            addresses.iter().map(|address| {
                Step::Try(format!("ip address del {} dev {name}", address.prefix()))
            }),
        );
        if self.disables_ipv6() {
            // The uplink and the bridge would have the same link-local address.
            steps.push(Step::Sysctl(format!("ipv6/conf/{name}/disable_ipv6"), "1"));
        }
        steps.extend(
            routes
                .iter()
                .map(|route| Step::Run(route.command("append", &self.bridge))),
        );
        steps
    }

    /// ovs-vswitchd must not be running.
    pub(crate) fn rollback(&self) -> Vec<Step> {
        let delete = match self.datapath {
            Datapath::Kernel => "ovs-dpctl del-if system@ovs-system",
            Datapath::Userspace => "ip link del dev",
        };
        match self.kind {
            Kind::Moved => self.move_to_uplink(),
            Kind::NoUplink => vec![Step::Try(format!("{delete} {}", self.bridge))],
            Kind::HostOwned => Vec::new(),
        }
    }

    fn move_to_uplink(&self) -> Vec<Step> {
        let bridge = &self.bridge;
        let Uplink {
            name,
            addresses,
            routes,
            ..
        } = &self.uplink;
        let mut steps = Vec::new();
        if self.ipv6 {
            steps.push(Step::Sysctl(format!("ipv6/conf/{name}/disable_ipv6"), "0"));
        }
        steps.extend(addresses.iter().map(|address| address.add(name)));
        match self.datapath {
            Datapath::Kernel => {
                steps.extend(
                    [name, bridge].map(|port| {
                        Step::Try(format!("ovs-dpctl del-if system@ovs-system {port}"))
                    }),
                );
            }
            Datapath::Userspace => {
                steps.push(Step::Try(format!("nft delete table {FILTER_TABLE}")));
                steps.push(Step::Try(format!("ip link del dev {bridge}")));
                steps.push(Step::Try(format!(
                    "ip link set dev {name} promisc off group default"
                )));
                steps.extend(self.set_offloads("on"));
            }
        }
        steps.extend(
            routes
                .iter()
                .map(|route| Step::Run(route.command("append", name))),
        );
        steps
    }

    fn set_offloads(&self, state: &str) -> Vec<Step> {
        let set = |offload| Step::Try(format!("ethtool -K {} {offload} {state}", self.uplink.name));
        self.offloads.iter().map(set).collect()
    }
}

impl Address {
    fn prefix(&self) -> String {
        match self.address {
            Some(peer) => format!("{} peer {peer}/{}", self.local, self.prefixlen),
            None => format!("{}/{}", self.local, self.prefixlen),
        }
    }

    /// The copy has no lifetime, because nothing renews a lease on the bridge.
    fn add(&self, device: &str) -> Step {
        let words = [
            Some(format!(
                "ip address replace {} dev {device} scope {}",
                self.prefix(),
                self.scope
            )),
            option("broadcast", self.broadcast),
            option("metric", self.metric),
            self.noprefixroute.then(|| "noprefixroute".to_owned()),
            self.local.is_ipv6().then(|| "nodad".to_owned()),
        ];
        Step::Run(join(words))
    }
}

impl Route {
    fn command(&self, verb: &str, device: &str) -> String {
        let family = if self.ipv6 { "-6" } else { "-4" };
        let words = [
            Some(format!("ip {family} route {verb} {}", self.dst)),
            option("from", self.from.as_ref()),
            option("via", self.gateway),
            self.via
                .as_ref()
                .map(|via| format!("via {} {}", via.family, via.host)),
            option("dev", Some(device)),
            option("table", self.table.as_ref()),
            option("proto", self.protocol.as_ref()),
            option("scope", self.scope.as_ref()),
            option("src", self.prefsrc),
            option("metric", self.metric),
            self.flags.iter().find(|flag| *flag == "onlink").cloned(),
        ];
        let metrics = self.metrics.iter().flatten().filter(|(name, _)| {
            [
                "mtu", "advmss", "window", "initcwnd", "initrwnd", "hoplimit",
            ]
            .contains(&name.as_str())
        });
        let metrics = metrics.map(|(name, value)| option(name, Value::as_u64(value)));
        join(words.into_iter().chain(metrics))
    }
}

fn option(name: &str, value: Option<impl std::fmt::Display>) -> Option<String> {
    value.map(|value| format!("{name} {value}"))
}

fn join(words: impl IntoIterator<Item = Option<String>>) -> String {
    words.into_iter().flatten().collect::<Vec<_>>().join(" ")
}
