//! What comes and goes in a cluster of OVN-Kubernetes all the time: pods, and versions of its objects.
//!
//! In: a lab beside it. Out: the same lab, as it was.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::apiserver::{get, kubectl, set_objects};
use crate::beside::wait;
use crate::daemons::answers;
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

/// The default network's NetworkAttachmentDefinition, behind its namespace.
fn default_attachment(annotations: &Value) -> [Value; 2] {
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ovn-kubernetes"}});
    let config =
        json!({"cniVersion": "0.4.0", "name": "ovn-kubernetes", "type": "ovn-k8s-cni-overlay"});
    let default = json!({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": "default", "namespace": "ovn-kubernetes", "annotations": annotations}, "spec": {"config": config.to_string()}});
    [namespace, default]
}

/// For a while OVN-Kubernetes serves RouteAdvertisements itself: its annotation, and on a node its Address_Set and a route that it imports.
/// The cluster-manager must leave a RouteAdvertisements that comes meanwhile to it, and answer that afterwards.
pub(super) fn advertised_by_others(lab: &Lab, node: &Node, rest: Duration) -> Result<()> {
    let name = |words: &str| kubectl(lab).words(words).run();
    let served = name("get routeadvertisements -o jsonpath={.items[0].metadata.name}")?;
    let annotation =
        json!({"k8s.ovn.org/route-advertisements": json!([served.trim()]).to_string()});
    let [namespace, default] = default_attachment(&annotation);
    set_objects(lab, &[namespace, default.clone()], true)?;
    let network = lab.values.default_network()?;
    let pods = network.ranges.first().context("no cluster subnet")?.subnet;
    let others = attached(lab).into_iter().filter(|(other, _)| other != node);
    let (peer, pod) = others.into_iter().next().context("no other node")?;
    let subnet = pod.addresses.first().context("a pod without an address")?;
    let hop = lab.values.address_of(peer.index, subnet.family())?;
    let (router, subnet) = (format!("GR_{}", node.name), subnet.subnet);
    let rows = format!(
        "create address_set name=theirs addresses=\"{pods}\" external_ids:k8s.ovn.org/owner-type=AdvertisedNetwork \
         -- --id=@row create logical_router_static_route ip_prefix=\"{subnet}\" nexthop=\"{hop}\" output_port=rtoe-{router} \
         external_ids:k8s.ovn.org/owner-controller=RouteImport -- add logical_router {router} static_routes @row"
    );
    nbctl(lab, &node.name).words(&rows).run()?;
    wait(
        "the cluster-manager does not report AdvertisedByOvnKubernetes",
        || {
            let metrics = answers(lab, "underlay", "/metrics").into_iter();
            let metrics: String = metrics.filter_map(|(_, text)| text).collect();
            let mut lines = metrics.lines();
            Ok(
                lines
                    .any(|line| line.contains("AdvertisedByOvnKubernetes") && line.ends_with(" 1")),
            )
        },
    )?;
    let nothing = json!({"matchLabels": {"nothing": "has-this"}});
    let asked = [
        json!({"apiVersion": "k8s.ovn.org/v1", "kind": "RouteAdvertisements", "metadata": {"name": "meanwhile"},
        "spec": {"advertisements": ["PodNetwork"], "nodeSelector": {}, "frrConfigurationSelector": nothing, "networkSelectors": [
            {"networkSelectionType": "ClusterUserDefinedNetworks", "clusterUserDefinedNetworkSelector": {"networkSelector": nothing}}]}}),
    ];
    set_objects(lab, &asked, true)?;
    let is_answered = || {
        let object = get(lab, "/apis/k8s.ovn.org/v1/routeadvertisements/meanwhile")?;
        Ok(object.pointer("/status/conditions/0").is_some())
    };
    std::thread::sleep(Duration::from_secs(2) + rest);
    ensure!(
        !is_answered()?,
        "the cluster-manager wrote the status of a RouteAdvertisements that OVN-Kubernetes serves"
    );
    let gone =
        format!("destroy address_set theirs -- --if-exists lr-route-del {router} {subnet} {hop}");
    nbctl(lab, &node.name).words(&gone).run()?;
    set_objects(lab, &[default], false)?;
    wait("the RouteAdvertisements has no status", is_answered)?;
    set_objects(lab, &asked, false)
}

/// The default network's object comes, all objects are written anew, and it goes again.
pub(super) fn attachments(lab: &Lab, _: &Node) -> Result<()> {
    let [namespace, default] = default_attachment(&json!({}));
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
