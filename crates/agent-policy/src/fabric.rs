//! Keeps the fabric guard's ACLs on every pod switch, in both modes and without `[pod-network] network-policy`.
//!
//! In: the nodes' addresses, their BGP peers, exempt namespaces and the switch ports. Out: one port group per switch.
//! Invariant: while an input is unknown, existing rows stay, and a switch without any is guarded with what is known.
//! Not here: what the ACLs match (`plan_policy::fabric`).

mod admission;
mod peers;
mod switches;

use std::sync::Arc;
use std::time::Duration;

use agent_core::port_groups::Deletions;
use agent_core::readiness::Check;
use agent_core::transact::transact;
use agent_core::{COMPONENT, Context};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::Api;
use kube_edge::{Cache, Installed};
use model::ObjectKey;
use model::node::addresses::NodeAddresses;
use ovsdb::{AccessError, Client, Condition, Datum, MonitorTable, Replica, Transaction};
use plan_policy::fabric::{EXEMPT_LABEL, Fabric};
use telemetry::{Chain, WarnOnce};
use tokio::sync::{Notify, watch};

pub use self::admission::{Guarded, Unguarded};
use self::peers::Peers;
use crate::north::ACL_COLUMNS;
use crate::north::{ACL, PORT, PORT_GROUP, diff};

const NAME: &str = "fabric-guard";
const RETRY: Duration = Duration::from_secs(1);

/// What the node-agent asks of the guard.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wanted {
    /// The guard is required, but the nodes are not known yet. Leave the rows, and report that.
    Pending,
    /// Leave the rows as they are.
    Unknown,
    /// Delete the rows.
    Off,
    /// Guard these nodes and their peers.
    On(Vec<Arc<NodeAddresses>>),
}

struct Guard {
    context: Context,
    client: Client,
    deletions: Deletions,
    peers: Peers,
    exempt: Cache<()>,
    /// The destinations, and the nodes and the revision of `peers` that they were made from.
    fabric: (Fabric, Wanted, u64),
}

/// Registers the readiness check, and returns the handle for admitting pods and the loop, which never ends.
pub fn start(
    context: Context,
    mut installed: Installed,
    frr_namespace: &str,
    is_build_mode: bool,
    mut wanted: watch::Receiver<Wanted>,
) -> (Guarded, impl Future<Output = ()> + Send + use<>) {
    let wake = Arc::<Notify>::default();
    let waker = Arc::clone(&wake);
    let changed = move |_: Option<&ObjectKey>| waker.notify_one();
    let namespaces = Api::<Namespace>::all(context.kube.clone());
    let mut check = Check::new(NAME, &context.readiness);
    let mut guard = Guard {
        client: context.connect_north(monitor()),
        deletions: Deletions::new(&context.north),
        peers: Peers::watch(
            &context.kube,
            &installed,
            frr_namespace,
            is_build_mode,
            changed.clone(),
        ),
        exempt: kube_edge::cache::watch_labelled(
            namespaces,
            &format!("{EXEMPT_LABEL}=true"),
            |_| (),
            changed,
        ),
        fabric: (Fabric::default(), Wanted::Unknown, 0),
        context,
    };
    let guarded = Guarded(guard.client.clone());
    let task = async move {
        let (mut status, mut warned) = (guard.client.watch(), WarnOnce::default());
        loop {
            status.mark_unchanged();
            let current = wanted.borrow_and_update().clone();
            let cause = check
                .during(guard.pass(current))
                .await
                .unwrap_or_else(|error| {
                    let message = format!("cannot write the fabric guard: {}", Chain(&*error));
                    warned.warn((), message.clone());
                    Some(message)
                });
            check.record(cause.as_deref());
            tokio::select! {
                () = wake.notified() => {}
                () = installed.changed() => {}
                () = guard.deletions.due() => {}
                Ok(()) = status.changed() => {}
                Ok(()) = wanted.changed() => {}
                () = tokio::time::sleep(RETRY), if cause.is_some() => {}
            }
        }
    };
    (guarded, task)
}

fn group_name(management_port: &str) -> String {
    format!("noverlay_fabric_{}", model::hash::fnv1a64(management_port))
}

fn monitor() -> Vec<MonitorTable> {
    let owned = || Condition::includes("external_ids", Datum::map([(COMPONENT, NAME)]));
    vec![
        MonitorTable::new(PORT, &["name", "addresses", "external_ids"])
            .or(Condition::equal("type", "")),
        MonitorTable::new(PORT_GROUP, &["name", "ports", "acls", "external_ids"]).or(owned()),
        MonitorTable::new(ACL, ACL_COLUMNS)
            .optional(&["tier"])
            .or(owned()),
    ]
}

impl Guard {
    /// Returns what it is waiting for, if anything.
    async fn pass(
        &mut self,
        wanted: Wanted,
    ) -> Result<Option<String>, Box<dyn std::error::Error + Send + Sync>> {
        let (mut missing, revision) = (self.missing(), self.peers.revision());
        match &wanted {
            Wanted::Pending => return Ok(Some("waiting for the nodes' addresses".to_owned())),
            // Other checks report why there is no plan.
            Wanted::Unknown => return Ok(None),
            Wanted::Off => missing = None,
            Wanted::On(_) if (&wanted, revision) == (&self.fabric.1, self.fabric.2) => {}
            Wanted::On(nodes) => {
                let peers = self.peers.all();
                let fabric = Fabric::new(&Vec::from_iter(nodes.iter().map(Arc::as_ref)), &peers);
                self.fabric = (fabric, wanted.clone(), revision);
            }
        }
        let client = self.client.clone();
        let diff = |replica: &Replica| {
            self.diff(replica, wanted != Wanted::Off, missing.is_none())
                .map(|transaction| self.deletions.defer(replica, transaction))
        };
        let Some(transaction) = client.with_replica(diff).transpose()? else {
            return Ok(Some(
                "waiting for a connection to the Northbound database".to_owned(),
            ));
        };
        if !transaction.is_empty() {
            let transaction = transaction.comment("noverlay: fabric guard");
            transact(
                "north",
                &self.client,
                &transaction,
                &self.context.transactions,
            )
            .await?;
        }
        Ok(missing)
    }

    fn missing(&self) -> Option<String> {
        let (resource, refusal) = if self.exempt.ready() {
            self.peers.unlisted()?
        } else {
            ("namespaces", self.exempt.refused())
        };
        let advice =
            refusal.map(|code| format!(" (status {code}); apply this release's manifests"));
        Some(format!(
            "waiting for the API server to list {resource}{}",
            advice.unwrap_or_default()
        ))
    }

    fn diff(
        &self,
        replica: &Replica,
        is_on: bool,
        is_complete: bool,
    ) -> Result<Transaction, AccessError> {
        let mut transaction = Transaction::new("OVN_Northbound");
        let mut existing = std::collections::BTreeMap::new();
        for (uuid, row) in replica.table(PORT_GROUP)? {
            existing.insert(row.get::<&str>("name")?, (*uuid, row));
        }
        let (fabric, node) = (&self.fabric.0, &self.context.node);
        let is_exempt = |namespace: &str| self.exempt.get(&ObjectKey::new("", namespace)).is_some();
        for switch in switches::read(replica, node, is_exempt)?
            .into_iter()
            .filter(|_| is_on)
        {
            let name = group_name(switch.port_name);
            let actual = existing.remove(name.as_str());
            let ports: Option<Vec<ovsdb::Uuid>> =
                actual.map(|(_, row)| row.get("ports")).transpose()?;
            if is_complete || !ports.is_some_and(|ports| ports.contains(&switch.port)) {
                let network = fabric
                    .networks()
                    .find(|network| network.management_lsp(node) == switch.port_name);
                let acls = fabric.acls((&name, &switch.addresses), network, &switch.trusted);
                let ids = [(COMPONENT, NAME)].into();
                transaction = diff::write_group(
                    transaction,
                    (&name, ids),
                    ([switch.port].into(), &acls),
                    None,
                    actual,
                    replica,
                )?;
            }
        }
        for (uuid, _) in existing.into_values() {
            transaction = transaction.delete(PORT_GROUP, vec![Condition::uuid(uuid)]);
        }
        Ok(transaction)
    }
}
