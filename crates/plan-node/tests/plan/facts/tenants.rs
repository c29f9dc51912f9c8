//! A tenant's network must not affect the node's other networks.

use super::*;

fn with_tenant() -> Facts {
    let mut facts = whole();
    facts.networks.push(mk_user_network(
        "shop_net",
        5,
        &["10.200.0.0/16/24"],
        &["100.65.0.0/16"],
    ));
    (facts.management_ports, facts.row_owners) = (Some([].into()), Some([].into()));
    facts
}

#[test]
fn a_network_without_a_subnet_does_not_stop_the_cleanup() {
    assert!(plan_node::plan(&memory().snapshot(with_tenant())).is_complete());
}

#[test]
fn subnets_hide_routes_only_if_they_are_advertised() {
    for is_advertised in [false, true] {
        let mut facts = with_tenant();
        facts.networks[1].transport = Transport::Geneve;
        facts.networks[1].advertised = model::network::Advertised {
            default_vrf: is_advertised,
            own_vrf: false,
        };
        facts
            .nodes
            .as_mut()
            .unwrap()
            .push(mk_node("n4", &[("shop_net", &["10.200.7.0/24"])]).into());
        let plan = plan_node::plan(&memory().snapshot(facts));
        let hidden = &plan.learn[&NetworkName::default_network()]
            .scope
            .other_networks;
        assert_eq!(
            hidden.longest_match(&prefix("10.200.7.9/32")).is_some(),
            is_advertised
        );
    }
}
