//! The node's own lookups.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::super::client::{Client, Failure, IDLE};
use super::super::schedule::{CONCURRENT, SHORTEST, Schedule};
use super::edits::{chain, firewall};
use super::*;

#[derive(Default)]
struct Counts {
    connections: AtomicUsize,
    queries: AtomicUsize,
}

async fn serve(
    mut stream: TcpStream,
    per_connection: usize,
    counts: Arc<Counts>,
) -> std::io::Result<()> {
    for _ in 0..per_connection {
        let mut query = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut query).await?;
        counts.queries.fetch_add(1, Ordering::Relaxed);
        let name = Packet::parse(&query).unwrap().questions[0]
            .qname
            .to_string();
        let mut response = chain(&[&name], 1);
        response[3] |= if name == "broken.test" { 2 } else { 0 };
        let length = u16::try_from(response.len()).unwrap().to_be_bytes();
        stream.write_all(&[&length, &response[..]].concat()).await?;
    }
    Ok(())
}

async fn resolver(per_connection: usize) -> (SocketAddr, Arc<Counts>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, counts) = (listener.local_addr().unwrap(), Arc::<Counts>::default());
    let shared = Arc::clone(&counts);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            shared.connections.fetch_add(1, Ordering::Relaxed);
            tokio::spawn(serve(stream, per_connection, Arc::clone(&shared)));
        }
    });
    (address, counts)
}

fn numbered(count: usize) -> Vec<String> {
    Vec::from_iter((0..count).map(|number| format!("n{number}.test")))
}

fn refs(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}

#[tokio::test]
async fn ten_policies_with_the_same_names_share_their_lookups() {
    let ((server, counts), state, names) =
        (resolver(usize::MAX).await, State::default(), numbered(50));
    let groups = |count| {
        let own = |n| firewall(&format!("t{n}"), &refs(&names), &[&format!("p{n}")]);
        Vec::from_iter((0..count).flat_map(own))
    };
    state.servers.send_replace(Some(vec![server]));
    state.set_groups(groups(9));
    let mut addresses = state.addresses.subscribe();
    tokio::select! {
        () = super::super::lookups::run(&state, drop) => {}
        _ = addresses.wait_for(|all| all.resolved.len() == 50) => {}
    }
    state.set_groups(groups(10));
    assert_eq!(learned(&state, Age::Current).len(), 500);
    assert_eq!(counts.queries.load(Ordering::Relaxed), 100);
}

#[tokio::test]
async fn a_connection_is_reused_until_either_side_closes_it() {
    let ((server, counts), client) = (resolver(4).await, Client::default());
    for name in numbered(10) {
        let answer = client.look_up(&[server], &name, TYPE::A).await.unwrap();
        assert_eq!(answer.addresses, [ip(1)]);
    }
    assert_eq!(counts.connections.load(Ordering::Relaxed), 3);
    assert!(!client.close_idle(Instant::now() + IDLE));
}

#[tokio::test]
async fn the_third_failure_of_a_denied_name_is_reported_with_its_cause() {
    let ((server, _), client) = (resolver(9).await, Client::default());
    for (servers, rule, expected) in [
        (
            &[server][..],
            "!broken.test",
            Some("a resolver returns SERVFAIL to"),
        ),
        (&[], "!broken.test", Some("no resolver answers")),
        (&[server], "broken.test", None),
    ] {
        let (mut schedule, mut now) = (Schedule::default(), Instant::now());
        schedule.set_groups(&firewall("shop", &[rule], &["web"]), now);
        for _ in 0..3 {
            assert_eq!((schedule.problem(), schedule.start(now).len()), (None, 1));
            let failure = client.look_up(servers, "broken.test", TYPE::A).await;
            schedule.finish("broken.test", &[failure, Ok(Answer::default())], now, 0);
            now = schedule.next(now).unwrap();
        }
        let expected = expected.map(|cause| {
            format!("{cause} the node's TCP queries for broken.test, so shop/EgressFirewall:default denies only the addresses that pods look up")
        });
        assert_eq!(schedule.problem(), expected);
    }
}

#[test]
fn jitter_spreads_the_lookups_within_an_addresses_lifetime() {
    let (mut schedule, start) = (Schedule::default(), Instant::now());
    schedule.set_groups(&firewall("shop", &refs(&numbered(3)), &["web"]), start);
    let outcome = [
        Answer::parse(&chain(&["a"], 1)).ok_or(Failure::NoResponse),
        Err(Failure::NoResponse),
    ];
    for (name, random) in schedule.start(start).iter().zip([0, 30_000, u16::MAX]) {
        schedule.finish(name, &outcome, start, random);
    }
    let times = std::iter::successors(schedule.next(start), |now| schedule.next(*now));
    let delays = Vec::from_iter(times.map(|due| due - start));
    assert_eq!((delays.len(), delays[0]), (3, SHORTEST));
    assert!(2 * delays[2] < GRACE);
}

#[test]
fn slow_names_of_one_policy_do_not_delay_a_name_that_it_shares() {
    let (mut schedule, now) = (Schedule::default(), Instant::now());
    let names = [numbered(100), vec!["shared.test".to_owned()]].concat();
    let slow = firewall("a", &refs(&names), &["a"]);
    schedule.set_groups(&slow, now);
    assert_eq!(BTreeSet::from_iter(schedule.start(now)).len(), CONCURRENT);
    schedule.set_groups(
        &[slow, firewall("b", &["shared.test"], &["b"])].concat(),
        now,
    );
    assert_eq!(schedule.start(now), ["shared.test"]);
}
