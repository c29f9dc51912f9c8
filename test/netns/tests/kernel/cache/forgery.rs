//! No invalid or forged packet uses or changes an entry.

use std::net::{SocketAddr, UdpSocket};

use socket2::{Domain, Protocol, Socket, Type};

use super::node::*;

/// Sends a TCP or UDP header and its data from the client, with the checksum that they have.
fn send_raw(node: &Node, to: SocketAddr, protocol: Protocol, bytes: &[u8], count: usize) {
    let open = || Socket::new(Domain::for_address(to), Type::RAW, Some(protocol)).unwrap();
    let socket = node.on(CLIENT, open);
    for _ in 0..count {
        socket
            .send_to(bytes, &SocketAddr::new(to.ip(), 0).into())
            .unwrap();
    }
}

fn sum(words: impl Iterator<Item = u8>) -> u16 {
    let bytes = Vec::from_iter(words);
    let total: u32 = bytes
        .chunks(2)
        .map(|pair| u32::from(pair[0]) << 8 | u32::from(pair[1]))
        .sum();
    u16::try_from((total - 1) % 0xffff + 1).unwrap()
}

fn pseudo_header(from: SocketAddr, to: SocketAddr, protocol: u8, length: u8) -> Vec<u8> {
    let octets = |end: SocketAddr| match end {
        SocketAddr::V4(end) => end.ip().octets().to_vec(),
        SocketAddr::V6(end) => end.ip().octets().to_vec(),
    };
    [octets(from), octets(to), vec![0, protocol, 0, length]].concat()
}

#[test]
fn a_corrupt_datagram_is_no_model_for_the_next_ones() {
    with_node(async |node| {
        for path in paths() {
            let ends = node.new_udp(path);
            let from = ends[0].local_addr().unwrap();
            // The second checksum is the one that a socket leaves to the device.
            let partial = sum(pseudo_header(from, path.target, 17, 72).into_iter());
            let learned = node.table().counters().unwrap().learned;
            for (length, checksum) in [(72, 1), (72, partial), (200, 0)] {
                let header =
                    [from.port(), path.target.port(), length, checksum].map(u16::to_be_bytes);
                let datagram = [header.as_flattened(), &[9; 64]].concat();
                send_raw(node, path.target, Protocol::UDP, &datagram, WARM_UP);
            }
            assert_eq!(
                node.table().counters().unwrap().learned,
                learned,
                "{path:?}"
            );
            echo(&ends, WARM_UP, 64);
        }
    });
}

#[test]
fn a_segment_that_conntrack_rejects_does_not_change_the_translation() {
    with_node(async |node| {
        let path = direct(OUTSIDE, false);
        let ends = node.tcp(path);
        let from = ends[0].local_addr().unwrap();
        // A client's SYN-ACK in the middle of a connection is well-formed, but passes without SNAT.
        let words = [from.port(), PORT, 0, 1, 0, 1, 0x5012, 1000, 0, 0];
        let mut segment = words.map(u16::to_be_bytes).concat();
        let all = pseudo_header(from, path.target, 6, 20)
            .into_iter()
            .chain(segment.clone());
        segment[16..18].copy_from_slice(&(!sum(all)).to_be_bytes());
        node.shell(OUTSIDE, "nft 'add table ip t; add chain ip t c { type filter hook input priority 0; }; add rule ip t c ip saddr 10.0.0.2 counter drop'");
        send_raw(node, path.target, Protocol::TCP, &segment, 1);
        exchange(&ends, 10, 64);
        let leaked = node.shell(OUTSIDE, "nft list chain ip t c");
        assert!(leaked.contains("packets 1 "), "{leaked}");
    });
}

#[test]
fn another_pod_cannot_use_an_entry() {
    with_node(async |node| {
        shell("nft add rule inet node forward iifname near ip saddr 10.0.0.2 drop");
        let [client, server] = node.udp(direct(OUTSIDE, false));
        node.shell(NEAR, "ip address add 10.0.0.2 dev eth0");
        let forger = node.on(NEAR, || {
            UdpSocket::bind(client.local_addr().unwrap()).unwrap()
        });
        forger.connect(client.peer_addr().unwrap()).unwrap();
        assert!(!arrives(&forger, &server) && arrives(&client, &server));
    });
}

#[test]
fn a_one_way_flow_is_cached_only_while_no_ticket_can_be_forged() {
    with_node(async |node| {
        for (is_strict, expected) in [(true, 0), (false, 1)] {
            node.table().set_strict(is_strict).unwrap();
            let [client, server] = node.new_udp(service(false));
            (0..WARM_UP).for_each(|_| deliver(&client, &server, b"one way"));
            assert_eq!(
                node.hits(|| deliver(&client, &server, b"one way")),
                expected
            );
        }
    });
}
