//! The import of one network beside OVN-Kubernetes: which pod subnets of other nodes are led past the tunnels.
//! In: the kernel's routes, subnets of nodes that are ready. Out: guarded transactions on the network's Address_Sets.
//! Invariant: a subnet that the kernel has lost leaves at once, since the tunnel has it (`decisions/0013`); nothing is written before
//! all routes have been read; after each pass that ended the sets hold what the kernel forwards and nothing else.
//! Not here: the sets themselves and the policy that looks into them (`loops::north`), which subnets may be in them (`plan_node`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use import::{Importer, budget};
use model::path::PodPath;
use model::{NetworkName, Prefix};
use ovsdb::{Client, Uuid};
use plan_node::Inputs;
use plan_node::adopt::selection::Selection;
use settings::Limits;

use super::event_buffer::EventBuffer;
use super::kernel_routes::{KernelRoutes, Touched};
use super::{ImportError, Passed};
use crate::metrics::ImportMetrics;
use crate::transact::transact;

/// The subnets that each set may hold, with the length of their cluster subnet.
type Sets = BTreeMap<String, BTreeMap<Prefix, u8>>;

/// The subnets of one set, also as the database spells them.
#[derive(Default)]
struct Members {
    subnets: BTreeSet<Prefix>,
    texts: BTreeSet<Box<str>>,
}

impl Members {
    /// Adds or removes a subnet, and returns whether that changed anything.
    fn set(&mut self, subnet: Prefix, is_member: bool) -> bool {
        let text = || subnet.to_string().into_boxed_str();
        if is_member {
            self.subnets.insert(subnet) && self.texts.insert(text())
        } else {
            self.subnets.remove(&subnet) && self.texts.remove(&text())
        }
    }
}

/// The import of one network on this node.
pub struct SetImport {
    network: NetworkName,
    north: Client,
    limits: Limits,
    metrics: ImportMetrics,
    kernel: KernelRoutes,
    /// The subnets that each set should hold. A subnet can be in the sets of both paths.
    wanted: BTreeMap<String, Members>,
    /// They are others than were told.
    is_news: bool,
    /// Some destination was over the limit: each one that comes or goes lets another one in.
    over: bool,
    /// What the sets hold.
    steered: Arc<BTreeSet<Prefix>>,
}

impl SetImport {
    /// One that knows nothing yet.
    #[must_use]
    pub fn new(
        network: NetworkName,
        north: Client,
        limits: Limits,
        event_buffer: Arc<EventBuffer>,
        metrics: ImportMetrics,
    ) -> Self {
        Self {
            kernel: KernelRoutes::new(&limits, event_buffer, metrics.resyncs.clone()),
            network,
            north,
            limits,
            metrics,
            wanted: BTreeMap::new(),
            is_news: false,
            over: false,
            steered: Arc::default(),
        }
    }

    /// What reports are made from.
    #[must_use]
    pub fn importer(&self) -> &Importer<Uuid> {
        &self.kernel.importer
    }

    /// The subnets that the sets hold.
    #[must_use]
    pub fn steered(&self) -> &Arc<BTreeSet<Prefix>> {
        &self.steered
    }

    /// Whether the kernel has BGP's routes to pods of other nodes.
    #[must_use]
    pub fn is_routed(&self, inputs: &Inputs) -> bool {
        let scope = &inputs.scope;
        let mut networks = scope.cluster_subnets.iter();
        networks.any(|network| {
            self.importer()
                .has_routes_within(network, &scope.host_subnets)
        })
    }

    /// Takes other limits; the next pass acts on them.
    pub fn set_limits(&mut self, limits: &Limits) {
        if self.limits != *limits {
            self.limits = *limits;
            self.kernel.set_limit(limits);
        }
    }

    /// How soon a pass has to follow although nothing enqueues it.
    #[must_use]
    pub fn again(&self) -> Option<Duration> {
        self.kernel.again()
    }

    /// Brings the sets to what the kernel forwards.
    ///
    /// # Errors
    /// When something could not be read or written; the next pass goes on from there.
    pub async fn pass(&mut self, inputs: &Arc<Inputs>) -> Result<Passed, ImportError> {
        let looked = self.kernel.hear(inputs).await?;
        let Some(sets) = &inputs.sets else {
            return Ok(Passed::NotReady);
        };
        let touched = self.kernel.touched();
        let is_news = touched != Touched::default();
        self.evaluate(sets, &inputs.selection, &touched);
        let (mut wrote, mut is_whole) = ((0, 0), true);
        for name in sets.keys() {
            match self.fill(name, &inputs.selection).await? {
                Some((add, remove)) => wrote = (wrote.0 + add, wrote.1 + remove),
                // The other loop is about to make it, and its row brings the next pass.
                None => is_whole = false,
            }
        }
        if !is_whole {
            self.steered = Arc::default();
            self.is_news = true;
        } else if std::mem::take(&mut self.is_news) {
            let subnets = self.wanted.values().flat_map(|members| &members.subnets);
            self.steered = Arc::new(subnets.copied().collect());
        }
        if let Some(took) = self.kernel.took().filter(|_| wrote != (0, 0)) {
            self.metrics.seconds.observe(took.as_secs_f64());
        }
        self.metrics.measure(&self.kernel.importer);
        let steered = i64::try_from(self.steered.len()).unwrap_or(i64::MAX);
        self.metrics.programmed.set(steered);
        Ok(Passed::Agreed {
            wrote,
            looked: looked || wrote != (0, 0),
            repaired: !looked && !is_news && wrote != (0, 0),
        })
    }

    /// Decides again about the subnets whose routes may have changed.
    fn evaluate(&mut self, sets: &Sets, selection: &Selection, touched: &Touched) {
        let importer = &self.kernel.importer;
        let was_over =
            std::mem::replace(&mut self.over, importer.skipped_for(budget::OVER_LIMIT) > 0);
        let subnets: Vec<(&str, Prefix, u8)> = match touched {
            Touched::These(prefixes) if !was_over && !self.over => {
                let prefixes = prefixes.iter();
                prefixes
                    .flat_map(|prefix| overlapping(sets, prefix))
                    .collect()
            }
            Touched::These(_) | Touched::Everything => {
                self.is_news = true;
                self.wanted.clear();
                let all = sets.iter().flat_map(|(name, subnets)| {
                    subnets
                        .iter()
                        .map(|(subnet, above)| (name.as_str(), *subnet, *above))
                });
                all.collect()
            }
        };
        for (name, subnet, above) in subnets {
            let is_routed = match selection.path_of(name) {
                PodPath::Direct => importer.is_learned(&subnet, above),
                PodPath::Host => {
                    importer.forwards(&subnet, above)
                        && importer.overriding_route(&subnet, above).is_none()
                }
            };
            let wanted = self.wanted.entry(name.to_owned()).or_default();
            self.is_news |= wanted.set(subnet, is_routed);
        }
    }

    /// Adds and removes a set's subnets. Returns how many, or `None` if the set does not exist.
    async fn fill(
        &mut self,
        name: &str,
        selection: &Selection,
    ) -> Result<Option<(usize, usize)>, ImportError> {
        let network = &self.network;
        let wanted = self.wanted.entry(name.to_owned()).or_default();
        let changes = self
            .north
            .with_replica(|replica| ovn::north::changes(replica, network, name, &wanted.texts));
        let Some(mut changes) = changes.transpose()?.flatten() else {
            return Ok(None);
        };
        let path = selection.path_of(name);
        changes.missing.retain(|text| {
            let subnet = text.parse().ok();
            let unverified =
                subnet.filter(|subnet| selection.unverified.contains(&(*subnet, path)));
            // Its verdict brings new inputs, and with them a new decision.
            unverified
                .inspect(|subnet| self.is_news |= wanted.set(*subnet, false))
                .is_none()
        });
        let comment = format!("noverlay node-agent steering {network}");
        let Some(transaction) = ovn::encode::addresses(name, &changes, &comment) else {
            return Ok(Some((0, 0)));
        };
        transact(
            "north",
            &self.north,
            &transaction,
            &self.metrics.transactions,
        )
        .await?;
        Ok(Some((changes.missing.len(), changes.surplus.len())))
    }
}

/// The subnets of all sets that lie in a prefix, or that it lies in, with the set's name.
fn overlapping<'a>(
    sets: &'a Sets,
    prefix: &'a Prefix,
) -> impl Iterator<Item = (&'a str, Prefix, u8)> + 'a {
    sets.iter().flat_map(move |(name, subnets)| {
        let inside = subnets.range(*prefix..);
        let inside = inside.take_while(move |(subnet, _)| prefix.contains(subnet));
        let around = (0..prefix.bits()).filter_map(move |bits| {
            let around = Prefix::new(prefix.network(), bits).ok()?;
            subnets.get_key_value(&around)
        });
        inside
            .chain(around)
            .map(|(subnet, above)| (name.as_str(), *subnet, *above))
    })
}
