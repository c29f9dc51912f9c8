//! Frames in, addresses and released frames out.

mod edits;
mod lookups;

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use etherparse::{IpFragOffset, Ipv4Header, PacketBuilder, PacketHeaders};
use model::{Family, NetworkName, ObjectKey};
use plan_policy::dns::Age;
use plan_policy::{Planner, SwitchPort};
use serde_json::json;
use simple_dns::rdata::{CNAME, RData};
use simple_dns::{CLASS, Name, Packet, Question, ResourceRecord, TYPE};
use tokio::time::Instant;

use super::State;
use super::answer::Answer;
use super::history::Seen;
use super::name::{GRACE, LONGEST, MAX_ADDRESSES};
use super::relay::{MAX_HOLD, Queue};
use super::state::Guarded;
use crate::decode::admin::{Kind, decode_with_names};

const TTL: u32 = 5;

/// The port `web` has a firewall with one rule for `*.a.example`. Its network has the resolver's address in its subnet.
fn state(action: &str, network: &str) -> State {
    let object = json!({"metadata": {"namespace": "shop"}, "spec": {"egress": [{"type": action, "to": {"dnsName": "*.a.example"}}]}});
    let (policy, names) =
        decode_with_names(Kind::Firewall, &serde_json::from_value(object).unwrap());
    let (mut planner, key, network) = (
        Planner::default(),
        ObjectKey::new("shop", "EgressFirewall:default"),
        NetworkName::from(network),
    );
    planner.set_has_tiers(true);
    planner.set_subnets(&[(network.clone(), vec!["10.0.0.0/8".parse().unwrap()])].into());
    planner.set_admin_policy(&key, Some(policy.into()));
    planner.set_dns_names(&key, names);
    planner.set_port(
        &ObjectKey::new("shop", "web"),
        [1; 16],
        Some(SwitchPort {
            name: "web".to_owned(),
            network,
            families: Family::ALL.into(),
        }),
    );
    for misses in [true, false] {
        planner.set_misses_lookups(misses);
        planner.plan();
        let mut acls = planner.port_groups().values().flat_map(|group| &group.acls);
        assert_eq!(
            acls.any(|acl| acl.matches.ends_with("&& ip") && !acl.matches.contains('$')),
            misses && action == "Deny"
        );
    }
    let state = State::default();
    state.set_groups(planner.dns_groups());
    state.guarded.send_replace(Guarded {
        ports: ["web".to_owned()].into(),
        resolvers: [[10_u8; 4].into(), [10_u8; 16].into()].into(),
    });
    state
}

fn ip(number: u32) -> IpAddr {
    Ipv4Addr::from_bits(number).into()
}

/// The name is an alias for `edge.example`. One record has nothing to do with either.
fn response(name: &str, addresses: std::ops::Range<u32>) -> Vec<u8> {
    let record = |name, data| ResourceRecord::new(Name::new_unchecked(name), CLASS::IN, TTL, data);
    let mut packet = Packet::new_reply(1);
    packet.questions.push(Question::new(
        Name::new_unchecked(name),
        TYPE::A.into(),
        CLASS::IN.into(),
        false,
    ));
    packet.answers.extend(
        addresses
            .map(|number| record("Edge.example", RData::A(Ipv4Addr::from_bits(number).into()))),
    );
    packet.answers.push(record(
        "stray.a.example",
        RData::A(Ipv4Addr::BROADCAST.into()),
    ));
    packet.answers.push(record(
        name,
        RData::CNAME(CNAME(Name::new_unchecked("edge.example"))),
    ));
    packet.build_bytes_vec_compressed().unwrap()
}

fn udp(message: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    PacketBuilder::ethernet2([2; 6], [4; 6])
        .ipv4([10; 4], [11; 4], 9)
        .udp(53, 999)
        .write(&mut frame, message)
        .unwrap();
    frame
}

/// Without data, it is the SYN. The sequence numbers wrap around.
fn tcp(offset: u32, data: &[u8]) -> Vec<u8> {
    let number = offset.wrapping_sub(100 + u32::from(data.is_empty()));
    let builder = PacketBuilder::ethernet2([2; 6], [4; 6])
        .ipv6([10; 16], [11; 16], 9)
        .tcp(53, 999, number, 1);
    let mut frame = Vec::new();
    if data.is_empty() {
        builder.syn()
    } else {
        builder
    }
    .write(&mut frame, data)
    .unwrap();
    frame
}

fn learned(state: &State, age: Age) -> Vec<IpAddr> {
    state
        .addresses
        .borrow()
        .names
        .values()
        .flat_map(|name| name.addresses(age))
        .collect()
}

fn receive(state: &State, port: &str, message: &[u8], at: Instant) {
    let seen = Seen {
        answer: Answer::parse(message).unwrap(),
        at,
        is_authentic: true,
    };
    state.learn(port, [10; 4].into(), seen);
}

/// Whether anything is released at once.
fn passes(queue: &mut Queue, state: &State, frame: Vec<u8>) -> bool {
    queue.push(state, "web", frame, Instant::now());
    !queue
        .release(*state.installed.borrow(), Instant::now())
        .is_empty()
}

#[tokio::test(start_paused = true)]
async fn only_an_answer_with_new_addresses_waits() {
    let (state, mut queue, now) = (state("Allow", "default"), Queue::default(), Instant::now());
    let frame = udp(&response("X.a.example", 1..3));
    let mut offloaded = frame.clone();
    offloaded[40] ^= 1;
    assert!(!passes(&mut queue, &state, offloaded));
    assert!(passes(
        &mut queue,
        &state,
        udp(&response("b.example", 7..8))
    ));
    assert_eq!(learned(&state, Age::Current), [ip(1), ip(2)]);
    assert!(queue.release(1, now).is_empty());
    assert_eq!(queue.release(2, now).concat(), frame);
    state.installed.send_replace(2);
    assert!(passes(&mut queue, &state, frame));
    assert!(!passes(
        &mut queue,
        &state,
        udp(&response("x.a.example", 3..4))
    ));
    assert_eq!(queue.release(2, now + MAX_HOLD).len(), 1);
}

#[test]
fn a_denied_name_is_not_answered_before_its_drop_exists() {
    let (state, mut queue, now) = (state("Deny", "default"), Queue::default(), Instant::now());
    for (installed, released) in [(0, 0), (1, 1)] {
        queue.push(&state, "web", udp(&response("x.a.example", 1..2)), now);
        assert_eq!(queue.release(installed, now + MAX_HOLD).len(), released);
    }
}

#[test]
fn other_pods_tenant_subnets_and_dotted_labels_teach_nothing() {
    let mut dotted = response("x-a.example", 1..2);
    dotted[14] = b'.';
    let valid = response("x.a.example", 1..2);
    for (network, port, message) in [
        ("default", "other", &valid),
        ("shop_net", "web", &valid),
        ("default", "web", &dotted),
    ] {
        let state = state("Allow", network);
        Queue::default().push(&state, port, udp(message), Instant::now());
        assert!(learned(&state, Age::Any).is_empty(), "{network} {port}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_tcp_answer_waits_with_its_last_missing_segment() {
    let (state, mut queue) = (state("Allow", "default"), Queue::default());
    let message = response("x.a.example", 1..201);
    let stream = [
        &u16::try_from(message.len()).unwrap().to_be_bytes(),
        &message[..],
    ]
    .concat();
    for frame in [
        tcp(0, &stream),
        tcp(0, &[]),
        tcp(2000, &stream[2000..]),
        tcp(0, &stream[..1]),
    ] {
        assert!(passes(&mut queue, &state, frame));
    }
    assert!(learned(&state, Age::Any).is_empty());
    assert!(!passes(&mut queue, &state, tcp(0, &stream[..2100])));
    assert!(
        !passes(&mut queue, &state, tcp(0, &stream[..10])),
        "a retransmission"
    );
    assert_eq!(learned(&state, Age::Current).len(), 200);
    let frames = queue.release(200, Instant::now());
    assert_eq!(frames[1], tcp(448, &stream[448..896]));
    let data = frames.iter().flat_map(|frame| {
        PacketHeaders::from_ethernet_slice(frame)
            .unwrap()
            .payload
            .slice()
    });
    assert!(data.eq(stream[..2100].iter().chain(&stream[..10])));
}

#[tokio::test(start_paused = true)]
async fn a_datagram_waits_with_its_last_missing_fragment() {
    let (state, mut queue) = (state("Allow", "default"), Queue::default());
    let whole = udp(&response("x.a.example", 1..101));
    let (header, data) = Ipv4Header::from_slice(&whole[14..]).unwrap();
    let fragment = |offset: u16, part: &[u8]| {
        let mut header = Ipv4Header {
            fragment_offset: IpFragOffset::try_new(offset / 8).unwrap(),
            more_fragments: offset == 0,
            ..header.clone()
        };
        header.set_payload_len(part.len()).unwrap();
        [&whole[..14], &header.to_bytes(), part].concat()
    };
    assert!(passes(&mut queue, &state, fragment(800, &data[800..])));
    assert!(!passes(&mut queue, &state, fragment(0, &data[..800])));
    assert_eq!(
        queue.release(100, Instant::now()),
        [fragment(0, &data[..800])]
    );
}

#[test]
fn an_expired_address_stays_only_for_allowed_connections() {
    for (action, lifetime, kept) in [
        ("Allow", Duration::from_secs(TTL.into()), 1),
        ("Deny", LONGEST, 0),
    ] {
        let (state, now) = (state(action, "default"), Instant::now());
        receive(&state, "web", &response("x.a.example", 1..2), now);
        for (after, expected) in [(GRACE / 2, [1, 1]), (GRACE, [0, kept])] {
            state
                .addresses
                .send_modify(|all| all.expire(now + lifetime + after));
            assert_eq!(
                [Age::Current, Age::Any].map(|age| learned(&state, age).len()),
                expected
            );
        }
    }
}

#[test]
fn a_full_name_keeps_its_connected_and_current_addresses() {
    let (state, now) = (state("Allow", "default"), Instant::now());
    let learn = |range, at| receive(&state, "web", &response("x.a.example", range), at);
    learn(2..u32::try_from(MAX_ADDRESSES).unwrap() + 2, now);
    learn(1..2, now + LONGEST);
    state.addresses.send_modify(|all| {
        all.expire(now + LONGEST);
        assert!(all.is_full() && all.evict(&[ip(2)].into()).is_empty() && !all.is_full());
    });
    assert_eq!(learned(&state, Age::Any)[..3], [ip(1), ip(2), ip(204)]);
}

#[test]
fn a_damaged_frame_is_still_delivered() {
    let (state, mut queue, now) = (state("Allow", "default"), Queue::default(), Instant::now());
    let frame = udp(&response("x.a.example", 1..3));
    for (index, value) in (0..frame.len()).flat_map(|index| {
        (0..=66)
            .chain([0xc0, 0xff])
            .map(move |value| (index, value))
    }) {
        let mut damaged = frame.clone();
        damaged[index] = value;
        queue.push(&state, "web", damaged, now);
        assert_eq!(queue.release(u64::MAX, now).len(), 1);
    }
}

#[test]
fn a_port_waits_for_its_acls_and_keeps_them_while_its_policy_is_postponed() {
    let state = state("Allow", "default");
    for (is_postponed, is_written) in [(true, false), (false, true), (true, true)] {
        state.set_written(|_| is_postponed);
        assert_eq!(state.written.borrow().contains("web"), is_written);
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_may_be_forged_only_denies() {
    let gaps: [fn(&mut Guarded); 2] = [|all| all.ports.clear(), |all| all.resolvers.clear()];
    for (action, count) in [("Allow", 0), ("Deny", 2)] {
        for gap in gaps {
            let state = state(action, "default");
            state.guarded.send_modify(gap);
            passes(
                &mut Queue::default(),
                &state,
                udp(&response("x.a.example", 1..3)),
            );
            assert_eq!(learned(&state, Age::Any).len(), count);
        }
    }
}

#[test]
fn records_after_the_answer_section_do_not_matter() {
    let mut signed = response("x.a.example", 1..2);
    signed[11] = 1;
    // A TSIG record, whose class is ANY.
    signed.extend(b"\x03key\0\0\xfa\0\xff\0\0\0\0\0\x02\0\0");
    assert_eq!(Answer::parse(&signed).unwrap().addresses, [ip(1)]);
}

#[test]
fn a_chain_may_pass_through_any_label() {
    for alias in ["*.cdn.test", "0/25.cdn.test", "a b.cdn.test"] {
        let (state, now) = (state("Allow", "default"), Instant::now());
        receive(
            &state,
            "web",
            &edits::chain(&["x.a.example", alias], 1),
            now,
        );
        assert_eq!(learned(&state, Age::Current), [ip(1)], "{alias}");
    }
}
