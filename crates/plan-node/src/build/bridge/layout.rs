//! Whether the planned flows can serve all ports of the external bridge.
//! In: the bridge's interfaces and the VLAN columns of its ports. Out: a refusal that names the ports.
//! Invariant: the planned flows connect only the bridge's own port, the uplink and OVN's patch ports, in one VLAN. A bridge that
//! needs more is refused.
//! Not here: several uplinks (`bridge::plan`).

use model::ovs::{INTEGRATION_BRIDGE, PortFact};

use super::{FlowTable, plain_stage, vlan};

/// The most ports that a message names.
const NAMED: usize = 5;

/// Returns [`FlowTable::Unsupported`] if the bridge must not get the planned flows. `vlans` holds port, column and value.
#[must_use]
pub fn unsupported(
    bridge: &str,
    ports: &[PortFact],
    vlans: &[(String, &str, String)],
) -> Option<FlowTable> {
    let is_refused = vlan::carriage(bridge, ports, vlans).is_none();
    let vlans = vlans
        .iter()
        .filter(|_| is_refused)
        .map(|(port, column, value)| format!("port {port} has {column}={value}"));
    let others = ports.iter().filter(|port| port.name != bridge);
    let unserved = others.clone().filter_map(|port| {
        let what = match port.kind.as_str() {
            "internal" => "an additional internal port",
            "patch" if !is_gateway_patch(bridge, &port.name) => "a third-party patch port",
            _ => return None,
        };
        Some(format!("port {} is {what}", port.name))
    });
    let mut found: Vec<String> = vlans.chain(unserved).collect();
    if found.is_empty() {
        return None;
    }
    let more = found.len().saturating_sub(NAMED);
    found.truncate(NAMED);
    found.extend((more > 0).then(|| format!("and {more} more")));
    let why = format!(
        "bridge {bridge} is not supported, so its existing flows are left unchanged: {}; allowed: the bridge's own port, one uplink and the patch ports of noverlay's networks; the bridge's own port may be an access port of a VLAN that the uplink carries",
        found.join(", ")
    );
    let switched = others.filter(|port| !is_gateway_patch(bridge, &port.name));
    let switched: Vec<u32> = switched.filter_map(|port| port.ofport).collect();
    let flows = plain_stage(&switched);
    Some(FlowTable::Unsupported { flows, why })
}

/// Whether the name has the form of [`model::ovs::patch_port`], for any network: a deleted network's port outlives its plan.
fn is_gateway_patch(bridge: &str, name: &str) -> bool {
    name.starts_with(&format!("patch-{bridge}_"))
        && name.ends_with(&format!("-to-{INTEGRATION_BRIDGE}"))
}

#[cfg(test)]
mod tests {
    use model::ovs::patch_port;
    use model::{NetworkName, NodeName};

    use super::*;

    /// The verdict on a supported bridge with these additions.
    fn check(more: &[(&str, &str)], vlans: &[(&str, &'static str, &str)]) -> Option<FlowTable> {
        let patch = |network: NetworkName| patch_port("br-ex", &network, &NodeName::from("n1"));
        let default = patch(NetworkName::default_network());
        let red = patch(NetworkName::from("cluster_udn_red"));
        let usual = [
            ("br-ex", "internal"),
            ("eth0", ""),
            (default.as_str(), "patch"),
            (red.as_str(), "patch"),
        ];
        let ports = usual.iter().chain(more).zip(0..);
        let ports: Vec<PortFact> = ports
            .map(|((name, kind), number)| PortFact {
                name: (*name).to_owned(),
                kind: (*kind).to_owned(),
                ofport: Some(number),
            })
            .collect();
        let vlans: Vec<_> = vlans
            .iter()
            .map(|(port, column, value)| ((*port).to_owned(), *column, (*value).to_owned()))
            .collect();
        unsupported("br-ex", &ports, &vlans)
    }

    #[test]
    fn settings_that_leave_untagged_traffic_alone_are_supported() {
        assert_eq!(check(&[], &[]), None);
        let harmless = [("br-ex", "tag", "0"), ("eth0", "vlan_mode", "trunk")];
        assert_eq!(check(&[], &harmless), None);
    }

    #[test]
    fn a_vlan_setting_that_disconnects_the_host_is_refused_by_name() {
        for (port, column, value) in [
            ("br-ex", "trunks", "100"),
            ("eth0", "tag", "100"),
            ("eth0", "trunks", "100,200"),
            ("eth0", "vlan_mode", "dot1q-tunnel"),
        ] {
            let table = check(&[], &[(port, column, value)]).unwrap();
            let why = table.refusal().unwrap();
            assert!(
                why.contains(&format!("port {port} has {column}={value}")),
                "{why}"
            );
        }
    }

    #[test]
    fn a_port_that_would_get_no_flows_is_refused_by_name() {
        for port in [
            ("storage", "internal"),
            ("to-br-storage", "patch"),
            ("patch-tenant_ovn_localnet_port-to-br-int", "patch"),
        ] {
            let table = check(&[port], &[]).unwrap();
            let why = table.refusal().unwrap();
            assert!(why.contains(&format!("port {} is", port.0)), "{why}");
        }
    }

    #[test]
    fn the_flows_for_an_empty_table_switch_every_port_but_those_of_ovn() {
        let table = check(&[("eth1", ""), ("storage", "internal")], &[]).unwrap();
        assert!(
            matches!(&table, FlowTable::Unsupported { flows, .. } if *flows == plain_stage(&[1, 4, 5])),
            "{table:?}"
        );
    }

    #[test]
    fn the_message_is_bounded() {
        let table = check(&[("storage", "internal"); 100], &[]).unwrap();
        assert!(table.refusal().unwrap().contains("and 95 more"));
    }
}
