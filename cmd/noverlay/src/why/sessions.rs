//! The step `session`: the BGP sessions that carry the routes between two nodes.
//! In: both nodes' BGPSessionStates. Out: one step.
//! Invariant: a session that does not carry these routes, or that has a working twin, does not fail the step.
//! Not here: sessions between route reflectors, and between routers.

use kube::ResourceExt;
use model::{Cause, Family};
use plan_cluster::fabric::roles::Role;

use super::answer::{Step, StepName, StepState, listed};
use super::causes;
use super::walk::{Context, End, Walk};
use crate::diagnosis::Session;
use crate::facts::sessions::is_from_frr_agent;

const STEP: StepName = StepName::Session;
const SUMMARY: &str = "vtysh -d bgpd -c 'show bgp vrf all summary'";

impl Walk<'_> {
    pub(super) fn session(&self) -> Step {
        let pairs = [(self.from, self.to), (self.to, self.from)];
        let direct = pairs.map(|(end, other)| {
            let sessions = self.context.sessions(end, |s| s.peer == Some(other.name));
            (end, sessions)
        });
        let is_direct = direct.iter().any(|(_, sessions)| !sessions.is_empty());
        let steps = direct.map(|(end, sessions)| {
            if is_direct && self.context.network.evpn.is_none() {
                judge(end, &sessions)
            } else {
                judge(end, &self.context.uplinks(end))
            }
        });
        let evidence = steps.each_ref().map(|step| &*step.evidence).join("; ");
        let [first, second] = steps;
        let is_worse = second.has_failed() && !first.has_failed();
        let worst = if is_worse || first.state == StepState::Passed {
            second
        } else {
            first
        };
        if worst.has_failed() && self.may_be_outdated() {
            let evidence = evidence + "; frr-k8s reports sessions only every two minutes";
            return STEP.unknown(evidence).run_on(self.from.name, SUMMARY);
        }
        Step { evidence, ..worst }
    }

    /// frr-k8s' first report usually precedes the session. The diagnosis discounts it if all routes are present.
    fn may_be_outdated(&self) -> bool {
        let is_polled = |end: &End<'_>| !end.node.frr.is_some_and(is_from_frr_agent);
        let mut findings = self.context.findings.iter();
        self.ends().into_iter().all(is_polled)
            && self.has_kernel_routes()
            && findings.all(|finding| causes::step_of(finding) != STEP)
    }
}

impl Context<'_> {
    /// The selected sessions, in the network's VRFs and, if there are such, of the endpoints' IP families.
    pub(super) fn sessions<'e>(
        &self,
        end: &End<'e>,
        selected: impl Fn(&Session<'_>) -> bool,
    ) -> Vec<&'e Session<'e>> {
        let in_vrf = |session: &Session<'_>| {
            let vrf = session.state.status.as_ref().and_then(|s| s.vrf.as_deref());
            self.network.uses_vrf || matches!(vrf, None | Some("" | "default"))
        };
        let sessions = end.node.sessions.iter();
        let all: Vec<&Session<'_>> = sessions.filter(|s| in_vrf(s) && selected(s)).collect();
        let in_family = |s: &&Session<'_>| family(s).is_none_or(|f| self.families.contains(&f));
        let own: Vec<&Session<'_>> = all.iter().copied().filter(in_family).collect();
        if own.is_empty() { all } else { own }
    }

    /// The sessions to route reflectors in a managed fabric, and otherwise those to routers.
    fn uplinks<'e>(&self, end: &End<'e>) -> Vec<&'e Session<'e>> {
        let reflectors: Vec<&str> = self.diagnosis.evidence.reflectors().collect();
        let is_managed = Role::of(&end.node.node).is_some()
            && self.network.advertisements.iter().any(|object| {
                let mut labels = plan_cluster::fabric::labels().into_iter();
                labels.all(|(key, value)| object.labels().get(&key) == Some(&value))
            });
        if is_managed {
            return self.sessions(end, |s| s.peer.is_some_and(|p| reflectors.contains(&p)));
        }
        let routers = self.sessions(end, |session| session.peer.is_none());
        if routers.is_empty() {
            // A fabric of the administrator's own may use nodes as reflectors.
            return self.sessions(end, |_| true);
        }
        routers
    }
}

fn family(session: &Session<'_>) -> Option<Family> {
    session.ip.map(Family::of)
}

fn describe(session: &Session<'_>) -> String {
    let bfd = session.state.status.as_ref();
    let bfd = bfd.and_then(|status| status.bfd_status.as_deref());
    let bfd = bfd.filter(|state| !matches!(*state, "" | "N/A"));
    let mistake = session
        .mistake()
        .map(|(_, text)| format!(" ({text})"))
        .unwrap_or_default();
    format!(
        "{} {} {}{}{mistake}",
        session.peer.unwrap_or("router"),
        session
            .ip
            .map_or_else(|| session.address.to_owned(), |ip| ip.to_string()),
        session.bgp,
        bfd.map(|state| format!(" (BFD {state})"))
            .unwrap_or_default()
    )
}

/// The node needs one working session in each IP family that it has sessions in.
pub(super) fn judge(end: &End<'_>, sessions: &[&Session<'_>]) -> Step {
    let name = end.name;
    if sessions.is_empty() {
        let evidence = format!("no BGPSessionState of {name} shows a session for these routes");
        return STEP.unknown(evidence).run_on(name, SUMMARY);
    }
    if end.node.sessions_are_stale() || end.is_lost {
        let evidence = format!("the session reports of {name} are stale");
        return STEP.unknown(evidence).run_on(name, SUMMARY);
    }
    let lacks = |works: fn(&Session<'_>) -> bool| {
        let has_twin = |of| sessions.iter().any(|s| family(s) == family(of) && works(s));
        !sessions.iter().all(|session| has_twin(session))
    };
    let mut sorted = sessions.to_vec();
    sorted.sort_by_key(|session| session.established && !session.bfd_down);
    let evidence = format!("{name} to {}", listed(sorted.into_iter().map(describe)));
    if lacks(|session| session.established) {
        STEP.failed(Cause::BgpSessionsDown.name(), evidence)
            .on(name)
    } else if lacks(|session| session.established && !session.bfd_down) {
        STEP.failed(Cause::BfdDown.name(), evidence).on(name)
    } else {
        STEP.passed(evidence)
    }
}
