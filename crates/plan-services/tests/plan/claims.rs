//! Services that have the same external frontend.

use std::collections::BTreeSet;

use model::ObjectKey;
use plan_services::{Protocol, Service};

use crate::fixture::{Case, ips, port, ready};

#[test]
fn older_service_keeps_an_external_ip_until_it_is_deleted() {
    let mut case = Case::cluster_ip(&[ready("10.128.2.3")]);
    case.service.external_ips = ips(&["192.0.2.1"]);
    let (key, older) = (ObjectKey::new("zoo", "older"), case.service.clone());
    case.service.created = 1;
    assert_eq!(case.plan().host.exposures.len(), 1);

    let affected = BTreeSet::from([case.key.clone()]);
    assert_eq!(
        case.claims.update(&key, Some(&older), &case.networks),
        affected
    );
    assert_eq!(case.vips(), ["TCP Common 10.96.0.5:80 {10.128.2.3:8080}"]);
    assert_eq!(
        case.problems(),
        [
            "Service/shop/web: spec.externalIPs: 192.0.2.1:80/TCP is ignored because Service zoo/older uses it; choose another address or port"
        ]
    );
    assert_eq!(
        case.claims.update(&key, Some(&older), &case.networks),
        BTreeSet::new()
    );

    assert_eq!(case.claims.update(&key, None, &case.networks), affected);
    assert_eq!(case.plan().host.exposures.len(), 1);
}

#[test]
fn node_port_wins_over_an_older_external_ip() {
    let mut case = Case::node_port(&[ready("10.128.2.3")]);
    let older = Service {
        external_ips: ips(&["172.30.0.1"]),
        ports: [port("", Protocol::Tcp, 30080, None)].into(),
        ..case.service.clone()
    };
    case.service.created = 1;
    case.claims
        .update(&ObjectKey::new("a", "older"), Some(&older), &case.networks);
    assert_eq!(case.problems(), [""; 0]);
    assert_eq!(case.plan().host.exposures.len(), 1);
}
