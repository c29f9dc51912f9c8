//! The decisions about ranges and host routes.

use std::net::IpAddr;

use model::originated::{ADVERTISED_METRIC, BORDER_NODES, Options};
use model::path::PodPath;
use model::route::RoutePath;
use model::{NetworkName, NodeName};
use probes::{Cause, Verdict};

use super::border::Evidence;
use super::site::{Range, Requests, Segment};
use super::*;
use crate::probing::Results;
use crate::probing::results::NetworkResults;

const LOST: Verdict = Verdict::Failed(Cause::NoReply);

fn range(is_overlay: bool) -> Range {
    let behind = [3, 4].map(|n| {
        let subnet = format!("10.128.{n}.0/24").parse().unwrap();
        (subnet, NodeName::from(format!("n{n}").as_str()))
    });
    Range {
        network: NetworkName::default_network(),
        prefix: "10.128.0.0/16".parse().unwrap(),
        is_overlay,
        path: is_overlay.then_some(RoutePath {
            gateway: None,
            oif: 5,
        }),
        behind: behind.into(),
    }
}

/// The verdicts of n2, which is another border node, and of n3 and n4.
fn verdicts(all: &[Verdict]) -> Results {
    let verdicts = (2..).zip(all).map(|(n, verdict)| {
        let subnet = format!("10.128.{n}.0/24").parse().unwrap();
        ((subnet, PodPath::Host), *verdict)
    });
    let own = NetworkResults {
        verdicts: Arc::new(verdicts.collect()),
        ..NetworkResults::default()
    };
    Results {
        networks: [(NetworkName::default_network(), own)].into(),
        ..Results::default()
    }
}

fn evidence(probes: Option<&Results>) -> Evidence<'_> {
    Evidence {
        probes,
        is_switch_stopped: false,
        is_encrypted: false,
    }
}

/// Whether the range is advertised afterwards, if it was withdrawn before and if it was advertised.
fn outcomes(range: &Range, evidence: Evidence<'_>) -> [bool; 2] {
    let (advertised, _) = border::plan(range, self::evidence(None), &[]);
    [Vec::new(), vec![advertised]].map(|existing| {
        let (route, obstacle) = border::plan(range, evidence, &existing);
        assert_eq!(obstacle.is_none(), route.metric == ADVERTISED_METRIC);
        obstacle.is_none()
    })
}

#[test]
fn a_range_is_withdrawn_only_if_no_node_behind_the_border_answers() {
    use Verdict::{Unknown, Working};
    let large = Verdict::Failed(Cause::LargePacketsLost);
    for (all, expected) in [
        (&[LOST, LOST, Working][..], [true, true]),
        (&[LOST, large, large], [true, true]),
        (&[Working, LOST, LOST], [false, false]),
        (&[Working, LOST, Unknown], [false, true]),
        (&[], [false, true]),
    ] {
        let results = verdicts(all);
        assert_eq!(
            outcomes(&range(false), evidence(Some(&results))),
            expected,
            "{all:?}"
        );
    }
    let mut unrouted = verdicts(&[Working]);
    unrouted
        .networks
        .values_mut()
        .for_each(|own| own.reach.unreachable = 2);
    assert_eq!(
        outcomes(&range(false), evidence(Some(&unrouted))),
        [false; 2]
    );
}

#[test]
fn an_overlay_follows_its_tunnels_and_its_switch() {
    let answers = |names: &[&str]| Results {
        tunnel_answers: Some(Arc::new(
            names.iter().copied().map(NodeName::from).collect(),
        )),
        ..Results::default()
    };
    let of = |results: &Results| outcomes(&range(true), evidence(Some(results)));
    assert_eq!(of(&answers(&["n4"])), [true; 2]);
    assert_eq!(of(&answers(&["n2"])), [false; 2]);
    assert_eq!(of(&Results::default()), [false, true]);
    let stopped = Evidence {
        is_switch_stopped: true,
        ..evidence(None)
    };
    assert_eq!(outcomes(&range(true), stopped), [false; 2]);
    assert_eq!(outcomes(&range(false), stopped), [true; 2]);
    let encrypted = Evidence {
        is_encrypted: true,
        ..evidence(None)
    };
    assert_eq!(outcomes(&range(false), encrypted), [false; 2]);
}

fn segment() -> Segment {
    Segment {
        network: "flat".into(),
        table: 1007,
        link: 7,
    }
}

fn addresses(numbers: impl Iterator<Item = u32>) -> Vec<IpAddr> {
    numbers
        .map(|n| IpAddr::V4((0x0a98_0000 + n).into()))
        .collect()
}

#[test]
fn a_newer_route_has_a_lower_metric_and_a_route_keeps_its_own() {
    let plan = |existing: &[KernelRoute], time| {
        pods::plan(
            &segment(),
            &addresses(3..4),
            existing,
            pods::metric_at(time),
        )
        .0
    };
    let (start, restart) = (1_800_000_000, 108 * ((1 << 24) - 1));
    let old = plan(&[], start);
    assert!(plan(&[], start + 1)[0].metric < old[0].metric);
    assert_eq!(plan(&old, restart - 1), old);
    assert_eq!(plan(&[], restart - 1)[0].metric, 1);
    let renewed = plan(&old, restart);
    assert!(plan(&[], restart + 1)[0].metric < renewed[0].metric && renewed[0].metric < 1 << 24);
}

#[test]
fn pods_beyond_the_limit_displace_no_route() {
    let (full, is_limited) = pods::plan(&segment(), &addresses(10..266), &[], 9);
    assert_eq!((full.len(), is_limited), (MAX_POD_ROUTES, false));
    assert_eq!(
        pods::plan(&segment(), &addresses(3..266), &full, 8),
        (full, true)
    );
}

#[test]
fn only_selected_nodes_have_ranges_and_an_invalid_annotation_deletes_nothing() {
    let mut view = testkit::mk_view(1);
    view.node.mode = model::gateway::GatewayMode::Local;
    let snapshot = testkit::mk_snapshot(&view.node, std::slice::from_ref(&view.share));
    let labels = [("edge".to_owned(), "yes".to_owned())].into();
    let site = |selector: &str| {
        let options = Options::of(&[(BORDER_NODES.to_owned(), selector.to_owned())].into());
        let own = [("edge".to_owned(), options.ok())].into();
        let requests = Requests::from([(NetworkName::default_network(), own)]);
        Site::of(&snapshot, &requests, |_| Some(&labels), false).unwrap()
    };
    let border = site("edge=yes");
    assert_eq!(border.ranges.len(), 1);
    let existing = [border::plan(&border.ranges[0], evidence(None), &[]).0];
    assert!(site("edge=no").is_empty());
    assert_eq!(diff(&Site::default(), &[], &existing).1, existing);
    assert_eq!(diff(&site("edge=no"), &[], &existing).1, []);
    assert_eq!(diff(&site("edge = = yes"), &[], &existing).1, []);
}
