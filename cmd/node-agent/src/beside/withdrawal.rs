//! Whether the node's FRR still announces pods that nobody is told of any more: for so long the host's part stays.
//! In: what bgpd says of each subnet of a network. Out: whether to wait. Invariant: what bgpd said last counts, and one that falls silent
//! or ends less than a minute after it announced them is waited for; whoever was asked last is not asked before all others were.
//! Without access to bgpd's socket, the node's FRRNodeState answers instead (`reported`).
//! Not here: how it is asked (`frr_edge`, `node_state`).

mod reported;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::time::Duration;

use frr_edge::Frr;
use frr_edge::show::ShowError;
use frr_edge::vty::{VtyError, says_gone};
use model::{NetworkName, Prefix};
use tokio::time::Instant;
use tokio::time::error::Elapsed;

pub(super) use self::reported::Reported;

/// For so long one that is silent is waited for, and one that announces pods of a network that is OVN-Kubernetes' own: its FRR may
/// announce them for good.
const WAITED: Duration = Duration::from_secs(60);

/// An answer takes no longer: two questions to bgpd, of a VRF and of where it takes routes in from.
const ANSWERED: Duration = Duration::from_secs(2);

/// What bgpd says of a subnet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Heard {
    Announced,
    NotAnnounced,
    /// It is there and does not answer, or in words that nobody knows, or has not read its configuration; or nothing can be asked just now.
    Silent,
    /// It is not there.
    CannotAsk,
    /// Its socket is missing or not accessible, so it may run elsewhere, as in the pod of frr-k8s.
    NoSocket,
    /// The FRRNodeState cannot be read or has no complete configuration.
    Unknown,
    /// There was no time for it after others, which it answered.
    NotAsked,
}

/// What an answer tells.
fn heard(answer: Result<Result<bool, ShowError>, Elapsed>) -> Heard {
    match answer {
        Ok(Ok(true)) => Heard::Announced,
        Ok(Ok(false)) => Heard::NotAnnounced,
        Ok(Err(ShowError::Vty(VtyError::Io { source, .. })))
            if [ErrorKind::NotFound, ErrorKind::PermissionDenied].contains(&source.kind()) =>
        {
            Heard::NoSocket
        }
        Ok(Err(ShowError::Vty(VtyError::Io { source, .. }))) if says_gone(&source) => {
            Heard::CannotAsk
        }
        Ok(Err(_)) | Err(_) => Heard::Silent,
    }
}

/// Networks that are waited for, and who is asked about them.
pub(super) struct Withdrawal {
    frr: Frr,
    reported: Reported,
    networks: BTreeMap<NetworkName, Waiting>,
    /// What bgpd said of subnets since all were asked.
    round: BTreeMap<(NetworkName, Prefix), Heard>,
    /// There was no time for some.
    is_cut_off: bool,
    /// Until when bgpd may be asked; what there is no time for is asked the next time.
    until: Instant,
    /// It has answered in that time.
    has_answered: bool,
}

#[derive(Debug, Clone, Copy)]
struct Waiting {
    since: Instant,
    /// When bgpd last said that it is announced.
    announced: Option<Instant>,
    /// Since when bgpd has been silent, now or at times, and has not said that it is announced.
    silent: Option<Instant>,
}

impl Withdrawal {
    pub(super) fn new(frr: Frr, reported: Reported) -> Self {
        Self {
            frr,
            reported,
            networks: BTreeMap::new(),
            round: BTreeMap::new(),
            is_cut_off: false,
            until: Instant::now(),
            has_answered: false,
        }
    }

    /// Before networks are asked about once more: for so long questions to bgpd may begin, for all of them together.
    pub(super) fn begin(&mut self, time: Duration) {
        if !std::mem::take(&mut self.is_cut_off) {
            self.round.clear();
        }
        (self.until, self.has_answered) = (Instant::now() + time, false);
    }

    /// Whether to wait for bgpd to announce none of a network's subnets any more. `vrf`: of a network of users. `is_its`: OVN-Kubernetes
    /// routes or advertises the network itself.
    pub(super) async fn is_awaited(
        &mut self,
        network: &NetworkName,
        vrf: Option<&str>,
        subnets: &[Prefix],
        is_its: bool,
    ) -> bool {
        let mut all = Vec::new();
        for subnet in subnets {
            let mut heard = self.ask(network, vrf, subnet).await;
            if heard == Heard::NoSocket {
                let waiting = self.networks.get(network);
                let was_announced = waiting.is_some_and(|waiting| waiting.announced.is_some());
                heard = self.reported.ask(vrf, subnet, was_announced);
            }
            all.push(heard);
            if heard == Heard::Announced {
                break;
            }
        }
        self.waits(network, &all, is_its)
    }

    /// What bgpd says of a subnet, in this round.
    async fn ask(&mut self, network: &NetworkName, vrf: Option<&str>, subnet: &Prefix) -> Heard {
        let key = (network.clone(), *subnet);
        if let Some(said) = self.round.get(&key) {
            return *said;
        }
        if self.frr.instance().is_empty() {
            return Heard::NoSocket;
        }
        if Instant::now() >= self.until {
            // One bgpd answers for all networks: where it has, the time was too short for all of them.
            self.is_cut_off |= self.has_answered;
            return if self.has_answered {
                Heard::NotAsked
            } else {
                Heard::Silent
            };
        }
        let answer = tokio::time::timeout(ANSWERED, self.frr.originates(vrf, subnet)).await;
        let heard = heard(answer);
        self.has_answered |= matches!(heard, Heard::Announced | Heard::NotAnnounced);
        self.round.insert(key, heard);
        heard
    }

    /// What an administrator needs to know about the wait for a network, if it depends on the FRRNodeState.
    pub(super) fn explanation(&self, network: &NetworkName) -> Option<String> {
        self.networks.get(network)?;
        self.reported.explanation()
    }

    /// Nobody waits for a network.
    pub(super) fn forget(&mut self, network: &NetworkName) {
        self.retain(|name| name != network);
    }

    /// Networks that are not here are not waited for.
    pub(super) fn retain(&mut self, is_here: impl Fn(&NetworkName) -> bool) {
        self.networks.retain(|name, _| is_here(name));
        self.round.retain(|(name, _), _| is_here(name));
        if self.networks.is_empty() {
            self.reported.stop();
        }
    }

    /// Whether to wait, by what bgpd says of each subnet now.
    fn waits(&mut self, network: &NetworkName, all: &[Heard], is_its: bool) -> bool {
        let now = Instant::now();
        let waiting = self.networks.entry(network.clone()).or_insert(Waiting {
            since: now,
            announced: None,
            silent: None,
        });
        let says = |what: Heard| all.contains(&what);
        let is_recent = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < WAITED);
        if says(Heard::Announced) {
            (waiting.announced, waiting.silent) = (Some(now), None);
        } else if says(Heard::Silent) {
            waiting.silent = waiting.silent.or(Some(now));
        }
        let is_awaited = says(Heard::Announced)
            || says(Heard::NotAsked)
            || says(Heard::Unknown)
            || (says(Heard::Silent) && is_recent(waiting.silent))
            // Peers may keep for a while what one announced that has ended, and it may return with it: one that has just started and
            // read half of its configuration announces nothing, too.
            || (says(Heard::CannotAsk) && is_recent(waiting.announced));
        is_awaited && (!is_its || waiting.since.elapsed() < WAITED)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;

    use super::*;
    use crate::beside::node_state::Report;

    const SECOND: Duration = Duration::from_secs(1);

    fn mk_withdrawal() -> Withdrawal {
        Withdrawal::new(Frr::new("/nowhere".into(), "/nowhere".into()), no_frr())
    }

    fn no_frr() -> Reported {
        Reported::new(|| tokio::sync::watch::channel(Report::NoFrr).1)
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_falls_silent_after_it_announced_is_waited_for_a_minute_from_then_on() {
        let (mut withdrawal, red) = (mk_withdrawal(), NetworkName::from("red"));
        let mut said = Vec::new();
        for second in 0..140 {
            let heard = if second <= 70 {
                Heard::Announced
            } else {
                Heard::Silent
            };
            said.push(withdrawal.waits(&red, &[heard], false));
            tokio::time::advance(SECOND).await;
        }
        // Silent from 71 on.
        assert!(said[..131].iter().all(|waits| *waits), "{said:?}");
        assert!(said[131..].iter().all(|waits| !waits), "{said:?}");
        // It says something in between.
        assert!(withdrawal.waits(&red, &[Heard::Announced], false));
        assert!(withdrawal.waits(&red, &[Heard::Silent], false));
        assert!(!withdrawal.waits(&red, &[Heard::NotAnnounced], false));
    }

    #[tokio::test(start_paused = true)]
    async fn of_several_subnets_one_is_enough_and_who_cannot_be_asked_is_not_waited_for() {
        for (all, waits) in [
            (&[Heard::NotAnnounced, Heard::Announced][..], true),
            (&[Heard::NotAnnounced, Heard::Silent], true),
            (&[Heard::NotAnnounced, Heard::CannotAsk], false),
            (&[Heard::CannotAsk], false),
            (&[], false),
        ] {
            let (mut withdrawal, red) = (mk_withdrawal(), NetworkName::from("red"));
            assert_eq!(withdrawal.waits(&red, all, false), waits, "{all:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_ovn_kubernetes_own_is_waited_for_a_minute_whoever_announces_it() {
        let (mut withdrawal, red) = (mk_withdrawal(), NetworkName::from("red"));
        assert!(withdrawal.waits(&red, &[Heard::Announced], true));
        tokio::time::advance(WAITED - SECOND).await;
        assert!(withdrawal.waits(&red, &[Heard::Announced], true));
        tokio::time::advance(SECOND).await;
        assert!(!withdrawal.waits(&red, &[Heard::Announced], true));
        // Not of another one, and not of one that comes back to us.
        assert!(withdrawal.waits(&red, &[Heard::Announced], false));
        withdrawal.forget(&red);
        assert!(withdrawal.waits(&red, &[Heard::Announced], true));
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_is_gone_is_waited_for_a_minute_where_it_announced_pods_before() {
        let (mut withdrawal, red) = (mk_withdrawal(), NetworkName::from("red"));
        assert!(!withdrawal.waits(&red, &[Heard::CannotAsk], false));
        assert!(withdrawal.waits(&red, &[Heard::Announced], false));
        for _ in 0..60 {
            assert!(withdrawal.waits(&red, &[Heard::CannotAsk], false));
            tokio::time::advance(SECOND).await;
        }
        assert!(!withdrawal.waits(&red, &[Heard::CannotAsk], false));
    }

    #[tokio::test(start_paused = true)]
    async fn one_that_comes_up_without_its_configuration_and_ends_again_is_waited_for() {
        let (mut withdrawal, red) = (mk_withdrawal(), NetworkName::from("red"));
        assert!(withdrawal.waits(&red, &[Heard::Announced], false));
        for second in 0..60 {
            // What it says in between is no reason to believe it for longer than that.
            let is_up = second % 5 == 3;
            let heard = if is_up {
                Heard::NotAnnounced
            } else {
                Heard::CannotAsk
            };
            assert_eq!(withdrawal.waits(&red, &[heard], false), !is_up, "{second}");
            tokio::time::advance(SECOND).await;
        }
        assert!(!withdrawal.waits(&red, &[Heard::CannotAsk], false));
    }

    #[tokio::test(start_paused = true)]
    async fn silence_at_times_is_waited_for_no_longer_than_a_minute_in_all() {
        let (mut withdrawal, red) = (mk_withdrawal(), NetworkName::from("red"));
        for second in 0..70 {
            let silent = second % 2 == 1;
            let heard = if silent {
                Heard::Silent
            } else {
                Heard::NotAnnounced
            };
            // From the first time on, at second 1.
            let waits = withdrawal.waits(&red, &[heard], false);
            assert_eq!(waits, silent && second < 61, "{second}");
            tokio::time::advance(SECOND).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn what_there_was_no_time_for_is_asked_again_however_long_that_takes() {
        let (mut withdrawal, red) = (mk_withdrawal(), NetworkName::from("red"));
        for _ in 0..100 {
            assert!(withdrawal.waits(&red, &[Heard::NotAsked], false));
            tokio::time::advance(SECOND).await;
        }
        let part = [Heard::NotAnnounced, Heard::NotAsked];
        assert!(withdrawal.waits(&red, &part, false));
        assert!(!withdrawal.waits(&red, &[Heard::NotAnnounced], false));
    }

    #[test]
    fn what_is_there_and_says_nothing_is_silent() {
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
            (Ok(true), Heard::Announced),
            (Ok(false), Heard::NotAnnounced),
            (Err(ShowError::Vty(deadline())), Heard::Silent),
            (Err(ShowError::Json(json)), Heard::Silent),
            // It has not read its configuration; it does not know the command.
            (Err(ShowError::Vty(refused(1))), Heard::Silent),
            (Err(ShowError::Vty(refused(2))), Heard::Silent),
            (Err(ShowError::Vty(io(no_descriptor))), Heard::Silent),
            (
                Err(ShowError::Vty(io(ErrorKind::ConnectionRefused.into()))),
                Heard::CannotAsk,
            ),
            (
                Err(ShowError::Vty(io(ErrorKind::NotFound.into()))),
                Heard::NoSocket,
            ),
            (
                Err(ShowError::Vty(io(ErrorKind::PermissionDenied.into()))),
                Heard::NoSocket,
            ),
        ] {
            assert_eq!(heard(Ok(answer)), expected);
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

    /// Who asks such a bgpd.
    fn mk_asked(
        delay: Duration,
        answers: Vec<Option<&'static str>>,
    ) -> (tempfile::TempDir, Withdrawal) {
        let folder = tempfile::tempdir().unwrap();
        mk_bgpd(folder.path(), delay, answers);
        let frr = Frr::new(folder.path().to_owned(), "/nowhere".into());
        (folder, Withdrawal::new(frr, no_frr()))
    }

    const LEAKED: &str = r#"{"paths": [{"sourced": true, "nhVrfName": "default"}]}"#;
    const OWN: &str = r#"{"paths": [{"sourced": true}]}"#;
    const NONE: &str = "{}";

    #[tokio::test]
    async fn bgpd_is_asked_of_each_subnet_until_it_says_that_one_is_announced() {
        let all = vec![Some(OWN), Some(NONE), Some(OWN), Some(NONE), Some(NONE)];
        let (_folder, mut withdrawal) = mk_asked(Duration::ZERO, all);
        let red = NetworkName::from("red");
        let subnets = ["10.150.1.0/24", "fd00:150:1::/64"].map(|text| text.parse().unwrap());
        for waits in [true, true, false] {
            withdrawal.begin(SECOND * 30);
            let said = withdrawal
                .is_awaited(&red, Some("red"), &subnets, false)
                .await;
            assert_eq!(said, waits);
        }
    }

    #[tokio::test]
    async fn of_a_silent_bgpd_the_time_is_used_up_once_for_all_networks() {
        let (_folder, mut withdrawal) = mk_asked(Duration::ZERO, Vec::new());
        let subnets = ["10.150.1.0/24".parse().unwrap()];
        let (red, blue) = (NetworkName::from("red"), NetworkName::from("blue"));
        withdrawal.begin(SECOND);
        let start = Instant::now();
        for network in [&red, &blue] {
            assert!(withdrawal.is_awaited(network, None, &subnets, false).await);
            assert!(withdrawal.networks[network].silent.is_some());
        }
        assert!(start.elapsed() < ANSWERED * 2, "{:?}", start.elapsed());
    }

    #[tokio::test]
    async fn a_network_that_a_slow_bgpd_had_no_time_for_is_not_called_silent() {
        let answers = vec![Some(OWN); 3];
        let (_folder, mut withdrawal) = mk_asked(Duration::from_millis(300), answers);
        let subnets = ["10.150.1.0/24".parse().unwrap()];
        withdrawal.begin(Duration::from_millis(200));
        for network in ["red", "blue", "green"].map(NetworkName::from) {
            assert!(withdrawal.is_awaited(&network, None, &subnets, false).await);
            assert_eq!(withdrawal.networks[&network].silent, None, "{network}");
        }
    }

    #[tokio::test]
    async fn a_slow_bgpd_is_asked_the_next_time_of_what_there_was_no_time_for() {
        let answers = vec![Some(NONE); 4];
        let (_folder, mut withdrawal) = mk_asked(Duration::from_millis(100), answers);
        let subnets = ["10.150.1.0/24", "fd00:150:1::/64"].map(|text| text.parse().unwrap());
        let (red, blue) = (NetworkName::from("red"), NetworkName::from("blue"));
        let mut said = Vec::new();
        for _ in 0..4 {
            withdrawal.begin(Duration::from_millis(50));
            for network in [&red, &blue] {
                said.push(withdrawal.is_awaited(network, None, &subnets, false).await);
            }
        }
        // One question a time; of red all was said the second time, of blue the fourth.
        let expected = [true, true, false, true, false, true, false, false];
        assert_eq!(said, expected);
    }

    #[tokio::test]
    async fn a_vrf_that_takes_its_routes_in_from_another_one_takes_two_questions() {
        let answers = vec![Some(LEAKED), Some(OWN)];
        let (_folder, mut withdrawal) = mk_asked(Duration::from_millis(700), answers);
        let subnets = ["10.150.1.0/24".parse().unwrap()];
        let red = NetworkName::from("red");
        withdrawal.begin(SECOND);
        assert!(
            withdrawal
                .is_awaited(&red, Some("red"), &subnets, false)
                .await
        );
        assert!(withdrawal.networks[&red].announced.is_some());
    }
}
