//! Released items that have a successor. No product code calls them.
#![expect(deprecated, reason = "adapters use each other")]

use std::collections::{BTreeMap, BTreeSet};

use model::intent::Condition;
use model::transport::NetworkTransport;
use model::user_network::ClusterUserDefinedNetwork;
use model::{NetworkName, Prefix};

use crate::advertise::Plans;
use crate::ranges::Ranges;
use crate::routes_ready::Targets;
use crate::vteps::Vteps;
use crate::{Cluster, World};
use model::{Network, NodeName};

fn transport_of(cudn: &ClusterUserDefinedNetwork) -> NetworkTransport {
    NetworkTransport::from_annotations(&cudn.annotations)
        .unwrap_or_else(|| NetworkTransport::of(cudn))
}

impl Cluster {
    /// Reads the transports from the annotations, in which released functions pass them.
    #[must_use]
    #[deprecated(note = "use `Cluster::add_network`")]
    pub fn from_annotated(world: &World) -> Self {
        let mut cluster = Self::new(world.clone());
        for (key, cudn) in &world.cudns {
            cluster.add_network(key.clone(), cudn.clone(), transport_of(cudn));
        }
        cluster
    }

    /// Writes the transports into the annotations, in which released functions pass them.
    #[must_use]
    #[deprecated(note = "use `Cluster::transport`")]
    pub fn into_annotated(self) -> World {
        let mut cluster = self;
        for cudn in cluster.world.cudns.values_mut() {
            let transport = cluster.transports.get(&cudn.name);
            cudn.annotations
                .extend(transport.and_then(NetworkTransport::annotation));
        }
        cluster.world
    }
}

fn with_vteps(world: &World, vteps: &Vteps) -> Cluster {
    Cluster {
        vteps: vteps.clone(),
        ..Cluster::from_annotated(world)
    }
}

impl Targets {
    /// The targets of a world.
    #[must_use]
    #[deprecated(note = "use `Targets::new`")]
    pub fn of(world: &World, plans: &BTreeMap<String, crate::advertise::Plan>) -> Self {
        Self::new(&Cluster::from_annotated(world), plans)
    }
}

pub(crate) mod advertise {
    use super::*;
    use crate::advertise::{Plan, plan_of_gone};
    use std::sync::Arc;

    /// All plans, without VTEPs.
    #[must_use]
    #[deprecated(note = "use `Cluster::plan_advertisements`")]
    pub fn plan_all(world: &World) -> Plans {
        Cluster::from_annotated(world).plan_advertisements()
    }

    /// All plans.
    #[must_use]
    #[deprecated(note = "use `Cluster::plan_advertisements`")]
    pub fn plan_with_vteps(world: &World, vteps: &Vteps) -> Plans {
        with_vteps(world, vteps).plan_advertisements()
    }

    /// The plan of one RouteAdvertisements.
    #[must_use]
    #[deprecated(note = "use `Cluster::plan_advertisements`")]
    pub fn plan(world: &World, ra: &str) -> Plan {
        Cluster::from_annotated(world)
            .plan_advertisements()
            .remove(ra)
            .unwrap_or_else(|| plan_of_gone(ra))
    }

    /// Keeps the last plans while the world is the same.
    #[derive(Debug, Default)]
    #[deprecated(note = "use `Cluster::plan_advertisements`")]
    pub struct Planner {
        last: Option<(Arc<World>, Arc<Plans>)>,
        vteps: Arc<Vteps>,
    }

    impl Planner {
        /// Sets the VTEPs of the next plans.
        #[deprecated(note = "use `Cluster::vteps`")]
        pub fn set_vteps(&mut self, vteps: &Arc<Vteps>) {
            self.last.take_if(|_| self.vteps != *vteps);
            self.vteps = Arc::clone(vteps);
        }

        /// The VTEPs that it plans with.
        #[must_use]
        #[deprecated(note = "use `Cluster::vteps`")]
        pub fn vteps(&self) -> &Vteps {
            &self.vteps
        }

        /// All plans.
        #[deprecated(note = "use `Cluster::plan_advertisements`")]
        pub fn plan_all(&mut self, world: &Arc<World>) -> Arc<Plans> {
            self.last.take_if(|(of, _)| !Arc::ptr_eq(of, world));
            let plans = || Arc::new(with_vteps(world, &self.vteps).plan_advertisements());
            Arc::clone(
                &self
                    .last
                    .get_or_insert_with(|| (Arc::clone(world), plans()))
                    .1,
            )
        }
    }
}

pub(crate) mod attachments {
    use super::*;

    /// The NetworkAttachmentDefinitions.
    #[must_use]
    #[deprecated(note = "use `Cluster::plan_attachments`")]
    pub fn plan(
        world: &World,
        advertised: &BTreeMap<NetworkName, BTreeSet<String>>,
    ) -> crate::attachments::Plan {
        Cluster::from_annotated(world).plan_attachments(advertised)
    }
}

pub(crate) mod egress {
    use super::*;
    use crate::egress::{Inputs, Liveness, Observed, plan};
    use model::egress::{Assignment, Faults};

    /// What each EgressIP is to record.
    #[must_use]
    #[deprecated(note = "use `plan`")]
    pub fn assign(
        world: &World,
        transit: &[Prefix],
        liveness: &Liveness,
    ) -> BTreeMap<String, Assignment> {
        let plans = plan(Inputs::new(
            &Cluster::from_annotated(world),
            transit,
            liveness,
        ));
        plans
            .into_iter()
            .map(|(name, plan)| (name, plan.0))
            .collect()
    }

    /// Also sets [`Inputs::observed`].
    #[must_use]
    #[deprecated(note = "use `plan`")]
    pub fn assign_observed(
        world: &World,
        transit: &[Prefix],
        liveness: &Liveness,
        observed: &Observed,
    ) -> BTreeMap<String, (Assignment, Faults)> {
        plan(Inputs {
            observed: Some(observed),
            ..Inputs::new(&Cluster::from_annotated(world), transit, liveness)
        })
    }
}

pub(crate) mod egress_services {
    use super::*;
    use crate::egress::services::{Services, plan};
    use crate::egress::{Inputs, Liveness, Observed};
    use model::ObjectKey;
    use model::egress::{Assignment, Faults};
    use model::egress_service::Status;

    /// What each EgressService is to record.
    #[must_use]
    #[deprecated(note = "use `plan`")]
    pub fn assign(
        world: &World,
        transit: &[Prefix],
        (liveness, observed): (&Liveness, &Observed),
        services: &Services,
        egress_ips: &BTreeMap<String, (Assignment, Faults)>,
    ) -> BTreeMap<ObjectKey, Status> {
        let cluster = Cluster::from_annotated(world);
        let mut inputs = Inputs::new(&cluster, transit, liveness);
        inputs.observed = Some(observed);
        plan(inputs, services, egress_ips)
    }
}

pub(crate) mod evpn {
    use super::*;
    use model::evpn::Evpn;

    /// Refuses the networks that cannot be built.
    #[deprecated(note = "use `Cluster::admit_evpn`")]
    pub fn admit(world: &mut World, vteps: &Vteps, attaches_pods: bool) {
        let mut cluster = with_vteps(world, vteps);
        cluster.admit_evpn(attaches_pods);
        *world = cluster.into_annotated();
    }

    /// The settings of each EVPN network.
    #[must_use]
    #[deprecated(note = "use `Cluster::evpn_networks`")]
    pub fn networks(world: &World) -> BTreeMap<NetworkName, Evpn> {
        Cluster::from_annotated(world).evpn_networks()
    }

    /// Adapts `TransportAccepted` to an EVPN network.
    #[must_use]
    #[deprecated(note = "use `Cluster::transport_accepted`")]
    pub fn transport(
        condition: Condition,
        cudn: &ClusterUserDefinedNetwork,
        vteps: &Vteps,
    ) -> Condition {
        crate::evpn::accepted(condition, &transport_of(cudn), vteps)
    }
}

pub(crate) mod fabric {
    use super::*;

    /// Whether FRR's running configuration is that of a reflector.
    #[must_use]
    #[deprecated(note = "use `Cluster::reflects`")]
    pub fn passes_on(world: &World, running: &str) -> bool {
        Cluster::from_annotated(world).reflects(running)
    }
}

pub(crate) mod inferred {
    use super::*;

    /// Whether a node's sessions prove that it reflects.
    #[must_use]
    #[deprecated(note = "use `Cluster::sessions_suffice`")]
    pub fn sessions_suffice(world: &World, node: &model::NodeName) -> bool {
        Cluster::from_annotated(world).sessions_suffice(node)
    }
}

pub(crate) mod in_force {
    use super::*;
    use crate::in_force::Memory;

    /// Fills [`World::running`].
    #[deprecated(note = "use `Cluster::apply_in_force`")]
    pub fn apply(world: &mut World, default: &model::ObjectKey, memory: &Memory) {
        let mut cluster = Cluster::from_annotated(world);
        cluster.apply_in_force(default, memory);
        *world = cluster.world;
    }
}

pub(crate) mod network_support {
    use super::*;

    /// The condition `FeaturesSupported`.
    #[must_use]
    #[deprecated(note = "use `unsupported`")]
    pub fn condition(cudn: &ClusterUserDefinedNetwork) -> Option<Condition> {
        crate::network_support::unsupported(cudn, &transport_of(cudn))
    }
}

pub(crate) mod networks {
    use super::*;
    use crate::networks::{Inputs, Plan, PodAddress, plan_allocations};

    /// Plans the default [`Inputs`].
    #[must_use]
    #[deprecated(note = "use `plan_allocations`")]
    pub fn plan(world: &World) -> Plan {
        plan_allocations(Inputs::new(world))
    }

    /// Also sets [`Inputs::pods`].
    #[must_use]
    #[deprecated(note = "use `plan_allocations`")]
    pub fn plan_around(world: &World, pods: &[PodAddress]) -> Plan {
        plan_allocations(Inputs {
            pods,
            ..Inputs::new(world)
        })
    }
}

pub(crate) mod sessions {
    use super::*;
    use crate::sessions::{End, Evaluation, Trying, evaluate_polled};
    use std::time::Duration;

    /// The sessions' state if no node is polled.
    #[must_use]
    #[deprecated(note = "use `evaluate_polled`")]
    pub fn evaluate(world: &World, ends: &[End], before: &Trying, now: Duration) -> Evaluation {
        evaluate_polled(world, ends, &BTreeSet::new(), before, now)
    }
}

impl World {
    /// The nodes that cannot take part in any network, with the reason.
    #[must_use]
    #[deprecated(note = "use `Cluster::plan_advertisements`")]
    pub fn unfit_nodes(&self) -> BTreeMap<NodeName, String> {
        self.exclusions(&Ranges::all(self)).unfit
    }

    /// The nodes that cannot take part in a network, with the reason.
    #[must_use]
    #[deprecated(note = "use `Cluster::plan_advertisements`")]
    pub fn excluded_nodes(&self, network: &Network) -> BTreeMap<NodeName, String> {
        let mut all = self.exclusions(&Ranges::all(self));
        all.by_network.remove(&network.name).unwrap_or(all.unfit)
    }

    /// For each network the nodes that cannot take part in it.
    #[must_use]
    #[deprecated(note = "use `Cluster::plan_advertisements`")]
    pub fn excluded_by_network(&self) -> BTreeMap<NetworkName, BTreeMap<NodeName, String>> {
        self.exclusions(&Ranges::all(self)).by_network
    }
}

impl Ranges {
    /// Those of one network.
    #[must_use]
    #[deprecated(note = "use `Ranges::all`")]
    pub fn of(world: &World, network: &Network) -> Self {
        Self::all(world).remove(&network.name).unwrap_or_default()
    }
}
