//! How far networks are led past the tunnels beside OVN-Kubernetes: the step that follows.
//! In: what loops saw, at the start what another process left behind. Out: steps for the plan, and in words why a network is not
//! where it is to be.
//! Invariant: before everything was looked at once, a network has no step, and nothing of it is touched.
//! Not here: the order of steps (`plan_node::beside::steps`), what stands at each (`plan_node::beside`).

mod by_host;
mod given_way;
mod learned;
mod left_behind;
mod node_state;
mod preflight;
mod sight;
mod signs;
mod translated;
mod withdrawal;
mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::ReadySubnets;
use frr_edge::Frr;
use model::nb::ByGateway;
use model::node::annotation;
use model::{Network, NetworkName};
use ovsdb::Client;
use plan_node::beside::signs::OVN_KUBERNETES_ROUTES;
use plan_node::beside::steps::{Progress, Seen, Step};
use plan_node::beside::{Asked, Overlay, Overlays, Routed, Steps, Translations};
use plan_node::{NetworkView, Snapshot};
use telemetry::{Readiness, WarnOnce};
use tokio::time::Instant;

use self::by_host::ByHost;
use self::given_way::GivenWay;
pub(crate) use self::given_way::LEFT;
use self::learned::Learned;
use self::left_behind::LeftBehind;
pub(crate) use self::left_behind::Reports;
use self::preflight::Preflight;
pub(crate) use self::sight::{Applied, Dropped, HostPart, Sight};
use self::signs::Signs;
use self::translated::Translated;
use self::withdrawal::{Reported, Withdrawal};
use self::words::{STILL_ROUTED, why};
pub(crate) use self::words::{drops_forwarded, rules_in_use};
use crate::world::{NodeEntry, Unbuilt};

/// The host's boot; rules and tables do not outlive it.
const BOOT: &str = "/proc/sys/kernel/random/boot_id";

/// Reason of a network of which it could not be told yet how far it is: it is where the last report says.
pub(crate) const NOT_LOOKED_AT: &str = "NotLookedAt";

/// So often FRR is asked whether it still announces what peers were told of.
const ASKED: Duration = Duration::from_secs(1);

/// For so long an annotation is waited for that may be somebody else's.
const UNPUBLISHED: Duration = Duration::from_secs(10);

/// What forbids it is looked for so often.
const SIGNS: Duration = Duration::from_secs(10);

/// What follows for the plan.
#[derive(Debug, Default)]
pub(crate) struct Advanced {
    pub(crate) steps: Steps,
    pub(crate) routed: Routed,
    pub(crate) translations: Translations,
    /// Networks that are not where they are to be: why.
    pub(crate) unbuilt: BTreeMap<NetworkName, Unbuilt>,
    /// After which time to look again although nothing is seen.
    pub(crate) again: Option<Duration>,
}

/// What is to become of a network.
enum Wish {
    /// It is to be led past the tunnels, or advertised in them.
    Past,
    /// It is to go by them.
    Tunnels,
    /// The same, although it is declared otherwise.
    Kept(Unbuilt),
}

fn is_drained(own: Option<&NodeEntry>) -> bool {
    own.is_some_and(|own| own.node.drain && own.node.cordoned)
}

/// How far each network is.
pub(crate) struct Beside {
    sight: Sight,
    north: Client,
    boot: String,
    start: Instant,
    /// With the id of the network: another one of the same name begins anew.
    progress: BTreeMap<NetworkName, (u16, Progress)>,
    signs: Signs,
    /// Networks that something of this node forbids to lead past the tunnels.
    kept: BTreeSet<NetworkName>,
    preflight: Preflight,
    by_host: ByHost,
    given_way: GivenWay,
    learned: Learned,
    /// Networks that peers are told of no more, and FRR may still announce.
    withdrawal: Withdrawal,
    /// Since when nothing but annotations is left.
    bare: Option<Instant>,
    reports: Reports,
    /// What OVN-Kubernetes translates on the way to the host.
    translated: Translated,
    /// What has to leave by gateway routers.
    by_gateway: BTreeSet<ByGateway>,
    warned: WarnOnce<()>,
    /// The own Node, as it was seen last, asks that all of it goes.
    uninstall: bool,
    /// All of it is to go: who wants to know when nothing is left.
    left: Option<Readiness>,
}

impl Beside {
    /// # Errors
    /// When the kernel does not tell which boot this is.
    pub(crate) fn new(
        sight: Sight,
        north: Client,
        frr: Frr,
        (reports, left): (Reports, Option<Readiness>),
    ) -> std::io::Result<Self> {
        let (kube, node) = (reports.kube.clone(), reports.node.clone());
        let reported = Reported::new(move || node_state::follow(kube.clone(), node.clone()));
        Ok(Self {
            sight,
            north,
            boot: std::fs::read_to_string(BOOT)?.trim().to_owned(),
            start: Instant::now(),
            progress: BTreeMap::new(),
            signs: Signs::default(),
            kept: BTreeSet::new(),
            preflight: Preflight::default(),
            by_host: ByHost::default(),
            given_way: GivenWay::default(),
            learned: Learned::default(),
            withdrawal: Withdrawal::new(frr, reported),
            bare: None,
            reports,
            translated: Translated::default(),
            by_gateway: BTreeSet::new(),
            warned: WarnOnce::default(),
            uninstall: false,
            left,
        })
    }

    /// What such an annotation told in this boot.
    pub(crate) fn told(&self, text: &str) -> ReadySubnets {
        api::ready_subnets(text, &self.boot)
    }

    /// The annotation that tells other nodes which networks this one takes packets for; `None` where that is none.
    pub(crate) fn annotation(
        &self,
        ready: &ReadySubnets,
        overlays: &[NetworkName],
    ) -> Option<String> {
        (!ready.is_empty()).then(|| api::underlay_ready(&self.boot, ready, overlays))
    }

    /// Whether anything of a network is to stand.
    pub(crate) fn has_begun(&self, network: &NetworkName) -> bool {
        self.step(network) > Step::Absent
    }

    fn step(&self, network: &NetworkName) -> Step {
        let progress = self.progress.get(network);
        progress.map_or(Step::Absent, |(_, progress)| progress.step)
    }

    /// All of ours is to go from this node.
    pub(crate) fn is_leaving(&self) -> bool {
        self.left.is_some() || self.uninstall
    }

    /// Nothing but annotations is left of it.
    pub(crate) fn has_left(&self) -> bool {
        self.bare.is_some()
    }

    /// Goes on by at most one step with each network; `own` is this node's object.
    pub(crate) async fn advance(
        &mut self,
        snapshot: &Snapshot,
        own: Option<&NodeEntry>,
        (asked, overlays): (&Asked, &Overlays),
    ) -> Advanced {
        self.uninstall = own.map_or(self.uninstall, |own| own.uninstall);
        let mut advanced = Advanced::default();
        let mut nothing_left = true;
        let left_behind = self.left_behind(snapshot).await;
        self.withdrawal.begin(ASKED);
        if !is_drained(own) {
            let waiting = self.waiting(snapshot, overlays);
            self.preflight.look(&waiting).await;
        }
        for (name, view) in snapshot.here() {
            let announced = own.map(|own| own.node.underlay_ready.contains_key(name));
            if let Err(message) = self.begin(view, announced, left_behind.as_ref()) {
                let text = format!("network {name} is left unchanged: {message}");
                self.warned.warn((), text);
                let left = self.given_way.keeps_away(name, false, Some(&message));
                let why = left.unwrap_or(Unbuilt {
                    reason: NOT_LOOKED_AT,
                    message,
                });
                advanced.unbuilt.insert(name.clone(), why);
                advanced.again = Some(crate::world::RETRY);
                nothing_left = false;
                continue;
            }
            let no_overlay = view.share.network.transport.no_overlay();
            // What OVN-Kubernetes advertises itself comes in by its gateway router, and has to leave by it.
            let own_addresses = no_overlay.is_some_and(|of| !of.outbound_snat);
            let is_its = own_addresses && self.signs.is_of_ovn_kubernetes(&self.north, view);
            let overlay = overlays.advertised.get(name);
            let overlay = overlay.filter(|_| no_overlay.is_none());
            let by_host = overlay.is_some() || (own_addresses && !is_its);
            self.note_external(name, overlay, by_host, &mut advanced.routed);
            let wish = if no_overlay.is_some() || overlay.is_some() {
                self.wish(snapshot, view, (own, asked), by_host)
            } else {
                Wish::Tunnels
            };
            // Also while it is announced no more: a bgpd that has just started may not have read all of its configuration.
            let is_asked = self.asks_frr(view, announced, &wish);
            let announced = self.announced(view, announced, is_asked).await;
            if is_asked {
                advanced.again = advanced.again.into_iter().chain([ASKED]).min();
            }
            nothing_left &= self.advance_one(name, announced, wish, &mut advanced);
            if is_its {
                advanced.routed.own.remove(name);
            }
        }
        // After those that begin: what stands of them was made of what is translated.
        advanced.translations = self.translations(snapshot);
        advanced.routed.by_gateway = self.by_gateway();
        self.know_what_never_stood(snapshot, &mut advanced);
        if self.is_leaving() {
            nothing_left &= self.leave_behind_no_share(snapshot, own, &mut advanced);
            let owners = self.north.with_replica(ovn::north::owners);
            nothing_left &= matches!(owners, Some(Ok(owners)) if owners.is_empty());
        }
        self.tell_left(nothing_left && !advanced.steps.is_empty(), own);
        // Nobody tells of a sysctl, and of another writer's first row.
        advanced.again = advanced.again.into_iter().chain([SIGNS]).min();
        self.forget(snapshot);
        advanced
    }

    /// The networks that are asked for, and of which nothing stands.
    fn waiting<'a>(&self, snapshot: &'a Snapshot, overlays: &Overlays) -> Vec<NetworkView<'a>> {
        let waiting = snapshot.here().filter(|(name, view)| {
            let is_asked = view.no_overlay().is_some() || overlays.advertised.contains_key(*name);
            let has_begun = self.has_progress(&view.share.network) && self.has_begun(name);
            is_asked && !has_begun && !self.is_leaving()
        });
        waiting.map(|(_, view)| view).collect()
    }

    /// Notes what is asked of a network's traffic with the outside.
    fn note_external(
        &mut self,
        name: &NetworkName,
        overlay: Option<&Overlay>,
        by_host: bool,
        routed: &mut Routed,
    ) {
        let overlay = overlay.map(|overlay| (name.clone(), *overlay));
        routed.overlays.extend(overlay);
        let step = self.step(name);
        let policies = self.sight.seen(name, step).steering;
        if self.by_host.masquerades(name, by_host, (step, policies)) {
            routed.by_host.insert(name.clone());
        }
    }

    /// Notes whether all but annotations is gone, and tells who waits for it when these are, too.
    fn tell_left(&mut self, is_bare: bool, own: Option<&NodeEntry>) {
        self.bare = is_bare.then(|| self.bare.unwrap_or_else(Instant::now));
        // What others may read of a node whose agent has gone is not true for long.
        let is_unpublished = own.is_none_or(|own| own.published.is_empty());
        let is_over = |since: Instant| is_unpublished || since.elapsed() >= UNPUBLISHED;
        if let Some(left) = &self.left {
            left.set("nothing left", self.bare.is_some_and(is_over));
        }
    }

    /// What has to leave by gateway routers; what cannot be read now is as it was.
    fn by_gateway(&mut self) -> BTreeSet<ByGateway> {
        if let Some(Ok(by_gateway)) = self.north.with_replica(ovn::north::by_gateway) {
            self.by_gateway = by_gateway;
        }
        self.by_gateway.clone()
    }

    /// Drops what is known of networks that are not here.
    fn forget(&mut self, snapshot: &Snapshot) {
        let here: BTreeSet<&NetworkName> = snapshot.here().map(|(name, _)| name).collect();
        self.progress.retain(|name, _| here.contains(name));
        self.signs.retain(|name| here.contains(name));
        self.translated.retain(|name| here.contains(name));
        self.by_host.retain(|name| here.contains(name));
        self.kept.retain(|name| here.contains(name));
        self.given_way.retain(|name| here.contains(name));
        self.withdrawal.retain(|name| here.contains(name));
    }

    /// Begins with a network where another process left it; or why that cannot be told.
    fn begin(
        &mut self,
        view: NetworkView<'_>,
        announced: Option<bool>,
        left_behind: Result<&LeftBehind, &String>,
    ) -> Result<(), String> {
        let (name, network) = (view.name(), &view.share.network);
        if self.has_progress(network) {
            return Ok(());
        }
        let left_behind = left_behind.map_err(Clone::clone)?;
        // A report tells nothing of a network that this process has seen another one of.
        let report = left_behind.report.as_ref();
        let report = report.filter(|_| !self.progress.contains_key(name));
        self.given_way.begin(network, report);
        let seen = left_behind.of(network)?;
        let step = Seen { announced, ..seen }.step();
        tracing::info!(
            network = name.as_str(),
            ?step,
            "detected OVN-Kubernetes' state (adopt mode)"
        );
        self.warned.clear(&());
        self.learned.begin(name, step);
        let begun = (network.id, Progress::at(step));
        self.progress.insert(name.clone(), begun);
        self.by_gateway.clone_from(&left_behind.by_gateway);
        let rows = left_behind.translations.get(&view.switch_router_port());
        self.translated.retain(|other| other != name);
        self.translated.note(name, rows);
        Ok(())
    }

    fn has_progress(&self, network: &Network) -> bool {
        let progress = self.progress.get(&network.name);
        progress.is_some_and(|(id, _)| *id == network.id)
    }

    /// What another process left, where a network has not begun; or why that cannot be told.
    async fn left_behind(&self, snapshot: &Snapshot) -> Result<LeftBehind, String> {
        let mut here = snapshot.here();
        if here.all(|(_, view)| self.has_progress(&view.share.network)) {
            return Err("the prerequisites have not been checked yet".to_owned());
        }
        LeftBehind::look(&self.north, &self.reports).await
    }

    /// What OVN-Kubernetes translates of each network on its way to the host; what cannot be read now is as it was.
    fn translations(&mut self, snapshot: &Snapshot) -> Translations {
        let read = ovn::north::translations;
        if let Some(Ok(by_port)) = self.north.with_replica_in_step(read) {
            for (name, view) in snapshot.here() {
                self.translated
                    .note(name, by_port.get(&view.switch_router_port()));
            }
        }
        self.translated.rows()
    }

    /// Networks of users of which nothing can be planned, and nothing stands, keep nothing of others from being taken away.
    fn know_what_never_stood(&self, snapshot: &Snapshot, advanced: &mut Advanced) {
        let read = ovn::north::owners;
        let Some(Ok(owners)) = self.north.with_replica_in_step(read) else {
            return;
        };
        let unknown = snapshot.unknown().map(|(name, _)| name);
        let unknown = unknown.filter(|name| !name.is_default() && !owners.contains(*name));
        let absent = unknown.map(|name| (name.clone(), Step::Absent));
        advanced.steps.extend(absent);
    }

    /// Whether FRR is asked what it announces: the host's part is next to go, and the Node tells peers of the network no more.
    fn asks_frr(&self, view: NetworkView<'_>, by_node: Option<bool>, wish: &Wish) -> bool {
        let is_next = self.step(view.name()) == Step::Host && !matches!(wish, Wish::Past);
        is_next && by_node == Some(false)
    }

    /// Whether peers are told, where the network is about to be no more past the tunnels: also by BGP, whatever the Node says, for as long
    /// as FRR announces the node's pods: without the host's part outsiders would come in to them. For a FRR that does not answer, or is
    /// gone after it announced them, a minute at most, and so where OVN-Kubernetes routes or advertises the network itself: it may
    /// announce its pods for good.
    async fn announced(
        &mut self,
        view: NetworkView<'_>,
        by_node: Option<bool>,
        is_asked: bool,
    ) -> Option<bool> {
        if !is_asked {
            self.withdrawal.forget(view.name());
            return by_node;
        }
        let is_its = self.signs.is_of_ovn_kubernetes(&self.north, view)
            || self.given_way.has_lasted(view.name());
        let vrf = view.share.vrf.as_ref().map(|vrf| vrf.device.as_str());
        let awaited =
            (self.withdrawal).is_awaited(view.name(), vrf, &view.share.host_subnets, is_its);
        Some(awaited.await)
    }

    /// Whether a network that is declared so is to be led past the tunnels or advertised, and why not.
    fn wish(
        &mut self,
        snapshot: &Snapshot,
        view: NetworkView<'_>,
        (own, asked): (Option<&NodeEntry>, &Asked),
        by_host: bool,
    ) -> Wish {
        let forbidden = self.signs.forbid(&self.north, snapshot, view);
        let sign = forbidden
            .as_ref()
            .filter(|problem| problem.reason == OVN_KUBERNETES_ROUTES);
        if sign.is_some() {
            self.given_way.note_sign(&view.share.network);
        } else {
            let takeover = own.is_some_and(|own| own.node.takeover);
            self.given_way.note_no_sign(view.name(), takeover);
        }
        // Whatever else there is: the reason is what the next process knows it by.
        let other = forbidden.as_ref().map(|problem| problem.message.as_str());
        let left = (self.given_way).keeps_away(view.name(), sign.is_some(), other);
        if forbidden.is_some() || left.is_some() {
            self.kept.insert(view.name().clone());
        } else {
            self.kept.remove(view.name());
        }
        if let Some(why) = left {
            return Wish::Kept(why);
        }
        let step = |network: &NetworkName| self.step(network);
        let taken = || plan_node::beside::taken(snapshot, view, asked, &self.kept, step);
        if let Some(problem) = forbidden.or_else(taken) {
            return Wish::Kept(Unbuilt {
                reason: problem.reason,
                message: problem.message,
            });
        }
        if is_drained(own) {
            return Wish::Kept(Unbuilt {
                reason: "Drained",
                message: format!(
                    "the Node is cordoned and has annotation {}: pod traffic uses Geneve",
                    annotation::DRAIN
                ),
            });
        }
        if self.uninstall {
            return Wish::Kept(Unbuilt {
                reason: "Uninstalled",
                message: format!(
                    "the Node has annotation {}: noverlay is being uninstalled from it",
                    annotation::UNINSTALL
                ),
            });
        }
        if self.is_leaving() {
            return Wish::Tunnels;
        }
        if self.has_begun(view.name()) {
            return Wish::Past;
        }
        let refusal = self.preflight.refusal(&self.north, view, by_host);
        refusal.map_or(Wish::Past, Wish::Kept)
    }

    /// One step of one network; whether nothing of it is left.
    fn advance_one(
        &mut self,
        name: &NetworkName,
        announced: Option<bool>,
        wish: Wish,
        advanced: &mut Advanced,
    ) -> bool {
        let Some((_, progress)) = self.progress.get_mut(name) else {
            return false;
        };
        let (before, wanted) = (progress.step, matches!(wish, Wish::Past));
        let seen = Seen {
            announced,
            ..self.sight.seen(name, before)
        };
        let again = progress.advance(self.start.elapsed(), wanted, seen);
        let step = progress.step;
        if step != before {
            let network = name.as_str();
            tracing::info!(
                network,
                ?before,
                ?step,
                "advancing to the next step (adopt mode)"
            );
        }
        advanced.again = advanced.again.into_iter().chain(again).min();
        let explanation = self.withdrawal.explanation(name);
        let trouble = if wanted {
            self.sight.trouble(name)
        } else {
            explanation
        };
        let on_its_way = why(step, wanted, seen, trouble).or_else(|| {
            let waits = self.is_leaving() && self.sight.is_routed(name) == Some(true);
            waits.then(|| STILL_ROUTED.to_owned())
        });
        let unbuilt = match wish {
            Wish::Kept(mut kept) => {
                let on_its_way = on_its_way.map(|way| format!("; {way}"));
                kept.message.push_str(&on_its_way.unwrap_or_default());
                Some(kept)
            }
            Wish::Past | Wish::Tunnels => {
                let reason = if wanted { "NotSteered" } else { "StillSteered" };
                on_its_way.map(|message| Unbuilt { reason, message })
            }
        };
        let unbuilt = unbuilt.map(|why| (name.clone(), why));
        advanced.unbuilt.extend(unbuilt);
        advanced.steps.insert(name.clone(), step);
        // Nothing of a network of users has to stand where others announce it.
        let routed = self.sight.is_routed(name).filter(|_| name.is_default());
        let is_unseen = name.is_default() && routed.is_none();
        let (others, unseen) = (&mut advanced.routed.others, &mut advanced.routed.unseen);
        others.extend(routed.filter(|is| *is).map(|_| name.clone()));
        unseen.extend(is_unseen.then(|| name.clone()));
        advanced.routed.wanted.extend(wanted.then(|| name.clone()));
        match self.learned.until(name, step.serves_outside(wanted)) {
            Some(Duration::ZERO) => drop(advanced.routed.own.insert(name.clone())),
            left => advanced.again = advanced.again.into_iter().chain(left).min(),
        }
        step == Step::Absent && seen.is_gone() && !is_unseen && routed != Some(true)
    }

    /// Where the node has no share of the network any more, or is no Node any more, all that stands of it goes at once; whether it has.
    fn leave_behind_no_share(
        &self,
        snapshot: &Snapshot,
        own: Option<&NodeEntry>,
        advanced: &mut Advanced,
    ) -> bool {
        let default = NetworkName::default_network();
        if snapshot.here().any(|(name, _)| *name == default) {
            return true;
        }
        let machine = &snapshot.machine;
        let Some(claims) = machine.claims.get(&default) else {
            return false;
        };
        if claims.owners.pairs().any(|(_, node)| *node == machine.name) {
            // It has one that is not known whole yet: back it goes step by step.
            return false;
        }
        advanced.steps.insert(default.clone(), Step::Absent);
        let announced = own.is_some_and(|own| own.node.underlay_ready.contains_key(&default));
        let seen = Seen {
            announced: Some(announced),
            ..self.sight.seen(&default, Step::Absent)
        };
        seen.is_gone()
    }
}
