//! Open vSwitch and OVN of one node, with the userspace datapath or the kernel's.
//!
//! In: a namespace with its uplink. Out: three databases, ovs-vswitchd, both bridges
//! (no flows: `fail_mode=secure`), ovn-northd, ovn-controller. The node is one OVN zone.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use nix::time::{ClockId, clock_gettime};

use super::link::UPLINK;
use super::pki;
use crate::ovn_kubernetes::{self, program, schema};
use crate::process::{self, Start};
use crate::run::{Tool, tool, until};
use crate::state::{Lab, Node, text};
use crate::values::mac;

/// Below the folder where schemas are installed.
const OVS_SCHEMA: &str = "openvswitch/vswitch.ovsschema";
const NB_SCHEMA: &str = "ovn/ovn-nb.ovsschema";
const SB_SCHEMA: &str = "ovn/ovn-sb.ovsschema";

/// In a machine's first ten seconds ovs-vswitchd 3.1.0 counts no processor and starts no handler of upcalls: the kernel's datapath then
/// loses every packet, for good (mended in 3.2). A virtual machine gets here that early.
const AFTER_BOOT: Duration = Duration::from_secs(10);

/// Starts the configuration database and ovs-vswitchd and makes both bridges.
pub(super) fn up_switch(lab: &Lab, node: &Node) -> Result<()> {
    database(
        lab,
        node,
        &Database {
            name: "conf",
            schema: OVS_SCHEMA,
            socket: "db.sock",
        },
    )?;
    vsctl(lab, &node.name).words("--no-wait init").run()?;
    let socket = format!("unix:{}", text(&lab.ovs_dir(&node.name).join("db.sock")));
    if lab.outward.by_kernel() {
        let up = Duration::from(clock_gettime(ClockId::CLOCK_MONOTONIC)?);
        std::thread::sleep(AFTER_BOOT.saturating_sub(up));
    }
    process::start(lab, daemon(lab, node, "ovs-vswitchd", vec![socket]), 0)?;
    let (address, dir) = (lab.address(node), lab.ovs_dir(&node.name));
    let (kind, mtu) = (lab.outward.datapath_type(), lab.outward.underlay_mtu);
    let ids = format!(
        "set open . external-ids:system-id={} external-ids:hostname={} \
         external-ids:ovn-remote=unix:{} external-ids:ovn-encap-type=geneve \
         external-ids:ovn-encap-ip={address} external-ids:ovn-bridge=br-int \
         external-ids:ovn-bridge-mappings=physnet:br-ex \
         external-ids:ovn-bridge-datapath-type={kind} external-ids:ovn-monitor-all=true \
         external-ids:ovn-is-interconn=true",
        chassis(node),
        node.name,
        text(&dir.join("ovnsb_db.sock")),
    );
    // As node-setup does, so that a tunnel can learn its next hop again.
    let ids = if lab.outward.by_kernel() {
        ids
    } else {
        ids + " other_config:max-idle=500"
    };
    // OVN-Kubernetes finds a bridge that forwards by itself, and knows it by these.
    let (mode, known) = match lab.ovn_kubernetes {
        Some(_) => (
            "standalone",
            "-- br-set-external-id br-ex bridge-id br-ex -- br-set-external-id br-ex bridge-uplink eth0",
        ),
        None => ("secure", ""),
    };
    let uplink = (!lab.is_host_routed()).then(|| format!("-- add-port br-ex {UPLINK}"));
    let uplink = uplink.unwrap_or_default();
    // Left to itself the bridge's own interface takes the lowest MTU of its ports, and now and then before they have theirs.
    let bridges = format!(
        "-- add-br br-ex -- set bridge br-ex datapath_type={kind} fail_mode={mode} other-config:hwaddr={} \
         -- set interface br-ex mtu_request={mtu} \
         {uplink} \
         -- add-br br-int -- set bridge br-int datapath_type={kind} fail_mode=secure",
        mac(address)
    );
    vsctl(lab, &node.name)
        .words(&ids)
        .words(&bridges)
        .words(known)
        .run()
        .map(drop)
}

/// Starts the OVN daemons.
pub(super) fn up_ovn(lab: &Lab, node: &Node) -> Result<()> {
    let dir = lab.ovs_dir(&node.name);
    let (nb, sb) = (dir.join("ovnnb_db.sock"), dir.join("ovnsb_db.sock"));
    database(
        lab,
        node,
        &Database {
            name: "ovnnb",
            schema: NB_SCHEMA,
            socket: "ovnnb_db.sock",
        },
    )?;
    database(
        lab,
        node,
        &Database {
            name: "ovnsb",
            schema: SB_SCHEMA,
            socket: "ovnsb_db.sock",
        },
    )?;
    let dbs = vec![
        format!("--ovnnb-db=unix:{}", text(&nb)),
        format!("--ovnsb-db=unix:{}", text(&sb)),
    ];
    process::start(lab, daemon(lab, node, "ovn-northd", dbs), 0)?;
    let conf = format!("unix:{}", text(&dir.join("db.sock")));
    let mut controller = daemon(lab, node, "ovn-controller", vec![conf]);
    if lab.ovn_kubernetes.is_some() {
        // OVN-Kubernetes tells it a database by the usual place.
        let words = ovn_kubernetes::words(lab, &node.name)?;
        controller.argv = [words, controller.argv].concat();
    }
    process::start(lab, controller, 0).map(drop)
}

/// What OVN calls this node: a UUID that tells the index.
pub(crate) fn chassis(node: &Node) -> String {
    format!("5f0c1ab0-0000-4000-8000-{:012x}", node.index)
}

/// One of the three databases of a node.
struct Database<'a> {
    name: &'a str,
    schema: &'a str,
    socket: &'a str,
}

fn database(lab: &Lab, node: &Node, db: &Database<'_>) -> Result<()> {
    let dir = lab.ovs_dir(&node.name);
    let file = text(&dir.join(format!("{}.db", db.name)));
    tool(&program(lab, "ovsdb-tool"))
        .args(["create", &file, &schema(lab, db.schema)])
        .run()?;
    if db.schema == SB_SCHEMA {
        // ovn-controller crashes if it starts before ovn-northd has created this row.
        let insert = r#"["OVN_Southbound", {"op": "insert", "table": "SB_Global", "row": {}}]"#;
        tool(&program(lab, "ovsdb-tool"))
            .args(["transact", &file, insert])
            .run()?;
    }
    let remote = format!("--remote=punix:{}", text(&dir.join(db.socket)));
    let mut start = daemon(lab, node, "ovsdb-server", vec![file, remote]);
    start.name = format!("ovsdb-{}", db.name);
    start.log = lab
        .node_dir(&node.name)
        .join(format!("ovsdb-{}.log", db.name));
    let pidfile = dir.join(format!("ovsdb-{}.pid", db.name));
    // OVN's own name for that of its databases.
    let control = dir.join(format!("{}_db.ctl", db.name));
    start
        .argv
        .retain(|a| !a.starts_with("--pidfile") && !a.starts_with("--log-file"));
    start.argv.push(format!("--pidfile={}", text(&pidfile)));
    start.argv.push(format!("--log-file={}", text(&start.log)));
    start.argv.push(format!("--unixctl={}", text(&control)));
    if db.name == "ovnnb" {
        start.argv.extend(pki::server_arguments(lab, node)?);
    }
    start.pidfile = Some(pidfile);
    process::start(lab, start, 0).map(drop)
}

fn daemon(lab: &Lab, node: &Node, name: &str, arguments: Vec<String>) -> Start {
    let dir = lab.ovs_dir(&node.name);
    let log = lab.node_dir(&node.name).join(format!("{name}.log"));
    let pidfile = dir.join(format!("{name}.pid"));
    let mut argv = vec![program(lab, name)];
    argv.extend(arguments);
    argv.push(format!("--pidfile={}", text(&pidfile)));
    argv.push(format!("--log-file={}", text(&log)));
    argv.extend(["--detach", "--no-chdir", "-vconsole:off"].map(str::to_owned));
    Start {
        node: node.name.clone(),
        name: name.to_owned(),
        argv,
        env: environment(&dir),
        log,
        pidfile: Some(pidfile),
    }
}

fn environment(dir: &Path) -> Vec<(String, String)> {
    [
        "OVS_RUNDIR",
        "OVS_DBDIR",
        "OVS_LOGDIR",
        "OVN_RUNDIR",
        "OVN_DBDIR",
        "OVN_LOGDIR",
    ]
    .map(|key| (key.to_owned(), text(dir)))
    .to_vec()
}

/// `ovs-vsctl` of a node.
pub(crate) fn vsctl(lab: &Lab, node: &str) -> Tool {
    let socket = text(&lab.ovs_dir(node).join("db.sock"));
    tool(&program(lab, "ovs-vsctl"))
        .args([format!("--db=unix:{socket}"), "--timeout=60".to_owned()])
}

/// `ovs-appctl` for the ovs-vswitchd of a node.
pub(crate) fn appctl(lab: &Lab, node: &str) -> Result<Tool> {
    let pid = process::record(lab, node, "ovs-vswitchd")?.pid;
    let control = lab.ovs_dir(node).join(format!("ovs-vswitchd.{pid}.ctl"));
    Ok(tool("ovs-appctl").args(["-t", &text(&control)]))
}

/// Waits until packets follow the node's Northbound database.
///
/// `--wait=hv` covers only the OpenFlow tables. Cached datapath flows keep their old actions until a revalidation that started
/// afterwards has ended, which is the second one at the latest.
pub(crate) fn wait_for_datapath(lab: &Lab, node: &str) -> Result<()> {
    // ovn-northd 25.03.0 can acknowledge a sync one transaction before the changes that preceded it.
    for _ in 0..2 {
        nbctl(lab, node).words("--wait=hv sync").run()?;
    }
    for _ in 0..2 {
        appctl(lab, node)?.words("-T 60 revalidator/wait").run()?;
    }
    Ok(())
}

/// `ovn-nbctl` of a node.
pub(crate) fn nbctl(lab: &Lab, node: &str) -> Tool {
    let socket = text(&lab.ovs_dir(node).join("ovnnb_db.sock"));
    tool(&program(lab, "ovn-nbctl"))
        .args([format!("--db=unix:{socket}"), "--timeout=60".to_owned()])
}

/// `ovs-ofctl` of a node's outer bridge: a command and what follows the bridge's name.
pub(crate) fn br_ex(lab: &Lab, node: &str, command: &str) -> Tool {
    let bridge = text(&lab.ovs_dir(node).join("br-ex.mgmt"));
    tool(&program(lab, "ovs-ofctl")).args([
        "-O",
        "OpenFlow15",
        "--timeout=5",
        command,
        &format!("unix:{bridge}"),
    ])
}

/// The OpenFlow port numbers on br-ex of the uplink and of the patch port to the default network's gateway router.
pub(crate) fn gateway_ports(lab: &Lab, node: &str) -> Result<(u32, u32)> {
    let number = |port: &str| -> Result<u32> {
        let get = vsctl(lab, node).args(["get", "interface", port, "ofport"]);
        Ok(get.run()?.trim().parse()?)
    };
    let patch = format!("patch-br-ex_{node}-to-br-int");
    Ok((number(UPLINK)?, number(&patch)?))
}

/// Waits until OVS gave an interface its number.
pub(crate) fn wait_port(lab: &Lab, node: &str, interface: &str) -> bool {
    let wait = Duration::from_millis(20);
    let found = until(Duration::from_secs(5), wait, || {
        let number = vsctl(lab, node)
            .args(["get", "interface", interface, "ofport"])
            .run()
            .ok()?;
        number.trim().parse::<i64>().ok().filter(|n| *n > 0)
    });
    found.is_some()
}
