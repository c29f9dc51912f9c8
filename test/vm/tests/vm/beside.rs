//! Networks of users beside an imitation of OVN-Kubernetes, on a kernel that has VRFs, with that kernel's datapath.
//!
//! In: the lab of two nodes with two networks of users over tunnels beside the default one, handed over to somebody else, and our
//! daemons beside it, in the virtual machine. Out: the lines of the proof, what it costs to lead the networks past the tunnels and
//! back, and who reaches whom while they are. Invariant: nothing here knows how packets go. Not here: real OVN-Kubernetes.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test")]

use vm_tests::{in_lab, passed, records, tables};

/// Seconds. In an emulated machine, FRR takes up to two minutes for each change of what it advertises.
const LIMIT: u32 = 3000;

/// Without BFD: an emulated machine pauses for longer than the detection time.
const UP: &str = r#"
export NOVERLAY_SLOWER=10
LAB up --nodes 2 --no-prove --wait 400 --adopt --profile compat --datapath kernel --gateway-mode MODE --path auto --families dual --network red=geneve:10.150.0.0/16/24+fd00:150::/48/64,blue=geneve:10.151.0.0/16/24+fd00:151::/48/64MORE
"#;

/// A third network, with `transport: NoOverlay` in its spec.
const NO_TUNNEL: &str = ",green=10.152.0.0/16/24+fd00:152::/48/64";

const EVENTS: &str = "
LAB --json prove --only 1,2,3 || exit 1
LAB --json failover --only adopt-users || exit 1
LAB --json transport geneve || exit 1
";

/// Checks isolation over Geneve, and again after both networks are switched to no-overlay by their annotation.
const ACCESS: &str = r#"
LAB --json prove --only 9 || exit 1
LAB --json check-access || exit 1
for network in red blue; do
    LAB kubectl annotate clusteruserdefinednetwork $network 'noverlay.io/no-overlay={"outboundSNAT":"Enabled","routing":"Managed"}' || exit 1
done
for network in red blue; do
    for node in n1 n2; do
        for family in v4 v6; do
            set=noverlay_routed_cluster_udn_${network}_$family
            for second in $(seq 120); do
                led=$(LAB exec $node ovn-nbctl --db=unix:/run/noverlay-lab/vm/$node/ovs/ovnnb_db.sock --bare --columns=addresses find address_set name=$set)
                [ -z "$led" ] || break
                sleep 1
            done
            echo "led: $node $set $led"
        done
    done
done
LAB --json prove --only 9 || exit 1
LAB kubectl annotate clusteruserdefinednetwork red noverlay.io/no-overlay=yes --overwrite || exit 1
for second in $(seq 60); do
    LAB kubectl get noderoutes n1 -o yaml | grep -q NoOverlayAnnotationInvalid && break
    sleep 1
done
LAB kubectl get clusteruserdefinednetwork red -o yaml
LAB kubectl get noderoutes n1 -o yaml
LAB kubectl patch clusteruserdefinednetwork blue --type=merge -p '{"metadata":{"finalizers":null}}' || exit 1
LAB kubectl delete clusteruserdefinednetwork blue || exit 1
LAB --json transport geneve || exit 1
"#;

/// `more` is appended to the list of networks.
fn run(mode: &str, more: &str, script: &str) -> Option<String> {
    let up = UP.replace("MODE", mode).replace("MORE", more);
    let text = in_lab(LIMIT, &(up + script))?;
    let steps = records(&text, "step");
    let is_restored = steps.iter().any(|step| step.name == "restored");
    assert!(
        is_restored,
        "the nodes are not back in their original state"
    );
    Some(text)
}

#[test]
fn migration_and_rollback_in_shared_gateway_mode() {
    let Some(text) = run("shared", NO_TUNNEL, EVENTS) else {
        return;
    };
    assert_eq!(passed(&text, "check").len(), 3);
    let events = passed(&text, "event");
    assert_eq!(events.len(), 7, "{events:?}");
}

#[test]
fn access_in_local_gateway_mode() {
    let Some(text) = run("local", "", ACCESS) else {
        return;
    };
    assert_eq!(passed(&text, "check"), ["network-isolation"; 2]);
    assert_eq!(passed(&text, "access").len(), 4, "forms of the networks");
    let led = text.lines().filter_map(|line| line.strip_prefix("led: "));
    let led: Vec<usize> = led.map(|line| line.split_whitespace().count()).collect();
    assert_eq!(led, [3; 8], "the other node's subnet is in each set");
    // Led past the tunnels or not, who reaches whom is the same.
    let tables = tables(&text);
    let [before, led] = tables.as_slice() else {
        panic!("{} tables, not two", tables.len());
    };
    assert_eq!(before, led);
    for (to, expected) in [
        ("pods of red", "all"),
        ("pods of blue", "none"),
        ("pods of default", "none"),
        ("outside", "all"),
    ] {
        assert_eq!(led[&("red", to)], expected, "red to {to}");
    }
    assert_eq!(led[&("hosts", "pods of red")], "none");
    // What cannot be read is said, on the object and on the node.
    let reasons = text.matches("reason: NoOverlayAnnotationInvalid").count();
    assert_eq!(
        reasons, 3,
        "TransportAccepted, and the node's Ready and Built"
    );
}

/// Pings between the pods of a VRF-lite network, and counts the requests on its own segment and on the nodes' shared one.
const VRF_LITE: &str = r#"
export NOVERLAY_SLOWER=10
LAB up --nodes 2 --no-prove --wait 400 --adopt --profile compat --datapath kernel --gateway-mode local --path auto --network red=vrf:10.150.0.0/16/24 || exit 1
created='{"type": "NetworkCreated", "status": "True", "reason": "Created", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}'
# OVN-Kubernetes would write this status, and no such annotation.
LAB kubectl annotate network-attachment-definitions -n red red k8s.ovn.org/route-advertisements- || exit 1
LAB kubectl patch clusteruserdefinednetwork red --subresource=status --type=json -p "[{\"op\": \"add\", \"path\": \"/status/conditions/-\", \"value\": $created}]" || exit 1
address() { LAB exec $1-pod-red hostname -I | cut -d' ' -f1; }
from=$(address n1) to=$(address n2)
for second in $(seq 60); do
    LAB noverlay why $from $to >/tmp/why && break
    sleep 1
done
cat /tmp/why
for segment in br-red br0; do
    LAB exec underlay tcpdump -nl --immediate-mode -i $segment "udp port 6081 or net 10.150.0.0/16" >/tmp/$segment 2>/tmp/$segment.log &
    until grep -qs listening /tmp/$segment.log; do sleep 0.2; done
done
LAB exec n1-pod-red ping -nq -c 5 -W 5 $to || exit 1
sleep 2
for segment in br-red br0; do
    echo "$segment carried $(grep -c "$from > $to: ICMP echo request" /tmp/$segment) requests"
done
echo "direct routers: $(LAB exec n1 ovn-nbctl lr-list | grep -o 'noverlay_gr_[a-z_]*' | xargs)."
"#;

#[test]
fn vrf_lite_stays_off_the_shared_segment() {
    let Some(text) = in_lab(LIMIT, VRF_LITE) else {
        return;
    };
    for expected in [
        "Healthy: packets pass",
        "0 direct, 1 host",
        "br-red carried 5 requests",
        "br0 carried 0 requests",
        "direct routers: noverlay_gr_default.",
    ] {
        assert!(text.contains(expected), "{expected}");
    }
}
