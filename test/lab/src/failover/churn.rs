//! What comes and goes in a cluster of OVN-Kubernetes all the time: pods, and versions of its objects.
//!
//! In: a lab beside it. Out: the same lab, as it was.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::apiserver::{get, kubectl, set_objects};
use crate::netns;
use crate::node::link::delete_port;
use crate::node::ovs::{nbctl, vsctl};
use crate::pods::{Place, Seat, attach_at};
use crate::reach::attached;
use crate::run::{each, tell, tool, wall};
use crate::state::{Lab, Node};
use crate::values::nth;

/// Numbers at random. The seed is told: with `NOVERLAY_SEED` the same happens again.
pub(super) struct Chance(u64);

impl Chance {
    pub(super) fn told() -> Self {
        let seed = std::env::var("NOVERLAY_SEED").ok();
        let seed = seed.and_then(|text| text.parse().ok());
        let seed: u64 = seed.unwrap_or_else(|| u64::from(wall().subsec_nanos()));
        tell(&format!("    NOVERLAY_SEED={seed}"));
        Self(seed)
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        // Knuth's linear congruential generator: its upper bits are good enough for what happens when.
        self.0 = (self.0)
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }

    pub(super) fn node<'a>(&mut self, lab: &'a Lab) -> Result<&'a Node> {
        let number = self.below(u64::try_from(lab.nodes.len())?);
        lab.nodes.get(usize::try_from(number)?).context("a node")
    }
}

/// Three times a further pod on each node, which reaches all others before it goes.
pub(super) fn pods(lab: &Lab, _: &Node) -> Result<()> {
    let all = attached(lab);
    for number in 20..23 {
        let done = each(&all, |(node, pod)| -> Result<()> {
            let place = Place {
                switch: node.name.clone(),
                port: format!("default_further-{}", node.name),
                device: "veth-further".to_owned(),
                namespace: format!("{}{number}", lab.pod_namespace(&node.name)),
                file: "further.json".to_owned(),
            };
            let mut seat = Seat {
                pod: pod.clone(),
                ..Seat::of(lab, &[])
            };
            for own in &mut seat.pod.addresses {
                own.address = nth(own.subnet, number);
            }
            attach_at(lab, node, seat, &place)?;
            for to in all.iter().flat_map(|(_, pod)| &pod.addresses) {
                let ping = tool("ping").words(&format!("-n -c 1 -i 0.2 -w 20 {}", to.address));
                ping.inside(&place.namespace).run()?;
            }
            vsctl(lab, &node.name)
                .args(["del-port", &place.device])
                .run()?;
            nbctl(lab, &node.name)
                .args(["lsp-del", &place.port])
                .run()?;
            delete_port(lab, &lab.namespace(&node.name), &place.device)?;
            netns::delete(&place.namespace)
        });
        done.into_iter().collect::<Result<()>>()?;
    }
    Ok(())
}

/// The default network's object comes, all objects are written anew, and it goes again.
pub(super) fn attachments(lab: &Lab, _: &Node) -> Result<()> {
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ovn-kubernetes"}});
    let config =
        json!({"cniVersion": "0.4.0", "name": "ovn-kubernetes", "type": "ovn-k8s-cni-overlay"});
    let default = json!({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": "default", "namespace": "ovn-kubernetes"}, "spec": {"config": config.to_string()}});
    set_objects(lab, &[namespace, default.clone()], true)?;
    let mut chance = Chance::told();
    for _ in 0..6 {
        std::thread::sleep(Duration::from_millis(chance.below(700)));
        let all = get(
            lab,
            "/apis/k8s.cni.cncf.io/v1/network-attachment-definitions",
        )?;
        let all = all.to_string();
        // Another text of `spec.config` that says the same.
        let rewritten = all.replace("\"config\":\"{", "\"config\":\"{ ");
        ensure!(rewritten != all, "no configuration in {all}");
        let replace = kubectl(lab).words("replace --validate=false -f -");
        let done = replace.input(rewritten).run();
        // The real one writes its own text back meanwhile.
        if lab.ovn_kubernetes.is_none() {
            done?;
        }
    }
    set_objects(lab, &[default], false)
}
