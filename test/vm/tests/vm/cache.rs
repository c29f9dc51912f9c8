//! The connection cache with the devices that not every test machine has.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use connection_cache::{Cache, LEASE, Role};
use netlink::decisions::DecisionWatcher;
use netns_tests::{Namespace, PATIENCE, in_namespace, run};
use tokio::time::timeout;
use vm_tests::in_full_kernel;

fn shell(script: &str) -> String {
    run(Command::new("sh").args(["-ec", script]))
}

/// A pod at 10.0.0.2 behind the device `pod`, and a host without links.
fn hosts() -> [Namespace; 2] {
    let all = [Namespace::add(), Namespace::add()];
    let pod = all[0].name();
    shell(&format!(
        "ip link add pod up type veth peer eth0 netns {pod}
         ip -n {pod} address add 10.0.0.2/24 dev eth0; ip -n {pod} link set eth0 up"
    ));
    all
}

fn inside<T: Send>(namespace: &Namespace, work: impl FnOnce() -> T + Send) -> T {
    let file = std::fs::File::open(format!("/run/netns/{}", namespace.name())).unwrap();
    let enter = || {
        nix::sched::setns(file, nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
        work()
    };
    std::thread::scope(|scope| scope.spawn(enter).join().unwrap())
}

fn connect([pod, other]: &[Namespace; 2], address: &str) -> [TcpStream; 2] {
    let listener = inside(other, || TcpListener::bind((address, 80)).unwrap());
    let client = inside(pod, || TcpStream::connect((address, 80)).unwrap());
    [client, listener.accept().unwrap().0]
}

/// The hits during ten exchanges.
fn hits(cache: &Cache, [client, server]: &[TcpStream; 2]) -> u64 {
    let before = cache.table().counters().unwrap().hits;
    for (mut from, mut to) in [[(client, server), (server, client)]; 10].concat() {
        to.set_read_timeout(Some(PATIENCE)).unwrap();
        from.write_all(&[0; 64]).unwrap();
        to.read_exact(&mut [0; 64]).unwrap();
    }
    cache.table().counters().unwrap().hits - before
}

fn load(uplinks: &[&str]) -> Cache {
    let mut cache = Cache::load().unwrap();
    cache.table().set_lease(Duration::from_secs(3600)).unwrap();
    cache.attach("pod", Role::Pod).unwrap();
    for name in uplinks {
        cache.attach(name, Role::Uplink).unwrap();
    }
    cache
}

#[test]
fn a_vlan_on_a_bond_stays_cached_through_a_failover() {
    in_full_kernel(
        "cache::a_vlan_on_a_bond_stays_cached_through_a_failover",
        || {
            in_namespace(async || {
                let all = hosts();
                let [pod, other] = all.each_ref().map(Namespace::name);
                shell(&format!(
                "sysctl -q net.ipv4.ip_forward=1; ip address add 10.0.0.1/24 dev pod
                 ip -n {pod} route add default via 10.0.0.1
                 ip link add bond0 up type bond mode active-backup; ip -n {other} link add br0 address 02:00:00:00:00:02 up type bridge
                 for n in 1 2; do
                     ip link add nic$n type veth peer port$n netns {other}
                     ip link set nic$n master bond0; ip -n {other} link set port$n up master br0
                 done
                 ip link add vlan7 link bond0 up type vlan id 7; ip address add 10.0.7.1/24 dev vlan7
                 ip -n {other} link add vlan7 link br0 up type vlan id 7
                 ip -n {other} address add 10.0.7.2/24 dev vlan7; ip -n {other} route add default via 10.0.7.1"
            ));
                let cache = load(&["bond0", "vlan7"]);
                let ends = connect(&all, "10.0.7.2");
                assert!(hits(&cache, &ends) >= 18);
                shell("ip link set bond0 type bond active_slave nic2; ip link delete nic1");
                assert!(hits(&cache, &ends) >= 20);
            });
        },
    );
}

#[test]
fn a_changed_datapath_flow_is_reported_once_the_kernel_has_it() {
    in_full_kernel(
        "cache::a_changed_datapath_flow_is_reported_once_the_kernel_has_it",
        || {
            in_namespace(async || {
                let all = hosts();
                let other = all[1].name();
                let flow = |verb: &str, from: u8, action: &str| {
                    shell(&format!(
                        "ovs-dpctl {verb}-flow test 'in_port({from}),eth(),eth_type(0x0800),ipv4()' {action}"
                    ))
                };
                shell(&format!(
                    "modprobe openvswitch; ip link add uplink up type veth peer eth0 netns {other}
                 ip -n {other} address add 10.0.0.3/24 dev eth0; ip -n {other} link set eth0 up
                 ovs-dpctl add-dp test pod uplink
                 ovs-dpctl add-flow test 'in_port(1),eth(),eth_type(0x0806),arp()' 2
                 ovs-dpctl add-flow test 'in_port(2),eth(),eth_type(0x0806),arp()' 1"
                ));
                flow("add", 1, "2");
                flow("add", 2, "1");
                let cache = load(&["uplink"]);
                let ends = connect(&all, "10.0.0.3");
                assert!(hits(&cache, &ends) >= 18);
                // Lets the events of the new links and addresses pass.
                let mut watcher = DecisionWatcher::open(60 * LEASE).unwrap();
                while timeout(3 * LEASE, watcher.changed()).await.is_ok() {}
                for (verb, action) in [("mod", "drop"), ("del", "")] {
                    flow(verb, 1, action);
                    timeout(PATIENCE, watcher.changed()).await.unwrap();
                }
            });
        },
    );
}
