//! The JSON that the plugin prints: results in the shape of each CNI version, errors and the version list.

use cni_protocol::{Attachment, Failure};
use serde_json::{Value, json};

use crate::call::{Call, VERSIONS};

/// The reply to VERSION.
pub(crate) fn versions(version: &str) -> Value {
    json!({"cniVersion": version, "supportedVersions": VERSIONS})
}

/// An error.
pub(crate) fn error(version: &str, failure: &Failure) -> Value {
    json!({"cniVersion": version, "code": failure.code, "msg": failure.msg})
}

/// The result of ADD. It extends the result of an earlier plugin in the chain.
pub(crate) fn result(call: &Call, netns: &str, attachment: &Attachment) -> Value {
    let version = call.version.as_str();
    let mut result = call.previous.clone().unwrap_or_default();
    let mut earlier = |key: &str| match result.remove(key) {
        Some(Value::Array(entries)) => entries,
        _ => Vec::new(),
    };
    let (mut interfaces, mut ips, mut routes) =
        (earlier("interfaces"), earlier("ips"), earlier("routes"));
    for interface in &attachment.interfaces {
        let mac = interface.mac.map(|byte| format!("{byte:02x}")).join(":");
        let host = json!({"name": interface.device});
        let pod = json!({"name": interface.name, "mac": mac, "sandbox": netns});
        let mtu = (version >= "1.1.0").then_some(interface.mtu);
        interfaces.extend([host, pod].map(|entry| with(entry, "mtu", mtu)));
        // Multus reports the first interface with a gateway as the pod's default one.
        let has_default_route = interface
            .routes
            .iter()
            .any(|route| route.dst.prefix_len() == 0);
        for own in &interface.addresses {
            let family = if own.gateway.is_ipv4() { "4" } else { "6" };
            let ip = json!({"address": own.address, "interface": interfaces.len() - 1});
            let ip = with(
                ip,
                "gateway",
                has_default_route.then(|| own.gateway.to_string()),
            );
            ips.push(with(ip, "version", (version < "1.0.0").then_some(family)));
        }
        routes.extend(interface.routes.iter().map(|route| json!(route)));
    }
    result.insert("cniVersion".to_owned(), version.into());
    result.insert("interfaces".to_owned(), interfaces.into());
    result.insert("ips".to_owned(), ips.into());
    result.insert("routes".to_owned(), routes.into());
    result.into()
}

fn with(mut object: Value, key: &str, value: Option<impl Into<Value>>) -> Value {
    if let (Some(fields), Some(value)) = (object.as_object_mut(), value) {
        fields.insert(key.to_owned(), value.into());
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::Command;

    fn result_in(version: &str, previous: &Value) -> Value {
        result_with(version, previous, "0.0.0.0/0")
    }

    fn result_with(version: &str, previous: &Value, destination: &str) -> Value {
        let attachment = json!({"userspace": false, "existing": false, "interfaces": [{
            "name": "eth0", "device": "pod0", "mac": [10, 88, 10, 0, 0, 3], "mtu": 1500,
            "addresses": [{"address": "10.0.0.3/24", "gateway": "10.0.0.1"}, {"address": "fd00::3/64", "gateway": "fd00::1"}],
            "routes": [{"dst": destination, "gw": "10.0.0.1"}],
        }]});
        let call = Call {
            version: version.to_owned(),
            socket: "/socket".into(),
            previous: previous.as_object().cloned(),
            command: Command::Status,
        };
        result(&call, "/ns", &serde_json::from_value(attachment).unwrap())
    }

    #[test]
    fn a_result_has_the_shape_of_its_version() {
        let mut expected = json!({
            "cniVersion": "1.0.0",
            "interfaces": [{"name": "pod0"}, {"name": "eth0", "mac": "0a:58:0a:00:00:03", "sandbox": "/ns"}],
            "ips": [
                {"address": "10.0.0.3/24", "gateway": "10.0.0.1", "interface": 1},
                {"address": "fd00::3/64", "gateway": "fd00::1", "interface": 1},
            ],
            "routes": [{"dst": "0.0.0.0/0", "gw": "10.0.0.1"}],
        });
        assert_eq!(result_in("1.0.0", &Value::Null), expected);
        assert_eq!(
            result_in("1.1.0", &Value::Null)["interfaces"][1]["mtu"],
            1500
        );
        expected["ips"][0]["version"] = "4".into();
        expected["ips"][1]["version"] = "6".into();
        for version in ["0.3.1", "0.4.0"] {
            expected["cniVersion"] = version.into();
            assert_eq!(result_in(version, &Value::Null), expected);
        }
    }

    #[test]
    fn an_interface_without_a_default_route_has_no_gateway() {
        let result = result_with("1.0.0", &Value::Null, "10.0.0.0/16");
        assert_eq!(
            result["ips"][0],
            json!({"address": "10.0.0.3/24", "interface": 1})
        );
    }

    #[test]
    fn a_result_extends_the_previous_one() {
        let previous = json!({"interfaces": [{"name": "lo"}], "dns": {"domain": "a"}});
        let result = result_in("1.0.0", &previous);
        assert_eq!(result["interfaces"][0]["name"], "lo");
        assert_eq!(result["ips"][0]["interface"], 2);
        assert_eq!(result["dns"], previous["dns"]);
    }
}
