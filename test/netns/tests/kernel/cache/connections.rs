//! Connections work through the cache, and survive its end.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use caps::{CapSet, Capability};
use connection_cache::{Cache, Error};
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use socket2::SockRef;

use super::node::*;

fn transfer([client, server]: &[TcpStream; 2], bytes: u64) {
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (mut sender, block) = (client, vec![7; 1 << 20]);
            for _ in 0..bytes >> 20 {
                sender.write_all(&block).unwrap();
            }
        });
        let (mut rest, mut block) = (server.take(bytes), vec![0; 1 << 20]);
        while rest.limit() > 0 {
            assert_ne!(rest.read(&mut block).unwrap(), 0);
        }
    });
}

/// The timeout and the state of a client's conntrack entry.
fn tracked(client: &TcpStream) -> (u32, String) {
    let port = client.local_addr().unwrap().port();
    let line = shell(&format!("conntrack -L -p tcp --sport {port}"));
    let words = Vec::from_iter(line.split_whitespace());
    (words[2].parse().unwrap(), words[3].to_owned())
}

#[test]
fn every_translation_keeps_its_checksums() {
    with_node(async |node| {
        for has_offloads in [true, false] {
            if !has_offloads {
                node.disable_offloads();
            }
            for path in paths() {
                // UDP comes first, because its exact count would include TCP's delayed ACKs.
                let udp = node.udp(path);
                // The normal path sees each larger size once.
                echo(&udp, 1, 1401);
                for size in [1, 64, 1401] {
                    assert_eq!(node.hits(|| echo(&udp, 20, size)), 40, "{path:?}");
                }
                let tcp = node.tcp(path);
                exchange(&tcp, 1, 1401);
                for size in [1, 64, 1401] {
                    assert!(node.hits(|| exchange(&tcp, 20, size)) >= 40, "{path:?}");
                }
            }
        }
    });
}

#[test]
fn all_cores_learn_and_forward_at_once() {
    with_node(async |node| {
        let allowed = sched_getaffinity(Pid::from_raw(0)).unwrap();
        let cores =
            Vec::from_iter((0..CpuSet::count()).filter(|core| allowed.is_set(*core).unwrap()));
        let flows = Vec::from_iter(paths().map(|path| node.tcp(path)));
        // TCP would hide a packet that another connection's entry had misdirected.
        for host in [CLIENT, NEAR, OUTSIDE] {
            let [v4, v6] = [false, true].map(|is_ipv6| address(host, is_ipv6));
            let rules = format!(
                "meta l4proto != tcp accept; ip daddr {v4} accept; ip6 daddr {v6} accept; counter"
            );
            node.shell(host, &format!("nft 'table inet t {{ chain c {{ type filter hook prerouting priority 0; {rules}; }}; }}'"));
        }
        let hits = node.hits(|| {
            std::thread::scope(|scope| {
                for (number, ends) in flows.iter().enumerate() {
                    let (cores, node) = (&cores, &*node);
                    // Each connection changes its core, and ends the entries that the others use.
                    scope.spawn(move || {
                        for round in number..number + 200 {
                            let mut only = CpuSet::new();
                            only.set(cores[round % cores.len()]).unwrap();
                            sched_setaffinity(Pid::from_raw(0), &only).unwrap();
                            exchange(ends, 20, 100 + number);
                            node.table().invalidate().unwrap();
                        }
                    });
                }
            });
        });
        for host in [CLIENT, NEAR, OUTSIDE] {
            let strays = node.shell(host, "nft list table inet t");
            assert!(strays.contains("packets 0 "), "{strays}");
            let errors = node.shell(host, "nstat -asz TcpOutRsts TcpInErrs | awk '/^Tcp/ && $2'");
            assert_eq!(errors, "");
        }
        assert!(hits > 6 * 200 * 20, "{hits}");
    });
}

#[test]
fn conntrack_follows_a_transfer_of_over_four_gigabytes() {
    with_node(async |node| {
        let ends = node.tcp(service(false));
        // The first part moves the sequence number by more than half of its range.
        for bytes in [9 << 28, 9 << 28] {
            assert!(node.hits(|| transfer(&ends, bytes)) > 30_000);
            node.table().invalidate().unwrap();
            exchange(&ends, 3, 64);
        }
        transfer(&ends, 9 << 28);
        let [client, mut server] = ends;
        SockRef::from(&client)
            .set_linger(Some(Duration::ZERO))
            .unwrap();
        drop(client);
        assert_eq!(
            server.read(&mut [0]).unwrap_err().kind(),
            ErrorKind::ConnectionReset
        );
    });
}

#[test]
fn an_idle_or_half_closed_connection_keeps_its_long_timeout() {
    with_node(async |node| {
        shell("sysctl -q net.netfilter.nf_conntrack_tcp_timeout_close_wait=3600");
        node.sysctls.apply().unwrap();
        let mut ends = node.tcp(service(false));
        // Conntrack sees this larger segment, but not its acknowledgment.
        exchange(&ends, 1, 1400);
        assert!(node.hits(|| exchange(&ends, 3, 64)) >= 6);
        let (timeout, state) = tracked(&ends[0]);
        assert!(
            timeout > 400_000 && state == "ESTABLISHED",
            "{timeout} {state}"
        );
        for closing in 0..2 {
            ends[closing].shutdown(Shutdown::Write).unwrap();
            assert_eq!(ends[1 - closing].read(&mut [0]).unwrap(), 0);
            assert_eq!(tracked(&ends[0]).0 > 3000, closing == 0);
        }
        assert_eq!(tracked(&ends[0]).1, "TIME_WAIT");
    });
}

#[test]
fn connections_survive_the_removal_of_the_programs_and_the_sysctls() {
    with_node(async |node| {
        let all = Vec::from_iter(paths().map(|path| node.tcp(path)));
        for ends in &all {
            assert!(node.hits(|| transfer(ends, 64 << 20)) > 500);
        }
        node.cache = None;
        netlink::conntrack::make_tcp_liberal().unwrap();
        node.sysctls.restore().unwrap();
        assert_eq!(
            shell("sysctl -n net.netfilter.nf_conntrack_tcp_be_liberal"),
            "0\n"
        );
        for ends in &all {
            exchange(ends, 5, 64);
        }
    });
}

/// The test runs itself again as the process that is killed.
#[test]
fn a_killed_process_leaves_no_program() {
    const CHILD: &str = "NOVERLAY_TEST_CACHE_CHILD";
    if std::env::var_os(CHILD).is_some() {
        let mut cache = Cache::load().unwrap();
        for device in DEVICES {
            cache
                .attach(device, connection_cache::Role::Uplink)
                .unwrap();
        }
        cache.table().set_lease(Duration::from_secs(3600)).unwrap();
        std::io::stderr().write_all(b"!").unwrap();
        std::io::stdin().read_line(&mut String::new()).unwrap();
        return;
    }
    with_node(async |node| {
        use std::process::{Command, Stdio};
        node.cache = None;
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "cache::connections::a_killed_process_leaves_no_program",
            ])
            .env(CHILD, "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child.stderr.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let ends = node.tcp(direct(OUTSIDE, false));
        transfer(&ends, 64 << 20);
        exchange(&ends, 2, 64);
        shell("nft add rule inet node forward tcp dport 8080 counter");
        let is_seen = || {
            exchange(&ends, 5, 64);
            !shell("nft list chain inet node forward").contains("packets 0 ")
        };
        let before = is_seen();
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!([before, is_seen()], [false, true]);
    });
}

#[test]
fn a_full_table_keeps_its_entries_and_leaves_the_rest_to_the_normal_path() {
    with_node(async |node| {
        let (old, flood) = (node.udp(service(false)), node.socket(CLIENT, false, 0));
        shell(
            "nft 'add table inet raw; add chain inet raw c { type filter hook prerouting priority -300; }; add rule inet raw c ip daddr 10.0.2.2 udp dport != 8080 notrack'",
        );
        node.shell(OUTSIDE, "nft 'add table inet t; add chain inet t c { type filter hook prerouting priority 0; }; add rule inet t c udp dport > 8080 drop'");
        let mut ports = (10_000..=u16::MAX).cycle();
        while node.table().counters().unwrap().rejected < 100 {
            for port in ports.by_ref().take(1000).flat_map(|port| [port; 32]) {
                flood
                    .send_to(b"fill", (address(OUTSIDE, false), port))
                    .unwrap();
            }
        }
        assert!(node.table().entries().unwrap() > 5000);
        assert_eq!(node.hits(|| echo(&old, 10, 64)), 20);
        for _ in 0..50 {
            exchange(&node.tcp(direct(OUTSIDE, true)), 3, 64);
        }
    });
}

#[test]
fn replies_may_return_through_another_uplink() {
    with_node(async |node| {
        let link = "ip link add second type veth peer second netns $$";
        let own = format!(
            "/proc/{}/task/{}/ns/net",
            std::process::id(),
            nix::unistd::gettid()
        );
        node.shell(OUTSIDE, &link.replace("$$", &own));
        shell(
            "ip address add 10.0.8.1/24 dev second; ip link set second up; sysctl -q net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.second.rp_filter=0",
        );
        node.shell(OUTSIDE, "ip address add 10.0.8.2/24 dev second; ip link set second up; ip route add 10.0.2.1 via 10.0.8.1; sysctl -q net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.eth0.rp_filter=0");
        let cache = node.cache.as_mut().unwrap();
        cache
            .attach("second", connection_cache::Role::Uplink)
            .unwrap();
        let ends = node.tcp(direct(OUTSIDE, false));
        exchange(&ends, 3, 64);
        assert!(node.hits(|| exchange(&ends, 10, 64)) >= 20);
    });
}

#[test]
fn it_needs_bpf_and_net_admin_and_nothing_else() {
    with_node(async |_| {
        let with = |kept: &[Capability]| {
            caps::set(None, CapSet::Effective, &kept.iter().copied().collect()).unwrap();
            Cache::load()
        };
        let refused = with(&[Capability::CAP_NET_ADMIN]).unwrap_err();
        assert!(matches!(refused, Error::NotPermitted), "{refused}");
        let mut cache = with(&[Capability::CAP_NET_ADMIN, Capability::CAP_BPF]).unwrap();
        cache
            .attach("uplink", connection_cache::Role::Uplink)
            .unwrap();
        let all = caps::read(None, CapSet::Permitted).unwrap();
        caps::set(None, CapSet::Effective, &all).unwrap();
    });
}
