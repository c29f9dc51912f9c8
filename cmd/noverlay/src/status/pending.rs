//! Finds the nodes whose reports are older than the FRRConfigurations, for `--wait`.
//! frr-k8s and older frr-agents do not say what they have loaded, so their nodes are never pending.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api::frr_configuration::FRRConfiguration;
use api::frr_state::loaded;
use kube::ResourceExt;

use crate::snapshot::Snapshot;
use crate::why::listed;

pub(super) fn describe(snapshot: &Snapshot, objects: &[FRRConfiguration]) -> Option<String> {
    let objects = Vec::from_iter(objects.iter().map(|object| {
        (
            object,
            api::selector::decode(&object.spec.node_selector.clone().unwrap_or_default()).ok(),
        )
    }));
    let nodes = Vec::from_iter(snapshot.nodes.iter().map(api::decode_node));
    let own = BTreeSet::from_iter(nodes.iter().flat_map(model::node::Node::own_addresses));
    let reported = snapshot.sessions.iter().filter_map(|session| {
        let status = session.status.as_ref()?;
        Some((
            status.node.as_deref()?,
            api::reports::peer_address(status.peer.as_deref()?)?,
        ))
    });
    let reported = BTreeSet::from_iter(reported);
    let pending = nodes.iter().filter(|node| {
        let state = snapshot
            .frr_states
            .iter()
            .find(|state| state.metadata.name.as_deref() == Some(node.name.as_str()));
        let Some(digest) = state.and_then(|state| state.annotations().get(loaded::ANNOTATION))
        else {
            return false;
        };
        let selecting = objects
            .iter()
            .filter(|(_, selector)| {
                selector
                    .as_ref()
                    .is_none_or(|one| one.matches(&node.labels))
            })
            .map(|(object, _)| *object);
        let versions = selecting.clone().map(|object| {
            (
                object.metadata.uid.as_deref().unwrap_or_default(),
                object.metadata.generation,
            )
        });
        // A session is reported after the reload that creates it.
        let mut routers = selecting.flat_map(peers).filter(|peer| !own.contains(peer));
        *digest != loaded::digest(versions)
            || routers.any(|peer| !reported.contains(&(node.name.as_str(), peer)))
    });
    let names = listed(pending.map(|node| &node.name));
    (!names.is_empty()).then(|| {
        format!("{names} must load the current FRRConfigurations, and report their sessions")
    })
}

fn peers(object: &FRRConfiguration) -> impl Iterator<Item = IpAddr> {
    let routers = object
        .spec
        .bgp
        .iter()
        .flat_map(|bgp| bgp.routers.iter().flatten());
    let default =
        routers.filter(|router| matches!(router.vrf.as_deref(), None | Some("" | "default")));
    default
        .flat_map(|router| router.neighbors.iter().flatten())
        .filter_map(|neighbor| neighbor.address.as_ref()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_is_pending_until_it_has_loaded_an_object_and_reported_its_session() {
        let router = json!({"asn": 1, "neighbors": [{"address": "192.0.2.9", "asn": 2}]});
        let object = json!({"metadata": {"uid": "a", "generation": 2}, "spec": {"bgp": {"routers": [router]}}});
        let objects = [serde_json::from_value(object).unwrap()];
        for (generation, peer, is_pending) in [
            (None, "192.0.2.8", false),
            (Some(1), "192.0.2.9", true),
            (Some(2), "192.0.2.8", true),
            (Some(2), "192.0.2.9", false),
        ] {
            let annotations = generation
                .map(|number| json!({loaded::ANNOTATION: loaded::digest([("a", Some(number))])}));
            let snapshot = Snapshot::for_test()
                .with(json!({"kind": "Node", "metadata": {"name": "n1"}}))
                .with(json!({"kind": "FRRNodeState", "metadata": {"name": "n1", "annotations": annotations}}))
                .with(json!({"kind": "BGPSessionState", "metadata": {"name": "s"}, "status": {"node": "n1", "peer": peer}}));
            assert_eq!(
                describe(&snapshot, &objects).is_some(),
                is_pending,
                "{generation:?} {peer}"
            );
        }
    }
}
