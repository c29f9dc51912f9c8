//! What adopt mode remembers about one network.
//! In: the observations for it, and the time. Out: its recovered step, and whether FRR may still advertise it.
//! Invariant: a network has no step until its leftovers were read for its current ID.
//! Not here: decisions that involve the node or other networks (`state`, `round`).

use std::time::Duration;

use model::ovnk::Signs;

use crate::adopt::Observed;
use crate::adopt::conflicts::is_routed_by_ovn_kubernetes;
use crate::adopt::holds::{EgressDelay, MasqueradeHold, NatHold};
use crate::adopt::ownership::Ownership;
use crate::adopt::recovery::Leftovers;
use crate::adopt::requests::{RequestId, Requests, Tagged, answer};
use crate::adopt::steps::{Progress, Seen, Step};
use crate::adopt::withdrawal::{self, Withdrawal};
use crate::{NetworkView, Unbuilt};

#[derive(Debug, Clone, Default)]
pub(super) struct NetworkState {
    /// The network ID and its step. After a network was re-created, this is the old one's until the new one is recovered.
    pub(super) progress: Option<(u16, Progress)>,
    /// The open recovery request, and the network ID that it is for.
    recovery: Option<(u16, RequestId)>,
    /// The open preflight request.
    pub(super) preflight: Option<RequestId>,
    pub(super) withdrawal: Option<Withdrawal>,
    pub(super) ownership: Ownership,
    /// What OVN_Northbound last showed.
    pub(super) signs: Option<Signs>,
    /// A conflict or OVN-Kubernetes' ownership keeps it on Geneve, so it does not displace an overlapping network.
    pub(super) is_blocked: bool,
    pub(super) egress: EgressDelay,
    pub(super) masquerade: MasqueradeHold,
    pub(super) nat: NatHold,
    pub(super) direct: super::direct::Receiver,
}

impl NetworkState {
    pub(super) fn step(&self) -> Step {
        let progress = self.progress.as_ref();
        progress.map_or(Step::Absent, |(_, progress)| progress.step)
    }

    pub(super) fn is_recovered(&self, view: NetworkView<'_>) -> bool {
        let progress = self.progress.as_ref();
        progress.is_some_and(|(id, _)| *id == view.share.network.id)
    }

    /// Forgets a network that has no share on the node now, except for established ownership. Returns whether anything is left.
    pub(super) fn suspend(&mut self) -> bool {
        let ownership = std::mem::take(self).ownership;
        if ownership.is_established() {
            self.ownership = ownership;
        }
        ownership.is_established()
    }

    /// The ID of the recovery request for the network's current ID.
    pub(super) fn recovery_id(&mut self, view: NetworkView<'_>, ids: &mut RequestId) -> RequestId {
        let network_id = view.share.network.id;
        self.recovery.take_if(|(of, _)| *of != network_id);
        let (_, id) = self
            .recovery
            .get_or_insert_with(|| (network_id, ids.issue()));
        *id
    }

    /// Continues where an earlier process left the network. Returns the leftovers that were used, or why that is not possible yet.
    pub(super) fn recover<'a>(
        &mut self,
        now: Duration,
        view: NetworkView<'_>,
        observed: &'a Observed,
        request: RequestId,
    ) -> Result<&'a Leftovers, Unbuilt> {
        let (name, id) = (view.name(), view.share.network.id);
        let leftovers = answer(&observed.recovery, name, request).ok_or_else(Unbuilt::pending)?;
        let leftovers = leftovers.as_ref().map_err(Unbuilt::unreadable)?;
        // If this process knew another network with the name, the report is about that one.
        let reported = leftovers.reported_reason.as_deref();
        (self.ownership).recover(id, reported.filter(|_| self.progress.is_none()));
        let seen = Seen {
            announced: observed.is_announced(name),
            ..leftovers.seen().map_err(Unbuilt::unreadable)?
        };
        *self = Self {
            progress: Some((id, Progress::at(seen.step()))),
            egress: EgressDelay::recovered(seen.step()),
            ownership: self.ownership,
            signs: self.signs,
            is_blocked: self.is_blocked,
            masquerade: self.masquerade,
            ..Self::default()
        };
        let rows = leftovers.translations.get(&view.switch_router_port());
        self.nat.observe(now, rows);
        Ok(leftovers)
    }

    /// Whether OVN-Kubernetes routes or advertises the network itself, whatever is declared for noverlay.
    pub(super) fn is_routed_by_ovn_kubernetes(&self, view: NetworkView<'_>) -> bool {
        is_routed_by_ovn_kubernetes(self.signs, &view.share.network)
    }

    /// Starts or continues the wait for FRR. Returns whether it may still advertise the network.
    pub(super) fn awaits_withdrawal(
        &mut self,
        now: Duration,
        view: NetworkView<'_>,
        answers: &withdrawal::Answers,
        ids: &mut RequestId,
        requests: &mut Requests,
    ) -> bool {
        let is_ovn_kubernetes =
            self.is_routed_by_ovn_kubernetes(view) || self.ownership.is_established();
        let wait = self
            .withdrawal
            .get_or_insert_with(|| Withdrawal::new(ids.issue(), now));
        let (id, value) = (wait.id, withdrawal::Request::of(view));
        let replies = wait.replies(view.name(), &value, answers);
        (requests.withdrawal).insert(view.name().clone(), Tagged { id, value });
        wait.waits(now, &replies, is_ovn_kubernetes)
    }
}
