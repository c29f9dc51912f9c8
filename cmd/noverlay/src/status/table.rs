//! `noverlay status` for people.
//! In: a report. Out: tables, and lines under them for what does not fit in.
//! Invariant: what is not known is `?`, what does not apply is `-`.
//! Not here: what is well.

use std::fmt::Display;

use comfy_table::{Table, presets};

use super::{FabricLine, NodeLine, Report, escape};

/// The columns that every table of nodes starts with.
pub(super) const NODE_COLUMNS: [&str; 8] = [
    "NODE", "ID", "SUBNETS", "SESSIONS", "FRR", "EXPECTED", "KERNEL", "OVN",
];

impl Report {
    /// The report for people.
    #[must_use]
    pub fn table(&self) -> String {
        let mut nodes = table(&[&NODE_COLUMNS[..], &["STATE"]].concat());
        let mut details = String::new();
        for node in &self.nodes {
            let mut cells = node_cells(node, true, true);
            cells.push(if node.is_well() { "ok" } else { "NOT OK" }.to_owned());
            add_row(&mut nodes, &cells);
            let failure = (frr_cell(node) != node.frr).then(|| format!("FRR: {}", node.frr));
            let lines = failure.iter().chain(&node.missing);
            for line in lines.chain(&node.problems).chain(&node.notes) {
                details.push_str(&escape::line(&format!("{}: {line}", node.name)));
            }
        }
        trim_lines(&format!("{nodes}\n{details}{}", self.cluster_tables()))
    }

    /// Everything but the nodes.
    pub(super) fn cluster_tables(&self) -> String {
        let mut text = String::new();
        if let Some(fabric) = &self.fabric {
            text.push('\n');
            text.push_str(&escape::line(&fabric_text(fabric)));
        }
        text.push_str(&self.networks_table());
        text.push_str(&self.advertisements_table());
        if self.route_advertisements.is_empty() {
            text.push_str("no RouteAdvertisements: nothing is advertised\n");
        }
        for line in &self.definitions {
            text.push_str(&escape::line(line));
        }
        text
    }

    fn networks_table(&self) -> String {
        let mut networks = table(&[
            "NETWORK",
            "ID",
            "TRANSPORT",
            "ROUTING",
            "NODES",
            "NAMESPACES",
            "CREATED",
            "ACCEPTED",
            "MESSAGE",
        ]);
        for n in &self.networks {
            let transport = n
                .transport
                .map(|transport| format!("{transport:?}").replace("Evpn", "EVPN"));
            let routing = n.routing.map(|routing| format!("{routing:?}"));
            let subnets = n.nodes_with_subnets;
            add_row(
                &mut networks,
                &[
                    n.name.clone(),
                    known(n.id),
                    known(transport),
                    applies(routing),
                    applies(subnets.map(|with| format!("{with}/{}", self.nodes.len()))),
                    n.namespaces.join(","),
                    applies(n.created),
                    known(n.accepted),
                    n.message.clone(),
                ],
            );
        }
        let mut text = format!("\n{networks}\n");
        for n in &self.networks {
            for refused in &n.configuration_refused {
                let line = format!("{}: configuration rejected: {refused}", n.name);
                text.push_str(&escape::line(&line));
            }
        }
        text
    }

    fn advertisements_table(&self) -> String {
        let mut ras = table(&[
            "ROUTEADVERTISEMENTS",
            "ACCEPTED",
            "COMPLETE",
            "SESSIONSUP",
            "MESSAGE",
        ]);
        for ra in &self.route_advertisements {
            add_row(
                &mut ras,
                &[
                    ra.name.clone(),
                    ra.accepted.to_string(),
                    ra.complete.to_string(),
                    applies(ra.sessions_up.as_ref().map(|word| word.to_lowercase())),
                    super::repeats::fold(&ra.message),
                ],
            );
        }
        format!("\n{ras}\n")
    }
}

/// The cells for [`NODE_COLUMNS`]. Values that are not current are unknown.
pub(super) fn node_cells(
    node: &NodeLine,
    sessions_are_current: bool,
    routes_are_current: bool,
) -> Vec<String> {
    let routes = |count: Option<i32>| known(count.filter(|_| routes_are_current));
    vec![
        node.name.clone(),
        known(node.node_id),
        node.subnets.join(","),
        known(sessions_are_current.then(|| sessions_text(node))),
        known(sessions_are_current.then(|| frr_cell(node))),
        routes(node.expected),
        routes(node.in_kernel),
        routes(node.in_ovn),
    ]
}

/// One word. The text of a failure is too long for a cell.
fn frr_cell(node: &NodeLine) -> &str {
    match node.frr.as_str() {
        word @ ("success" | "unknown") => word,
        _ => "failed",
    }
}

pub(super) fn trim_lines(text: &str) -> String {
    text.lines()
        .flat_map(|line| [line.trim_end(), "\n"])
        .collect()
}

pub(super) fn table(header: &[&str]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header(header);
    table
}

pub(super) fn add_row(table: &mut Table, cells: &[String]) {
    table.add_row(cells.iter().map(|cell| escape::cell(cell)));
}

pub(super) fn known<T: Display>(value: Option<T>) -> String {
    value.map_or_else(|| "?".to_owned(), |value| value.to_string())
}

pub(super) fn applies<T: Display>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn sessions_text(node: &NodeLine) -> String {
    if node.knows_sessions() {
        format!("{}/{}", node.sessions_up, node.sessions)
    } else {
        "?".to_owned()
    }
}

fn fabric_text(fabric: &FabricLine) -> String {
    let FabricLine {
        topology, members, ..
    } = fabric;
    let of = |words: &str, names: &[String]| match names {
        [] => String::new(),
        names => format!(", {words} {}", names.join(", ")),
    };
    format!(
        "managed fabric: {topology}, {members} nodes{}{}",
        of("route reflectors", &fabric.route_reflectors),
        of("without", &fabric.outside)
    )
}
