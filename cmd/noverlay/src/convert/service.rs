//! Gives a Service MetalLB's annotations in addition to those of Cilium's and Calico's allocators.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde_json::Value;

const ADDRESSES: &str = "metallb.io/loadBalancerIPs";
const SHARING: &str = "metallb.io/allow-shared-ip";
const POOL: &str = "metallb.io/address-pool";
type Translate = fn(&str) -> Option<String>;
const ANNOTATIONS: [(&str, &str, Translate); 7] = [
    ("lbipam.cilium.io/ips", ADDRESSES, addresses),
    ("io.cilium/lb-ipam-ips", ADDRESSES, addresses),
    ("lbipam.cilium.io/sharing-key", SHARING, same),
    ("io.cilium/lb-ipam-sharing-key", SHARING, same),
    ("projectcalico.org/loadBalancerIPs", ADDRESSES, |text| {
        addresses(&list(text)?.join(","))
    }),
    ("projectcalico.org/ipv4pools", POOL, pool),
    ("projectcalico.org/ipv6pools", POOL, pool),
];

/// The other annotations of these projects have no equivalent.
const PREFIXES: [&str; 3] = ["cilium.io/", "io.cilium", "projectcalico.org/"];

/// MetalLB takes one address of each family.
fn addresses(text: &str) -> Option<String> {
    let all: Vec<IpAddr> = text
        .split(',')
        .map(|one| one.trim().parse().ok())
        .collect::<Option<_>>()?;
    let families = BTreeSet::from_iter(all.iter().map(IpAddr::is_ipv4));
    (families.len() == all.len()).then(|| text.to_owned())
}

fn same(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn list(text: &str) -> Option<Vec<String>> {
    serde_json::from_str(text).ok()
}

/// MetalLB takes the name of one pool.
fn pool(text: &str) -> Option<String> {
    let [name] = <[String; 1]>::try_from(list(text)?).ok()?;
    (!name.contains('/')).then(|| format!("calico-{name}"))
}

/// Returns whether everything was translated.
pub(super) fn convert(object: &mut Value, notes: &mut Vec<String>) -> bool {
    let name = object
        .pointer("/metadata/name")
        .and_then(Value::as_str)
        .unwrap_or_default()
        .to_owned();
    let class = object
        .pointer("/spec/loadBalancerClass")
        .and_then(Value::as_str);
    let class = class.filter(|class| *class == "calico" || class.starts_with("io.cilium/"));
    notes.extend(class.map(|class| format!("Service {name}: spec.loadBalancerClass is not translated: MetalLB ignores the class {class}; recreate the Service without it")));
    let mut is_complete = class.is_none();
    let has_field = object
        .pointer("/spec/loadBalancerIP")
        .is_some_and(|ip| !ip.is_null() && ip != "");
    let Some(annotations) = object
        .pointer_mut("/metadata/annotations")
        .and_then(Value::as_object_mut)
    else {
        return is_complete;
    };
    let is_unknown = |key: &&String| {
        PREFIXES.iter().any(|part| key.contains(part))
            && ANNOTATIONS.iter().all(|(old, ..)| old != key)
    };
    for key in annotations.keys().filter(is_unknown) {
        notes.push(format!("Service {name}: the annotation {key} is not translated: it has no effect with noverlay or MetalLB"));
        is_complete = false;
    }
    for (old, new, translate) in ANNOTATIONS {
        let Some(value) = annotations.get(old) else {
            continue;
        };
        // MetalLB refuses a Service that requests addresses in both ways.
        let text = value
            .as_str()
            .and_then(translate)
            .filter(|_| !(has_field && new == ADDRESSES));
        match (text, annotations.get(new)) {
            (Some(text), Some(present)) if *present == text => {}
            (Some(text), None) => {
                annotations.insert(new.to_owned(), text.into());
                notes.push(format!(
                    "Service {name}: copied the annotation {old} to {new}"
                ));
            }
            _ => {
                notes.push(format!("Service {name}: the annotation {old} is not translated: its value {value} does not fit {new} or spec.loadBalancerIP; set that annotation yourself"));
                is_complete = false;
            }
        }
    }
    is_complete
}
