//! The agent renews its Lease, and works without the permission to do so.
//! In: a real API server and FRR. Out: assertions on the Lease and the report. Not here: intervals (`kube-edge`).
#![expect(
    clippy::indexing_slicing,
    reason = "a missing field is null, and then compared"
)]

use frr_agent_tests::{Fixture, lacks_tools};
use kube_tests::until;
use serde_json::Value;

const NAME: &str = "frr-agent-fn1";

fn lease(fixture: &Fixture) -> Result<Value, String> {
    let mut all = fixture.api.items_with_managers("leases").into_iter();
    let found = all.find(|lease| lease["metadata"]["name"] == NAME);
    found.ok_or_else(|| format!("there is no Lease {NAME}"))
}

#[test]
fn the_lease_is_renewed_and_a_denied_renewal_stops_nothing() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    fixture.start_agent();
    let first = until("the Lease exists", 30, || lease(&fixture));
    let node = fixture.api.items("nodes").remove(0);
    let owner = &first["metadata"]["ownerReferences"][0];
    assert_eq!(owner["uid"], node["metadata"]["uid"]);
    let renewed = |lease: &Value| {
        let mut lease = lease.clone();
        // Without this field, the time can only be the API server's.
        lease["spec"]["renewTime"] = Value::Null;
        api::heartbeat::renewed(&serde_json::from_value(lease).unwrap()).unwrap()
    };
    until("the API server records a renewal", 30, || {
        let now = lease(&fixture)?;
        let is_newer = renewed(&now) > renewed(&first);
        is_newer.then_some(()).ok_or_else(|| now.to_string())
    });

    let binding = "rolebinding/noverlay-frr-agent-heartbeat";
    fixture
        .api
        .kubectl(&["delete", "-n", api::heartbeat::NAMESPACE, binding]);
    until("a renewal is denied", 30, || {
        let mut events = fixture.api.audited().into_iter();
        let is_denied =
            events.any(|e| e["objectRef"]["name"] == NAME && e["responseStatus"]["code"] == 403);
        is_denied.then_some(()).ok_or_else(String::new)
    });
    fixture.object(
        "later",
        "  bgp: {routers: [{asn: 64512, prefixes: [10.91.0.0/24]}]}",
    );
    fixture.state_says("runningConfig", "network 10.91.0.0/24", 30);
}
