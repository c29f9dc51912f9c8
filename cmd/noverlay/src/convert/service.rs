//! Gives a Service MetalLB's annotations in addition to those of Cilium's and Calico's allocators.

use serde_json::Value;

const ADDRESSES: &str = "metallb.io/loadBalancerIPs";
const SHARING: &str = "metallb.io/allow-shared-ip";
const POOL: &str = "metallb.io/address-pool";
type Translate = fn(&str) -> Option<String>;
const ANNOTATIONS: [(&str, &str, Translate); 7] = [
    ("lbipam.cilium.io/ips", ADDRESSES, same),
    ("io.cilium/lb-ipam-ips", ADDRESSES, same),
    ("lbipam.cilium.io/sharing-key", SHARING, same),
    ("io.cilium/lb-ipam-sharing-key", SHARING, same),
    ("projectcalico.org/loadBalancerIPs", ADDRESSES, |text| {
        Some(list(text)?.join(","))
    }),
    ("projectcalico.org/ipv4pools", POOL, pool),
    ("projectcalico.org/ipv6pools", POOL, pool),
];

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
    let Some(annotations) = object
        .pointer_mut("/metadata/annotations")
        .and_then(Value::as_object_mut)
    else {
        return is_complete;
    };
    for (old, new, translate) in ANNOTATIONS {
        let Some(value) = annotations.get(old) else {
            continue;
        };
        match (value.as_str().and_then(translate), annotations.get(new)) {
            (Some(text), Some(present)) if *present == text => {}
            (Some(text), None) => {
                annotations.insert(new.to_owned(), text.into());
                notes.push(format!(
                    "Service {name}: copied the annotation {old} to {new}"
                ));
            }
            _ => {
                notes.push(format!("Service {name}: the annotation {old} is not translated: its value {value} does not fit {new}; set that annotation yourself"));
                is_complete = false;
            }
        }
    }
    is_complete
}
