//! What all requests share: the two databases, the API server and the node's networks.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use agent_core::Context;
use agent_policy::Policies;
use cni_protocol::{Failure, Sandbox};
use model::NetworkName;
use model::ovs::INTEGRATION_BRIDGE;
use ovsdb::{Client, ClientConfig};
use pod_network::Networks;
use telemetry::Faults;
use tokio::sync::watch;

use crate::api::ApiServer;
use crate::database::{CALL_TIMEOUT, Database};
use crate::failures::{Failures, starting};
use crate::isolation::Admit;
use crate::layer2::claims::Claims;
use crate::listed::Listed;
use crate::locks::Locks;
use crate::metrics::Metrics;
use crate::north::North;
use crate::port::Port;
use crate::switch::OpenVswitch;
use crate::{Options, layout, north, switch};

/// How many detached pods are remembered.
const REMEMBERED: usize = 256;

pub(crate) struct Node {
    pub(crate) networks: watch::Receiver<Option<Arc<Networks>>>,
    pub(crate) north: Arc<Database<north::Writer>>,
    pub(crate) switch: Arc<Database<switch::Writer>>,
    pub(crate) api: ApiServer,
    pub(crate) claims: Claims,
    /// Only with policies.
    pub(crate) listed: Option<Listed>,
    pub(crate) policies: Option<Policies>,
    pub(crate) egress: Option<agent_egress::EgressIps>,
    pub(crate) guarded: Option<agent_policy::fabric::Guarded>,
    pub(crate) clearance: Option<tokio::sync::watch::Receiver<Result<u32, String>>>,
    /// The OpenFlow socket of the integration bridge.
    pub(crate) openflow: PathBuf,
    pub(crate) locks: Locks,
    pub(crate) metrics: Metrics,
    pub(crate) faults: Faults,
    pub(crate) failures: watch::Sender<Failures>,
    /// What locked ports admit, once that is known.
    pub(crate) admit: watch::Sender<Option<Admit>>,
    /// The UIDs of the pods that were detached last.
    detached: Mutex<VecDeque<String>>,
}

impl Node {
    /// Whether an EgressIP may select a pod.
    pub(crate) fn has_egress_ips(&self) -> bool {
        self.egress
            .as_ref()
            .is_some_and(agent_egress::EgressIps::may_exist)
    }

    /// Returns the node and the task that writes to the databases.
    pub(crate) fn new(
        context: &Context,
        options: Options,
    ) -> prometheus::Result<(Self, impl Future<Output = ()> + Send + use<>)> {
        let connect = |base: &ClientConfig, tables| {
            Client::connect(ClientConfig {
                tables,
                call_timeout: CALL_TIMEOUT,
                ..base.clone()
            })
        };
        let writer = north::Writer::new(context.networks.clone());
        let admit = writer.admit.clone();
        let (north, write_north) = Database::new(
            connect(&context.north, north::monitor()),
            writer,
            context.transactions.clone(),
        );
        let (switch, write_switch) = Database::new(
            connect(&context.switch, switch::monitor()),
            switch::Writer,
            context.transactions.clone(),
        );
        let node = Self {
            networks: context.networks.clone(),
            north,
            switch,
            api: ApiServer::new(context.kube.clone(), context.node.clone()),
            claims: Claims::new(context.kube.clone()),
            listed: options.policies.as_ref().map(|_| Listed::watch(context)),
            policies: options.policies,
            egress: None,
            guarded: None,
            clearance: None,
            openflow: (options.ovs_rundir).join(format!("{INTEGRATION_BRIDGE}.mgmt")),
            locks: Locks::default(),
            metrics: Metrics::new(&context.registry)?,
            faults: context.readiness.faults().clone(),
            failures: watch::Sender::default(),
            admit,
            detached: Mutex::default(),
        };
        let writers = async move {
            tokio::join!(write_north, write_switch);
        };
        Ok((node, writers))
    }

    pub(crate) fn networks(&self) -> Result<Arc<Networks>, Failure> {
        self.networks.borrow().clone().ok_or_else(starting)
    }

    /// The views of both databases.
    pub(crate) async fn records(&self) -> Result<Records, Failure> {
        let (north, switch) = (self.north.view().await?, self.switch.view().await?);
        Ok(Records { north, switch })
    }

    /// Why no pod can be attached now, if that is so.
    pub(crate) fn status(&self) -> Result<(), Failure> {
        let networks = self.networks()?;
        let default = layout::built(&networks, &NetworkName::default_network())?;
        self.north.now()?.switch(default)?;
        self.switch.now()?.bridge().map(drop)
    }

    pub(crate) fn note_detached(&self, uid: &str) {
        let mut detached = self.detached.lock().unwrap_or_else(PoisonError::into_inner);
        detached.truncate(REMEMBERED - 1);
        detached.push_front(uid.to_owned());
    }

    /// Whether a pod recently had another sandbox.
    pub(crate) fn was_detached(&self, uid: &str) -> bool {
        let detached = self.detached.lock().unwrap_or_else(PoisonError::into_inner);
        detached.iter().any(|other| other == uid)
    }
}

/// The ports that either database records.
pub(crate) struct Records {
    pub(crate) north: Arc<North>,
    pub(crate) switch: Arc<OpenVswitch>,
}

impl Records {
    /// The ports that `filter` selects, by sandbox. The default network's port comes first.
    pub(crate) fn select(&self, filter: impl Fn(&Port) -> bool) -> BTreeMap<Sandbox, Vec<Port>> {
        let logical = self.north.ports.values().map(|row| &row.port);
        let all = logical.chain(self.switch.ports.values().map(|row| &row.port));
        let mut sandboxes: BTreeMap<Sandbox, Vec<Port>> = BTreeMap::new();
        for port in all.filter(|port| filter(port)) {
            let ports = sandboxes.entry(port.sandbox.clone()).or_default();
            if ports.iter().all(|other| other.network != port.network) {
                ports.push(port.clone());
                ports.sort_by_key(|port| !port.network.is_default());
            }
        }
        sandboxes
    }

    /// The ports of one sandbox.
    pub(crate) fn of(&self, sandbox: &Sandbox) -> Vec<Port> {
        let mut found = self.select(|port| port.sandbox == *sandbox);
        found.remove(sandbox).unwrap_or_default()
    }

    /// What is wrong with the rows of a port.
    pub(crate) fn damage(&self, port: &Port) -> Option<String> {
        let (name, device) = (port.name(), port.device());
        let problem = match self.north.row(port) {
            None => "does not exist",
            Some(row) if !row.is_enabled => "is disabled",
            Some(row) if !row.is_intact => "has wrong addresses or options",
            Some(_) if self.switch.ports.contains_key(&device) => return None,
            Some(_) => return Some(format!("{device} is not a port of {INTEGRATION_BRIDGE}")),
        };
        Some(format!("logical switch port {name} {problem}"))
    }
}

/// Whether the veth pair of a port is known to be gone.
pub(crate) fn is_gone(port: &Port) -> bool {
    nix::net::if_::if_nametoindex(port.device().as_str()) == Err(nix::errno::Errno::ENODEV)
}
