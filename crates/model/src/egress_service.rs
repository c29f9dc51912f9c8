//! An EgressService, which lets a Service's pods leave with its load-balancer IP.
//!
//! Its status becomes an egress request named `NAMESPACE/NAME`, so it shares EgressIP's slots and datapath.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::egress::{Assignment, Request, Slot};
use crate::selector::Labels;
use crate::{LabelSelector, NetworkName, NodeName, ObjectKey};

/// The prefix of the label that a Service's host gets.
pub const LABEL_PREFIX: &str = "egress-service.k8s.ovn.org/";

/// The label of a request's host.
#[must_use]
pub fn label(request: &str) -> String {
    format!("{LABEL_PREFIX}{}", request.replace('/', "-"))
}

/// What the cluster-manager records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The egress node.
    pub host: Option<NodeName>,
    /// The Service's selector.
    pub pods: Labels,
    /// The slot of each address.
    pub slots: BTreeMap<(IpAddr, NetworkName), Slot>,
    /// Why it has no host, or loses traffic.
    pub problem: Option<String>,
}

/// One object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct EgressService {
    /// The creation time in Unix seconds.
    pub created: i64,
    /// `spec.nodeSelector`.
    pub nodes: LabelSelector,
    /// Why the object cannot be served.
    pub error: Option<String>,
    /// What is recorded now.
    pub status: Status,
}

impl EgressService {
    /// The request with its name. Without a host, it has no address and affects no pod.
    #[must_use]
    pub fn request(&self, key: &ObjectKey) -> (String, Request) {
        let Status {
            host,
            pods,
            slots,
            problem,
        } = self.status.clone();
        let nodes = BTreeMap::from_iter(
            slots
                .keys()
                .filter_map(|(address, _)| Some((*address, host.clone()?))),
        );
        let selector = |match_labels| LabelSelector {
            match_labels,
            ..LabelSelector::default()
        };
        let request = Request {
            created: self.created,
            addresses: nodes.keys().copied().collect(),
            namespaces: Some(selector(
                [(
                    "kubernetes.io/metadata.name".to_owned(),
                    key.namespace.clone(),
                )]
                .into(),
            )),
            pods: selector(pods),
            errors: Vec::new(),
            assignment: Assignment {
                nodes,
                slots: Some(slots),
                problem,
            },
        };
        (format!("{}/{}", key.namespace, key.name), request)
    }
}
