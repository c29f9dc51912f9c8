//! Names the mistake that a session's evidence shows.
//! In: what frr-agent reports about one session. Out: a cause, and a sentence with the evidence and the side that must change.
//! Invariant: if the evidence fits several mistakes, the sentence lists them.

use api::frr_state::evidence::{Evidence, Failure, Rejection};
use model::Cause;

use super::evidence::Session;

/// A cause and its sentence, which is the same for all nodes with that mistake.
pub(crate) type Mistake = (Cause, String);

const REJECTIONS: [(Rejection, Cause, &str); 3] = [
    (
        Rejection::InvalidAttribute,
        Cause::BgpFirstAsMismatch,
        "FRR discards the router's routes for an incorrect first AS, as from a route server, or less likely for another invalid attribute",
    ),
    (
        Rejection::AsLoop,
        Cause::BgpAsLoop,
        "FRR rejects the router's routes as an AS path loop, because the path contains the node's AS",
    ),
    (
        Rejection::Filtered,
        Cause::BgpRoutesFiltered,
        "the node's inbound filter rejects routes of the router, such as an aggregate or a default route, and no accepted route replaces them",
    ),
];

const PASSWORDS: [(Failure, &str); 3] = [
    (
        Failure::PasswordUnexpected,
        "the router has a password and the node has none (the kernel's TCPMD5Unexpected rises; it counts all neighbors together)",
    ),
    (
        Failure::PasswordMissing,
        "the node has a password and the router has none (the kernel's TCPMD5NotFound rises; it counts all neighbors together)",
    ),
    (
        Failure::PasswordWrong,
        "the node and the router have different passwords (the kernel's TCPMD5Failure rises; it counts all neighbors together)",
    ),
];

impl Session<'_> {
    /// Why the session is down, or provides no usable route.
    pub(crate) fn mistake(&self) -> Option<Mistake> {
        let evidence = self.evidence.as_ref()?;
        if !self.established {
            let other = self.peer.map_or("router", |_| "other node");
            return failure(evidence).map(|(cause, text)| (cause, text.replace("router", other)));
        }
        let is_unusable = evidence.accepts_nothing || evidence.unreachable_next_hop.is_some();
        (is_unusable && self.peer.is_none()).then(|| self.missing_route())
    }

    /// Why an established session does not provide a route.
    pub(super) fn missing_route(&self) -> Mistake {
        let evidence = self.evidence.clone().unwrap_or_default();
        if let Some(hop) = evidence.unreachable_next_hop {
            return (
                Cause::BgpNextHopUnreachable,
                format!(
                    "the router sends routes with the next hop {hop}, which FRR reports as inaccessible"
                ),
            );
        }
        let latest = REJECTIONS
            .iter()
            .filter(|(reason, ..)| evidence.rejections.contains(reason));
        let (cause, mut text) = match latest.clone().next() {
            Some((_, cause, _)) => (
                *cause,
                Vec::from_iter(latest.map(|(.., text)| *text)).join("; "),
            ),
            None => (Cause::BgpRoutesNotSent, not_sent(&evidence)),
        };
        for (reason, earlier, _) in REJECTIONS {
            if evidence.earlier_rejections.contains(&reason) {
                text += &format!("; earlier updates showed {}", earlier.name());
            }
        }
        (cause, text)
    }
}

fn not_sent(evidence: &Evidence) -> String {
    let observed = match (evidence.accepts_nothing, evidence.counts_rejections) {
        (true, true) => "FRR has accepted 0 prefixes, because the router sends none",
        (false, true) => "the router does not send the route",
        (_, false) => "FRR has not accepted the route, and reports no rejection",
    };
    let third = match (evidence.local_as, evidence.remote_as) {
        (0, _) => "it lacks route reflection (iBGP) or as-override (eBGP)".to_owned(),
        (local, remote) if local == remote => {
            "the nodes are not its route reflector clients, which iBGP requires".to_owned()
        }
        (local, _) => format!("it suppresses an AS loop towards AS {local} and needs as-override"),
    };
    format!(
        "{observed}: the router's export policy omits the pod subnets, its import policy rejects them, or {third}"
    )
}

fn failure(evidence: &Evidence) -> Option<Mistake> {
    let failure = evidence.failure.as_ref()?;
    let Failure::Notification { sent, code, text } = failure else {
        let (_, text) = PASSWORDS.into_iter().find(|(known, _)| known == failure)?;
        return Some((Cause::BgpPasswordMismatch, text.to_owned()));
    };
    let (local, remote) = (evidence.local_as, evidence.remote_as);
    let (cause, meaning) = match (code, sent) {
        ((2, 2), true) if remote == 0 => (
            Cause::BgpAsMismatch,
            "the router's AS does not fit dynamicASN; correct that field in the FRRConfiguration"
                .to_owned(),
        ),
        ((2, 2), true) => (
            Cause::BgpAsMismatch,
            format!(
                "the node expects AS {remote}, but the router has another; correct the neighbor's asn in the FRRConfiguration, or the router's own AS"
            ),
        ),
        ((2, 2), false) => (
            Cause::BgpAsMismatch,
            format!(
                "the router does not expect the node's AS {local}; correct the remote AS on the router"
            ),
        ),
        ((6, 1), true) => (
            Cause::BgpPrefixLimit,
            "the router exceeds maximum-prefix in the node's raw configuration".to_owned(),
        ),
        ((6, 1), false) => (
            Cause::BgpPrefixLimit,
            "the node exceeds the prefix limit on the router".to_owned(),
        ),
        ((6, _), _) => (
            Cause::BgpSessionsDown,
            "the neighbor has disabled the session".to_owned(),
        ),
        (_, true) => (
            Cause::BgpSessionRejected,
            "the node rejects a setting of the router".to_owned(),
        ),
        (_, false) => (
            Cause::BgpSessionRejected,
            "the router rejects a setting of the node".to_owned(),
        ),
    };
    let verb = if *sent { "sent" } else { "received" };
    Some((cause, format!("FRR {verb} {text:?}: {meaning}")))
}
