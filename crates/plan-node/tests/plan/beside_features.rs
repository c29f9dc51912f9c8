//! The features of OVN-Kubernetes and the sysctls that keep a network on Geneve.

use model::network::Transport;
use model::node::OvnRouteAdvertisements::{Disabled, Enabled, Leftover};
use plan_node::beside::signs::{Evidence, Found, forbids, not_forwarding, route_advertisements};
use testkit::{View, mk_dual_view, mk_view};

use crate::beside_users::mk_red;

fn healthy() -> Found {
    Found {
        vrf: true,
        router: true,
        port: true,
        tunnels: true,
        ..Found::default()
    }
}

fn with_transport(mut view: View, transport: Transport) -> View {
    view.share.network.transport = transport;
    view
}

/// The reasons for the default network and a user-defined one, first in no-overlay mode and then as advertised overlays.
fn reasons(found: &Found) -> [Option<&'static str>; 4] {
    let no_overlay = mk_view(1).share.network.transport;
    let views = [
        mk_view(1),
        with_transport(mk_red(), no_overlay),
        with_transport(mk_view(1), Transport::Geneve),
        with_transport(mk_red(), Transport::Geneve),
    ];
    views.map(|view| forbids(view.get(), found, true).map(|problem| problem.reason))
}

#[test]
fn route_advertisements_of_ovn_kubernetes_forbid_every_network() {
    assert_eq!(reasons(&healthy()), [None; 4]);
    let found = Found {
        route_advertisements: true,
        ..healthy()
    };
    assert_eq!(reasons(&found), [Some("RouteAdvertisementsEnabled"); 4]);
}

#[test]
fn the_report_of_another_node_forbids_every_network_and_names_that_node() {
    let found = Found {
        route_advertisements_on: Some("n7".into()),
        ..healthy()
    };
    assert_eq!(reasons(&found), [Some("RouteAdvertisementsEnabled"); 4]);
    let problem = forbids(mk_view(1).get(), &found, true).unwrap();
    assert!(problem.message.starts_with("node n7 reports"));
}

#[test]
fn ipsec_forbids_the_networks_whose_traffic_would_leave_the_tunnels() {
    let found = Found {
        must_encrypt: true,
        ..healthy()
    };
    let refused = Some("IpsecEnabled");
    assert_eq!(reasons(&found), [refused, refused, refused, None]);
    let problem = forbids(mk_view(1).get(), &found, true).unwrap();
    assert!(problem.message.contains("allow-unencrypted = true"));
}

#[test]
fn the_report_follows_the_address_set_and_survives_an_empty_database() {
    for before in [None, Some(Enabled), Some(Disabled), Some(Leftover)] {
        assert_eq!(route_advertisements(Evidence::default(), before), before);
        let built = Evidence {
            routers: true,
            ..Evidence::default()
        };
        assert_eq!(route_advertisements(built, before), Some(Disabled));
    }
    for (before, is_ready, in_use, wanted) in [
        (None, false, false, Enabled),
        // The feature is turned on under running traffic.
        (Some(Disabled), true, false, Enabled),
        (Some(Enabled), true, false, Enabled),
        // An upgrade of a cluster that once had the feature, and a later drain.
        (None, true, false, Leftover),
        (Some(Leftover), false, false, Leftover),
        (None, true, true, Enabled),
        (Some(Leftover), true, true, Enabled),
    ] {
        let evidence = Evidence {
            routers: false,
            address_set: true,
            in_use,
            is_ready,
        };
        let report = route_advertisements(evidence, before);
        assert_eq!(report, Some(wanted), "{before:?} {evidence:?}");
    }
}

#[test]
fn force_forwarding_on_both_devices_replaces_global_ipv6_forwarding() {
    let view = mk_dual_view(1);
    // `forced`: the values for the bridge and the management port, if the kernel has the sysctl.
    let missing = |all: &str, forced: Option<[&str; 2]>| {
        not_forwarding(view.get(), |file| {
            let value = match file {
                "net/ipv6/conf/all/forwarding" => all,
                "net/ipv6/conf/lo/force_forwarding" => forced.and(Some("0"))?,
                "net/ipv6/conf/br-ex/force_forwarding" => forced.map(|[bridge, _]| bridge)?,
                "net/ipv6/conf/ovn-k8s-mp0/force_forwarding" => forced.map(|[_, port]| port)?,
                _ => "1",
            };
            Some(format!("{value}\n"))
        })
    };
    for (all, forced, wanted) in [
        ("1", None, ""),
        ("1", Some(["0", "0"]), ""),
        ("0", Some(["1", "1"]), ""),
        ("0", None, "net.ipv6.conf.all.forwarding"),
        (
            "0",
            Some(["0", "1"]),
            "net.ipv6.conf.br-ex.force_forwarding",
        ),
        (
            "0",
            Some(["1", "0"]),
            "net.ipv6.conf.ovn-k8s-mp0.force_forwarding",
        ),
    ] {
        assert_eq!(missing(all, forced).join(" "), wanted, "{all} {forced:?}");
    }
    let off = not_forwarding(mk_view(1).get(), |_| Some("0".to_owned()));
    let ipv4 = ["br-ex", "ovn-k8s-mp0"].map(|device| format!("net.ipv4.conf.{device}.forwarding"));
    assert_eq!(off, ipv4);
}
