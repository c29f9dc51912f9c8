//! The pods, Services and policies that change during a soak test, and the answers that follow from them.
//!
//! The simulator of adopt mode implements neither Services nor policies. There, fixed ACLs close one port, and Services only exist
//! as API objects.

mod objects;
mod sandbox;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;

use super::traffic::{CHANGING, Client, OPEN, PORTS, Participant, Traffic};
use crate::apiserver::set_objects;
use crate::reach::attached;
use crate::run::tell;
use crate::state::Lab;
use sandbox::Sandbox;

const PODS: usize = 6;
/// The largest number of Services, and of changing policies.
const SLOTS: u8 = 3;

struct Pod<'a> {
    sandbox: Sandbox<'a>,
    /// Empty while the pod is not attached.
    addresses: Vec<(IpAddr, Participant)>,
}

impl Pod<'_> {
    fn ips(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().map(|(address, _)| *address)
    }
}

pub(super) struct Workload<'a> {
    lab: &'a Lab,
    rng: Rng,
    traffic: Traffic,
    pods: Vec<Pod<'a>>,
    /// Whether each Service selects the trusted pods or the others.
    services: BTreeMap<u8, bool>,
    /// Whether each policy's clients, and its servers, are the trusted pods.
    policies: BTreeMap<u8, (bool, bool)>,
    created: u32,
    changes: u32,
}

impl<'a> Workload<'a> {
    pub(super) fn start(lab: &'a Lab, rng: Rng) -> Result<Self> {
        set_objects(lab, &[objects::namespace(), objects::fixed_policy()], true)?;
        sandbox::set_simulated_policy(lab, true)?;
        let mut workload = Self {
            lab,
            rng,
            traffic: Traffic::default(),
            pods: Vec::new(),
            services: BTreeMap::new(),
            policies: BTreeMap::new(),
            created: 0,
            changes: 0,
        };
        (0..PODS).try_for_each(|_| workload.create_pod())?;
        workload.attach_pending()?;
        Ok(workload)
    }

    /// Makes one random change.
    pub(super) fn change(&mut self) -> Result<()> {
        self.changes += 1;
        let (slot, exists) = (self.rng.u8(..SLOTS), self.rng.u8(..3) > 0);
        let (clients, servers) = (self.rng.bool(), self.rng.bool());
        match self.rng.u8(..4) {
            0 => {
                self.policies.remove(&slot);
                self.policies
                    .extend(exists.then_some((slot, (clients, servers))));
                return set_objects(self.lab, &[objects::policy(slot, clients, servers)], exists);
            }
            1 if exists => drop(self.services.insert(slot, servers)),
            1 => {
                self.services.remove(&slot);
                set_objects(self.lab, &objects::service(self.lab, slot, &[])?, false)?;
            }
            _ => {
                let pod = self.pods.swap_remove(self.rng.usize(..PODS));
                delete(pod)?;
                self.create_pod()?;
            }
        }
        self.publish()
    }

    /// An attachment may fail during a fault. Like a kubelet, `attach_pending` then tries again.
    fn create_pod(&mut self) -> Result<()> {
        self.created += 1;
        let sandbox = Sandbox {
            lab: self.lab,
            node: self
                .rng
                .choice(&self.lab.nodes)
                .context("the lab has no node")?,
            number: self.created,
            is_trusted: self.rng.bool() || !self.lab.outward.pod_network,
        };
        let mut pod = Pod {
            sandbox,
            addresses: Vec::new(),
        };
        if let Err(error) = attach(&mut pod, &self.traffic) {
            tell(&format!("    postponed: {error:#}"));
        }
        self.pods.push(pod);
        Ok(())
    }

    pub(super) fn attach_pending(&mut self) -> Result<()> {
        for pod in self.pods.iter_mut().filter(|pod| pod.addresses.is_empty()) {
            attach(pod, &self.traffic)?;
        }
        self.publish()
    }

    /// Updates the endpoints and the targets of the traffic.
    fn publish(&self) -> Result<()> {
        self.check_addresses()?;
        self.traffic.board().targets = self.expected(true)?.into_keys().collect();
        let mut all = vec![objects::namespace()];
        for (slot, is_trusted) in &self.services {
            all.extend(objects::service(
                self.lab,
                *slot,
                &self.addresses(*is_trusted),
            )?);
        }
        set_objects(self.lab, &all, true)
    }

    fn addresses(&self, is_trusted: bool) -> Vec<IpAddr> {
        let pods = self
            .pods
            .iter()
            .filter(|pod| pod.sandbox.is_trusted == is_trusted);
        pods.flat_map(Pod::ips).collect()
    }

    fn check_addresses(&self) -> Result<()> {
        let others = attached(self.lab)
            .into_iter()
            .flat_map(|(_, pod)| pod.addresses)
            .map(|own| own.address);
        let mut seen = std::collections::BTreeSet::new();
        for address in self.pods.iter().flat_map(Pod::ips).chain(others) {
            ensure!(seen.insert(address), "two pods have the address {address}");
        }
        Ok(())
    }

    /// The servers that may answer a client for each target. If there is none, the target must be silent.
    fn expected(&self, is_trusted: bool) -> Result<BTreeMap<SocketAddr, Vec<IpAddr>>> {
        let (mut all, is_built) = (BTreeMap::new(), self.lab.outward.pod_network);
        for pod in &self.pods {
            let is_admitted = !is_built
                || self
                    .policies
                    .values()
                    .any(|pair| *pair == (is_trusted, pod.sandbox.is_trusted));
            for (address, port) in pod.ips().flat_map(|ip| PORTS.map(|port| (ip, port))) {
                let is_open = !Client {
                    address,
                    is_trusted,
                }
                .is_forbidden(port)
                    && (port != CHANGING || is_admitted);
                all.insert(
                    (address, port).into(),
                    Vec::from_iter(is_open.then_some(address)),
                );
            }
        }
        for slot in (0..SLOTS).filter(|_| is_built) {
            let endpoints = self
                .services
                .get(&slot)
                .map(|selected| self.addresses(*selected));
            for address in objects::cluster_ips(self.lab, slot)? {
                all.insert(
                    (address, OPEN).into(),
                    endpoints.clone().unwrap_or_default(),
                );
            }
        }
        Ok(all)
    }

    /// Whether every pod's last round matches the current objects.
    pub(super) fn check_answers(&self) -> Result<()> {
        let answers = self.traffic.board().answers.clone();
        for is_trusted in [false, true] {
            let expected = self.expected(is_trusted)?;
            for address in self.addresses(is_trusted) {
                let seen = answers
                    .get(&address)
                    .with_context(|| format!("{address} has sent nothing"))?;
                let client = Client {
                    address,
                    is_trusted,
                };
                for (target, servers) in expected.iter().filter(|(target, _)| client.probes(target))
                {
                    let answer = seen.get(target);
                    ensure!(
                        answer.map_or(servers.is_empty(), |server| servers.contains(server)),
                        "{address} to {target}: answered by {answer:?}, expected one of {servers:?}"
                    );
                }
            }
        }
        Ok(())
    }

    /// Whether every packet so far was allowed and had its pod's address.
    pub(super) fn check_packets(&self) -> Result<()> {
        match &self.traffic.board().violation {
            Some(violation) => bail!("{violation}"),
            None => Ok(()),
        }
    }

    pub(super) fn summary(&self) -> String {
        let board = self.traffic.board();
        format!(
            "{} changes, {} pods, {} flows, of which {} had to be denied",
            self.changes, self.created, board.sent, board.forbidden
        )
    }

    pub(super) fn remove(mut self) -> Result<()> {
        self.pods.drain(..).try_for_each(delete)?;
        let mut all = vec![objects::fixed_policy()];
        for slot in 0..SLOTS {
            all.push(objects::policy(slot, true, true));
            all.extend(objects::service(self.lab, slot, &[])?);
        }
        set_objects(self.lab, &all, false)?;
        sandbox::set_simulated_policy(self.lab, false)?;
        self.check_packets()
    }
}

fn attach(pod: &mut Pod<'_>, traffic: &Traffic) -> Result<()> {
    let is_trusted = pod.sandbox.is_trusted;
    for own in pod.sandbox.attach()?.addresses {
        let client = Client {
            address: own.address,
            is_trusted,
        };
        pod.addresses
            .push((own.address, traffic.join(&pod.sandbox.namespace(), client)?));
    }
    Ok(())
}

fn delete(Pod { sandbox, addresses }: Pod<'_>) -> Result<()> {
    let is_attached = !addresses.is_empty();
    drop(addresses);
    if is_attached {
        sandbox.detach()
    } else {
        Ok(())
    }
}
