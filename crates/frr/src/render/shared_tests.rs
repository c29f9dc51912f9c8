//! Tests of frr.conf with shared filters.

use model::frr::FrrConfiguration;

use super::{render, render_shared};
use crate::builders::{merged, mk_asn, mk_neighbor, mk_peering, mk_prefix, mk_raw, mk_router};
use crate::fabric::{SHARED, peer_text};

fn peers(count: u32) -> Vec<FrrConfiguration> {
    let object = |n| {
        let addresses = [format!("192.0.2.{n}"), format!("2001:db8::{n}")];
        let text = peer_text(
            mk_asn(64512),
            &addresses.iter().map(|ip| ip.parse().unwrap()).collect(),
        );
        let mut object = mk_raw(&format!("peer-{n}"), 20, &text);
        object.routers = vec![mk_router(
            "",
            &[],
            addresses.iter().map(|ip| mk_neighbor(ip)).collect(),
        )];
        object
    };
    (1..=count).map(object).collect()
}

#[test]
fn a_small_fabric_keeps_its_filter_names() {
    let config = merged(&peers(63)).unwrap();
    assert_eq!(render_shared(&config), render(&config));
}

#[test]
fn every_neighbor_keeps_its_settings_and_the_content_of_its_filters() {
    let mut objects = peers(70);
    objects[7].routers[0].neighbors[0].receive.all = true;
    let config = merged(&objects).unwrap();
    let (plain, shared) = (render(&config), render_shared(&config));
    assert_eq!(shared.matches("permit 60000").count(), 3);
    for neighbor in &config.routers[0].neighbors {
        let peer = neighbor.peer.as_str();
        let lines = |text: &str| {
            let (_, rest) = text
                .split_once(&format!("neighbor {peer} route-map "))
                .unwrap();
            let id = format!(" {}-", rest.split_once("-in in").unwrap().0);
            let parsed = crate::compare::parse(&text.replace(&id, " OWN-"));
            let all = parsed.iter().flat_map(|(context, lines)| {
                lines.iter().map(move |line| format!("{context:?} {line}"))
            });
            Vec::from_iter(all.filter(|line| {
                line.contains(&format!("neighbor {peer} "))
                    || line.contains("OWN-") && !line.contains("neighbor")
            }))
        };
        assert_eq!(lines(&shared), lines(&plain));
    }
}

#[test]
fn a_neighbor_that_another_object_refers_to_keeps_its_own_filters() {
    let mut objects = peers(70);
    objects.push(mk_raw("filter", 5, "route-map 192.0.2.1-in deny 1"));
    objects.push(mk_raw(
        "weight",
        5,
        "router bgp 64512\n neighbor 2001:DB8::2 weight 5",
    ));
    objects.push(mk_peering("second", &[], mk_neighbor("192.0.2.3")));
    let text = render_shared(&merged(&objects).unwrap());
    let shares = |n| text.contains(&format!("neighbor 192.0.2.{n} route-map {SHARED}"));
    assert_eq!([1, 2, 3, 4].map(shares), [false, false, false, true]);
}

#[test]
fn demoting_an_egress_address_leaves_the_filters_shared() {
    let objects = peers(70);
    let mut config = merged(&objects).unwrap();
    crate::egress::demote(
        &mut config,
        &[(
            mk_prefix("198.51.100.1/32"),
            model::ObjectKey::new("frr-k8s-system", "egress"),
        )]
        .into(),
    );
    assert_eq!(render_shared(&config).matches("permit 60000").count(), 2);
}
