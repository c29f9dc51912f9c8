//! Keeps systemd-resolved working while the node's addresses are on the bridge.
//! It uses an interface's DNS servers only while that interface has an address, so the bridge gets a copy of the uplink's settings.
//! Invariant: the uplink's settings never change, and the bridge's disappear with it, so a rollback has nothing to undo.

use std::path::Path;

use anyhow::{Context, Result};
use nix::net::if_::if_nametoindex;
use serde_json::Value;

use crate::bus;
use crate::options::Host;
use crate::system::{self, log, output};
use crate::uplink::steps::Record;

const SERVICE: &str = "org.freedesktop.resolve1";
const MANAGER: &str = "/org/freedesktop/resolve1 org.freedesktop.resolve1.Manager";
/// A bit of `ScopesMask`.
const UNICAST_DNS: u64 = 1;
/// Each has a method `SetLinkNAME`. The servers come last, so that no query is sent without the others.
const PROPERTIES: [&str; 5] = [
    "DNSOverTLS",
    "DNSSEC",
    "DNSSECNegativeTrustAnchors",
    "Domains",
    "DefaultRoute",
];

/// The properties of an interface, or `None` if systemd-resolved does not run.
pub(crate) fn settings(host: &Host, device: &str) -> Result<Option<Value>> {
    let index = if_nametoindex(device)?;
    // D-Bus escapes the first digit of a path element.
    let link = format!("/org/freedesktop/resolve1/link/_3{index}");
    match bus::call(
        host,
        &format!("{SERVICE} {link} org.freedesktop.DBus.Properties GetAll s {SERVICE}.Link"),
    ) {
        Err(_) if !stub_listens()? => Ok(None),
        result => result
            .map(Some)
            .context("cannot read the DNS servers from systemd-resolved"),
    }
}

fn stub_listens() -> Result<bool> {
    let stub = format!(": {:08X}:0035 ", u32::from_ne_bytes([127, 0, 0, 53]));
    Ok(system::read(Path::new("/proc/net/udp"))?.contains(&stub))
}

pub(crate) fn copy_to_bridge(host: &Host, record: &Record) -> Result<()> {
    let (uplink, bridge) = (&record.uplink.name, &record.bridge);
    let Some(wanted) = settings(host, uplink)? else {
        return Ok(());
    };
    let present = settings(host, bridge)?.unwrap_or_default();
    let index = if_nametoindex(bridge.as_str())?;
    for (name, signature, arguments) in changes(&wanted, &present) {
        let words = format!("call {SERVICE} {MANAGER} SetLink{name} i{signature} {index}");
        output(bus::request(host, &words)?.args(arguments))?;
        log(&format!(
            "copied systemd-resolved's {name} from {uplink} to {bridge}"
        ));
    }
    Ok(())
}

/// The properties to set, each with its signature and arguments. If the uplink loses its servers, the bridge keeps them.
fn changes<'a>(uplink: &'a Value, bridge: &Value) -> Vec<(&'static str, &'a str, Vec<String>)> {
    // DNSEx, which adds ports and TLS names, exists since systemd 246.
    let servers = uplink.get("DNSEx").map_or("DNS", |_| "DNSEx");
    let has_servers = uplink.pointer(&format!("/{servers}/data/0")).is_some();
    // An interface that has lost its addresses reports DefaultRoute as false unless it is configured. Copying that would remove
    // the servers from the resolv.conf that the kubelet gives to CoreDNS.
    let scopes = uplink.pointer("/ScopesMask/data").and_then(Value::as_u64);
    let knows_default_route = scopes.is_some_and(|mask| mask & UNICAST_DNS != 0)
        || uplink.pointer("/DefaultRoute/data") == Some(&Value::Bool(true));
    let change = |name| {
        let property = uplink
            .get(name)
            .filter(|value| has_servers && bridge.get(name) != Some(value))?;
        Some((
            name,
            property.get("type")?.as_str()?,
            arguments(property.get("data")?, false),
        ))
    };
    PROPERTIES
        .into_iter()
        .filter(|name| knows_default_route || *name != "DefaultRoute")
        .chain([servers])
        .filter_map(change)
        .collect()
}

/// A value in the syntax of `busctl`, which puts the length before an array. In these properties, arrays and structures alternate.
fn arguments(value: &Value, is_structure: bool) -> Vec<String> {
    let Some(items) = value.as_array() else {
        return vec![
            value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned),
        ];
    };
    let length = (!is_structure).then(|| items.len().to_string());
    let items = items.iter().flat_map(|item| arguments(item, !is_structure));
    length.into_iter().chain(items).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unused_uplink_does_not_turn_the_default_route_off() {
        for (scopes, value, is_copied) in [(0, false, false), (1, false, true), (0, true, true)] {
            let uplink = json!({
                "DNS": {"type": "a(iay)", "data": [[2, [192, 0, 2, 1]]]},
                "ScopesMask": {"type": "t", "data": scopes},
                "DefaultRoute": {"type": "b", "data": value},
            });
            let first = changes(&uplink, &Value::Null)[0].0;
            assert_eq!(first == "DefaultRoute", is_copied, "{uplink}");
        }
    }

    #[test]
    fn only_differences_are_copied_and_servers_are_never_removed() {
        let link = |servers: Value, tls: &str| {
            json!({
                "DNSEx": {"type": "a(iayqs)", "data": servers},
                "DNSOverTLS": {"type": "s", "data": tls},
                "Domains": {"type": "a(sb)", "data": []},
            })
        };
        let uplink = link(json!([[2, [192, 0, 2, 1], 853, "dns.example"]]), "yes");
        let empty = link(json!([]), "no");
        let calls = changes(&uplink, &empty).into_iter();
        let calls: Vec<String> = calls
            .map(|(name, kind, words)| format!("{name} {kind} {}", words.join(" ")))
            .collect();
        assert_eq!(
            calls,
            [
                "DNSOverTLS s yes",
                "DNSEx a(iayqs) 1 2 4 192 0 2 1 853 dns.example"
            ]
        );
        assert_eq!(changes(&uplink, &uplink), []);
        assert_eq!(changes(&empty, &uplink), []);
    }
}
