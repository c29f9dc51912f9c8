//! What keeps a network from beginning beside OVN-Kubernetes.

use model::nb::Occupied;
use plan_node::beside::north;
use plan_node::beside::prerequisites::refusal;
use testkit::mk_view;

#[test]
fn ports_at_other_addresses_and_rows_of_others_in_our_places_are_refused_by_name() {
    let view = mk_view(1);
    let said = |by_host: bool, change: &dyn Fn(&mut Occupied)| {
        let mut found = Occupied {
            router_port: ["10.128.1.1".parse().unwrap()].into(),
            management_port: ["10.128.1.2".parse().unwrap()].into(),
            ..Occupied::default()
        };
        change(&mut found);
        let problem = refusal(view.get(), &found, by_host);
        problem.map_or_else(String::new, |of| format!("{}: {}", of.reason, of.message))
    };
    assert_eq!(said(true, &|_| ()), "");
    assert_eq!(said(false, &|found| found.policies.extend([90, 91])), "");
    let group = north::port_group(&view.share.network.name);
    for (text, wanted) in [
        (
            said(false, &|found| found.router_port.clear()),
            "UnknownTopology: OVN_Northbound has no Logical_Router_Port rtos-n1 with address 10.128.1.1",
        ),
        (
            said(false, &|found| found.management_port.clear()),
            "UnknownTopology: OVN_Northbound has no Logical_Switch_Port k8s-n1 with address 10.128.1.2",
        ),
        (
            said(false, &|found| found.names.extend([group.clone()])),
            "InUseByOthers: Port_Group noverlay_mp_default",
        ),
        (
            said(false, &|found| found.policies.extend([90, 1010])),
            "with priority 1010",
        ),
        (
            said(true, &|found| found.policies.extend([91])),
            "with priority 91",
        ),
        (said(false, &|found| found.acl = true), "has priority 1200"),
    ] {
        assert!(text.contains(wanted), "{wanted}: {text}");
    }
}
