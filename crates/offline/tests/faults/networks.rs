//! Names of user-defined networks, and `transport: NoOverlay` in adopt mode.
//! In: small clusters. Out: labels and conditions. Invariant: every valid name works, or a condition says why not.
//! Not here: networks that cannot be read (`table`).

use offline::kind::CUDN;
use offline::settle;
use plan_cluster::attachments::NAME_LABEL;
use serde_json::{Value, json};

use crate::small::*;

const ACCEPTED: &str = "RouteAdvertisements tor Accepted";
const TOR: &str = "192.0.2.1";

#[test]
fn a_missing_router_is_reported_with_the_name_of_the_vrf() {
    let settings = config(&[BUILD]);
    for name in ["sixteen-letters-x", "all", "route-map"] {
        let mut ra = advertisement_of("tor", &json!({}));
        ra["spec"]["targetVRF"] = "auto".into();
        // The router of the other network is in order.
        let tor = |vrf| source("tor", &[router(vrf, &[TOR]), router("zinc", &[TOR])]);
        let networks = [network(name, 61, None), network("zinc", 62, None)].concat();
        let mut objects = objects([node(1), tor(name), ra].into_iter().chain(networks));
        let accepted = condition(&settings, &mut objects, ACCEPTED);
        assert_has(&accepted, &["False", "a router with vrf: mp1-udn-vrf"]);
        objects.put(tor("mp1-udn-vrf")).unwrap();
        assert_has(&condition(&settings, &mut objects, ACCEPTED), &["True"]);
    }
}

#[test]
fn in_adopt_mode_a_network_named_route_map_is_refused() {
    let list = [
        adopted_node(1),
        source("tor", &[router("", &[TOR])]),
        advertisement_of("tor", &json!({})),
    ];
    let mut objects = objects(list.into_iter().chain(network("route-map", 61, None)));
    let accepted = condition(&config(&[ADOPT]), &mut objects, ACCEPTED);
    assert_has(
        &accepted,
        &["False", "recreate the network under another name"],
    );
}

#[test]
fn managed_networks_with_long_names_get_distinct_legal_labels() {
    let names = ["a", "b"].map(|end| format!("{}{end}", "n".repeat(63)));
    let networks = [
        network(&names[0], 61, Some("Managed")),
        network(&names[1], 62, Some("Managed")),
    ];
    let mut objects = objects(networks.concat().into_iter().chain([node(1)]));
    let labels = names.map(|name| {
        let which = format!("{CUDN} {name} TransportAccepted");
        assert_has(
            &condition(&config(&[BUILD, MANAGED]), &mut objects, &which),
            &["True"],
        );
        let label = &objects.get(CUDN, &name).unwrap()["metadata"]["labels"][NAME_LABEL];
        label.as_str().unwrap().to_owned()
    });
    assert!(labels.iter().all(|label| label.len() <= 63), "{labels:?}");
    assert_ne!(labels[0], labels[1]);
}

#[test]
fn any_network_can_be_selected_by_name_and_no_other_is_labelled() {
    let of = |operator, name| json!({"matchExpressions": [{"key": NAME_LABEL, "operator": operator, "values": [name]}]});
    for (selector, labelled, other) in [
        (json!({"matchLabels": {NAME_LABEL: "blue"}}), "blue", "red"),
        (of("In", "blue"), "blue", "red"),
        (of("NotIn", "red"), "red", "blue"),
    ] {
        let list = [
            node(1),
            source("tor", &[router("", &[TOR])]),
            advertisement_of("tor", &selector),
        ];
        let networks = [network("blue", 61, None), network("red", 62, None)].concat();
        let mut objects = objects(list.into_iter().chain(networks));
        settle(&config(&[BUILD]), &mut objects).unwrap();
        let router = &generated(&objects, "n1")[0]["spec"]["bgp"]["routers"][0];
        assert_eq!(router["prefixes"], json!(["10.61.0.0/24"]), "{selector}");
        let label = |name| &objects.get(CUDN, name).unwrap()["metadata"]["labels"][NAME_LABEL];
        assert_eq!(
            (label(labelled), label(other)),
            (&json!(labelled), &Value::Null)
        );
    }
}

#[test]
fn a_selector_that_names_no_network_labels_none() {
    for operator in ["Exists", "DoesNotExist"] {
        let selector = json!({"matchExpressions": [{"key": NAME_LABEL, "operator": operator}]});
        let list = [
            node(1),
            source("tor", &[router("", &[TOR])]),
            advertisement_of("tor", &selector),
        ];
        let mut objects = objects(list.into_iter().chain(network("blue", 61, None)));
        settle(&config(&[BUILD]), &mut objects).unwrap();
        let label = &objects.get(CUDN, "blue").unwrap()["metadata"]["labels"][NAME_LABEL];
        assert_eq!(label, &Value::Null, "{operator}");
    }
}

#[test]
fn in_adopt_mode_a_no_overlay_spec_is_a_request() {
    for (routing, config_text, expected) in [
        ("Managed", "", "False ManagedTopologyMissing"),
        (
            "Unmanaged",
            MANAGED,
            "False NoOverlayRouteAdvertisementsIsMissing",
        ),
    ] {
        let mut objects = objects(network("blue", 61, Some(routing)));
        let which = "ClusterUserDefinedNetwork blue TransportAccepted";
        let reported = condition(&config(&[ADOPT, config_text]), &mut objects, which);
        assert_has(&reported, &[expected]);
    }
}

#[test]
fn a_network_with_a_short_name_is_reported_with_its_vrf() {
    for (vrf, words) in [
        ("other", "network cluster_udn_iron needs vrf: iron"),
        (
            "zinc",
            "cluster_udn_iron: a selected FRRConfiguration needs a router with vrf: iron",
        ),
    ] {
        let mut ra = advertisement_of("tor", &json!({}));
        ra["spec"]["targetVRF"] = "auto".into();
        let networks = [network("iron", 61, None), network("zinc", 62, None)].concat();
        let tor = source("tor", &[router(vrf, &[TOR])]);
        let mut objects = objects([node(1), tor, ra].into_iter().chain(networks));
        assert_has(
            &condition(
                &config(&[BUILD]),
                &mut objects,
                &ACCEPTED.replace("Accepted", "Complete"),
            ),
            &[words],
        );
    }
}
