//! Asks bgpd whether it has the kernel's BGP routes to pods.
//!
//! After a restart, zebra keeps the old routes for minutes. They answer probes, but expire unless bgpd learns them again. A route
//! also becomes stale if its peer restarts, so confirmed routes are checked again in turn.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::Duration;

use frr_edge::Frr;
use frr_edge::show::ShowError;
use frr_edge::vty::{VtyError, says_gone};
use model::{NetworkName, Prefix};
use tokio::sync::watch;
use tokio::time::Instant;

/// The limits of the pause between rounds. Within them, lookups take a tenth of the time, so that bgpd can converge.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// How many confirmed routes a round checks again. This bounds the load on bgpd in a large cluster.
const RECHECKS: usize = 100;

/// The routes of one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Request {
    /// `None` is the default VRF.
    pub(super) vrf: Option<String>,
    pub(super) routes: BTreeSet<Prefix>,
}

pub(super) type Requests = BTreeMap<NetworkName, Request>;

/// The routes that the running bgpd had from a live session when it was last asked. Initially there are none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Confirmed {
    /// FRR's sockets are inaccessible or have never existed, so the kernel is trusted.
    is_unavailable: bool,
    /// Identifies the daemons that ran last.
    instance: String,
    routes: BTreeMap<NetworkName, BTreeSet<Prefix>>,
}

impl Confirmed {
    pub(super) fn contains(&self, network: &NetworkName, route: &Prefix) -> bool {
        let routes = self.routes.get(network);
        self.is_unavailable || routes.is_some_and(|routes| routes.contains(route))
    }

    async fn refresh(&mut self, frr: &Frr, requests: &Requests, round: usize) {
        let instance = frr.instance();
        if instance != self.instance {
            self.routes.clear();
        }
        self.routes.retain(|name, routes| {
            let request = requests.get(name);
            routes.retain(|route| request.is_some_and(|request| request.routes.contains(route)));
            !routes.is_empty()
        });
        // If FRR restarts during the queries, the next round discards their answers. A restart can remove the sockets.
        if !instance.is_empty() {
            self.instance = instance;
        }
        self.is_unavailable = self.instance.is_empty();
        // A bgpd that is only busy still has its routes.
        if let Err(VtyError::Io { source, .. }) = self.ask(frr, requests, round).await {
            self.is_unavailable |= source.kind() == ErrorKind::PermissionDenied;
            if says_gone(&source) {
                self.routes.clear();
            }
        }
    }

    /// Stops at the first query without an answer.
    async fn ask(&mut self, frr: &Frr, requests: &Requests, round: usize) -> Result<(), VtyError> {
        frr.greet_bgpd().await?;
        let total: usize = requests.values().map(|request| request.routes.len()).sum();
        let rounds = total.div_ceil(RECHECKS).max(1);
        let mut turns = (0..rounds).cycle();
        for (name, request) in requests {
            let confirmed = self.routes.entry(name.clone()).or_default();
            for &route in &request.routes {
                if turns.next() != Some(round % rounds) && confirmed.contains(&route) {
                    continue;
                }
                match frr.has_route(request.vrf.as_deref(), &route).await {
                    Ok(true) => {
                        confirmed.insert(route);
                        continue;
                    }
                    Ok(false) => {}
                    Err(ShowError::Vty(error)) if !matches!(error, VtyError::Refused { .. }) => {
                        return Err(error);
                    }
                    Err(error) => tracing::debug!(%route, %error, "cannot look up a route in bgpd"),
                }
                confirmed.remove(&route);
            }
        }
        Ok(())
    }
}

/// Runs until the agent ends. bgpd is contacted only while there are requests.
pub(super) async fn run(
    frr: Frr,
    mut requests: watch::Receiver<Requests>,
    answers: watch::Sender<Confirmed>,
) {
    let mut confirmed = Confirmed::default();
    for round in (0..usize::MAX).cycle() {
        let requested = requests.borrow_and_update().clone();
        let began = Instant::now();
        if requested.is_empty() {
            confirmed = Confirmed::default();
        } else {
            confirmed.refresh(&frr, &requested, round).await;
        }
        answers.send_if_modified(|old| std::mem::replace(old, confirmed.clone()) != confirmed);
        if !requested.is_empty() {
            let pause = (began.elapsed() * 9).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
            tokio::time::sleep(pause).await;
        } else if requests.changed().await.is_err() {
            // The daemon is stopping.
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::{Arc, Mutex};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;
    use tokio::task::JoinHandle;

    use super::*;

    const LEARNED: &str = "10.128.2.0/24";
    const STALE: &str = "10.128.3.0/24";

    /// Has a live path only to `route` in the VRF red, and records the lookups.
    fn start_bgpd(
        directory: &Path,
        route: &'static str,
    ) -> (JoinHandle<()>, Arc<Mutex<Vec<String>>>) {
        drop(std::fs::remove_file(directory.join("bgpd.vty")));
        let listener = UnixListener::bind(directory.join("bgpd.vty")).unwrap();
        let lookups = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&lookups);
        let task = tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut buffer = [0_u8; 256];
                while let Ok(length @ 1..) = stream.read(&mut buffer).await {
                    let command = String::from_utf8_lossy(&buffer[..length]).into_owned();
                    let is_known = command.contains(&format!("vrf red ipv4 unicast {route} "));
                    let text = if is_known {
                        r#"{"paths": [{"valid": true}]}"#
                    } else {
                        r#"{"paths": [{"valid": true, "stale": true}, {}]}"#
                    };
                    if command.contains("unicast") {
                        recorded.lock().unwrap().push(command);
                    }
                    let reply = [text.as_bytes(), &[0; 4]].concat();
                    stream.write_all(&reply).await.unwrap();
                }
            }
        });
        (task, lookups)
    }

    /// Whether [`LEARNED`] and [`STALE`] are confirmed after another round.
    async fn refreshed(confirmed: &mut Confirmed, directory: &Path) -> [bool; 2] {
        let frr = Frr::new(directory.to_owned(), directory.join("frr.conf"));
        let routes: [Prefix; 2] = [LEARNED, STALE].map(|route| route.parse().unwrap());
        let request = Request {
            vrf: Some("red".to_owned()),
            routes: routes.into(),
        };
        let name = NetworkName::from("red");
        let requests = [(name.clone(), request)].into();
        confirmed.refresh(&frr, &requests, 0).await;
        routes.map(|route| confirmed.contains(&name, &route))
    }

    #[tokio::test]
    async fn routes_that_became_stale_lose_their_confirmation_in_turn() {
        let directory = tempfile::tempdir().unwrap();
        let (_bgpd, lookups) = start_bgpd(directory.path(), LEARNED);
        let frr = Frr::new(directory.path().into(), directory.path().join("frr.conf"));
        let route = |n| format!("10.128.{n}.0/24").parse::<Prefix>().unwrap();
        let routes: BTreeSet<Prefix> = (0..2 * RECHECKS).map(route).collect();
        let name = NetworkName::from("red");
        let mut confirmed = Confirmed {
            is_unavailable: false,
            instance: frr.instance(),
            routes: [(name.clone(), routes.clone())].into(),
        };
        let vrf = Some("red".to_owned());
        let requests = [(name.clone(), Request { vrf, routes })].into();
        confirmed.refresh(&frr, &requests, 0).await;
        assert_eq!(lookups.lock().unwrap().len(), RECHECKS);
        confirmed.refresh(&frr, &requests, 1).await;
        assert_eq!(confirmed.routes[&name], BTreeSet::from([route(2)]));
    }

    #[tokio::test]
    async fn confirmations_end_with_their_bgpd() {
        let (directory, mut confirmed) = (tempfile::tempdir().unwrap(), Confirmed::default());
        let path = directory.path();
        let _first = start_bgpd(path, LEARNED);
        assert_eq!(refreshed(&mut confirmed, path).await, [true, false]);
        let (second, _) = start_bgpd(path, STALE);
        assert_eq!(refreshed(&mut confirmed, path).await, [false, true]);
        second.abort();
        second.await.unwrap_err();
        assert_eq!(refreshed(&mut confirmed, path).await, [false, false]);
        std::fs::remove_file(path.join("bgpd.vty")).unwrap();
        assert_eq!(refreshed(&mut confirmed, path).await, [false, false]);
    }

    #[tokio::test]
    async fn the_kernel_is_trusted_until_frr_has_a_socket() {
        let (directory, mut confirmed) = (tempfile::tempdir().unwrap(), Confirmed::default());
        let path = directory.path();
        assert_eq!(refreshed(&mut confirmed, path).await, [true, true]);
        let _bgpd = start_bgpd(path, LEARNED);
        assert_eq!(refreshed(&mut confirmed, path).await, [true, false]);
    }
}
