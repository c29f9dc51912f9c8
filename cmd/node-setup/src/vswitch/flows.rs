//! Carries the OpenFlow tables over a restart of ovs-vswitchd.
//! Invariant: a failure here only delays traffic, because ovn-controller and the node-agent write their flows again.
//! A saved table is restored at most once, so it is never older than the previous process.

use std::path::PathBuf;

use anyhow::Result;

use crate::options::Directories;
use crate::system::{self, log, output};

pub(super) const INTEGRATION_BRIDGE: &str = "br-int";
const OFCTL: &str = "ovs-ofctl -O OpenFlow15 --no-names";
const TABLES: [&str; 3] = ["tlv-map", "groups", "flows"];

fn path(directories: &Directories, bridge: &str, table: &str) -> PathBuf {
    directories.state().join(format!("{bridge}.{table}"))
}

pub(super) fn save(directories: &Directories, external_bridge: &str) {
    for bridge in [external_bridge, INTEGRATION_BRIDGE] {
        if let Err(error) = save_bridge(directories, bridge) {
            log(&format!(
                "warning: cannot save the flows of {bridge}: {error:#}"
            ));
        }
    }
}

fn save_bridge(directories: &Directories, bridge: &str) -> Result<()> {
    let dump = |table: &str, seconds: u32| {
        let words = format!("{OFCTL} --timeout={seconds} --no-stats dump-{table} {bridge}");
        output(&mut directories.command(&words))
    };
    // The small table comes first, so that a hung ovs-vswitchd delays its successor only briefly.
    let contents = [
        tlv_map(&dump("tlv-map", 20)?),
        entries(&dump("groups", 30)?),
        entries(&dump("flows", 120)?),
    ];
    for (table, content) in TABLES.into_iter().zip(contents) {
        system::replace(&path(directories, bridge, table), content.as_bytes(), 0o600)?;
    }
    Ok(())
}

/// Returns whether the bridge got its flows back.
pub(super) fn restore(directories: &Directories, bridge: &str) -> bool {
    if !path(directories, bridge, "flows").exists() {
        return false;
    }
    let result = restore_bridge(directories, bridge);
    match &result {
        Ok(()) => log(&format!("restored the flows of {bridge}")),
        Err(error) => log(&format!(
            "warning: cannot restore the flows of {bridge}: {error:#}"
        )),
    }
    // ovn-controller may already have installed newer flows, even those of another OVN version. It would never notice the saved
    // ones on top of them, because it replaces the tables only when it connects.
    if bridge == INTEGRATION_BRIDGE
        && let Err(error) = output(
            directories
                .command("ovs-appctl --timeout=30 bridge/reconnect")
                .arg(bridge),
        )
    {
        log(&format!(
            "warning: {bridge} may have outdated flows until ovn-controller restarts: {error:#}"
        ));
    }
    result.is_ok()
}

fn restore_bridge(directories: &Directories, bridge: &str) -> Result<()> {
    let [map, groups, flows] = TABLES.map(|table| path(directories, bridge, table));
    let ofctl = |verb: &str| directories.command(&format!("{OFCTL} --timeout=120 {verb} {bridge}"));
    let map = system::read(&map)?;
    // ovn-controller may have reconnected first, and added the mapping and some groups.
    if !map.is_empty()
        && let Err(error) = output(ofctl("add-tlv-map").arg(map))
        && !error.to_string().contains("ALREADY_MAPPED")
    {
        return Err(error);
    }
    output(
        ofctl("--bundle --may-create mod-group")
            .arg("-")
            .stdin(std::fs::File::open(groups)?),
    )?;
    // This is not done while saving, because an older version may have saved the table.
    let text = String::from_iter(system::read(&flows)?.lines().map(restorable));
    system::replace(&flows, text.as_bytes(), 0o600)?;
    output(ofctl("--bundle add-flows").arg(flows)).map(drop)
}

/// `ovs-ofctl` cannot parse the DSCP mask that it prints. Meters are not saved, and a flow must not name a missing one, so
/// bandwidth limits lapse until ovn-controller replaces the flows.
fn restorable(flow: &str) -> String {
    let flow = flow.replace("/0x3f->ip_dscp", "->ip_dscp");
    let Some((matches, actions)) = flow.split_once("actions=meter:") else {
        return flow + "\n";
    };
    let others = actions.split_once(',').map_or("drop", |(_, others)| others);
    format!("{matches}actions={others}\n")
}

pub(super) fn discard(directories: &Directories, external_bridge: &str) -> Result<()> {
    let remove = |bridge| {
        TABLES
            .iter()
            .try_for_each(|table| system::remove(&path(directories, bridge, table)))
    };
    [external_bridge, INTEGRATION_BRIDGE]
        .into_iter()
        .try_for_each(remove)
}

/// A dump without its reply headers. `ovs-ofctl` prints IGMP matches in a form that it cannot parse.
fn entries(dump: &str) -> String {
    let lines = dump.lines().filter(|line| line.starts_with(' '));
    let parsable = |line: &str| {
        let line = line
            .replace("igmp_type", "tp_src")
            .replace("igmp_code", "tp_dst");
        line.replace(",igmp", ",ip,nw_proto=2") + "\n"
    };
    lines.map(parsable).collect()
}

/// The argument of `add-tlv-map` for the output of `dump-tlv-map`.
fn tlv_map(dump: &str) -> String {
    let mapping = |line: &str| match line.split_whitespace().collect::<Vec<_>>().as_slice() {
        [class, kind, length, field] if class.starts_with("0x") => Some(format!(
            "{{class={class},type={kind},len={length}}}->{field}"
        )),
        _ => None,
    };
    dump.lines()
        .filter_map(mapping)
        .collect::<Vec<_>>()
        .join(",")
}

#[cfg(test)]
mod tests {
    use super::restorable;

    #[test]
    fn a_restored_flow_has_no_dscp_mask_and_no_meter() {
        for (saved, restored) in [
            ("set_field:46/0x3f->ip_dscp", "set_field:46->ip_dscp"),
            ("set_field:46/0x3f->reg0", "set_field:46/0x3f->reg0"),
            ("meter:883,resubmit(,21)", "resubmit(,21)"),
            ("meter:1", "drop"),
        ] {
            let flow = restorable(&format!(" ip actions={saved}"));
            assert_eq!(flow, format!(" ip actions={restored}\n"));
        }
    }
}
