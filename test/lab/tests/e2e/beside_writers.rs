//! Two writers: what OVN-Kubernetes owns is not written by our daemons, and what they own not by it.
//!
//! In: a lab beside the imitation of OVN-Kubernetes, after all that comes and goes there. Out: every transaction of each node's Northbound
//! database since the handover, judged by whose row it wrote; and a node that goes back into the tunnels while OVN-Kubernetes advertises
//! networks itself. Invariant: who wrote is told by the database's own file, in which our daemons say so themselves: a row of somebody
//! else that they wrote without their comment would not be found. Not here: the kernel's rules and routes.

use std::time::Duration;

use serde_json::json;

use journal::writers::{Marks, Writers};

use crate::harness::{Standing, call, wait};
use crate::test_node::http;

const MARKS: Marks<'static> = Marks {
    comment: "noverlay ",
    owners: &["noverlay.io/owner", "noverlay.io/direct-path"],
    ports: "noverlay_",
    // The counter of those who wait for flows.
    shared: &[("NB_Global", "nb_cfg")],
};

/// What the demonstration itself does by hand to rows of ours.
const BY_HAND: [&str; 2] = [
    "remove logical_router ovn_cluster_router policies",
    "destroy port_group",
];

fn written(lab: &Standing, number: usize) -> Writers {
    let file = lab.dir(&lab.node(number)).join("ovs/ovnnb.db");
    Writers::of(&std::fs::read_to_string(file).unwrap(), MARKS)
}

/// Of all transactions since the handover; one by hand shows that it would be seen.
pub(crate) fn nobody_writes_what_is_anothers(lab: &Standing) {
    for number in 0..lab.nodes() {
        let mut found = written(lab, number);
        found
            .by_others
            .retain(|what| !BY_HAND.iter().any(|hand| what.contains(hand)));
        println!(
            "{}: {} transactions of ours since the handover, {} of others",
            lab.node(number),
            found.ours,
            found.others
        );
        assert!(found.by_us.is_empty(), "{:#?}", found.by_us);
        assert!(found.by_others.is_empty(), "{:#?}", found.by_others);
        assert!(found.ours > 0 && found.others > 0, "{found:?}");
    }
    let node = lab.node(0);
    let set = "ovn-nbctl set port_group noverlay_mp_default external_ids:somebody=else -- remove port_group noverlay_mp_default external_ids somebody";
    lab.exec(&node, &["sh", "-c", &set.replace(" -- ", " && ovn-nbctl ")]);
    let found = written(lab, 0);
    let seen = found.by_others.iter().any(|what| what.contains("somebody"));
    assert!(seen, "what was done by hand is not seen: {found:?}");
    // As if we did so in a row of somebody else, and it is gone again. Our own mark would not do: the node-agent deletes what bears it.
    let mark = ["by-hand", "yes"];
    for (mutator, value) in [
        ("insert", json!(["map", [mark]])),
        ("delete", json!(["map", [mark]])),
    ] {
        let router = json!(["name", "==", "ovn_cluster_router"]);
        let transaction = json!([
            "OVN_Northbound",
            {"op": "comment", "comment": format!("{}by hand, {mutator}", MARKS.comment)},
            {"op": "mutate", "table": "Logical_Router", "where": [router], "mutations": [["external_ids", mutator, value]]},
        ]);
        let socket = format!(
            "unix:{}",
            lab.dir(&node).join("ovs/ovnnb_db.sock").display()
        );
        let words = [
            "ovsdb-client",
            "transact",
            &socket,
            &transaction.to_string(),
        ];
        let said = lab.exec(&node, &words);
        assert!(said.contains("\"count\":1"), "{said}");
    }
    let found = written(lab, 0).by_us;
    let columns = |words: &str| found.iter().any(|what| what.contains(words));
    assert_eq!(found.len(), 2, "{found:#?}");
    assert!(
        columns("external_ids (noverlay by hand, insert)"),
        "{found:#?}"
    );
    assert!(
        columns("external_ids (noverlay by hand, delete)"),
        "{found:#?}"
    );
}

/// The set by which a node knows it.
fn advertises_on(lab: &Standing, node: &str, itself: bool) {
    let name = "advertised_by_others";
    let words = if itself {
        let owner = "external_ids:k8s.ovn.org/owner-type=AdvertisedNetwork";
        let subnet = lab.subnet(1).replace(".1.0/24", ".0.0/16");
        format!("ovn-nbctl create address_set name={name} addresses='\"{subnet}\"' {owner}")
    } else {
        format!("ovn-nbctl destroy address_set {name}")
    };
    lab.exec(node, &["sh", "-c", &words]);
}

/// The object by which it is known, made as OVN-Kubernetes has it where it serves RouteAdvertisements.
fn advertises(lab: &Standing, itself: bool) {
    if !itself {
        assert!(
            call(&[
                "kubectl",
                "delete",
                "namespace",
                "ovn-kubernetes",
                "--wait=false"
            ])
            .good
        );
        let nads = [
            "kubectl",
            "delete",
            "network-attachment-definition",
            "-n",
            "ovn-kubernetes",
            "default",
            "--ignore-not-found",
        ];
        assert!(call(&nads).good);
        return;
    }
    let name = call(&[
        "kubectl",
        "get",
        "routeadvertisements",
        "-o",
        "jsonpath={.items[0].metadata.name}",
    ])
    .text;
    let name = name.lines().last().unwrap_or_default().trim();
    assert!(!name.is_empty());
    let text = format!(
        "{{apiVersion: v1, kind: Namespace, metadata: {{name: ovn-kubernetes}}}}\n---\n\
         {{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {{name: default, namespace: ovn-kubernetes, \
         annotations: {{k8s.ovn.org/route-advertisements: '[\"{name}\"]'}}}}, \
         spec: {{config: '{{\"cniVersion\": \"0.4.0\", \"name\": \"ovn-kubernetes\", \"type\": \"ovn-k8s-cni-overlay\"}}'}}}}\n"
    );
    let file = lab.dir("underlay").join("advertised.yaml");
    std::fs::write(&file, text).unwrap();
    let said = call(&["kubectl", "apply", "-f", &file.to_string_lossy()]);
    assert!(said.good, "{}", said.text);
}

/// What is seen of a node that goes back.
struct Back<'a> {
    lab: &'a Standing,
    node: &'a str,
    subnet: String,
}

impl Back<'_> {
    fn drain(&self, drain: bool) {
        let (word, cordon) = if drain {
            ("noverlay.io/drain=maintenance", "cordon")
        } else {
            ("noverlay.io/drain-", "uncordon")
        };
        assert!(call(&["kubectl", cordon, self.node]).good);
        assert!(call(&["kubectl", "annotate", "node", self.node, word]).good);
    }

    fn guards(&self) -> bool {
        let tables = self.lab.exec(self.node, &["nft", "list", "tables"]);
        tables.contains("inet noverlay")
    }

    fn announces(&self) -> bool {
        let folder = self.lab.dir(self.node).join("frr");
        let folder = folder.to_string_lossy();
        let show = format!("show bgp ipv4 unicast {} json", self.subnet);
        let words = ["vtysh", "--vty_socket", &folder, "-c", &show];
        // A prefix that nobody has is nowhere in the answer.
        self.lab
            .exec(self.node, &words)
            .contains("\"sourced\":true")
    }

    fn is_back(&self) -> bool {
        let rules = self.lab.exec(self.node, &["ip", "rule", "show"]);
        !rules.contains("2898:") && !self.guards()
    }

    fn is_led_again(&self) {
        let led = wait(Duration::from_secs(60), || {
            self.announces() && self.guards()
        });
        assert!(led, "it is not led again");
        self.lab.recovers("1,2,3,5");
    }
}

/// A node that is drained meanwhile is back: our objects announce its pods no more.
pub(crate) fn a_node_goes_back_while_ovn_kubernetes_advertises(lab: &Standing) {
    let (node, subnet) = (&*lab.node(1), lab.subnet(1));
    let back = Back { lab, node, subnet };
    assert!(back.announces() && back.guards());
    advertises(lab, true);
    let is_told = || {
        let events = call(&["kubectl", "get", "events", "-A", "-o", "json"]);
        // Events of earlier times stay; the metric is of now.
        let metrics = [9103, 9104]
            .map(|port| http("underlay", port, "/metrics").1)
            .concat();
        let is_now =
            |line: &str| line.contains("AdvertisedByOvnKubernetes") && line.ends_with(" 1");
        events.text.contains("AdvertisedByOvnKubernetes") && metrics.lines().any(is_now)
    };
    assert!(wait(Duration::from_secs(30), is_told), "nobody is told");
    back.drain(true);
    assert!(wait(Duration::from_secs(60), || back.is_back()), "it waits");
    assert!(!back.announces(), "our objects announce its pods still");
    lab.prove(&["--only", "1,3"]).assert_all_hold();
    back.drain(false);
    advertises(lab, false);
    back.is_led_again();
    what_it_may_announce_itself_is_waited_for_a_minute(&back);
}

/// Where nobody takes pods out of our objects, since no cluster-manager runs, it may be OVN-Kubernetes' own that FRR announces.
fn what_it_may_announce_itself_is_waited_for_a_minute(back: &Back<'_>) {
    let managers = |action: &str| {
        for manager in ["cm-a", "cm-b"] {
            back.lab.daemon(action, "underlay", manager);
        }
    };
    managers("end");
    advertises_on(back.lab, back.node, true);
    back.drain(true);
    std::thread::sleep(Duration::from_secs(40));
    assert!(
        back.announces() && back.guards(),
        "nothing is announced, or it has not waited"
    );
    let is_back = wait(Duration::from_secs(70), || back.is_back());
    assert!(is_back, "it waits for ever");
    assert!(back.announces(), "somebody has withdrawn it");
    // The other hosts use the tunnel, although they have a BGP route to these pods.
    back.lab.prove(&["--only", "1,3"]).assert_all_hold();
    managers("start");
    let withdrawn = wait(Duration::from_secs(60), || !back.announces());
    assert!(withdrawn, "nobody takes packets for what is announced");
    back.drain(false);
    advertises_on(back.lab, back.node, false);
    back.is_led_again();
}
