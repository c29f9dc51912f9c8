//! A step for build labs: the external bridge gets an uplink in another VLAN and an additional internal port.
//! In: a healthy lab. Out: a failure if the node-agent replaces existing flows or does not name the port.
//! Not here: the other unsupported settings, which the planner's tests cover.

use std::time::Duration;

use crate::cluster::of_network;
use crate::harness::{Standing, wait};
use crate::test_node::{TestNode, pods_ping, readyz};

pub(crate) fn is_refused_and_keeps_its_flows(lab: &Standing, deadline: Duration) {
    let test_node = TestNode::of(lab, 0);
    let node = test_node.node.as_str();
    let run = |command: &str| lab.exec(node, &["sh", "-c", command]);
    let is_named = |text: &str| {
        let (status, body) = readyz(node, 9101);
        let built = of_network(node, "default", "Built");
        status == 503
            && body.contains(text)
            && built.is_some_and(|(status, reason, message)| {
                status == "False" && reason == "BridgeNotSupported" && message.contains(text)
            })
    };
    let bridge = format!("unix:{}", test_node.sockets().join("br-ex.mgmt").display());
    let has_own_flow = || test_node.flows().contains("priority=777");

    run("ovs-vsctl add-port br-ex storage -- set interface storage type=internal");
    assert!(
        wait(deadline, || is_named("port storage")),
        "the internal port is not named"
    );
    run(&format!(
        "ovs-ofctl add-flow {bridge} priority=777,in_port=storage,actions=NORMAL"
    ));
    run("ovs-vsctl set port eth0 tag=100");
    assert!(
        wait(deadline, || is_named("port eth0 has tag=100")),
        "the tag is not named"
    );
    assert!(has_own_flow(), "the administrator's flow was removed");
    pods_ping(lab, deadline);

    // Open vSwitch restarts with an empty table in fail mode secure.
    run("ovs-vsctl clear port eth0 tag");
    run(&format!("ovs-ofctl del-flows {bridge}"));
    let is_switched = || test_node.flows().contains("in_port=LOCAL actions=NORMAL");
    assert!(wait(deadline, is_switched), "the host stays disconnected");

    run("ovs-vsctl del-port storage");
    let is_built =
        || of_network(node, "default", "Built").is_some_and(|(status, ..)| status == "True");
    assert!(
        wait(deadline, || readyz(node, 9101).0 == 200 && is_built()),
        "the bridge is still refused"
    );
    assert!(!is_switched());
    pods_ping(lab, deadline);
}
