//! Translates Cilium's pools and Service announcements into MetalLB's objects.
//! Invariant: if a selector has no equivalent, the object selects no Service, because a wider one would expose more.

use std::net::IpAddr;

use serde_json::{Map, Value, json};

use super::foreign::{Field, Source, USE_SERVICE_RANGES, of_kind};
use super::index;
use super::translation::Translation;

/// Cilium matches these keys with a Service's namespace and name instead of its labels.
const NAMESPACE: &str = "io.kubernetes.service.namespace";
const NAME: &str = "io.kubernetes.service.name";
const WELL_KNOWN: [(&str, &str); 5] = [
    ("planned-shut", "65535:0"),
    ("blackhole", "65535:666"),
    ("no-export", "65535:65281"),
    ("no-advertise", "65535:65282"),
    ("no-export-subconfed", "65535:65283"),
];

/// A selector's labels and namespaces, as the fields of a `serviceAllocation`.
fn services(field: &Field<'_>) -> Option<Map<String, Value>> {
    let mut out = Map::new();
    if !field.is_set() {
        return Some(out);
    }
    let mut selector = field.parse("a label selector", index::selector)?;
    let mut namespaces = selector
        .match_labels
        .remove(NAMESPACE)
        .map(|name| vec![name]);
    selector.match_expressions.retain(|term| {
        let is_list = term.key == NAMESPACE
            && term.operator == model::selector::Operator::In
            && namespaces.is_none();
        if is_list {
            namespaces = Some(term.values.clone());
        }
        !is_list
    });
    let mut keys = selector
        .match_labels
        .keys()
        .chain(selector.match_expressions.iter().map(|term| &term.key));
    if let Some(key) = keys.find(|key| [NAME, NAMESPACE].contains(&key.as_str())) {
        field.reject(&format!(
            "MetalLB cannot select by {key} in this way; label the Services, and select that label"
        ));
        return None;
    }
    out.extend(namespaces.map(|names| ("namespaces".to_owned(), names.into())));
    if !(selector.match_labels.is_empty() && selector.match_expressions.is_empty()) {
        out.insert(
            "serviceSelectors".to_owned(),
            json!([api::selector::encode(&selector)]),
        );
    }
    Some(out)
}

/// The selector of an advertisement, which has no namespaces.
fn announced(field: &Field<'_>) -> Option<Map<String, Value>> {
    let spec = services(field)?;
    if spec.contains_key("namespaces") {
        field.reject("MetalLB's advertisements cannot select a namespace; label the Services, and select that label");
        return None;
    }
    Some(spec)
}

pub(super) fn pools(out: &mut Translation, sources: &[Source]) {
    for source in of_kind(sources, "CiliumLoadBalancerIPPool") {
        let (spec, ends) = (source.spec(), source.spec().get("allowFirstLastIPs"));
        ends.take_if("Yes");
        ends.take_if("No");
        let blocks = ["blocks", "cidrs"]
            .into_iter()
            .flat_map(|key| spec.get(key).items());
        let addresses = Vec::from_iter(blocks.filter_map(|one| block(&one, ends.value == "No")));
        if addresses.is_empty() {
            spec.reject("the pool has no valid block");
            continue;
        }
        // No Service matches this, not even one that asks for an address of the pool.
        let terms = ["Exists", "DoesNotExist"]
            .map(|operator| json!({"key": "untranslated", "operator": operator}));
        let allocation = match services(&spec.get("serviceSelector")) {
            Some(fields) if fields.is_empty() => Value::Null,
            Some(fields) => fields.into(),
            None => json!({"serviceSelectors": [{"matchExpressions": terms}]}),
        };
        let is_automatic = !spec.get("disabled").flag();
        out.add_pool(&spec, source.name(), &addresses, is_automatic, &allocation);
    }
}

fn block(field: &Field<'_>, omits_ends: bool) -> Option<String> {
    if field.get("cidr").is_set() {
        let cidr = field.get("cidr").prefix()?;
        let size = cidr.subnet_count(cidr.family().host_len());
        return Some(match cidr.nth(1).zip(cidr.nth(size.saturating_sub(2))) {
            Some((first, last)) if omits_ends && size > 2 => format!("{first}-{last}"),
            _ => cidr.to_string(),
        });
    }
    let address = |value: &Value| value.as_str()?.parse::<IpAddr>().ok();
    let (first, stop) = (
        field.get("start").parse("an IP address", address)?,
        field.get("stop"),
    );
    let is_after = |last: &IpAddr| *last >= first && last.is_ipv4() == first.is_ipv4();
    let last = if stop.is_set() {
        stop.parse("an address of the same family, not below start", |value| {
            address(value).filter(is_after)
        })?
    } else {
        first
    };
    Some(format!("{first}-{last}"))
}

pub(super) fn layer2(out: &mut Translation, sources: &[Source]) {
    for source in of_kind(sources, "CiliumL2AnnouncementPolicy") {
        let from = source.spec();
        if from.get("externalIPs").flag() {
            from.get("externalIPs")
                .reject("MetalLB announces only load-balancer IPs");
        }
        let (nodes, patterns) = (from.get("nodeSelector"), from.get("interfaces").items());
        let interfaces = Vec::from_iter(patterns.iter().filter_map(interface));
        let is_valid = (!nodes.is_set()
            || nodes.parse("a label selector", index::selector).is_some())
            && patterns.is_empty() == interfaces.is_empty();
        let spec = announced(&from.get("serviceSelector"));
        let Some(mut spec) = spec.filter(|_| from.get("loadBalancerIPs").flag() && is_valid) else {
            from.reject("the policy is left out, because it announces no load-balancer IPs or its selectors or interfaces have no equivalent");
            continue;
        };
        if nodes.is_set() {
            spec.insert("nodeSelectors".to_owned(), json!([nodes.value]));
        }
        if !interfaces.is_empty() {
            spec.insert("interfaces".to_owned(), interfaces.into());
        }
        out.add_metallb(&from, "L2Advertisement", source.name(), spec.into());
    }
}

/// Cilium takes regular expressions, and MetalLB takes names.
fn interface(pattern: &Field<'_>) -> Option<String> {
    pattern.parse("the name of one interface", |value| {
        let name = value
            .as_str()?
            .trim_start_matches('^')
            .trim_end_matches('$');
        let is_plain = name
            .replace("\\.", "")
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        (is_plain && !name.is_empty()).then(|| name.replace('\\', ""))
    })
}

/// The BGPAdvertisement's spec without its peers, for an entry of a CiliumBGPAdvertisement.
pub(super) fn advertisement(entry: &Field<'_>) -> Option<Map<String, Value>> {
    let (service, attributes) = (entry.get("service"), entry.get("attributes"));
    let mut spec = selected(&entry.get("selector"), &service.get("addresses"))?;
    for (key, longest) in [
        ("aggregationLengthIPv4", 32),
        ("aggregationLengthIPv6", 128),
    ] {
        if service
            .get(key)
            .number(0..=longest)
            .is_some_and(|length| length != longest)
        {
            service.get(key).reject("MetalLB aggregates only within a pool's prefixes; give the BGPAdvertisement ipAddressPools and an aggregationLength that fits them");
        }
    }
    let preference = attributes
        .get("localPreference")
        .number(1..=u32::MAX.into());
    spec.extend(preference.map(|value| ("localPref".to_owned(), value.into())));
    let communities = communities(&attributes.get("communities"));
    spec.extend((!communities.is_empty()).then(|| ("communities".to_owned(), communities.into())));
    Some(spec)
}

/// The same for a selector and its kinds of addresses. In Cilium, an absent selector matches no Service.
pub(super) fn selected(selector: &Field<'_>, kinds: &Field<'_>) -> Option<Map<String, Value>> {
    let mut has_load_balancers = !kinds.is_set();
    for kind in kinds.items() {
        match kind.take().as_str() {
            Some("LoadBalancerIP") => has_load_balancers = true,
            _ => kind.reject(USE_SERVICE_RANGES),
        }
    }
    selector
        .is_set()
        .then(|| announced(selector))
        .flatten()
        .filter(|_| has_load_balancers)
}

fn communities(field: &Field<'_>) -> Vec<String> {
    let standard = field.get("standard").items().into_iter().filter_map(|one| {
        one.parse(
            "two 16-bit numbers with a colon, or one 32-bit number",
            |value| {
                let text = value.as_str()?;
                let (high, low): (u16, u16) = match text.split_once(':') {
                    Some((high, low)) => (high.parse().ok()?, low.parse().ok()?),
                    None => text.parse::<u32>().ok().and_then(|all| {
                        Some((
                            (all >> 16).try_into().ok()?,
                            (all & 0xffff).try_into().ok()?,
                        ))
                    })?,
                };
                Some(format!("{high}:{low}"))
            },
        )
    });
    let large = field.get("large").items().into_iter().filter_map(|one| {
        one.parse("three 32-bit numbers with colons", |value| {
            let parts: Vec<u32> = value
                .as_str()?
                .split(':')
                .map(|part| part.parse().ok())
                .collect::<Option<_>>()?;
            let [a, b, c] = parts.as_slice() else {
                return None;
            };
            Some(format!("large:{a}:{b}:{c}"))
        })
    });
    let names = WELL_KNOWN.map(|(name, _)| name).join(", ");
    let known = field
        .get("wellKnown")
        .items()
        .into_iter()
        .filter_map(|one| {
            one.parse(&names, |value| {
                Some(
                    WELL_KNOWN
                        .iter()
                        .find(|(name, _)| value == name)?
                        .1
                        .to_owned(),
                )
            })
        });
    standard.chain(large).chain(known).collect()
}
