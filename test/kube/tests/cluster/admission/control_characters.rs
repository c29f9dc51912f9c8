//! The policy `noverlay-raw` covers every field of an FRRConfiguration that frr-k8s copies into frr.conf.

use kube_tests::ApiServer;
use serde_json::{Value, json};

use super::{APPLY, tenant};

const DENIED: &str = "contains a control character";

fn object(name: &str, bgp: &Value) -> Value {
    json!({"apiVersion": "frrk8s.metallb.io/v1beta1", "kind": "FRRConfiguration",
        "metadata": {"name": name, "namespace": "frr-k8s-system"}, "spec": {"bgp": bgp}})
}

/// `spec.bgp` with every free-text field set. The schema itself restricts the other strings.
fn bgp() -> Value {
    let prefixes = json!(["198.51.100.0/24"]);
    let vni = json!({"vni": 1, "rd": "1:1", "importRTs": ["1:1"], "exportRTs": ["1:1"]});
    let neighbor = json!({"asn": 65000, "address": "192.0.2.9", "interface": "eth1", "sourceaddress": "192.0.2.1",
        "password": "pässword !#", "bfdProfile": "fast", "toAdvertise": {"allowed": {"prefixes": prefixes},
        "withCommunity": [{"community": "1:1", "prefixes": prefixes}], "withLocalPref": [{"localPref": 1, "prefixes": prefixes}]}});
    json!({"bfdProfiles": [{"name": "fast"}], "routers": [{"asn": 64512}, {"asn": 64512, "id": "192.0.2.1", "vrf": "red",
        "prefixes": prefixes, "imports": [{"vrf": "blue"}], "neighbors": [{"asn": 65000}, neighbor],
        "evpn": {"advertiseVNIs": "All", "l2vnis": [vni], "l3vni": vni}}]})
}

/// The JSON pointers of all strings in a value.
fn strings(value: &Value, at: &str) -> Vec<String> {
    let below = |key: &str, value: &Value| strings(value, &format!("{at}/{key}"));
    match value {
        Value::String(_) => vec![at.to_owned()],
        Value::Object(all) => all.iter().flat_map(|(key, v)| below(key, v)).collect(),
        Value::Array(all) => {
            let all = all.iter().enumerate();
            all.flat_map(|(i, v)| below(&i.to_string(), v)).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => Vec::new(),
    }
}

pub(super) fn need_the_verb_raw(api: &ApiServer) {
    let plain = tenant(api, "tenant", ["", ""]);
    let with = |pointer: &str, separator: &str| {
        let mut bgp = bgp();
        *bgp.pointer_mut(pointer).unwrap() = json!(format!("x{separator}log syslog"));
        object("fields", &bgp).to_string()
    };
    plain.may(&APPLY, &object("fields", &bgp()).to_string());
    for pointer in strings(&bgp(), "") {
        plain.may_not(&APPLY, &with(&pointer, "\n"), DENIED);
    }
    let password = "/routers/1/neighbors/1/password";
    let reason = format!("spec.bgp.routers.neighbors.password {DENIED}");
    for separator in ["\r", "\u{0}", "\u{1b}"] {
        plain.may_not(&APPLY, &with(password, separator), &reason);
    }

    // The check must stay within the API server's cost limit for a large object.
    let prefixes: Vec<String> = (0..20).map(|n| format!("10.0.{n}.0/24")).collect();
    let neighbor = |n: u16| json!({"asn": 65000, "address": format!("2001:db8::{n:x}"), "toAdvertise": {"allowed": {"prefixes": prefixes}}});
    let neighbors: Vec<Value> = (1..=500).map(neighbor).collect();
    let large = json!({"routers": [{"asn": 64512, "neighbors": neighbors}]});
    plain.may(&APPLY, &object("large", &large).to_string());

    let trusted = tenant(api, "trusted", [", raw", ", advertise"]);
    trusted.may(&APPLY, &with(password, "\n"));
    let annotate = [
        "annotate",
        "frrconfiguration/fields",
        "-n",
        "frr-k8s-system",
        "x=1",
    ];
    plain.may(&annotate, "");
}
