//! Polls bgpd while a rollback waits for a withdrawal.
//! In: the requested subnets, bgpd's socket, and the FRRNodeState if that socket is not accessible. Out: a reply for each subnet.
//! Invariant: each reply carries the ID of the request that was current before bgpd was asked.
//! Not here: how long to wait (`plan_node::adopt::withdrawal`).

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;

use frr_edge::Frr;
use frr_edge::show::ShowError;
use frr_edge::vty::{VtyError, says_gone};
use model::Prefix;
use plan_node::adopt::node_state::Report;
use plan_node::adopt::requests::{ByNetwork, Tagged};
use plan_node::adopt::withdrawal::{Answers, Reply, Request};
use tokio::sync::watch;

use super::reader;

const INTERVAL: Duration = Duration::from_secs(1);
/// The deadline for one subnet. It covers two commands: one for its VRF, and one for a VRF that leaks the route.
const TIMEOUT: Duration = Duration::from_secs(2);

pub(super) type Reader = reader::Reader<ByNetwork<Request>, Answers>;

/// Answers withdrawal requests. `follow` starts to read the FRRNodeState until its receiver is dropped.
pub(super) async fn run(
    mut task: reader::Task<ByNetwork<Request>, Answers>,
    frr: Frr,
    follow: impl Fn() -> watch::Receiver<Report>,
) {
    let mut reports = None;
    loop {
        let requests = task.requests();
        let networks = poll(&frr, &requests).await;
        let mut replies = networks.values().flat_map(|answer| answer.value.values());
        if replies.any(|reply| *reply == Reply::NoSocket) {
            reports.get_or_insert_with(&follow);
        } else if requests.is_empty() {
            reports = None;
        }
        let node_state = reports.as_ref().map(|reports| reports.borrow().clone());
        task.publish(Answers {
            networks,
            node_state,
        });
        task.wait(INTERVAL).await;
    }
}

/// Asks about each network's subnets, up to the first one that is advertised.
async fn poll(frr: &Frr, requests: &ByNetwork<Request>) -> ByNetwork<BTreeMap<Prefix, Reply>> {
    let mut answers = ByNetwork::new();
    let (mut has_answered, mut is_hung) = (false, false);
    for (name, Tagged { id, value: request }) in requests {
        let mut value = BTreeMap::new();
        for subnet in &request.subnets {
            let reply = if frr.instance().is_empty() {
                Reply::NoSocket
            } else if is_hung {
                Reply::Silent
            } else {
                let asked = frr.originates(request.vrf.as_deref(), subnet);
                let answer = tokio::time::timeout(TIMEOUT, asked).await;
                // One bgpd serves all networks, so a hung one costs one timeout for all of them.
                is_hung = answer.is_err() && !has_answered;
                answer.map_or(Reply::Silent, reply)
            };
            has_answered |= matches!(reply, Reply::Advertised | Reply::NotAdvertised);
            value.insert(*subnet, reply);
            if reply == Reply::Advertised {
                break;
            }
        }
        answers.insert(name.clone(), Tagged { id: *id, value });
    }
    answers
}

fn reply(answer: Result<bool, ShowError>) -> Reply {
    match answer {
        Ok(true) => Reply::Advertised,
        Ok(false) => Reply::NotAdvertised,
        Err(ShowError::Vty(VtyError::Io { source, .. }))
            if [ErrorKind::NotFound, ErrorKind::PermissionDenied].contains(&source.kind()) =>
        {
            Reply::NoSocket
        }
        Err(ShowError::Vty(VtyError::Io { source, .. })) if says_gone(&source) => Reply::NotRunning,
        Err(_) => Reply::Silent,
    }
}
