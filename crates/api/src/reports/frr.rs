//! Decodes FRRNodeState and BGPSessionState. frr-k8s defines them, so they have only text.
//! In: their status. Out: faults and addresses. Invariant: any result other than `success` is a fault.

use std::net::IpAddr;

use model::cause::{Cause, Step};

use crate::frr_state::FRRNodeStateStatus;

/// How frr-agent, in any version, reports a daemon that is hung or stopped.
const UNRESPONSIVE: [&str; 5] = [
    "is not responding",
    "does not answer",
    "is not running",
    "does not run",
    "cannot query",
];

/// A failure in FRRNodeState.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrrFault<'a> {
    /// A daemon is unresponsive, or the configuration is rejected.
    pub cause: Cause,
    /// The step that it breaks, which depends on the daemon.
    pub step: Step,
    /// The result's text, for display.
    pub message: &'a str,
}

/// The failures, at most one for each cause.
#[must_use]
pub fn frr_faults(status: &FRRNodeStateStatus) -> Vec<FrrFault<'_>> {
    let conversion = failure(status.last_conversion_result.as_deref());
    let reload = failure(status.last_reload_result.as_deref());
    let unresponsive = reload.filter(|text| UNRESPONSIVE.iter().any(|words| text.contains(words)));
    let rejected = conversion.or(reload.filter(|_| unresponsive.is_none()));
    let unresponsive = unresponsive.map(|message| FrrFault {
        cause: Cause::FrrDaemonUnresponsive,
        step: step_of_first_daemon(message),
        message,
    });
    let rejected = rejected.map(|message| FrrFault {
        cause: if lacks_secret(message) {
            Cause::BgpSecretMissing
        } else {
            Cause::FrrConfigurationRejected
        },
        step: Step::FrrConfiguration,
        message,
    });
    unresponsive.into_iter().chain(rejected).collect()
}

/// In the words of frr-agent, or of frr-k8s.
fn lacks_secret(message: &str) -> bool {
    message.contains("there is no Secret ")
        || (message.contains("secret ") && message.contains(" not found"))
}

fn failure(result: Option<&str>) -> Option<&str> {
    let result = result.filter(|result| *result != "success")?;
    Some(result.strip_prefix("failed: ").unwrap_or(result))
}

fn step_of_first_daemon(message: &str) -> Step {
    let mut words = message.split(|c: char| !c.is_ascii_alphabetic());
    match words.find(|word| ["zebra", "bgpd", "bfdd"].contains(word)) {
        Some("zebra") => Step::KernelRoute,
        Some(_) | None => Step::Session,
    }
}

/// The address in a BGPSessionState's `peer`, which has dashes for colons. `None` for an interface.
#[must_use]
pub fn peer_address(peer: &str) -> Option<IpAddr> {
    peer.replace('-', ":").parse().ok()
}
