//! The external bridge is created, handed over and rolled back without the node losing its addresses or routes.

use std::os::unix::fs::PermissionsExt;

use netns_tests::ip;

use crate::harness::{Node, on_node, sh, wait_until};

fn assert_plain(node: &Node, original: &str) {
    assert_eq!(node.addressing("eth0"), original);
    assert!(!ip("link").contains("br-ex"));
    assert!(!sh("nft list tables").contains("noverlay"));
    assert!(node.reaches_server());
}

fn assert_bridged(node: &Node, original: &str) {
    assert_eq!(node.addressing("br-ex"), original);
    assert_eq!(node.addressing("eth0"), "");
    assert!(node.reaches_server());
}

#[test]
fn a_bridge_that_cuts_off_the_api_server_is_rolled_back() {
    on_node(|node| {
        let original = node.addressing("eth0");
        // A host firewall that knows only the NIC's name.
        sh(
            "nft 'add table inet host; add chain inet host in { type filter hook input priority 0; }; \
            add rule inet host in iifname br-ex drop'",
        );
        let mut pod = node.start("pod", "--check-timeout 1");
        assert_eq!(pod.exit().code(), Some(1));
        assert!(
            pod.log()
                .contains("the node lost its connection after eth0 joined br-ex")
        );
        assert_plain(node, &original);
    });
}

#[test]
fn nothing_changes_if_the_api_server_is_already_unreachable_or_the_name_is_taken() {
    on_node(|node| {
        ip("route del default");
        let original = node.addressing("eth0");
        let mut pod = node.start("unreachable", "--check-timeout 0");
        assert_eq!(pod.exit().code(), Some(1));
        assert!(
            pod.log()
                .contains("not creating the bridge: cannot reach the API server")
        );
        ip("link add br-ex type bridge");
        let mut pod = node.start("taken", "");
        assert_eq!(pod.exit().code(), Some(1));
        assert!(pod.log().contains("br-ex that noverlay did not create"));
        assert!(ip("link").contains("br-ex"));
        assert_eq!(node.addressing("eth0"), original);
    });
}

#[test]
fn a_successor_gets_the_bridge_with_its_flows_and_the_last_pod_removes_it() {
    on_node(|node| {
        let original = node.addressing("eth0");
        let mut old = node.start("old", "--successor-timeout 0");
        assert!(old.becomes("active"));
        assert_bridged(node, &original);
        node.ovs(
            "ovs-ofctl add-tlv-map br-int '{class=0x102,type=0x80,len=4}->tun_metadata0'
             ovs-ofctl -O OpenFlow15 add-group br-int group_id=7,type=select,bucket=actions=drop
             ovs-ofctl -O OpenFlow15 add-flow br-int table=9,cookie=5,tun_metadata0=1,actions=group:7
             ovs-ofctl -O OpenFlow15 add-flow br-int table=9,priority=3,ip,nw_proto=2,actions=drop
             ovs-ofctl -O OpenFlow15 add-meter br-int meter=4,kbps,band=type=drop,rate=100
             ovs-ofctl -O OpenFlow15 add-flow br-int 'table=8,actions=meter:4,resubmit(,9)'
             ovs-ofctl -O OpenFlow15 add-flow br-int 'table=7,actions=controller(meter_id=4)'",
        );
        let state = || {
            let tables = "for b in br-int br-ex; do ovs-ofctl -O OpenFlow15 --no-stats --sort dump-flows $b; done";
            node.ovs(&format!("{tables}; ovs-vsctl get open . external_ids:system-id; ip -o link show br-ex | cut -d: -f1"))
        };
        let before = state();
        let mut new = node.start("new", "");
        assert!(new.becomes("active") && old.becomes("standby"));
        assert_eq!(state(), before.replace("meter:4,", ""));
        assert_bridged(node, &original);

        // The daemons of a killed container exit after its first process. The standby must wait for them.
        new.kill_supervisor();
        let owner = std::fs::File::open(node.path("run/noverlay/owner.lock")).unwrap();
        assert!(owner.try_lock().is_err(), "the daemons hold the lock");
        drop(new);
        assert!(
            old.becomes("active"),
            "the standby replaces a failed successor"
        );
        assert_bridged(node, &original);
        assert!(old.terminate().success());
        assert_plain(node, &original);
    });
}

#[test]
fn a_controller_that_connects_before_the_flows_are_restored_is_disconnected() {
    use std::io::{Read, Write};
    on_node(|node| {
        let mut pod = node.start("first", "");
        assert!(pod.becomes("active"));
        node.ovs(
            "cd $OVS_RUNDIR/noverlay && touch br-int.tlv-map br-int.groups && mkfifo br-int.flows &&
             kill -KILL $(cat $OVS_RUNDIR/ovs-vswitchd.pid)",
        );
        // The restore has begun when this returns, and continues when the pipe is closed.
        let saved = std::fs::File::create(node.path("run/noverlay/br-int.flows")).unwrap();
        let socket = node.path("run/br-int.mgmt");
        let mut controller = std::os::unix::net::UnixStream::connect(socket).unwrap();
        let hello = [6, 0, 0, 8, 0, 0, 0, 0];
        controller.write_all(&hello).unwrap();
        controller.read_exact(&mut [0; 8]).unwrap();
        drop(saved);
        let deadline = Some(std::time::Duration::from_secs(30));
        controller.set_read_timeout(deadline).unwrap();
        controller.read_to_end(&mut Vec::new()).unwrap();
    });
}

#[test]
fn the_bridge_recovers_from_a_crash_a_dhcp_client_and_a_reboot() {
    on_node(|node| {
        let original = node.addressing("eth0");
        let mut pod = node.start("first", "");
        assert!(pod.becomes("active"));
        std::fs::remove_file(node.path("first/role")).unwrap();
        node.ovs("kill -KILL $(cat $OVS_RUNDIR/ovs-vswitchd.pid)");
        assert!(pod.becomes("active"));
        assert!(pod.log().contains("restarting Open vSwitch"));
        assert_bridged(node, &original);

        ip("address add 192.0.2.1/24 dev eth0");
        wait_until("the repair", || node.addressing("eth0").is_empty());
        assert_bridged(node, &original);

        // A reboot keeps only the database.
        node.ovs(
            "ovs-vsctl add-port br-int ovn-k8s-mp0 -- set interface ovn-k8s-mp0 type=internal",
        );
        drop(pod);
        ip("link del ovn-k8s-mp0");
        sh("ip link del br-ex; ip link del br-int; ip link del ovs-netdev; nft flush ruleset");
        std::fs::remove_dir_all(node.path("run")).unwrap();
        node.configure_nic();
        let mut pod = node.start("second", "");
        assert!(pod.becomes("active"));
        assert!(
            !ip("link").contains("ovn-k8s-mp0"),
            "it would precede the bridge"
        );
        assert_bridged(node, &original);
    });
}

#[test]
fn a_dhcp_lease_is_refused_unless_the_uplink_has_moved_before() {
    on_node(|node| {
        let lease = || {
            ip("address change 192.0.2.1/24 dev eth0 metric 100 valid_lft 3600 preferred_lft 3600")
        };
        lease();
        let original = node.addressing("eth0");
        let assert_refused = |name| {
            let mut pod = node.start(name, "");
            assert_eq!(pod.exit().code(), Some(1));
            assert!(pod.log().contains("DHCP lease") && pod.log().contains("cni-routed"));
            assert_plain(node, &original);
        };
        assert_refused("new");
        assert!(!node.path("conf.db").exists());

        let mut routed = node.start("routed", "--no-uplink --successor-timeout 0");
        assert!(routed.becomes("active"));
        assert_eq!(node.ovs("ovs-vsctl list-ports br-ex"), "");
        assert_eq!(node.addressing("eth0"), original);
        assert_eq!(node.start("over-routed", "").exit().code(), Some(1));
        assert!(!routed.log().contains("handed"));
        assert!(routed.terminate().success());
        assert_refused("after-routed");

        for (name, flag) in [("forced", "--force-move"), ("again", "")] {
            lease();
            let mut pod = node.start(name, &format!("--successor-timeout 0 {flag}"));
            assert!(pod.becomes("active"));
            assert!(
                pod.log()
                    .contains("warning: 192.0.2.1 is a dynamic address")
            );
            assert!(pod.terminate().success());
        }
    });
}

#[test]
fn the_guard_restores_the_nic_of_a_killed_pod() {
    on_node(|node| {
        let original = node.addressing("eth0");
        let mut pod = node.start("pod", "");
        assert!(pod.becomes("active"));
        drop(pod);
        node.ovs(concat!(
            "timeout 60 ",
            env!("CARGO_BIN_EXE_node-setup"),
            " guard --run-dir $OVS_RUNDIR"
        ));
        assert_plain(node, &original);
    });
}

/// Programs that run the real ones, and kill their process group after call number `$KILL_AT` while a record exists.
fn killing_tools(node: &Node) -> String {
    let directory = node.path("tools");
    std::fs::create_dir(&directory).unwrap();
    let (record, calls) = (node.path("run/noverlay/bridge.json"), node.path("calls"));
    let script = format!(
        "#!/bin/sh\nPATH=${{PATH#*:}}\n\"${{0##*/}}\" \"$@\"\nstatus=$?\n\
         if [ -e {record:?} ]; then echo >> {calls:?}; [ $(wc -l < {calls:?}) != $KILL_AT ] || kill -KILL 0; fi\nexit $status\n"
    );
    for tool in ["ip", "nft", "ethtool", "ovs-vsctl", "ovs-ofctl"] {
        std::fs::write(directory.join(tool), &script).unwrap();
        std::fs::set_permissions(directory.join(tool), PermissionsExt::from_mode(0o755)).unwrap();
    }
    format!("{}:{}", directory.display(), std::env::var("PATH").unwrap())
}

#[test]
fn a_kill_after_any_step_of_creation_or_rollback_is_repaired_by_the_next_start() {
    on_node(|node| {
        let original = node.addressing("eth0");
        let path = killing_tools(node);
        for step in 1.. {
            std::fs::write(node.path("calls"), "").unwrap();
            let mut pod = node.start_with(
                &format!("killed-{step}"),
                "--successor-timeout 0",
                |command| {
                    command.env("PATH", &path).env("KILL_AT", step.to_string());
                },
            );
            if pod.becomes("active") && pod.terminate().success() {
                assert!(step > 20, "only {step} steps");
                break;
            }
            drop(pod);
            assert!(ip("address").contains("192.0.2.1/24"), "step {step}");
            let mut pod = node.start(&format!("restarted-{step}"), "--successor-timeout 0");
            assert!(pod.becomes("active"), "step {step}");
            assert_bridged(node, &original);
            assert!(pod.terminate().success());
            assert_plain(node, &original);
        }
    });
}

/// Sends one router advertisement with a router lifetime of 1800 s.
const ADVERTISE: &str = r#"ip address replace fe80::fe/64 dev router nodad
python3 -c 'from socket import *
s, device = socket(AF_INET6, SOCK_RAW, IPPROTO_ICMPV6), if_nametoindex("router")
s.setsockopt(IPPROTO_IPV6, IPV6_MULTICAST_HOPS, 255)
s.bind(("fe80::fe", 0, 0, device))
s.sendto(bytes([134, 0, 0, 0, 64, 0, 7, 8]) + bytes(8), ("ff02::1", 0, 0, device))' || echo the link is not up yet"#;

#[test]
fn a_default_route_from_a_router_advertisement_survives_ipv6_forwarding() {
    if netns_tests::absent(&["python3"]) || !std::path::Path::new("/proc/sys/net/ipv6").exists() {
        return;
    }
    on_node(|node| {
        let has_route = |device: &str| {
            ip("-6 route show default").contains(&format!("via fe80::fe dev {device}"))
        };
        wait_until("the advertised route", || {
            node.on_router(ADVERTISE);
            has_route("eth0")
        });
        let mut pod = node.start("pod", "--node-ips fd00::1 --successor-timeout 0");
        assert!(pod.becomes("active"));
        assert_eq!(sh("cat /proc/sys/net/ipv6/conf/all/forwarding"), "1\n");
        assert!(has_route("br-ex"));
        assert!(pod.terminate().success());
        assert!(has_route("eth0"));
    });
}
