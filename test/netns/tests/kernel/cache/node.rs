//! A node with two pods, and a host behind its uplink. The test's thread is in the node's namespace.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::Command;
use std::time::Duration;

use connection_cache::{Cache, Role, Sysctls};
use netns_tests::{Namespace, PATIENCE, absent, in_namespace, ip_batch, run};
use nix::sched::{CloneFlags, setns};

/// A pod, another pod and the external host.
pub(super) const CLIENT: usize = 0;
pub(super) const NEAR: usize = 1;
pub(super) const OUTSIDE: usize = 2;
pub(super) const DEVICES: [&str; 3] = ["client", "near", "uplink"];
pub(super) const PORT: u16 = 8080;
/// The number of UDP packets among which at least two are sampled.
pub(super) const WARM_UP: usize = 400;

const RULES: &str = "table inet node {
    chain prerouting {
        type nat hook prerouting priority -100
        ip daddr 10.96.0.1 meta l4proto { tcp, udp } th dport 80 dnat ip to 10.0.1.2:8080
        ip6 daddr fd96::1 meta l4proto { tcp, udp } th dport 80 dnat ip6 to [fd00:1::2]:8080
    }
    chain postrouting {
        type nat hook postrouting priority 100
        oifname uplink masquerade random
    }
    chain forward {
        type filter hook forward priority 0
    }
}";

#[derive(Debug, Clone, Copy)]
pub(super) struct Path {
    pub(super) server: usize,
    pub(super) target: SocketAddr,
}

pub(super) fn address(host: usize, is_ipv6: bool) -> IpAddr {
    let text = [format!("10.0.{host}.2"), format!("fd00:{host}::2")];
    text[usize::from(is_ipv6)].parse().unwrap()
}

pub(super) fn direct(server: usize, is_ipv6: bool) -> Path {
    let target = SocketAddr::new(address(server, is_ipv6), PORT);
    Path { server, target }
}

pub(super) fn service(is_ipv6: bool) -> Path {
    let target = ["10.96.0.1:80", "[fd96::1]:80"][usize::from(is_ipv6)];
    Path {
        server: NEAR,
        target: target.parse().unwrap(),
    }
}

/// Routed, with DNAT and with SNAT, in both families.
pub(super) fn paths() -> impl Iterator<Item = Path> {
    [false, true]
        .into_iter()
        .flat_map(|v6| [direct(NEAR, v6), service(v6), direct(OUTSIDE, v6)])
}

pub(super) fn shell(script: &str) -> String {
    run(Command::new("sh").args(["-ec", script]))
}

pub(super) struct Node {
    pub(super) cache: Option<Cache>,
    pub(super) sysctls: Sysctls,
    _directory: tempfile::TempDir,
    hosts: [Namespace; 3],
}

/// The lease is an hour, so that no result depends on time.
pub(super) fn with_node(test: impl AsyncFnOnce(&mut Node) + Send + 'static) {
    if !absent(&["ip", "nft", "ethtool", "conntrack"]) {
        in_namespace(async move || test(&mut Node::new()).await);
    }
}

impl Node {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut node = Self {
            cache: None,
            sysctls: Sysctls::new(directory.path().join("record")),
            _directory: directory,
            hosts: [(); 3].map(|()| Namespace::add()),
        };
        let quiet = "sysctl -q net.ipv6.conf.default.accept_dad=0";
        shell(&format!(
            "{quiet} net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1"
        ));
        for host in [CLIENT, NEAR, OUTSIDE] {
            node.shell(host, quiet);
            node.plug(host);
        }
        shell(&format!("nft '{RULES}'"));
        node.sysctls.apply().unwrap();
        node.cache = Some(Cache::load().unwrap());
        node.table().set_lease(Duration::from_secs(3600)).unwrap();
        node.table().set_strict(false).unwrap();
        for host in [CLIENT, NEAR, OUTSIDE] {
            node.attach(host);
        }
        node
    }

    pub(super) fn plug(&self, host: usize) {
        let (device, name) = (DEVICES[host], self.hosts[host].name());
        let addresses = |end, device| {
            format!(
                "address add 10.0.{host}.{end}/24 dev {device}\naddress add fd00:{host}::{end}/64 dev {device}\nlink set {device} up\n"
            )
        };
        let link = format!("link add {device} type veth peer eth0 netns {name}\n");
        ip_batch(&(link + &addresses(1, device)));
        let routes =
            format!("route add default via 10.0.{host}.1\nroute add default via fd00:{host}::1\n");
        self.on(host, || ip_batch(&(addresses(2, "eth0") + &routes)));
    }

    pub(super) fn attach(&mut self, host: usize) {
        let role = if host == OUTSIDE {
            Role::Uplink
        } else {
            Role::Pod
        };
        self.cache
            .as_mut()
            .unwrap()
            .attach(DEVICES[host], role)
            .unwrap();
    }

    pub(super) fn table(&self) -> &connection_cache::Table {
        self.cache.as_ref().unwrap().table()
    }

    /// The number of packets that the cache forwards during `work`.
    pub(super) fn hits(&self, work: impl FnOnce()) -> u64 {
        let before = self.table().counters().unwrap().hits;
        work();
        self.table().counters().unwrap().hits - before
    }

    pub(super) fn on<T: Send>(&self, host: usize, work: impl FnOnce() -> T + Send) -> T {
        let namespace = File::open(format!("/run/netns/{}", self.hosts[host].name())).unwrap();
        let inside = || {
            setns(namespace, CloneFlags::CLONE_NEWNET).unwrap();
            work()
        };
        std::thread::scope(|scope| scope.spawn(inside).join().unwrap())
    }

    pub(super) fn shell(&self, host: usize, script: &str) -> String {
        self.on(host, || shell(script))
    }

    /// From now on, checksums are computed and verified in software.
    pub(super) fn disable_offloads(&self) {
        for (host, device) in DEVICES.iter().enumerate() {
            shell(&format!("ethtool -K {device} tx off rx off"));
            self.shell(host, "ethtool -K eth0 tx off rx off");
        }
    }

    pub(super) fn tcp(&self, path: Path) -> [TcpStream; 2] {
        let own = SocketAddr::new(address(path.server, path.target.is_ipv6()), PORT);
        let listener = self.on(path.server, || TcpListener::bind(own).unwrap());
        let client = self.on(CLIENT, || {
            TcpStream::connect_timeout(&path.target, PATIENCE).unwrap()
        });
        [client, listener.accept().unwrap().0].map(|end| {
            end.set_nodelay(true).unwrap();
            end.set_read_timeout(Some(PATIENCE)).unwrap();
            end.set_write_timeout(Some(PATIENCE)).unwrap();
            end
        })
    }

    pub(super) fn socket(&self, host: usize, is_ipv6: bool, port: u16) -> UdpSocket {
        let socket = self.on(host, || {
            UdpSocket::bind((address(host, is_ipv6), port)).unwrap()
        });
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        socket
    }

    /// A flow of which only the first datagram has been sent.
    pub(super) fn new_udp(&self, path: Path) -> [UdpSocket; 2] {
        let server = self.socket(path.server, path.target.is_ipv6(), PORT);
        let client = self.socket(CLIENT, path.target.is_ipv6(), 0);
        client.connect(path.target).unwrap();
        client.send(b"first").unwrap();
        server
            .connect(server.recv_from(&mut [0; 8]).unwrap().1)
            .unwrap();
        [client, server]
    }

    /// A flow whose directions are both in the cache.
    pub(super) fn udp(&self, path: Path) -> [UdpSocket; 2] {
        let ends = self.new_udp(path);
        echo(&ends, WARM_UP, 64);
        assert_eq!(self.hits(|| echo(&ends, 1, 64)), 2, "{path:?}");
        ends
    }
}

fn pattern(round: usize, size: usize) -> Vec<u8> {
    (0..size)
        .map(|index| (round * 7 + index * 13).to_le_bytes()[0])
        .collect()
}

pub(super) fn exchange([client, server]: &[TcpStream; 2], rounds: usize, size: usize) {
    for round in 0..rounds {
        for (mut from, mut to) in [(client, server), (server, client)] {
            let (sent, mut received) = (pattern(round, size), vec![0; size]);
            from.write_all(&sent).unwrap();
            to.read_exact(&mut received).unwrap();
            assert_eq!(received, sent);
        }
    }
}

pub(super) fn deliver(from: &UdpSocket, to: &UdpSocket, data: &[u8]) {
    let mut received = [0; 2000];
    from.send(data).unwrap();
    let length = to.recv(&mut received).unwrap();
    assert_eq!(&received[..length], data);
}

pub(super) fn echo([client, server]: &[UdpSocket; 2], rounds: usize, size: usize) {
    for round in 0..rounds {
        deliver(client, server, &pattern(round, size));
        deliver(server, client, &pattern(round, size));
    }
}

/// Whether a datagram arrives within half a second.
pub(super) fn arrives(from: &UdpSocket, to: &UdpSocket) -> bool {
    to.set_read_timeout(Some(Duration::from_millis(500)))
        .unwrap();
    from.send(&[0; 64]).unwrap();
    let result = to.recv(&mut [0; 64]);
    to.set_read_timeout(Some(PATIENCE)).unwrap();
    result.is_ok()
}
