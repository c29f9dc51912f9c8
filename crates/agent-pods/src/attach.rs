//! ADD and CHECK, and the restoration of a running pod's ports.
//!
//! Invariant: a port carries traffic only after the fabric guard and the pod's network policies and EgressIP apply.

use std::time::Duration;

use cni_protocol::{Attachment, Code, Failure, PodArgs, Reply, Sandbox};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use model::ObjectKey;
use tokio::time::timeout;

use crate::api::Publication;
use crate::failures::AddError::{self, Ambiguous, Namespace};
use crate::node::{Node, Records, is_gone};
use crate::north::North;
use crate::plugin::Plugin;
use crate::port::{PodId, Port, Role};
use crate::switch::{OpenVswitch, State};
use crate::{bandwidth, detach, layout, north, switch};

/// How long OVN may take to install a port's flows.
const FLOW_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an error waits for the rollback, which may be blocked by the same cause.
const ROLLBACK_WAIT: Duration = Duration::from_secs(2);

/// A sandbox whose addresses are allocated.
struct Attaching<'a> {
    node: &'a Node,
    ports: &'a [Port],
    attachment: Attachment,
    publication: Publication<'a>,
}

/// Serves an ADD. On failure, it removes what it has created.
pub(crate) async fn add(
    node: &Node,
    plugin: &mut Plugin,
    sandbox: &Sandbox,
    pod: PodArgs,
) -> Result<Reply, AddError> {
    let key = ObjectKey::new(pod.namespace, pod.name);
    let _lock = node.locks.lock(&key).await;
    let uid = match pod.uid {
        Some(uid) => uid,
        None => node.api.uid(&key).await.map_err(Ambiguous)?,
    };
    plugin.overhead = wait_for_clearance(node).await?;
    let (ports, existing) = reserve(node, sandbox, PodId { key, uid }).await?;
    // If this fails, the plugin creates no veth pair, and the sweep removes the ports.
    let attaching = Attaching::new(node, &ports, existing)?;
    let Err(error) = attaching.connect(plugin).await else {
        return Ok(Reply::Done);
    };
    if !existing {
        let mut rollback = std::pin::pin!(attaching.roll_back(sandbox));
        if timeout(ROLLBACK_WAIT, &mut rollback).await.is_err() {
            plugin.finish(&Reply::Failed(error.failure().clone())).await;
            rollback.await;
        }
    }
    Err(error)
}

/// Returns the sandbox's ports, and whether an earlier ADD has connected them.
async fn reserve(
    node: &Node,
    sandbox: &Sandbox,
    pod: PodId,
) -> Result<(Vec<Port>, bool), AddError> {
    let (networks, records) = (node.networks()?, node.records().await?);
    records.switch.bridge()?;
    let related = records.select(|port| {
        port.pod.key == pod.key || port.sandbox.container_id == sandbox.container_id
    });
    for port in related.values().flatten() {
        let is_same = port.pod == pod && port.sandbox == *sandbox;
        if port.sandbox.container_id == sandbox.container_id && !is_same {
            let (key, ifname) = (&port.pod.key, &port.sandbox.ifname);
            let message = format!(
                "this container is already attached as {ifname} of pod {key}; secondary interfaces are not supported"
            );
            return Err(Failure::new(Code::REFUSED, message).into());
        }
    }
    let is_connected = |p: &Port| records.switch.state(&p.device()).is_some() && !is_gone(p);
    if let Some(ports) = related.get(sandbox).filter(|p| p.iter().all(is_connected)) {
        node.north
            .apply(north::Change::Restore(ports.clone()))
            .await?;
        return Ok((ports.clone(), true));
    }
    let namespace = &pod.key.namespace;
    let is_labelled = node.api.is_labelled(namespace).await.map_err(Ambiguous)?;
    let roles = layout::roles(&networks, namespace, is_labelled).map_err(Namespace)?;
    let mut reserved = reserved(&records);
    if let Some(listed) = &node.listed {
        reserved.extend(listed.outside(namespace).await.map_err(Ambiguous)?);
    }
    if !related.is_empty() {
        // A late request for a deleted pod must not displace its successor.
        node.api.find(&pod).await.map_err(Ambiguous)?;
    }
    for (earlier, ports) in &related {
        detach::remove(node, earlier, ports).await?;
    }
    let ports = roles.into_iter().map(|(network, role)| Port {
        pod: pod.clone(),
        sandbox: sandbox.clone(),
        network,
        role,
        addresses: Vec::new(),
        tunnel_key: None,
    });
    let mut ports: Vec<Port> = ports.collect();
    for port in &mut ports {
        wait_for_guard(node, port).await.map_err(Ambiguous)?;
        node.claims
            .assign(&networks, port)
            .await
            .map_err(Namespace)?;
    }
    let change = north::Change::Create { ports, reserved };
    Ok((node.north.apply(change).await?, false))
}

/// Returns the bytes that encryption adds to the pod's packets.
async fn wait_for_clearance(node: &Node) -> Result<u32, Failure> {
    /// Covers the start of the node-agent.
    const PATIENCE: std::time::Duration = std::time::Duration::from_secs(10);
    let Some(mut clearance) = node.clearance.clone() else {
        return Ok(0);
    };
    drop(timeout(PATIENCE, clearance.wait_for(Result::is_ok)).await);
    let current = clearance.borrow().clone();
    current.map_err(Failure::try_again)
}

/// The guard is committed before the port is created or enabled, so ovn-northd never sees an open port without it.
async fn wait_for_guard(node: &Node, port: &Port) -> Result<(), Failure> {
    let Some(guarded) = &node.guarded else {
        return Ok(());
    };
    let management = port.network.management_lsp(&node.networks()?.node);
    let result = guarded.wait(&management).await;
    result.map_err(|error| Failure::try_again(error.to_string()))
}

/// The addresses of all connected pods. The Northbound database lacks them if it has lost their ports.
fn reserved(records: &Records) -> Vec<(model::NetworkName, std::net::IpAddr)> {
    let ports = records.switch.ports.values().map(|row| &row.port);
    let addresses = ports.flat_map(|port| port.ips().map(|ip| (port.network.clone(), ip)));
    addresses.collect()
}

/// Serves a CHECK.
pub(crate) async fn check(node: &Node, sandbox: &Sandbox) -> Result<Reply, Failure> {
    let records = node.records().await?;
    let ports = records.of(sandbox);
    if ports.is_empty() {
        let (id, ifname) = (&sandbox.container_id, &sandbox.ifname);
        let message = format!("container {id} has no attachment {ifname}");
        return Err(Failure::new(Code::UNKNOWN_CONTAINER, message));
    }
    let damage = ports.iter().find_map(|port| records.damage(port));
    if let Some(damage) = damage.or_else(|| pending(&records.switch, &ports)) {
        return Err(Failure::new(Code::DAMAGED, damage));
    }
    let attaching = Attaching::new(node, &ports, true)?;
    Ok(Reply::Attachment(attaching.attachment))
}

/// Recreates the missing rows of a running pod, with its addresses. The caller holds the pod's lock.
pub(crate) async fn restore(node: &Node, ports: &[Port]) -> Result<(), Failure> {
    let attaching = Attaching::new(node, ports, true)?;
    node.north
        .apply(north::Change::Restore(ports.to_vec()))
        .await?;
    // Without policies, the repair does not depend on the API server.
    if node.policies.is_some() || node.has_egress_ips() {
        attaching.admit().await.map_err(|e| e.failure().clone())?;
    }
    attaching.plug().await?;
    let id = &attaching.publication.primary.pod;
    let limit = async {
        let pod = node.api.find(id).await?.unwrap_or_default();
        attaching.limit(&pod).await
    };
    if let Err(error) = limit.await {
        tracing::warn!(pod = %id.key, error = %error.failure(), "cannot restore the pod's bandwidth limits");
    }
    Ok(())
}

impl<'a> Attaching<'a> {
    fn new(node: &'a Node, ports: &'a [Port], existing: bool) -> Result<Self, Failure> {
        let networks = node.networks()?;
        let interfaces = ports.iter().map(|port| layout::interface(&networks, port));
        let interfaces: Vec<_> = interfaces.collect::<Result<_, _>>()?;
        let primary = ports.iter().find(|port| port.role == Role::Primary);
        let missing = || Failure::new(Code::DAMAGED, "the pod has no port on its primary network");
        Ok(Self {
            node,
            ports,
            publication: Publication {
                primary: primary.ok_or_else(missing)?,
                annotation: layout::annotation(ports, &interfaces),
            },
            attachment: Attachment {
                interfaces,
                userspace: node.switch.now()?.bridge()?.is_userspace,
                existing,
            },
        })
    }

    /// Each branch runs to its end even if the other fails, so that no write is in flight during the rollback.
    async fn connect(&self, plugin: &mut Plugin) -> Result<(), AddError> {
        let namespace = &self.publication.primary.pod.key.namespace;
        let policies = self.node.policies.as_ref();
        let must_wait =
            policies.is_some_and(|p| p.may_exist_in(namespace)) || self.node.has_egress_ips();
        let (admitted, connected) = if must_wait {
            let (admitted, created) = tokio::join!(self.admit(), plugin.create(&self.attachment));
            admitted.and(created.map_err(Ambiguous))?;
            (Ok(()), self.activate(plugin).await)
        } else {
            // No policy can select the pod, so its port need not wait for the API server.
            let connect = async {
                plugin.create(&self.attachment).await.map_err(Ambiguous)?;
                self.activate(plugin).await
            };
            tokio::join!(self.admit(), connect)
        };
        admitted.and(connected)
    }

    /// Publishes the addresses, and waits until the pod's network policies and EgressIP apply.
    async fn admit(&self) -> Result<(), AddError> {
        let published = self.node.api.publish(&self.publication).await;
        let pod = published.map_err(Ambiguous)?;
        if !self.attachment.existing {
            self.limit(&pod).await?;
        }
        if self.node.policies.is_none() && !self.node.has_egress_ips() {
            return Ok(());
        }
        let north = self.node.north.view().await?;
        let uuids = self.ports.iter().map(|port| {
            let deleted = || format!("logical switch port {} was deleted", port.name());
            let row = north.row(port).ok_or_else(|| Failure::try_again(deleted()));
            row.map(|row| row.uuid)
        });
        let uuids: Vec<_> = uuids.collect::<Result<_, _>>()?;
        if let Some(policies) = &self.node.policies {
            let admitted = policies.admit(&pod, &uuids).await;
            admitted.map_err(|error| Failure::try_again(telemetry::Chain(&error).to_string()))?;
        }
        if let Some(egress) = &self.node.egress {
            let admitted = egress.admit(&pod, &uuids).await;
            admitted.map_err(|error| Failure::try_again(error.to_string()))?;
        }
        Ok(())
    }

    /// Applies the pod's bandwidth annotations to its primary port.
    async fn limit(&self, pod: &Pod) -> Result<(), AddError> {
        let (north, port) = (&self.node.north, self.publication.primary);
        let limits = bandwidth::requested(&port.pod.key, pod.annotations()).map_err(Namespace)?;
        if !limits.is_empty() {
            north
                .apply(north::Change::Limit(port.clone(), limits))
                .await?;
            north.apply(north::Change::Isolate).await?;
        }
        Ok(())
    }

    async fn plug(&self) -> Result<(), Failure> {
        let ports = || self.ports.to_vec();
        if self.attachment.existing {
            for port in self.ports {
                wait_for_guard(self.node, port).await?;
            }
            self.node
                .north
                .apply(north::Change::Enable(ports()))
                .await?;
        }
        self.node.switch.apply(switch::Change::Add(ports())).await
    }

    /// Adds the Open vSwitch ports, and waits for their flows.
    async fn activate(&self, plugin: &mut Plugin) -> Result<(), AddError> {
        let (node, ports) = (self.node, self.ports);
        if node.was_detached(&self.publication.primary.pod.uid) {
            // Until ovn-northd has caught up, ovn-controller would bind the previous sandbox's port of the same name.
            let is_processed = |north: &North, p| north.row(p).is_some_and(|row| row.is_processed);
            let all = |north: &North| ports.iter().all(|p| is_processed(north, p)).then_some(());
            if !wait(plugin, node.north.until(all)).await? {
                return Err(timed_out("ovn-northd has not processed the pod's port").into());
            }
        }
        self.plug().await?;
        let primary = self.publication.primary;
        if let Some(policies) = &node.policies
            && !wait(
                plugin,
                policies.observes_lookups(&primary.name(), &primary.device()),
            )
            .await?
        {
            return Err(Failure::try_again(
                "timed out waiting for the nftables hook for DNS names".to_owned(),
            )
            .into());
        }
        let devices: Vec<String> = ports.iter().map(Port::device).collect();
        let is_final = |view: &OpenVswitch, device: &str| {
            matches!(
                view.state(device),
                None | Some(State::Installed | State::Failed(_))
            )
        };
        let all = |view: &OpenVswitch| devices.iter().all(|d| is_final(view, d)).then_some(());
        let is_in_time = wait(plugin, node.switch.until(all)).await?;
        match pending(&*node.switch.view().await?, ports) {
            None => Ok(()),
            Some(cause) if is_in_time => Err(Failure::try_again(cause).into()),
            Some(cause) => Err(timed_out(&cause).into()),
        }
    }

    /// The pod has never run, so there are no connections to flush.
    async fn roll_back(&self, sandbox: &Sandbox) {
        let (node, pod) = (self.node, &self.publication.primary.pod);
        node.note_detached(&pod.uid);
        let remove = async {
            node.switch
                .apply(switch::Change::Remove(sandbox.clone()))
                .await?;
            node.north
                .apply(north::Change::Remove(sandbox.clone()))
                .await
        };
        let (removed, withdrawn) = tokio::join!(remove, node.api.withdraw(&self.publication));
        if let Err(error) = removed.and(withdrawn) {
            tracing::warn!(pod = %pod.key, %error, "cannot roll back a failed ADD completely");
        }
    }
}

/// Waits for OVN while the plugin is connected. Returns whether `event` happened in time.
async fn wait(plugin: &mut Plugin, event: impl Future<Output = ()>) -> Result<bool, AddError> {
    tokio::select! {
        happened = timeout(FLOW_TIMEOUT, event) => Ok(happened.is_ok()),
        failure = plugin.closed() => Err(Ambiguous(failure)),
    }
}

fn timed_out(cause: &str) -> Failure {
    Failure::try_again(format!(
        "OVN is not answering: after {FLOW_TIMEOUT:?}, {cause}"
    ))
}

/// Why one of these ports has no flows.
fn pending(view: &OpenVswitch, ports: &[Port]) -> Option<String> {
    ports.iter().find_map(|port| {
        let (device, name) = (port.device(), port.name());
        Some(match view.state(&device) {
            Some(State::Installed) => return None,
            Some(State::Open) => {
                format!("ovn-northd and ovn-controller have not installed the flows of port {name}")
            }
            Some(State::New) => format!("ovs-vswitchd has not opened {device}"),
            Some(State::Failed(error)) => format!("ovs-vswitchd cannot open {device}: {error}"),
            None => format!("the Open vSwitch port {device} was deleted"),
        })
    })
}
