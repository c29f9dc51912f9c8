//! The node-agent: learned routes into OVN, the node's topology, SNAT, bridge flows, and the truth about them.
//! In: Node and network objects, the kernel over netlink, two OVSDB databases, FRR's sockets. Out: rows, flows, addresses, annotations, NodeRoutes.
//! Invariant: one task plans, one loop writes each target; no loop waits for another, and the bridge's host stage needs neither
//! API server nor OVN. Not here: decisions (`plan-node`, `import`), wires (`ovn`, `netlink`, `host`, `kube-edge`).
//!
//! ```text
//!  Nodes, networks -.                                    .--> bridge: flows of br-ex
//!  NB, conf DB  ----+--facts--> world --watch<Planned>---+--> north:  rows, by owner            (guarded transactions)
//!  links        ----'             |                      +--> port:   management ports, kernel  (transactions, netlink)
//!                                 |                      +--> filter: nftables                  (one nft transaction)
//!                                 '--enqueue what differs+--> api:    annotations, NodeRoutes   (server-side apply)
//!  routes, by table --events------------------------.    |                     ^ watch<Reports>
//!  NB rows          --enqueue-----------------------+--> '--> import: routes of gateway routers, by network
//!  FRR's sockets    --one probe, watch<Seen>--------'
//!  other nodes      --echo requests as large as pods' packets, watch<PathReport>--> api
//! ```
#![cfg_attr(test, allow(deprecated))]

mod adopt;
mod appctl;
mod compat;
mod connection_cache;
pub mod databases;
mod encryption;
mod evpn;
mod fabric_guard;
mod fast_path;
mod feedback;
mod frr;
mod health;
mod host_checks;
mod host_isolation;
mod host_needs;
mod host_rules;
pub mod importing;
pub mod kernel_events;
mod keys;
mod lazy_session;
mod loops;
pub mod metrics;
mod network_in_force;
pub mod networks;
mod originated;
pub mod paths;
mod planned;
mod pod_bypass;
mod pod_network;
mod policy_logs;
mod probing;
mod refused_vrfs;
mod routed_links;
mod service_facts;
mod service_state;
mod services;
mod sources;
mod southbound;
mod spawn;
mod world;

pub use agent_core::transact;

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, bail};
use daemon::crds;
use daemon::{Configuration, Daemon};
use kube_edge::{Cache, connect};
use model::NodeName;
use ovsdb::Client;
use plan_node::paths::Paths;
use settings::OvnTopology;
use tokio::sync::watch;

use crate::adopt::Controller;
use crate::feedback::Feedback;
use crate::keys::{ApiKey, Queues};
use crate::loops::api::Inputs;
use crate::metrics::Metrics;
use crate::planned::{Blocked, FactsChanged, NodeEntry, Planned};
use crate::refused_vrfs::RefusedVrfs;
use crate::service_facts::ServiceFacts;
use crate::services::AllowedServices;
use crate::sources::{Mode, Sources};
use crate::world::World;

/// Field manager of everything the node-agent writes.
pub const FIELD_MANAGER: &str = "noverlay-node-agent";

const EXAMPLES: &str = "\
Examples:
  # Run the agent
  node-agent --config /etc/noverlay/noverlay.conf --node worker-1

  # Roll this node back to Geneve
  node-agent --config /etc/noverlay/noverlay.conf --node worker-1 --leave";

/// Command line.
#[derive(Debug, clap::Parser)]
#[command(name = "node-agent", about = "Program OVN and the host on one node to route pod traffic with BGP", after_help = EXAMPLES, version)]
pub struct Arguments {
    /// Configuration file; TOML if the name ends in .toml, otherwise ovnkube.conf (gcfg) syntax.
    #[arg(long)]
    pub config: PathBuf,
    /// Name of this node's Node object.
    #[arg(long)]
    pub node: String,
    /// Roll back to Geneve and remove noverlay's state from this node (adopt mode only). The agent reports ready when
    /// the cleanup is complete.
    #[arg(long)]
    pub leave: bool,
}

/// Runs the daemon until it is asked to stop. What it wrote keeps forwarding.
///
/// # Errors
/// At start only: configuration, client, metrics address.
pub fn run(arguments: Arguments) -> anyhow::Result<()> {
    let Arguments {
        config,
        node,
        leave,
    } = arguments;
    daemon::run(
        &config,
        settings::Daemon::NodeAgent,
        |configuration| async move { serve(&node, configuration, leave, telemetry::ended()).await },
    )
}

/// Runs on node `node` until `ended` resolves. `leave`: see [`Arguments::leave`].
///
/// # Errors
/// At start only; or when `ended` cannot be waited for.
pub async fn serve(
    node: &str,
    configuration: impl Into<Configuration>,
    leave: bool,
    ended: impl Future<Output = std::io::Result<()>>,
) -> anyhow::Result<()> {
    let configuration = configuration.into();
    let settings = configuration.config();
    let kube = connect(settings.kubeconfig.as_deref()).await?;
    tokio::spawn(crds::probe(kube.clone(), crds::needs::NODE_AGENT));
    let is_beside = settings.ovn.topology == OvnTopology::Adopt;
    if leave && !is_beside {
        bail!(
            "--leave requires [ovn] topology = adopt: in build mode there is no OVN-Kubernetes to roll back to"
        );
    }
    let mut daemon = Daemon::new(&settings, conditions(is_beside));
    let sources = connected(node, configuration, &mut daemon)?;
    let nodes = sources::start(&kube, &sources, &mut daemon);
    let (tell, ways) = watch::channel(None);
    let (tell_blocked, blocked) = watch::channel(Blocked::new());
    let (publish, planned) = watch::channel(None);
    let adopt = match sources.mode.clone() {
        Mode::Build { south } => {
            start_build(&mut daemon, &sources, &planned, south);
            None
        }
        Mode::Adopt { feedback } => Some(start_adopt(
            &mut daemon,
            &kube,
            &sources,
            &planned,
            feedback,
            leave,
        )?),
    };
    let world = world(&kube, &sources, nodes.clone(), tell, blocked.clone(), adopt);
    start_components(&mut daemon, &kube, &sources, &planned, &world, leave)?;
    daemon.spawn_source("plan", world.run(sources.facts.clone(), publish));
    spawn::north(&mut daemon, &sources, planned.clone(), tell_blocked)?;
    let reports = spawn::import(&mut daemon, &sources, planned.clone());
    let probe_metrics = probing::start(&mut daemon, &sources, planned.clone(), reports.clone())
        .context("cannot register metrics")?;
    let paths = spawn::paths(&mut daemon, &sources, ways)?;
    let follow = follow_configuration(&sources);
    daemon.spawn_source("configuration", follow);
    let missing_rules = southbound::start(&mut daemon, &sources)?;
    health::start(&mut daemon, &sources, missing_rules)?;
    let inputs = Inputs {
        health: sources.health.subscribe(),
        queue: sources.queues.api.clone(),
        probes: sources.probes.subscribe(),
        probe_metrics,
        configuration: sources.configuration,
        nodes,
        planned,
        reports,
        paths,
        blocked,
    };
    spawn::api(&mut daemon, kube, sources.node, inputs);
    daemon.run(ended).await.context("ending")
}

/// Starts the fabric guard, and the pod network that waits for it.
fn start_components(
    daemon: &mut Daemon,
    kube: &kube::Client,
    sources: &Sources,
    planned: &PlannedReceiver,
    world: &World,
    leave: bool,
) -> anyhow::Result<()> {
    let guarded = fabric_guard::start(daemon, kube, sources, planned, world, leave)?;
    evpn::start(daemon, sources, planned, world.nodes.clone())?;
    originated::start(daemon, sources, planned)?;
    let has_fast_path = fast_path::start(daemon, sources, planned);
    let clearance = encryption::start(daemon, kube, sources, planned, has_fast_path)?;
    host_checks::start(daemon, kube, sources, planned, world.nodes.clone())?;
    crate::pod_network::start(
        daemon,
        kube,
        sources,
        planned,
        &world.networks,
        (guarded, clearance),
    )
}

/// Starts what only build mode has.
fn start_build(daemon: &mut Daemon, sources: &Sources, planned: &PlannedReceiver, south: Client) {
    sources::start_build(sources, daemon, south.clone());
    spawn::bridge(daemon, sources, planned.clone());
    spawn::south(daemon, sources, planned.clone(), south);
    let isolation = host_isolation::HostIsolation::new(sources.queues.clone());
    spawn::port(daemon, sources, planned.clone(), isolation.clone());
    spawn::filter(daemon, sources, planned.clone(), Some(isolation));
    if sources.settings.gateway.pod_bypass {
        let faults = daemon.readiness.faults().clone();
        daemon.spawn_source("pod bypass", pod_bypass::report(planned.clone(), faults));
    }
}

/// Starts what only adopt mode has, and returns its state machine.
fn start_adopt(
    daemon: &mut Daemon,
    kube: &kube::Client,
    sources: &Sources,
    planned: &PlannedReceiver,
    feedback: Feedback,
    leave: bool,
) -> anyhow::Result<Controller> {
    let controller = Controller::start(daemon, kube, sources, feedback.clone(), leave)?;
    spawn::filter(daemon, sources, planned.clone(), None);
    spawn::steering(daemon, sources, planned.clone(), feedback);
    Ok(controller)
}

/// What the process has to have done once to be ready.
fn conditions(is_beside: bool) -> &'static [&'static str] {
    if is_beside {
        &["caches", "ovn", "topology", "rules", "filter", "import"]
    } else {
        &[
            "caches", "ovn", "topology", "tunnels", "port", "filter", "flows", "import",
        ]
    }
}

/// Sessions with the databases, and what all parts share.
fn connected(
    node: &str,
    configuration: Configuration,
    daemon: &mut Daemon,
) -> anyhow::Result<Sources> {
    let settings = configuration.config();
    let metrics = Metrics::new(&daemon.registry).context("cannot register metrics")?;
    (daemon.tell_configuration(configuration.clone())).context("cannot register metrics")?;
    daemon.tell_watches().context("cannot register metrics")?;
    let facts = FactsChanged::default();
    let mode = match settings.ovn.topology {
        OvnTopology::Build => Mode::Build {
            south: Client::connect(databases::south(&settings)?),
        },
        OvnTopology::Adopt => Mode::Adopt {
            feedback: Feedback::new(facts.clone()),
        },
    };
    let node = NodeName::from(node);
    Ok(Sources {
        north: Client::connect(databases::north(&settings, &node)?),
        node,
        switch: Client::connect(databases::switch(&settings)?),
        settings,
        configuration,
        refused_vrfs: RefusedVrfs::new(facts.clone()),
        mode,
        probes: probing::channel(),
        health: watch::Sender::default(),
        routes_written: Arc::default(),
        readiness: daemon.readiness.clone(),
        facts,
        events: Arc::default(),
        queues: Queues::default(),
        metrics,
    })
}

/// Asks for plan, imports and report again whenever the configuration in force changed.
fn follow_configuration(sources: &Sources) -> impl Future<Output = ()> + Send + 'static {
    let mut configuration = sources.configuration.clone();
    let (facts, queues) = (sources.facts.clone(), sources.queues.clone());
    async move {
        loop {
            configuration.changed().await;
            facts.note();
            queues.import.resync();
            queues.api.enqueue(ApiKey::Report);
        }
    }
}

/// What loops read the plan from.
type PlannedReceiver = watch::Receiver<Option<Arc<Planned>>>;

/// The planning task, with the watches that only it needs.
fn world(
    kube: &kube::Client,
    sources: &Sources,
    nodes: Cache<NodeEntry>,
    paths: watch::Sender<Option<Paths>>,
    blocked: watch::Receiver<Blocked>,
    adopt: Option<Controller>,
) -> World {
    World {
        node: sources.node.clone(),
        probes: sources.probes.subscribe(),
        settings: Arc::clone(&sources.settings),
        configuration: sources.configuration.clone(),
        nodes,
        api_servers: sources::api_servers(kube, sources),
        services: AllowedServices::start(kube, &sources.settings.allowed_services, &sources.facts),
        service_facts: ServiceFacts::start(
            kube,
            &sources.settings,
            &sources.events,
            sources.facts.clone(),
        ),
        events: Arc::clone(&sources.events),
        networks: sources::networks(kube, sources),
        refused_vrfs: sources.refused_vrfs.clone(),
        north: sources.north.clone(),
        switch: sources.switch.clone(),
        metrics: sources.metrics.clone(),
        readiness: sources.readiness.clone(),
        queues: sources.queues.clone(),
        blocked,
        paths,
        adopt,
    }
}
