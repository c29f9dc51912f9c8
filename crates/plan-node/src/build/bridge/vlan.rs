//! Applies the VLAN settings of the bridge's ports, which Open vSwitch does only for the NORMAL action.
//!
//! The host's port selects the VLAN, and the gateway routers share it. Frames are untagged everywhere but on the uplink.

use model::ovs::{Flow, PortFact};

use super::{FlowTable, output};

/// A port, one of its VLAN columns, and the value.
type Setting<'a> = (String, &'a str, String);

/// Matches a frame whose tag has not been checked yet.
const UNCHECKED: &str = "reg3=0";
const CONTINUE: &str = "set_field:0x1->reg3,resubmit(,0)";
/// `OFPVID_PRESENT`.
const PRESENT: u16 = 0x1000;

/// How the uplink carries the node's VLAN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Carriage {
    Untagged,
    /// A native VLAN also receives untagged frames.
    Tagged {
        id: u16,
        is_native: bool,
    },
}

/// `None` if the settings separate the host from the uplink, or need more than one tag.
pub(super) fn carriage(
    bridge: &str,
    ports: &[PortFact],
    settings: &[Setting<'_>],
) -> Option<Carriage> {
    let uplink = ports.iter().find(|port| super::is_uplink(bridge, port));
    let uplink = uplink.map_or("", |port| port.name.as_str());
    let get = |port: &str, column: &str| {
        let found = settings.iter().find(|(p, c, _)| p == port && *c == column);
        found.map(|(_, _, value)| value.as_str())
    };
    let is_unsupported = |(port, column, value): &Setting<'_>| {
        let is_other = port != bridge && port != uplink;
        value == "dot1q-tunnel" || (is_other && *column != "vlan_mode" && value != "0")
    };
    let mode =
        |port| get(port, "vlan_mode").unwrap_or(get(port, "tag").map_or("trunk", |_| "access"));
    let native = |port| (mode(port) != "trunk").then(|| get(port, "tag").unwrap_or("0"));
    let vlan = native(bridge).unwrap_or("0");
    let carries = |port| {
        let is_trunked = get(port, "trunks").is_none_or(|all| all.split(',').any(|id| id == vlan));
        native(port) == Some(vlan) || (mode(port) != "access" && is_trunked)
    };
    let is_tagged =
        |port| vlan != "0" && (native(port) != Some(vlan) || mode(port) == "native-tagged");
    // The host's own VLAN devices would get nothing on a tagged uplink.
    let is_host_plain = mode(bridge) == "access" || (vlan == "0" && carries(bridge));
    let loses_untagged = vlan == "0" && native(uplink).is_some_and(|id| id != "0");
    if settings.iter().any(is_unsupported) || !is_host_plain || !carries(uplink) || loses_untagged {
        return None;
    }
    Some(if is_tagged(uplink) {
        Carriage::Tagged {
            id: vlan.parse().ok()?,
            is_native: native(uplink) == Some(vlan),
        }
    } else {
        Carriage::Untagged
    })
}

impl FlowTable {
    /// Makes the flows add and remove the uplink's VLAN tag, if `settings` (port, column and value) require one.
    pub fn apply_vlan(
        &mut self,
        bridge: &str,
        ports: &[PortFact],
        settings: &[(String, &str, String)],
    ) {
        let (Self::Host { uplink, flows } | Self::Full { uplink, flows, .. }) = self else {
            return;
        };
        let Some(Carriage::Tagged { id, is_native }) = carriage(bridge, ports, settings) else {
            return;
        };
        let send = output(*uplink);
        for flow in flows.iter_mut() {
            if let Some(before) = flow.actions.strip_suffix(&send) {
                flow.actions = format!(
                    "{before}push_vlan:0x8100,set_field:{}->vlan_vid,{send}",
                    PRESENT | id
                );
            }
        }
        let received = format!("{UNCHECKED},in_port={uplink}");
        let untagged = format!("{received},vlan_tci=0x0000/0x1fff");
        flows.extend(is_native.then(|| Flow::new(0, 1001, untagged, CONTINUE)));
        flows.extend([
            Flow::new(
                0,
                1001,
                format!("{received},dl_vlan={id}"),
                format!("pop_vlan,{CONTINUE}"),
            ),
            Flow::new(0, 1000, received, "drop"),
        ]);
        flows.sort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_uplink_carries_the_vlan_of_the_hosts_port() {
        let tagged = |is_native| Some(Carriage::Tagged { id: 100, is_native });
        let untagged = Some(Carriage::Untagged);
        let ports = [PortFact {
            name: "eth0".to_owned(),
            kind: String::new(),
            ofport: Some(1),
        }];
        for (host, uplink, expected) in [
            ("", "", untagged),
            ("", "trunks=0,100", untagged),
            ("tag=100 vlan_mode=trunk", "", untagged),
            ("tag=100", "tag=100", untagged),
            ("tag=100", "tag=100 vlan_mode=native-untagged", untagged),
            ("tag=100", "", tagged(false)),
            ("tag=100", "trunks=100,200", tagged(false)),
            ("tag=100", "tag=5 vlan_mode=native-untagged", tagged(false)),
            ("tag=100", "tag=100 vlan_mode=native-tagged", tagged(true)),
            ("tag=100", "trunks=10,1000", None),
            ("tag=100", "tag=200", None),
            ("", "tag=5 vlan_mode=native-untagged", None),
            ("tag=100 vlan_mode=native-tagged", "", None),
        ] {
            let mut settings = Vec::new();
            for (port, text) in [("br-ex", host), ("eth0", uplink)] {
                let columns = text.split(' ').filter_map(|word| word.split_once('='));
                settings.extend(
                    columns.map(|(column, value)| (port.to_owned(), column, value.to_owned())),
                );
            }
            assert_eq!(
                carriage("br-ex", &ports, &settings),
                expected,
                "{settings:?}"
            );
        }
    }
}
