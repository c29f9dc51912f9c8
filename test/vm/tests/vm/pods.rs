//! Pods on no-overlay user-defined networks, attached by the CNI plugin, with VRFs and the kernel datapath.
//!
//! It checks their interfaces, the locked `eth0`, bandwidth limits and their removal. There is no kubelet.

use vm_tests::in_lab;

/// Seconds; the machine may be emulated.
const LIMIT: u32 = 2000;

/// `holds NAME COMMAND...` prints whether the command succeeds, and `soon` waits for it first.
const SCRIPT: &str = r#"
LAB up --nodes 2 --no-prove --wait 400 --pod-network --datapath kernel --network red=10.150.0.0/16/24,blue=10.151.0.0/16/24 || exit 1
holds() { name=$1; shift; if "$@" >/dev/null; then echo "holds $name"; else echo "fails $name"; fi; }
soon() { end=$((SECONDS + 120)); until "${@:2}" >/dev/null || [ $SECONDS -gt $end ]; do sleep 1; done; holds "$@"; }
pings() { LAB exec $1 ping -n -q -c 2 -W 3 $2; }
eth0() { LAB exec $1 ip -4 -brief address show eth0 | awk '{ sub("/.*", "", $3); print $3 }'; }

holds networks-and-node-ports sh -c 'LAB prove --only network-isolation >&2'

a=$(LAB pod add n1 a -n red) && b=$(LAB pod add n2 b -n red) && c=$(LAB pod add n1 c -n red) || exit 1
LAB exec red.a python3 -c 'import socket, time; s = socket.create_server(("", 8080)); time.sleep(2000)' >/dev/null 2>&1 &
server=$!

holds default-route LAB exec red.a sh -c 'ip route show default | grep "dev ovn-udn1"'
soon same-network pings red.b $a
holds full-mtu LAB exec red.b ping -n -q -c 2 -W 3 -M do -s 1472 $a
holds same-node pings red.c $a
holds probe pings n1 $(eth0 red.a)
as() { LAB exec n1 setpriv --reuid $1 timeout 10 bash -c "exec 3<>/dev/tcp/$(eth0 red.a)/8080"; echo $?; }
holds open-for-root test $(as 0) = 0
holds locked-for-other-users test $(as 1000) = 124

answered() { LAB exec red.c ping -qn -c200 -i0.02 -W1 -s1400 $a | awk '/received/ { print $4 }'; }
limited() { [ $(answered) -lt 150 ]; }
holds unlimited test $(answered) -ge 150
LAB kubectl annotate pod -n red c kubernetes.io/egress-bandwidth=1k || exit 1
# The node-agent reads the annotation again when it restores the port.
LAB exec n1 ovn-nbctl --wait=hv lsp-del red.red_red_c || exit 1
soon metered LAB exec n1 sh -c 'ovs-ofctl -O OpenFlow15 dump-meters br-int | grep "rate=1 "'
soon restored pings red.c $a
holds limited limited

tracked() { LAB exec n1 ovs-appctl dpctl/dump-conntrack | grep -F "src=$a,"; }
untracked() { ! tracked; }
holds outside pings red.a 172.30.0.100
holds tracked tracked
kill $server
LAB pod remove a -n red || exit 1
portless() { rows=$(LAB exec n1 ovn-nbctl find logical_switch_port 'external_ids:"noverlay.io/pod-name"=a') && test -z "$rows"; }
soon removed portless
holds flushed untracked
holds flushed-by-netlink sh -c 'grep -L "through netlink" /run/noverlay-lab/*/n1/node-agent.log | grep .'
"#;

#[test]
fn a_pod_gets_its_user_defined_network() {
    let Some(text) = in_lab(LIMIT, SCRIPT) else {
        return;
    };
    let names = |text: &'_ str, verbs: &[&str]| -> Vec<String> {
        let lines = text.lines().filter_map(|line| line.split_once(' '));
        let lines = lines.filter(|(verb, _)| verbs.contains(verb));
        let names = lines.filter_map(|(_, rest)| rest.split(' ').next());
        names.map(str::to_owned).collect()
    };
    assert_eq!(names(&text, &["holds"]), names(SCRIPT, &["holds", "soon"]));
}
