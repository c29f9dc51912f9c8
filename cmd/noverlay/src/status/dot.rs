//! `noverlay status -o dot`: the nodes and their BGP sessions as a Graphviz graph.
//! In: a diagnosis, and the view that selects the nodes. Out: the graph's source.
//! Invariant: text from objects appears only inside quoted strings.
//! Not here: layout, which Graphviz does.

use std::collections::{BTreeMap, BTreeSet};

use super::view::View;
use super::{escape, text};
use crate::diagnosis::{Diagnosis, NodeState, Session};
use crate::output::Color;

/// The state of the sessions between two peers. Of several reports, the greatest is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Link {
    Unknown,
    Up,
    BfdDown,
    Down,
}

impl Link {
    const fn of(session: &Session<'_>, is_stale: bool) -> Self {
        match (is_stale, session.established, session.bfd_down) {
            (true, _, _) => Self::Unknown,
            (false, false, _) => Self::Down,
            (false, true, true) => Self::BfdDown,
            (false, true, false) => Self::Up,
        }
    }

    const fn attributes(self) -> &'static str {
        match self {
            Self::Unknown => r#"color=gray, style=dotted, label="unknown""#,
            Self::Up => "color=darkgreen",
            Self::BfdDown => r#"color=orange, label="BFD down""#,
            Self::Down => r#"color=red, style=dashed, label="down""#,
        }
    }
}

pub(super) fn render(diagnosis: &Diagnosis<'_>, view: &View<'_>) -> String {
    let mut vertices = BTreeSet::new();
    let mut links: BTreeMap<(&str, &str), Link> = BTreeMap::new();
    for shown in &view.nodes {
        let Some(node) = diagnosis.evidence.node(&shown.line.name) else {
            continue;
        };
        vertices.insert(node.name);
        for session in &node.sessions {
            let (peer, link) = (session.peer_name(), Link::of(session, shown.sessions_stale));
            vertices.insert(peer);
            let worst = links.entry((node.name.min(peer), node.name.max(peer)));
            let worst = worst.or_insert(link);
            *worst = link.max(*worst);
        }
    }
    // The findings are sorted by importance, so the first cause of a node wins.
    let mut causes = BTreeMap::new();
    for finding in diagnosis.verdict.findings.iter().rev() {
        causes.extend(finding.nodes().map(|node| (node, finding.cause.as_str())));
    }
    let title = quoted(&[&text::verdict_line(&view.verdict, Color(false))]);
    let mut graph = format!("graph fabric {{\n  label={title};\n  labelloc=t;\n");
    for name in vertices {
        let attributes = vertex(diagnosis, name, causes.get(name).copied());
        graph.push_str(&format!("  {} [{attributes}];\n", quoted(&[name])));
    }
    for ((a, b), link) in links {
        let (a, b) = (quoted(&[a]), quoted(&[b]));
        graph.push_str(&format!("  {a} -- {b} [{}];\n", link.attributes()));
    }
    graph + "}\n"
}

fn vertex(diagnosis: &Diagnosis<'_>, name: &str, cause: Option<&str>) -> String {
    let Some(node) = diagnosis.evidence.node(name) else {
        return format!("label={}, shape=ellipse", quoted(&[name, "external peer"]));
    };
    let (color, word) = match diagnosis.state_of(name) {
        NodeState::Healthy => ("palegreen", None),
        NodeState::Affected => ("khaki", Some("affected")),
        NodeState::Unknown => ("lightgray", Some("unknown")),
        NodeState::Excluded => ("white", Some("excluded")),
        NodeState::AtFault => ("lightcoral", cause),
    };
    let role = node.is_reflector().then_some("route reflector");
    let shape = role.map_or("box", |_| "hexagon");
    let lines: Vec<&str> = [Some(name), role, word].into_iter().flatten().collect();
    let label = quoted(&lines);
    format!("label={label}, shape={shape}, style=filled, fillcolor={color}")
}

/// A DOT string with these lines.
fn quoted(lines: &[&str]) -> String {
    let quote = |line: &&str| escape::cell(line).replace('\\', r"\\").replace('"', "\\\"");
    let lines: Vec<String> = lines.iter().map(quote).collect();
    format!("\"{}\"", lines.join(r"\n"))
}
