//! Random clusters. Names, labels, addresses and ports come from small pools, so that they often coincide.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use model::selector::{Labels, Operator, Requirement};
use model::{Family, LabelSelector, ObjectKey, Prefix};
use plan_policy::{
    Action, AdminPolicy, AdminRule, Direction, NamedPort, Node, Peers, Planner, Pod, PodPeer,
    Policy, PolicyPort, PortId, PortMatch, Protocol, Rule, Scope, SwitchPort, Tier, cidr,
};
use proptest::collection::{btree_map, vec};
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

const NAMESPACES: &[&str] = &["a", "ab"];
const NETWORKS: &[&str] = &["default", "default", "default", "red"];
const ADDRESSES: &[&str] = &[
    "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.1.1", "fd00::1", "fd00::2",
];
const BLOCKS: &[&str] = &[
    "0.0.0.0/0",
    "10.0.0.0/24",
    "10.0.0.2/31",
    "10.0.0.1/32",
    "::/0",
    "fd00::2/127",
];
/// The pod subnet of the default network.
pub(crate) const SUBNET: &str = "10.0.0.0/31";
const NUMBERS: [u16; 3] = [80, 81, 83];
const NAMES: &[&str] = &["http", "dns"];
const NAME_LABEL: &str = "kubernetes.io/metadata.name";

#[derive(Debug, Clone)]
pub(crate) struct PodSpec {
    pub(crate) labels: Labels,
    pub(crate) network: &'static str,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) attached_at: i64,
    pub(crate) ports: Vec<NamedPort>,
}

#[derive(Debug, Clone)]
pub(crate) struct PortSpec {
    pub(crate) id: PortId,
    pub(crate) network: &'static str,
}

#[derive(Debug, Clone)]
pub(crate) enum Peer {
    /// The namespace selector and the pod selector.
    Pods(Option<LabelSelector>, LabelSelector),
    Block(Prefix, Vec<Prefix>),
}

#[derive(Debug, Clone)]
pub(crate) struct RuleSpec {
    pub(crate) peers: Vec<Peer>,
    pub(crate) ports: Vec<PolicyPort>,
}

#[derive(Debug, Clone)]
pub(crate) struct PolicySpec {
    pub(crate) selector: LabelSelector,
    pub(crate) ingress: Option<Vec<RuleSpec>>,
    pub(crate) egress: Option<Vec<RuleSpec>>,
}

/// The action, the peers and ports, and the node selectors.
pub(crate) type AdminRuleSpec = (Action, RuleSpec, Vec<LabelSelector>);

#[derive(Debug, Clone)]
pub(crate) struct AdminSpec {
    pub(crate) tier: Tier,
    pub(crate) priority: u16,
    pub(crate) namespaces: LabelSelector,
    pub(crate) pods: LabelSelector,
    pub(crate) ingress: Vec<AdminRuleSpec>,
    pub(crate) egress: Vec<AdminRuleSpec>,
}

impl AdminSpec {
    fn policy(&self) -> Arc<AdminPolicy> {
        let rule = |(action, rule, nodes): &AdminRuleSpec| AdminRule {
            action: *action,
            traffic: rule.rule(""),
            nodes: nodes.iter().map(Into::into).collect(),
        };
        Arc::new(AdminPolicy {
            tier: self.tier,
            priority: self.priority,
            subject: PodPeer {
                scope: Scope::selected_by((&self.namespaces).into()),
                selector: (&self.pods).into(),
            },
            ingress: self.ingress.iter().map(rule).collect(),
            egress: self.egress.iter().map(rule).collect(),
            problems: Vec::new(),
        })
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Change {
    Admin(ObjectKey, Option<AdminSpec>),
    Nodes(BTreeMap<IpAddr, Labels>),
    Tiers(bool),
    Namespace(&'static str, Option<Labels>),
    Pod(ObjectKey, Option<PodSpec>),
    Port(ObjectKey, Option<PortSpec>),
    Policy(ObjectKey, Option<PolicySpec>),
}

/// The first packet of a connection at a local port.
#[derive(Debug)]
pub(crate) struct Packet<'a> {
    pub(crate) pod: &'a ObjectKey,
    pub(crate) port: &'a PortSpec,
    pub(crate) direction: Direction,
    pub(crate) peer: IpAddr,
    /// `None` is ICMP.
    pub(crate) destination: Option<(Protocol, u16)>,
}

#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) admin: BTreeMap<ObjectKey, AdminSpec>,
    pub(crate) nodes: BTreeMap<IpAddr, Labels>,
    pub(crate) has_tiers: bool,
    pub(crate) namespaces: BTreeMap<&'static str, Labels>,
    pub(crate) pods: BTreeMap<ObjectKey, PodSpec>,
    pub(crate) ports: BTreeMap<ObjectKey, PortSpec>,
    pub(crate) policies: BTreeMap<ObjectKey, PolicySpec>,
}

impl Cluster {
    pub(crate) fn apply(&mut self, change: Change) {
        fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
            map.remove(&key);
            map.extend(value.map(|value| (key, value)));
        }
        match change {
            Change::Admin(key, policy) => set(&mut self.admin, key, policy),
            Change::Nodes(nodes) => self.nodes = nodes,
            Change::Tiers(has_tiers) => self.has_tiers = has_tiers,
            Change::Namespace(name, labels) => set(&mut self.namespaces, name, labels),
            Change::Pod(key, pod) => set(&mut self.pods, key, pod),
            Change::Port(key, port) => set(&mut self.ports, key, port),
            Change::Policy(key, policy) => set(&mut self.policies, key, policy),
        }
    }

    /// A new planner with the current objects.
    pub(crate) fn planned(&self) -> Planner {
        self.planned_by(Planner::default())
    }

    pub(crate) fn planned_by(&self, mut planner: Planner) -> Planner {
        planner.set_subnets(&[("default".into(), vec![SUBNET.parse().unwrap()])].into());
        planner.set_has_tiers(self.has_tiers);
        Change::Nodes(self.nodes.clone()).tell(&mut planner);
        for (key, policy) in &self.admin {
            planner.set_admin_policy(key, Some(policy.policy()));
        }
        (self
            .policies
            .clone()
            .into_iter()
            .map(|(k, v)| Change::Policy(k, Some(v))))
        .chain(
            self.ports
                .clone()
                .into_iter()
                .map(|(k, v)| Change::Port(k, Some(v))),
        )
        .chain(
            self.pods
                .clone()
                .into_iter()
                .map(|(k, v)| Change::Pod(k, Some(v))),
        )
        .chain(
            self.namespaces
                .clone()
                .into_iter()
                .map(|(k, v)| Change::Namespace(k, Some(v))),
        )
        .for_each(|change| change.tell(&mut planner));
        planner.plan();
        planner
    }

    pub(crate) fn packets(&self) -> Vec<Packet<'_>> {
        let ports = Protocol::ALL
            .into_iter()
            .flat_map(|p| (80..=83).map(move |n| Some((p, n))));
        let destinations: Vec<_> = ports.chain([None]).collect();
        let mut packets = Vec::new();
        for (pod, port) in &self.ports {
            for peer in ADDRESSES
                .iter()
                .chain(&["192.0.2.1"])
                .map(|a| a.parse().unwrap())
            {
                for direction in [Direction::Ingress, Direction::Egress] {
                    let packet = |&destination| Packet {
                        pod,
                        port,
                        direction,
                        peer,
                        destination,
                    };
                    packets.extend(destinations.iter().map(packet));
                }
            }
        }
        packets
    }
}

pub(crate) fn port_name(pod: &ObjectKey) -> String {
    format!("{}_{}", pod.namespace, pod.name)
}

/// A pod's port has one of two IDs, so that it can be recreated.
fn port_id(pod: &ObjectKey, generation: u8) -> PortId {
    let mut id = [generation; 16];
    id[..port_name(pod).len()].copy_from_slice(port_name(pod).as_bytes());
    id
}

fn node((address, labels): (&IpAddr, &Labels)) -> (String, Node) {
    let (labels, addresses) = (labels.into(), vec![*address]);
    (address.to_string(), Node { labels, addresses })
}

impl Change {
    pub(crate) fn tell(&self, planner: &mut Planner) {
        match self {
            Self::Admin(key, policy) => {
                planner.set_admin_policy(key, policy.as_ref().map(AdminSpec::policy))
            }
            Self::Nodes(nodes) => planner.set_nodes(nodes.iter().map(node).collect()),
            Self::Tiers(has_tiers) => planner.set_has_tiers(*has_tiers),
            Self::Namespace(name, labels) => {
                planner.set_namespace(name, labels.as_ref().map(Into::into))
            }
            Self::Pod(key, pod) => {
                let pod = pod.as_ref().map(|pod| Pod {
                    key: key.clone(),
                    labels: (&pod.labels).into(),
                    network: pod.network.into(),
                    addresses: pod.addresses.clone().into(),
                    attached_at: pod.attached_at,
                    ports: pod.ports.clone().into(),
                });
                planner.set_pod(key, pod.map(Arc::new));
            }
            Self::Port(key, port) => {
                (0..2).for_each(|generation| planner.set_port(key, port_id(key, generation), None));
                if let Some(port) = port {
                    let switch_port = SwitchPort {
                        name: port_name(key),
                        network: port.network.into(),
                        families: Family::ALL.into(),
                    };
                    planner.set_port(key, port.id, Some(switch_port));
                }
            }
            Self::Policy(key, policy) => {
                let rules =
                    |rules: &Vec<RuleSpec>| rules.iter().map(|r| r.rule(&key.namespace)).collect();
                let policy = policy.as_ref().map(|policy| Policy {
                    selector: (&policy.selector).into(),
                    ingress: policy.ingress.as_ref().map(rules),
                    egress: policy.egress.as_ref().map(rules),
                    problem: None,
                });
                planner.set_policy(key, policy.map(Arc::new));
            }
        }
    }
}

impl RuleSpec {
    fn rule(&self, namespace: &str) -> Rule {
        let mut peers = Peers::default();
        for peer in &self.peers {
            match peer {
                Peer::Block(block, except) => {
                    let block = cidr::Block::new(*block, except.clone());
                    assert_eq!(block.prefix_count(), block.prefixes().len());
                    peers.unexpanded.push(block);
                }
                Peer::Pods(namespaces, pods) => peers.pods.push(PodPeer {
                    scope: match namespaces {
                        Some(selector) => Scope::selected_by(selector.into()),
                        None => Scope::Named(namespace.to_owned()),
                    },
                    selector: pods.into(),
                }),
            }
        }
        Rule {
            peers: (!self.peers.is_empty()).then_some(peers),
            ports: self.ports.clone(),
        }
    }
}

fn text(pool: &'static [&'static str]) -> impl Strategy<Value = String> {
    select(pool).prop_map(str::to_owned)
}

/// One key is a prefix of the other, and one value is empty.
fn labels(most: usize) -> impl Strategy<Value = Labels> {
    btree_map(text(&["k", "k2"]), text(&["", "x"]), 0..=most)
}

fn selector() -> impl Strategy<Value = LabelSelector> {
    let operator = select(vec![
        Operator::In,
        Operator::NotIn,
        Operator::Exists,
        Operator::DoesNotExist,
    ]);
    let requirement = (
        text(&["k", "k2"]),
        operator,
        vec(text(&["", "x", "y"]), 1..3),
    )
        .prop_map(|(key, operator, values)| Requirement {
            key,
            operator,
            values,
        });
    (weighted(0.3, labels(1)), weighted(0.4, requirement)).prop_map(|(labels, requirement)| {
        LabelSelector {
            match_labels: labels.unwrap_or_default(),
            match_expressions: Vec::from_iter(requirement),
        }
    })
}

fn protocol() -> impl Strategy<Value = Protocol> {
    select(vec![
        Protocol::Tcp,
        Protocol::Tcp,
        Protocol::Udp,
        Protocol::Sctp,
    ])
}

fn rule() -> impl Strategy<Value = RuleSpec> {
    let block = || select(BLOCKS).prop_map(|block| block.parse::<Prefix>().unwrap());
    let by_name = select(NAMESPACES).prop_map(|name| LabelSelector::label(NAME_LABEL, name));
    let peer = prop_oneof![
        2 => (weighted(0.7, prop_oneof![selector(), by_name]), selector()).prop_map(|(n, p)| Peer::Pods(n, p)),
        1 => (block(), vec(block(), 0..3)).prop_map(|(block, except)| Peer::Block(block, except)),
    ];
    let port = prop_oneof![
        1 => Just(PortMatch::Any),
        2 => (select(&NUMBERS[..]), 0..2_u16).prop_map(|(first, more)| PortMatch::Range(first, first + more)),
        3 => text(NAMES).prop_map(PortMatch::Named),
    ];
    let port = (protocol(), port).prop_map(|(protocol, port)| PolicyPort { protocol, port });
    (vec(peer, 0..3), vec(port, 0..4)).prop_map(|(peers, ports)| RuleSpec { peers, ports })
}

fn pod() -> impl Strategy<Value = PodSpec> {
    let port =
        (select(NAMES), protocol(), select(&NUMBERS[..])).prop_map(|(name, protocol, number)| {
            NamedPort {
                name: name.into(),
                protocol,
                number,
            }
        });
    let parts = (
        labels(2),
        select(NETWORKS),
        subsequence(ADDRESSES, 0..3),
        0..3_i64,
        vec(port, 0..4),
    );
    parts.prop_map(|(labels, network, addresses, attached_at, ports)| PodSpec {
        labels,
        network,
        addresses: addresses.iter().map(|a| a.parse().unwrap()).collect(),
        attached_at,
        ports,
    })
}

fn admin_rules(actions: &'static [Action]) -> impl Strategy<Value = Vec<AdminRuleSpec>> {
    let rule = rule().prop_map(|mut rule| {
        for peer in &mut rule.peers {
            if let Peer::Pods(namespaces, _) = peer {
                namespaces.get_or_insert_default();
            }
        }
        rule
    });
    vec((select(actions), rule, vec(selector(), 0..2)), 0..4)
}

fn admin_change() -> BoxedStrategy<Change> {
    let rules = || admin_rules(&[Action::Accept, Action::Deny, Action::Pass]).boxed();
    let parts = (
        select(vec![Tier::Admin, Tier::Baseline]),
        0..2_u16,
        selector().boxed(),
        selector().boxed(),
        rules(),
        rules(),
    );
    let policy = parts.prop_map(
        |(tier, priority, namespaces, pods, ingress, egress)| AdminSpec {
            tier,
            priority,
            namespaces,
            pods,
            ingress,
            egress,
        },
    );
    let rules = weighted(0.7, admin_rules(&[Action::Accept, Action::Deny]));
    let firewall = (select(NAMESPACES), rules).prop_map(|(namespace, rules)| {
        let policy = rules.map(|mut egress| {
            for (_, rule, _) in &mut egress {
                rule.peers.retain(|peer| matches!(peer, Peer::Block(..)));
            }
            AdminSpec {
                tier: Tier::Firewall,
                priority: 0,
                namespaces: LabelSelector::label(NAME_LABEL, namespace),
                pods: LabelSelector::default(),
                ingress: Vec::new(),
                egress,
            }
        });
        Change::Admin(ObjectKey::new(namespace, "firewall"), policy)
    });
    let address = select(ADDRESSES).prop_map(|address| address.parse().unwrap());
    prop_oneof![
        4 => (select(&["x", "y", "z"][..]), weighted(0.8, policy)).prop_map(|(name, policy)| Change::Admin(ObjectKey::new("", name), policy)),
        1 => firewall,
        1 => btree_map(address, labels(2), 0..3).prop_map(Change::Nodes),
        2 => prop::bool::weighted(0.85).prop_map(Change::Tiers),
    ].boxed()
}

pub(crate) fn change() -> impl Strategy<Value = Change> {
    let key = |names: &'static [&'static str]| {
        (select(NAMESPACES), select(names)).prop_map(|(n, name)| ObjectKey::new(n, name))
    };
    let rules = || weighted(0.7, vec(rule(), 0..3));
    let policy =
        (selector(), rules(), rules()).prop_map(|(selector, ingress, egress)| PolicySpec {
            selector,
            ingress,
            egress,
        });
    let namespace =
        (select(NAMESPACES), weighted(0.9, labels(2))).prop_map(|(name, mut labels)| {
            if let Some(labels) = &mut labels {
                labels.insert(NAME_LABEL.to_owned(), name.to_owned());
            }
            Change::Namespace(name, labels)
        });
    let port =
        (key(&["p", "q"]), weighted(0.8, (0..2_u8, select(NETWORKS)))).prop_map(|(key, port)| {
            let port = port.map(|(generation, network)| PortSpec {
                id: port_id(&key, generation),
                network,
            });
            Change::Port(key, port)
        });
    prop_oneof![
        4 => admin_change(),
        2 => namespace,
        5 => (key(&["p", "q", "r"]), weighted(0.85, pod())).prop_map(|(key, pod)| Change::Pod(key, pod)),
        2 => port,
        3 => (key(&["x", "y"]), weighted(0.8, policy)).prop_map(|(key, policy)| Change::Policy(key, policy)),
    ]
}
