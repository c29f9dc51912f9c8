//! Notices when a daemon of OVN stops answering, so that a stall shows before a route changes.
//! In: the daemons' pid files and control sockets, next to the Northbound socket. Out: a request to increment `nb_cfg`.
//! Invariant: only the sequence numbers decide about a stall, and a daemon that has never answered causes no write.
//! Not here: the increment (`health`), the decision (`monitor`).

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::appctl::{SOUTHBOUND, connect};

/// The Southbound database is here because the agent has no session with it in adopt mode.
const DAEMONS: [&str; 3] = ["ovn-northd", "ovn-controller", SOUTHBOUND];
/// The pause between two requests, and the time allowed for a reply.
const PERIOD: Duration = Duration::from_secs(2);
/// What `ovn-appctl version` sends.
const REQUEST: &[u8] = br#"{"id":0,"method":"version","params":[]}"#;

/// Notifies `increment` whenever one of the daemons stops answering.
pub(super) async fn run(directory: PathBuf, increment: Arc<Notify>) {
    let (directory, increment) = (&directory, &increment);
    let watches = DAEMONS.map(|daemon| watch(move || ask(directory, daemon), increment));
    futures::future::join_all(watches).await;
}

async fn watch<F: Future<Output = io::Result<()>>>(ask: impl Fn() -> F, increment: &Notify) {
    let mut has_answered = false;
    loop {
        let answers = matches!(timeout(PERIOD, ask()).await, Ok(Ok(())));
        if has_answered && !answers {
            increment.notify_one();
        }
        has_answered = answers;
        sleep(PERIOD).await;
    }
}

async fn ask(directory: &Path, daemon: &str) -> io::Result<()> {
    let mut stream = connect(directory, daemon).await?;
    stream.write_all(REQUEST).await?;
    // Closing a socket with unread data would reset the connection, which the daemon logs.
    match stream.read(&mut [0; 1024]).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::net::UnixListener;
    use tokio::time::Instant;

    use super::*;
    use crate::appctl::run_directory;

    #[test]
    fn only_a_local_database_has_a_run_directory() {
        let local = run_directory("unix:/var/run/ovn/ovnnb_db.sock");
        assert_eq!(local, Some(PathBuf::from("/var/run/ovn")));
        assert_eq!(run_directory("ssl:192.0.2.1:6641"), None);
    }

    #[tokio::test]
    async fn the_pid_file_leads_to_the_control_socket() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        assert!(ask(directory, "ovn-northd").await.is_err());
        std::fs::write(directory.join("ovn-northd.pid"), "42\n").unwrap();
        let listener = UnixListener::bind(directory.join("ovn-northd.42.ctl")).unwrap();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_exact(&mut [0; REQUEST.len()]).await.unwrap();
            stream.write_all(b"{}").await.unwrap();
        };
        tokio::join!(ask(directory, "ovn-northd"), serve).0.unwrap();
        drop(listener);
        assert!(ask(directory, "ovn-northd").await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_daemon_that_hangs_after_it_has_answered_causes_one_increment() {
        let (start, increment) = (Instant::now(), Notify::new());
        let ask = || async {
            match start.elapsed().as_secs() {
                0..10 => Err(io::ErrorKind::NotFound.into()),
                10..20 => Ok(()),
                _ => std::future::pending().await,
            }
        };
        let check = async {
            increment.notified().await;
            assert_eq!(start.elapsed().as_secs(), 22);
            sleep(Duration::from_secs(60)).await;
            assert!(increment.notified().now_or_never().is_none());
        };
        futures::future::select(Box::pin(watch(ask, &increment)), Box::pin(check)).await;
    }
}
