//! Compares the host with what the pod network needs, repairs what is noverlay's, and reports the rest as conditions.

mod advice;
mod cni_files;
mod firewall;
mod kernel;
mod migration;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use agent_core::faults::report;
use api::reports::host::{
    ALL, ATTACHES_NEW_PODS, BGP_PORT, CNI, CONNTRACK, DURING_MIGRATION, FOREIGN_POLICIES,
    MIGRATION, is_migrated,
};
use daemon::Daemon;
use kube_edge::Cache;
use model::ObjectKey;
use ovsdb::{Condition, Datum, Mutation, Transaction};
use prometheus::{IntGaugeVec, Opts};
use settings::Hosts;
use telemetry::{Chain, Faults, WarnOnce};

use crate::PlannedReceiver;
use crate::host_needs::{BGP, HostNeeds};
use crate::planned::NodeEntry;
use crate::sources::Sources;

const PERIOD: Duration = Duration::from_secs(3);
/// The mount point of the container runtime's network configurations.
const CNI_DIRECTORY: &str = "/host/etc/cni/net.d";

struct Checks {
    sources: Sources,
    hosts: Hosts,
    nodes: Cache<NodeEntry>,
    faults: Faults,
    policies: migration::ForeignPolicies,
    warned: WarnOnce<&'static str>,
    is_conntrack_full: bool,
}

pub(crate) fn start(
    daemon: &mut Daemon,
    kube: &kube::Client,
    sources: &Sources,
    planned: &PlannedReceiver,
    nodes: Cache<NodeEntry>,
) -> anyhow::Result<()> {
    if sources.is_beside() {
        return Ok(());
    }
    let (hosts, faults) = (sources.settings.hosts, daemon.readiness.faults().clone());
    let help = "1 while the host or its pods have this fault";
    let gauge = IntGaugeVec::new(Opts::new("noverlay_host_fault", help), &["reason"])?;
    daemon.registry.register(Box::new(gauge.clone()))?;
    if sources.settings.pod_network.cni {
        let has_services = sources.settings.pod_network.services;
        let task = firewall::run(
            planned.clone(),
            faults.clone(),
            hosts.accept_forwarding,
            has_services,
        );
        daemon.spawn_source("host firewall", task);
    }
    let checks = Checks {
        sources: sources.clone(),
        hosts,
        nodes,
        faults,
        policies: migration::ForeignPolicies::new(kube.clone()),
        warned: WarnOnce::default(),
        is_conntrack_full: false,
    };
    daemon.spawn_source("host checks", checks.run(planned.clone(), gauge));
    Ok(())
}

fn needs(planned: &PlannedReceiver) -> Option<Arc<HostNeeds>> {
    planned.borrow().as_ref()?.host.clone()
}

impl Checks {
    async fn run(mut self, planned: PlannedReceiver, gauge: IntGaugeVec) {
        loop {
            self.check_plugin().await;
            if let Some(needs) = needs(&planned) {
                self.check_kernel(&needs).await;
                self.move_tunnels(&needs).await;
            }
            let conditions = self.faults.conditions();
            for check @ (kind, cause) in ALL {
                let is_expected = self.hosts.migrate && DURING_MIGRATION.contains(check);
                let has_failed = conditions.get(kind).is_some_and(|all| !all.is_empty());
                gauge
                    .with_label_values(&[cause.name()])
                    .set(i64::from(has_failed && !is_expected));
            }
            tokio::time::sleep(PERIOD).await;
        }
    }

    async fn check_plugin(&mut self) {
        let files = cni_files::read(Path::new(CNI_DIRECTORY));
        report(&self.faults, CNI, cni_files::shadowing(&files));
        report(
            &self.faults,
            MIGRATION,
            self.hosts.migrate.then(|| cni_files::leftovers(&files)),
        );
        let selection = self.hosts.migrate.then(|| cni_files::selection(&files));
        self.faults
            .set_conditions(ATTACHES_NEW_PODS, Vec::from_iter(selection));
        let own = self
            .nodes
            .get(&ObjectKey::new("", self.sources.node.as_str()));
        let Some(own) = own.filter(|_| self.hosts.migrate) else {
            return;
        };
        let is_labeled = is_migrated(&own.value.node.labels);
        let obstacle = if is_labeled && !self.hosts.drop_foreign_policies {
            self.policies.obstacle().await
        } else {
            None
        };
        let (may_move, message) = migration::decide(cni_files::has_own(&files), obstacle);
        report(&self.faults, FOREIGN_POLICIES, message);
        // The plugin's installer has no access to the API server.
        let path = pod_network::migration_file(&self.sources.settings.pod_network.cni_socket);
        let text = (is_labeled && may_move).to_string();
        if std::fs::read_to_string(&path).ok().as_ref() != Some(&text)
            && let Err(error) = std::fs::write(&path, text)
        {
            self.warned.warn(
                "migration",
                format!("cannot write {}: {error}", path.display()),
            );
        }
    }

    async fn check_kernel(&mut self, needs: &HostNeeds) {
        let full = kernel::full_conntrack_table(self.is_conntrack_full);
        self.is_conntrack_full = full.is_some();
        report(&self.faults, CONNTRACK, full);
        let is_taken = needs.flows.iter().any(|flow| flow.port == Some(BGP))
            && kernel::is_bgp_port_taken(&self.sources.frr()).await;
        let message = "another program listens on TCP port 179, so bgpd cannot accept sessions from other nodes";
        report(&self.faults, BGP_PORT, is_taken.then(|| message.to_owned()));
    }

    /// Open vSwitch's pod knows only the address that the node had when it started.
    async fn move_tunnels(&mut self, needs: &HostNeeds) {
        const KEY: &str = "ovn-encap-ip";
        let Some(address) = needs.new_tunnel_address else {
            return;
        };
        let mutations = vec![
            Mutation::delete("external_ids", KEY),
            Mutation::insert("external_ids", Datum::map([(KEY, address.to_string())])),
        ];
        let is_ours = Condition::includes(
            "external_ids",
            Datum::map([pod_network::FOLLOWS_NODE_ADDRESS]),
        );
        let transaction = Transaction::new(ovn::switch::DATABASE).mutate(
            "Open_vSwitch",
            vec![is_ours],
            mutations,
        );
        match self.sources.switch.transact(&transaction).await {
            Ok(reply) if reply.check_counts().is_err() => {
                self.warned.warn(
                    KEY,
                    format!("Open vSwitch's {KEY} is not an address of this host"),
                );
            }
            Ok(_) => tracing::info!(%address, "moved the tunnels to the node's new address"),
            Err(error) => {
                self.warned
                    .warn(KEY, format!("cannot set {KEY}: {}", Chain(&error)));
            }
        }
    }
}
