//! Resolves the names without wildcards, for pods that keep an address for long or never look it up.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use agent_core::Context;
use api::reports::DNS_NAMES_RESOLVED;
use model::Cause;
use plan_policy::dns::Target;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::addresses::LONGEST;
use super::answer::{Answer, PORT};
use super::state::State;

/// The shortest interval between two lookups of a name. It leaves room for one failure within an address's lifetime.
const SHORTEST: Duration = Duration::from_secs(10);
/// The interval for a name without addresses.
const EMPTY: Duration = Duration::from_mins(1);
const TIMEOUT: Duration = Duration::from_secs(3);
/// Per policy, so that one policy's slow names do not delay those of the others.
const CONCURRENT: usize = 8;
/// The failed lookups in a row after which a denied name is reported.
const FAILURES: u32 = 3;

pub(super) fn report(context: &Context, state: &State) {
    let failing = Vec::from_iter(
        state
            .looked_up
            .borrow()
            .iter()
            .filter(|(_, works)| !**works)
            .map(|(id, _)| id.clone()),
    );
    let message = failing.iter().find_map(|id| {
let Target { policy, pattern, denies, .. } = state.addresses.borrow().names.get(id)?.target.clone();
denies.then(|| format!("no resolver answers the node's TCP queries for {pattern}, so {policy} denies only the addresses that pods look up"))
});
    agent_core::faults::report(
        context.readiness.faults(),
        (DNS_NAMES_RESOLVED, Cause::DnsLookupsFailing),
        message,
    );
}

pub(super) async fn run(context: &Context, state: &Arc<State>) {
    let (mut groups, mut results) = (state.groups.subscribe(), state.looked_up.subscribe());
    // Dropping a `JoinSet` ends its task.
    let mut tasks = BTreeMap::<String, JoinSet<()>>::new();
    loop {
        let mut old = std::mem::take(&mut tasks);
        for group in groups.borrow().iter().flatten() {
            let turns = Arc::new(Semaphore::new(CONCURRENT));
            for (id, name) in group
                .targets
                .iter()
                .filter_map(|(id, target)| Some((id, target.pattern.exact()?)))
            {
                let start = || {
                    JoinSet::from_iter([refresh(
                        Arc::clone(state),
                        Arc::clone(&turns),
                        id.clone(),
                        name.to_owned(),
                    )])
                };
                tasks.insert(id.clone(), old.remove(id).unwrap_or_else(start));
            }
        }
        drop(old);
        state.looked_up.send_if_modified(|all| {
            all.extract_if(.., |id, _| !tasks.contains_key(id)).count() > 0
        });
        report(context, state);
        tokio::select! {
            _ = groups.changed() => {}
            _ = results.changed() => {}
        }
    }
}

async fn refresh(state: Arc<State>, turns: Arc<Semaphore>, id: String, name: String) {
    let (mut resolvers, mut installed, mut failures) =
        (state.resolvers.subscribe(), state.installed.subscribe(), 0);
    loop {
        let servers = resolvers
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|all| all.clone())
            .unwrap_or_default();
        let turn = turns.acquire().await;
        let (v4, v6) = tokio::join!(
            look_up(&servers, &name, TYPE::A),
            look_up(&servers, &name, TYPE::AAAA)
        );
        drop(turn);
        failures = if v4.is_some() || v6.is_some() {
            0
        } else {
            FAILURES.min(failures + 1)
        };
        let answers = v4
            .iter()
            .chain(&v6)
            .filter(|answer| !answer.addresses.is_empty());
        let ttl = answers.clone().map(|answer| answer.ttl).min();
        let needed = answers
            .map(|answer| {
                state
                    .learn(answer, Instant::now(), |group, _| {
                        group.targets.contains_key(&id)
                    })
                    .all
            })
            .max();
        drop(
            installed
                .wait_for(|revision| Some(*revision) >= needed)
                .await,
        );
        let works = failures < FAILURES;
        state
            .looked_up
            .send_if_modified(|all| all.insert(id.clone(), works) != Some(works));
        sleep(if failures > 0 {
            SHORTEST * failures
        } else {
            ttl.unwrap_or(EMPTY).clamp(SHORTEST, LONGEST)
        })
        .await;
    }
}

async fn look_up(servers: &BTreeSet<IpAddr>, name: &str, kind: TYPE) -> Option<Answer> {
    for server in servers {
        if let Ok(Some(response)) =
            timeout(TIMEOUT, ask(SocketAddr::new(*server, PORT), name, kind)).await
            && let Some(answer) = Answer::parse(&response)
        {
            return Some(answer);
        }
    }
    None
}

/// TCP needs neither a second attempt for large answers nor a defense against forged ones.
async fn ask(server: SocketAddr, name: &str, kind: TYPE) -> Option<Vec<u8>> {
    let mut packet = Packet::new_query(1);
    packet.set_flags(PacketFlag::RECURSION_DESIRED);
    packet.questions.push(Question::new(
        Name::new_unchecked(name),
        kind.into(),
        CLASS::IN.into(),
        false,
    ));
    let query = packet.build_bytes_vec().ok()?;
    let mut stream = TcpStream::connect(server).await.ok()?;
    stream
        .write_all(
            &[
                &u16::try_from(query.len()).ok()?.to_be_bytes(),
                query.as_slice(),
            ]
            .concat(),
        )
        .await
        .ok()?;
    let mut response = vec![0; stream.read_u16().await.ok()?.into()];
    stream.read_exact(&mut response).await.ok()?;
    Some(response)
}
