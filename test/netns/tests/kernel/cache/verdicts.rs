//! The cache forwards only what the normal path would.

use std::io::IoSliceMut;
use std::net::UdpSocket;
use std::os::fd::AsRawFd;
use std::time::Duration;

use connection_cache::LEASE;
use netlink::decisions::{Decision, DecisionWatcher};
use netns_tests::PATIENCE;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt};
use socket2::SockRef;
use tokio::time::timeout;

use super::node::*;

const DENY: &str = "nft add rule inet node forward drop";

#[test]
fn a_new_epoch_stops_the_very_next_packet() {
    with_node(async |node| {
        let [client, server] = node.udp(service(true));
        shell(DENY);
        assert!(arrives(&client, &server));
        node.table().invalidate().unwrap();
        assert!(!arrives(&client, &server) && !arrives(&server, &client));
    });
}

#[test]
fn without_an_agent_a_deny_applies_after_one_lease() {
    with_node(async |node| {
        let ends = node.udp(service(false));
        node.table().set_lease(LEASE).unwrap();
        node.table().invalidate().unwrap();
        let before = node.table().counters().unwrap().learned;
        echo(&ends, 1, 64);
        assert_eq!(node.table().counters().unwrap().learned, before + 2);
        shell(DENY);
        // The programs' clock lags by up to one timer tick.
        std::thread::sleep(LEASE + Duration::from_millis(20));
        assert!(!arrives(&ends[0], &ends[1]));
        assert_eq!(node.table().entries().unwrap(), 0);
    });
}

#[test]
fn each_change_of_the_nodes_decisions_is_reported() {
    with_node(async |node| {
        let _flow = node.udp(service(false));
        let neighbor = "ip neighbor replace 10.0.2.9 lladdr 02:00:00:00:00:09 dev uplink";
        for (change, expected) in [
            (DENY, Decision::Forwarding),
            (
                "ip route add 198.51.100.0/24 via 10.0.2.2",
                Decision::Forwarding,
            ),
            (
                "ip -6 route add 2001:db8::/64 via fd00:2::2",
                Decision::Forwarding,
            ),
            ("ip rule add from 10.0.0.2 prohibit", Decision::Forwarding),
            (neighbor, Decision::Forwarding),
            (
                "sysctl -q net.ipv4.conf.client.forwarding=0",
                Decision::Forwarding,
            ),
            (
                "ip xfrm policy add dst 203.0.113.1 dir out",
                Decision::Forwarding,
            ),
            ("tc qdisc add dev uplink ingress", Decision::Devices),
            ("ip link delete near", Decision::Devices),
        ] {
            let mut watcher = DecisionWatcher::open(LEASE).unwrap();
            shell(change);
            let reported = async { while watcher.changed().await != expected {} };
            assert!(timeout(PATIENCE, reported).await.is_ok(), "{change}");
        }
        let mut watcher = DecisionWatcher::open(LEASE).unwrap();
        assert_ne!(netlink::conntrack::delete(|_| true).unwrap(), 0);
        timeout(PATIENCE, watcher.changed()).await.unwrap();
        let all = netlink::devices::list().unwrap();
        let uplink = all.iter().find(|link| link.name == "uplink").unwrap();
        assert!(
            uplink.has_filters && uplink.leads_elsewhere && !uplink.has_queue,
            "{uplink:?}"
        );
    });
}

#[test]
fn a_reused_address_reaches_the_new_pod() {
    with_node(async |node| {
        let [client, _] = node.udp(direct(NEAR, false));
        shell("ip link delete near");
        node.plug(NEAR);
        node.attach(NEAR);
        node.table().invalidate().unwrap();
        deliver(&client, &node.socket(NEAR, false, PORT), b"again");
    });
}

/// The TTL and TOS with which a datagram arrives.
fn header([client, server]: &[UdpSocket; 2]) -> (i32, u8) {
    setsockopt(server, sockopt::Ipv4RecvTtl, &true).unwrap();
    setsockopt(server, sockopt::IpRecvTos, &true).unwrap();
    client.send(&[0; 64]).unwrap();
    let (mut data, mut control, mut found) = ([0; 64], [0; 128], (0, 0));
    let mut parts = [IoSliceMut::new(&mut data)];
    let message = recvmsg::<()>(
        server.as_raw_fd(),
        &mut parts,
        Some(&mut control),
        MsgFlags::empty(),
    );
    for item in message.unwrap().cmsgs().unwrap() {
        if let ControlMessageOwned::Ipv4Ttl(ttl) = item {
            found.0 = ttl;
        } else if let ControlMessageOwned::Ipv4Tos(tos) = item {
            found.1 = tos;
        }
    }
    found
}

#[test]
fn ttl_dscp_ecn_and_the_mtu_are_as_on_the_normal_path() {
    with_node(async |node| {
        shell("nft add rule inet node forward ip dscp 0 ip dscp set 46");
        let ends = node.udp(direct(OUTSIDE, false));
        let client = SockRef::from(&ends[0]);
        client.set_tos_v4(2).unwrap();
        assert_eq!(
            node.hits(|| assert_eq!(header(&ends), (63, 46 << 2 | 2))),
            1
        );
        client.set_tos_v4(8 << 2).unwrap();
        assert_eq!([header(&ends), header(&ends)], [(63, 8 << 2); 2]);
        client.set_ttl_v4(1).unwrap();
        assert!(!arrives(&ends[0], &ends[1]));
        client.set_ttl_v4(64).unwrap();
        shell("ip route add 10.0.2.2 dev uplink mtu 1000");
        echo(&ends, 2, 64);
        ends[0].send(&[0; 1200]).unwrap();
        let error = ends[0].recv(&mut [0]).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(nix::libc::EMSGSIZE));
    });
}

#[test]
fn dns_is_never_cached_even_behind_another_port() {
    with_node(async |node| {
        shell("nft add rule inet node prerouting udp dport 5353 dnat ip to 10.0.1.2:53");
        for port in [53, 5353] {
            let ends = [node.socket(CLIENT, false, 0), node.socket(NEAR, false, 53)];
            ends[0].connect((address(NEAR, false), port)).unwrap();
            ends[1].connect(ends[0].local_addr().unwrap()).unwrap();
            assert_eq!(node.hits(|| echo(&ends, WARM_UP, 64)), 0);
        }
    });
}

#[test]
fn a_pod_without_the_programs_gets_every_packet_from_the_normal_path() {
    with_node(async |node| {
        let ends = node.udp(service(false));
        let index = nix::net::if_::if_nametoindex("near").unwrap();
        node.cache.as_mut().unwrap().detach(index).unwrap();
        assert_eq!(node.hits(|| echo(&ends, WARM_UP, 64)), 0);
    });
}

#[test]
fn an_excluded_pod_that_forwards_a_connection_is_not_bypassed() {
    with_node(async |node| {
        let index = nix::net::if_::if_nametoindex("near").unwrap();
        let cache = node.cache.as_mut().unwrap();
        cache.detach(index).unwrap();
        cache
            .attach("near", connection_cache::Role::Excluded)
            .unwrap();
        let chains = "chain a { type nat hook prerouting priority 0; tcp dport 8080 dnat to 10.0.2.2; }; chain b { type nat hook postrouting priority 0; masquerade; }";
        node.shell(
            NEAR,
            &format!("sysctl -q net.ipv4.ip_forward=1; nft 'table ip t {{ {chains}; }}'"),
        );
        let ends = node.tcp(Path {
            server: OUTSIDE,
            ..direct(NEAR, false)
        });
        assert_eq!(node.hits(|| exchange(&ends, 20, 64)), 0);
    });
}

#[test]
fn tunneled_packets_teach_nothing() {
    with_node(async |node| {
        let tunnel = |own: u8, other: u8, to: &str| {
            format!(
                "ip link add tunnel up type vxlan id 7 remote 10.0.2.{other} dstport 4789; ip address add 10.0.9.{own}/24 dev tunnel; ip route add {to} via 10.0.9.{other}"
            )
        };
        shell(&(tunnel(1, 2, "10.0.3.0/24") + "; nft flush chain inet node postrouting"));
        node.shell(
            OUTSIDE,
            &(tunnel(2, 1, "10.0.0.0/24") + "; ip address add 10.0.3.2 dev eth0"),
        );
        shell("nft add rule inet node prerouting udp dport 99 dnat ip to 10.0.3.2:8080");
        let server = node.on(OUTSIDE, || UdpSocket::bind(("10.0.3.2", PORT)).unwrap());
        let ends = [node.socket(CLIENT, false, 0), server];
        ends[0].connect("10.96.0.2:99").unwrap();
        ends[1].connect(ends[0].local_addr().unwrap()).unwrap();
        ends[1].set_read_timeout(Some(PATIENCE)).unwrap();
        echo(&ends, WARM_UP, 64);
        assert_eq!(node.table().counters().unwrap().learned, 0);
    });
}
