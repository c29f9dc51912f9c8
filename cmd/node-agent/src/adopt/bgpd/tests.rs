//! Polling a scripted bgpd.
//! In: answers on a Unix socket. Out: failed tests. Invariant: no test asserts a duration. Not here: how long a rollback waits.

use std::path::Path;

use plan_node::adopt::requests::RequestId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;

use super::*;
use crate::planned::FactsChanged;

const LEAKED: &str = r#"{"paths": [{"sourced": true, "nhVrfName": "default"}]}"#;
const OWN: &str = r#"{"paths": [{"sourced": true}]}"#;
const NONE: &str = "{}";
const V4: &str = "10.150.1.0/24";
const V6: &str = "fd00:150:1::/64";

#[test]
fn a_running_bgpd_without_a_usable_answer_is_silent() {
    let deadline = || VtyError::Deadline {
        daemon: "bgpd".to_owned(),
    };
    let io = |source| VtyError::Io {
        daemon: "bgpd".to_owned(),
        source,
    };
    let refused = |status| VtyError::Refused {
        daemon: "bgpd".to_owned(),
        command: "show bgp".to_owned(),
        status,
    };
    let no_descriptor = std::io::Error::from_raw_os_error(24);
    let json = serde_json::from_str::<()>("x").unwrap_err();
    for (answer, expected) in [
        (Ok(true), Reply::Advertised),
        (Ok(false), Reply::NotAdvertised),
        (Err(ShowError::Vty(deadline())), Reply::Silent),
        (Err(ShowError::Json(json)), Reply::Silent),
        // It has not read its configuration; it does not know the command.
        (Err(ShowError::Vty(refused(1))), Reply::Silent),
        (Err(ShowError::Vty(refused(2))), Reply::Silent),
        (Err(ShowError::Vty(io(no_descriptor))), Reply::Silent),
        (
            Err(ShowError::Vty(io(ErrorKind::ConnectionRefused.into()))),
            Reply::NotRunning,
        ),
        (
            Err(ShowError::Vty(io(ErrorKind::NotFound.into()))),
            Reply::NoSocket,
        ),
        (
            Err(ShowError::Vty(io(ErrorKind::PermissionDenied.into()))),
            Reply::NoSocket,
        ),
    ] {
        assert_eq!(reply(answer), expected);
    }
}

/// A bgpd that answers each question with the next of these texts, `delay` after it was asked; `None`, and after the last one: it
/// does not answer.
fn mk_bgpd(folder: &Path, delay: Duration, answers: Vec<Option<&'static str>>) {
    let listener = UnixListener::bind(folder.join("bgpd.vty")).unwrap();
    tokio::spawn(async move {
        let mut answers = answers.into_iter();
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut buffer = [0_u8; 256];
            let _ = stream.read(&mut buffer).await.unwrap();
            stream.write_all(&[0, 0, 0, 0]).await.unwrap();
            let _ = stream.read(&mut buffer).await.unwrap();
            let Some(text) = answers.next().flatten() else {
                std::mem::forget(stream);
                continue;
            };
            tokio::time::sleep(delay).await;
            let text = [text.as_bytes(), &[0, 0, 0, 0]].concat();
            stream.write_all(&text).await.unwrap();
        }
    });
}

fn mk_frr(delay_ms: u64, answers: Vec<Option<&'static str>>) -> (tempfile::TempDir, Frr) {
    let folder = tempfile::tempdir().unwrap();
    mk_bgpd(folder.path(), Duration::from_millis(delay_ms), answers);
    let frr = Frr::new(folder.path().to_owned(), "/nowhere".into());
    (folder, frr)
}

fn mk_requests(networks: &[&str], vrf: Option<&str>, subnets: &[&str]) -> ByNetwork<Request> {
    let mut ids = RequestId::default();
    let request = |name: &&str| {
        let value = Request {
            vrf: vrf.map(str::to_owned),
            subnets: subnets.iter().map(|text| text.parse().unwrap()).collect(),
        };
        let id = ids.issue();
        ((*name).into(), Tagged { id, value })
    };
    networks.iter().map(request).collect()
}

/// The replies of one poll, in the order of networks and subnets.
async fn replies(frr: &Frr, requests: &ByNetwork<Request>) -> Vec<Reply> {
    let answers = poll(frr, requests).await;
    assert!(
        answers
            .iter()
            .all(|(name, answer)| answer.id == requests[name].id)
    );
    let answers = answers.into_values();
    answers
        .flat_map(|answer| answer.value.into_values())
        .collect()
}

#[tokio::test]
async fn bgpd_is_asked_about_each_subnet_until_one_is_advertised() {
    use Reply::{Advertised, NotAdvertised};
    let (_folder, frr) = mk_frr(0, [OWN, NONE, OWN, NONE, NONE].map(Some).into());
    let requests = mk_requests(&["red"], Some("red"), &[V4, V6]);
    assert_eq!(replies(&frr, &requests).await, [Advertised]);
    assert_eq!(replies(&frr, &requests).await, [NotAdvertised, Advertised]);
    assert_eq!(replies(&frr, &requests).await, [NotAdvertised; 2]);
}

#[tokio::test]
async fn a_hung_bgpd_is_asked_once_for_all_networks() {
    // A second command would get an answer.
    let (_folder, frr) = mk_frr(0, vec![None, Some(NONE)]);
    let requests = mk_requests(&["blue", "red"], None, &[V4]);
    assert_eq!(replies(&frr, &requests).await, [Reply::Silent; 2]);
}

#[tokio::test]
async fn a_slow_bgpd_is_not_silent_for_the_networks_that_come_last() {
    let (_folder, frr) = mk_frr(400, vec![Some(OWN); 4]);
    let requests = mk_requests(&["blue", "green", "red", "white"], None, &[V4]);
    assert_eq!(replies(&frr, &requests).await, [Reply::Advertised; 4]);
}

#[tokio::test]
async fn a_slow_bgpd_is_asked_about_every_subnet() {
    let (_folder, frr) = mk_frr(100, vec![Some(NONE); 4]);
    let requests = mk_requests(&["blue", "red"], None, &[V4, V6]);
    assert_eq!(replies(&frr, &requests).await, [Reply::NotAdvertised; 4]);
}

#[tokio::test]
async fn a_vrf_that_imports_its_routes_takes_two_commands() {
    let (_folder, frr) = mk_frr(700, vec![Some(LEAKED), Some(OWN)]);
    let requests = mk_requests(&["red"], Some("red"), &[V4]);
    assert_eq!(replies(&frr, &requests).await, [Reply::Advertised]);
}

#[tokio::test(start_paused = true)]
async fn the_frr_node_state_is_followed_only_during_a_wait() {
    let report = Report::Unreadable("forbidden".to_owned());
    let reports = watch::Sender::new(report.clone());
    let (source, facts) = (reports.clone(), FactsChanged::default());
    let (reader, task): (Reader, _) = reader::channel(&facts);
    let frr = Frr::new("/nowhere".into(), "/nowhere".into());
    tokio::spawn(run(task, frr, move || source.subscribe()));
    tokio::task::yield_now().await;
    assert!(reports.is_closed());
    reader.request(mk_requests(&["default"], None, &[V4]));
    facts.changed().await;
    assert_eq!(reader.answers().node_state, Some(report));
    reader.request(ByNetwork::new());
    facts.changed().await;
    assert!(reports.is_closed());
    assert_eq!(reader.answers(), Answers::default());
}
