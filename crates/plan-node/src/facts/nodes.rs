//! Remembers what the Node objects say: this node's ID, all subnets, and the other nodes' tunnel endpoints.
//! Invariant: a malformed ID or subnet annotation leaves the previous value in effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::node::{Fact, NODE_IDS, Node};
use model::problem::Problem;

use super::{Facts, Memory, NotYet, remotes};

/// Reason of a problem: an annotation of another Node cannot be read.
const SUBNETS_MALFORMED: &str = "NodeSubnetsMalformed";

impl Memory {
    pub(super) fn note_nodes(&mut self, facts: &mut Facts) -> Option<NotYet> {
        let Some(mut nodes) = facts.nodes.take() else {
            return self.nodes.is_none().then_some(NotYet::Nodes);
        };
        self.mtus.note(&self.config.node, &nodes);
        let own = nodes.iter().find(|node| node.name == self.config.node);
        let missing = own.is_none();
        if let Some(own) = own {
            self.own = Some(Arc::clone(own));
            self.release = facts.release.take();
        }
        self.keep_readable(&mut nodes);
        self.nodes = Some(nodes);
        missing.then(|| NotYet::NoNode(self.config.node.clone()))
    }

    /// A Node whose annotation cannot be read has the subnets it had: its pods run, and their routes must not lose what
    /// retains them.
    fn keep_readable(&mut self, nodes: &mut [Arc<Node>]) {
        let mut readable = BTreeMap::new();
        self.unreadable.clear();
        for node in nodes {
            let last = self.readable.remove(&node.name);
            match &node.subnets {
                Fact::Known(subnets) => drop(readable.insert(node.name.clone(), subnets.clone())),
                Fact::Absent => {}
                Fact::Malformed(why) => {
                    if node.name != self.config.node {
                        let subject = format!("Node/{}", node.name);
                        let text = format!("{why}; the previous value stays in effect");
                        self.unreadable
                            .push(Problem::new(subject, SUBNETS_MALFORMED, text));
                    }
                    if let Some(subnets) = last {
                        Arc::make_mut(node).subnets = Fact::Known(subnets.clone());
                        readable.insert(node.name.clone(), subnets);
                    }
                }
            }
        }
        self.readable = readable;
    }

    /// The other nodes as tunnels lead to them; `chassis` is the system-id that was read now.
    pub(super) fn note_remotes(&mut self, chassis: Option<&String>) {
        let Some(nodes) = &self.nodes else {
            return;
        };
        let own = self.own.as_deref();
        let before = self.gateway.as_ref().map(|gateway| &gateway.chassis);
        let own = remotes::Own {
            id: own.and_then(|own| own.node_id.known().copied()).or(self.id),
            chassis: chassis.into_iter().chain(before).cloned().collect(),
            addresses: own
                .map(|own| own.internal_ips.as_slice())
                .unwrap_or_default()
                .iter()
                .chain(self.encap_ips().into_iter().flatten())
                .copied()
                .collect(),
        };
        let others = nodes.iter().map(Arc::as_ref);
        let others = others.filter(|node: &&Node| node.name != self.config.node);
        let others: Vec<&Node> = others.collect();
        (self.remotes, self.refused) = remotes::evaluate(&own, &others, &self.remotes);
    }

    pub(super) fn note_id(&mut self) -> Option<NotYet> {
        let own = self.own.as_ref()?;
        match &own.node_id {
            Fact::Known(id) if !NODE_IDS.contains(id) => {
                let (first, last) = (NODE_IDS.start(), NODE_IDS.end());
                let message = format!("node id {id} is not allowed; allowed: {first} to {last}");
                let subject = format!("Node/{}", own.name);
                let problem = Problem::new(subject, "NodeIdOutOfRange", message);
                Some(NotYet::Unsound(problem))
            }
            Fact::Known(id) => {
                self.id = Some(*id);
                None
            }
            Fact::Absent => Some(NotYet::Waiting(own.name.clone(), "node id".to_owned())),
            Fact::Malformed(why) => Some(NotYet::Malformed(own.name.clone(), why.clone())),
        }
    }
}
