//! The fast path carries pod traffic only while the host has nothing to say about it.

use std::time::Duration;

use crate::harness::{Standing, able, command, wait};

const LIMIT: Duration = Duration::from_secs(60);
const PINGS: u64 = 30;
/// Sends one frame to the first node's pod. The arguments are the MAC address, a VLAN tag, the source and the destination.
const INJECT: &str = "
import socket, struct, sys
mac, tag, source, target = sys.argv[1:]
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
header = struct.pack('!BxH4xBB2x', 0x45, 20, 64, 253) + socket.inet_aton(source) + socket.inet_aton(target)
wire.sendto(bytes.fromhex(mac.replace(':', '') + '020000000001' + tag + '0800') + header, ('eth0', 0))
";

fn shell(lab: &Standing, script: &str) -> String {
    lab.exec(&lab.node(0), &["sh", "-ec", script])
}

fn ping(lab: &Standing, options: &str) -> crate::harness::Said {
    lab.try_exec(
        &format!("{}-pod", lab.node(0)),
        &["sh", "-c", &format!("ping {options}")],
    )
}

/// Whether pings of both families pass the first node without its IP layer.
fn is_fast(lab: &Standing) -> bool {
    let forwarded = || {
        let counts = shell(lab, "nstat -asz IpForwDatagrams Ip6OutForwDatagrams");
        counts
            .split_whitespace()
            .filter_map(|word| word.parse::<u64>().ok())
            .sum::<u64>()
    };
    let before = forwarded();
    for peer in lab.pod_addresses(1) {
        let said = ping(lab, &format!("-q -c{PINGS} -i0.01 -w30 {peer}"));
        assert!(said.good, "{}", said.text);
    }
    forwarded() - before < PINGS
}

fn expect(lab: &Standing, text: &str) {
    let status = || {
        let output = command(&["noverlay", "status", &lab.node(0)]).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert!(
        wait(LIMIT, || status().contains(text)),
        "no {text} in {}",
        status()
    );
}

fn foreign_frames_stay_out(lab: &Standing) {
    shell(
        lab,
        "nft 'table netdev seen { chain c { type filter hook egress device ovn-k8s-mp0 priority 0; @nh,72,8 253 @nh,0,8 0x45 counter; }; }'",
    );
    // Another program's table can suspend the fast path for a moment.
    assert!(wait(LIMIT, || is_fast(lab)));
    let mac = shell(lab, "ip -br link show eth0 | awk '{printf $3}'");
    let [own, peer] = [0, 1].map(|node| lab.pod(node).to_string());
    // The header has no checksum, so the host's normal path drops each frame. The switch must not.
    lab.exec(
        "underlay",
        &["sysctl", "--ignore", "net.bridge.bridge-nf-call-iptables=0"],
    );
    for (mac, tag, source, total) in [
        (&*mac, "81000007", &*peer, 0),
        ("02:00:00:00:00:02", "", &peer, 0),
        (&mac, "", &lab.gateway(0), 0),
        (&mac, "", "203.0.113.1", 0),
        (&mac, "", &peer, 1),
    ] {
        lab.exec(
            &lab.node(1),
            &["python3", "-c", INJECT, mac, tag, source, &own],
        );
        let seen = shell(lab, "nft list table netdev seen");
        assert!(
            seen.contains(&format!("packets {total} ")),
            "{mac} {tag} {source}: {seen}"
        );
    }
}

#[test]
fn it_yields_to_the_hosts_rules_and_ends_with_the_agent() {
    if !able() {
        return;
    }
    let options = "--nodes 2 --families dual --pod-network --gateway-mode local --no-uplink";
    let lab = &Standing::up(&Vec::from_iter(options.split(' ')));
    foreign_frames_stay_out(lab);
    let expired = ping(lab, &format!("-c1 -t2 -w10 {}", lab.pod(1))).text;
    assert!(expired.contains("exceeded"), "{expired}");
    for (change, undo, text) in [
        (
            "iptables-nft -A FORWARD -s 203.0.113.1 -j DROP",
            "iptables-nft -F FORWARD",
            "chain ip filter FORWARD",
        ),
        (
            "ip xfrm policy add dst 203.0.113.1 dir out",
            "ip xfrm policy flush",
            "IPsec",
        ),
        (
            "nft 'table inet noverlay-own { chain c { type filter hook input priority 0; }; }'",
            "nft delete table inet noverlay-own",
            "noverlay-own c",
        ),
        (
            "ip rule add pref 99 fwmark 7 lookup 99",
            "ip rule delete pref 99",
            "ip rule 99",
        ),
    ] {
        shell(lab, change);
        expect(lab, text);
        assert!(!is_fast(lab), "{change}");
        shell(lab, undo);
        expect(lab, "fast path: in use");
        assert!(wait(LIMIT, || is_fast(lab)), "{undo}");
    }
    shell(lab, "ip xfrm policy setdefault fwd block");
    expect(lab, "IPsec");
    shell(lab, "ip xfrm policy setdefault fwd accept");
    assert!(wait(LIMIT, || is_fast(lab)));
    lab.daemon("end", &lab.node(0), "node-agent");
    assert!(wait(LIMIT, || !is_fast(lab)));
}
