//! Attaches and detaches a pod of the soak test: through the CNI plugin, or in adopt mode as OVN-Kubernetes would.

use anyhow::{Context, Result};

use super::objects::{LABEL, NAMESPACE};
use crate::beside::wait;
use crate::faults::soak::traffic::{CLOSED, OPEN};
use crate::netns;
use crate::node::link::delete_port;
use crate::node::ovs::{nbctl, vsctl, wait_for_datapath};
use crate::pods::{Place, Seat, attach_at, plugin};
use crate::state::{Lab, Node, Pod};
use crate::values::nth;

pub(super) struct Sandbox<'a> {
    pub(super) lab: &'a Lab,
    pub(super) node: &'a Node,
    pub(super) number: u32,
    pub(super) is_trusted: bool,
}

impl Sandbox<'_> {
    fn name(&self) -> String {
        format!("soak{}", self.number)
    }

    pub(super) fn namespace(&self) -> String {
        self.lab.namespace(&format!("{NAMESPACE}.{}", self.name()))
    }

    pub(super) fn attach(&self) -> Result<Pod> {
        let Self { lab, node, .. } = *self;
        if lab.outward.pod_network {
            let spec = plugin::Spec {
                node: node.name.clone(),
                namespace: NAMESPACE.to_owned(),
                name: self.name(),
                labels: [(LABEL.to_owned(), self.is_trusted.to_string())].into(),
                ports: Vec::new(),
            };
            return plugin::add(lab, &spec, &self.namespace())
                .or_else(|error| self.detach().and(Err(error)));
        }
        let mut pod = lab.pod(&node.name).context("the node has no pod")?;
        for own in &mut pod.addresses {
            own.address = nth(own.subnet, 20 + self.number % 100);
        }
        let place = Place {
            switch: node.name.clone(),
            port: self.name(),
            device: self.name(),
            namespace: self.namespace(),
            file: "soak.json".to_owned(),
        };
        attach_at(
            lab,
            node,
            Seat {
                pod,
                ..Seat::of(lab, &[])
            },
            &place,
        )
    }

    pub(super) fn detach(&self) -> Result<()> {
        let (lab, node, name) = (self.lab, &self.node.name, self.name());
        if lab.outward.pod_network {
            return plugin::remove(lab, NAMESPACE, &name);
        }
        vsctl(lab, node).args(["del-port", &name]).run()?;
        wait("the Northbound database is down", || {
            nbctl(lab, node)
                .args(["--if-exists", "lsp-del", &name])
                .run()
                .map(|_| true)
        })?;
        delete_port(lab, &lab.namespace(node), &name)?;
        netns::delete(&self.namespace())
    }
}

/// In adopt mode, adds or deletes the ACLs of a stateful policy. noverlay's stateless ACLs must not bypass them.
pub(super) fn set_simulated_policy(lab: &Lab, exists: bool) -> Result<()> {
    for Node { name, .. } in lab.nodes.iter().filter(|_| !lab.outward.pod_network) {
        for (port, action) in [(OPEN, "allow-related"), (CLOSED, "drop")] {
            let acl = format!("{name} to-lport 1001 udp.dst=={port}");
            let words = if exists {
                format!("acl-add {acl} {action}")
            } else {
                format!("acl-del {acl}")
            };
            nbctl(lab, name).words(&words).run()?;
        }
        wait_for_datapath(lab, name)?;
    }
    Ok(())
}
