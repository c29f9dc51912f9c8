//! The rules that packets in a lab do not reach: loose isolation, many networks and wide port ranges.

use model::encryption::{Action, POD_TABLE, Selector};

use super::steps::Sessions;
use super::*;

fn prefix(text: &str) -> Prefix {
    text.parse().unwrap()
}

/// The default network, and routed networks with VRFs.
fn site(tenants: u8) -> Site {
    let networks = (0..=tenants).map(|id| Attached {
        port: format!("ovn-k8s-mp{id}"),
        vrf: (id > 0).then(|| format!("vrf{id}")),
        ranges: vec![prefix(&format!("10.{id}.0.0/16"))],
        own: vec![prefix(&format!("10.{id}.1.0/24"))],
    });
    Site {
        sources: vec![[192, 0, 2, 1].into()],
        networks: networks.collect(),
        ..Site::default()
    }
}

/// Whether a rule before the VRF's own table leads a packet from `vrf1` into the table of pods.
fn tenant_reaches(site: &Site, to: &str) -> bool {
    let mut from = 0;
    for (_, at, selectors, action) in site.routing(Step::Guarded, &Sessions::new()).rules {
        let matches = selectors.iter().all(|selector| {
            *selector == Selector::Input("vrf1".to_owned())
                || matches!(selector, Selector::To(range) if range.contains(&prefix(to)))
        });
        if !matches || at < from {
            continue;
        }
        if let Action::Goto(target) = action {
            from = target;
        }
        if action == Action::Lookup(POD_TABLE) && at < 1000 {
            return true;
        }
    }
    false
}

#[test]
fn a_vrf_reaches_only_what_its_isolation_allows() {
    for (is_loose, expected) in [(false, [false, true, false]), (true, [false, true, true])] {
        let site = Site {
            is_loose,
            ..site(2)
        };
        let pods = ["10.0.2.3/32", "10.1.2.3/32", "10.2.2.3/32"];
        assert_eq!(pods.map(|to| tenant_reaches(&site, to)), expected);
    }
}

#[test]
fn rules_grow_linearly_with_the_networks() {
    let site = Site {
        is_loose: true,
        ..site(100)
    };
    assert!(site.routing(Step::Guarded, &Sessions::new()).rules.len() < 700);
}

#[test]
fn a_wide_node_port_range_spares_the_control_plane() {
    let marked = |node_ports| {
        let chains = Site {
            node_ports,
            ..site(0)
        }
        .chains(Step::Guarded, &[]);
        let mut rules = chains.into_iter().flat_map(|(.., rules)| rules);
        rules.find_map(|rule| {
            Some(
                rule.split_once("th dport ")?
                    .1
                    .split(' ')
                    .next()?
                    .to_owned(),
            )
        })
    };
    assert_eq!(marked((80, 32767)).as_deref(), Some("10260-32767"));
    assert_eq!(marked((80, 9000)), None);
}

#[test]
fn only_the_last_step_drops_packets() {
    let drops = |step| {
        let chains = site(1).chains(step, &[]);
        let mut rules = chains.iter().flat_map(|(.., rules)| rules);
        let routing = site(1).routing(step, &Sessions::new());
        [
            rules.any(|rule| rule.ends_with("drop")),
            routing.rules.iter().any(|rule| rule.3 == Action::Drop),
        ]
    };
    assert_eq!(
        [Step::Sending, Step::Guarded].map(drops),
        [[false; 2], [true; 2]]
    );
}
