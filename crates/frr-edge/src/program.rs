//! One run of a foreign program (FRR's reload tool, vtysh) with a deadline.
//! In: a command. Out: its status and output. Invariant: with the program go all that it started, also when we stop waiting.
//! Not here: what the output means (`refusal`).

use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::Command;
use tokio::sync::Notify;

/// A program that keeps writing is ended after this many times its deadline.
const LONGEST: u32 = 60;

/// Why a program gave no answer.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    /// It cannot be started.
    #[error("cannot start {program}")]
    Start {
        /// What was to be started.
        program: String,
        /// Why.
        source: std::io::Error,
    },
    /// Its input cannot be written.
    #[error("cannot write {path}")]
    Input {
        /// The file or directory.
        path: String,
        /// Why.
        source: std::io::Error,
    },
    /// It did not end in time and was killed with all that it had started.
    #[error("{program} timed out after {deadline:?}")]
    Deadline {
        /// What was started.
        program: String,
        /// How long it had.
        deadline: Duration,
    },
    /// A signal ended it: somebody else's, such as the kernel's for want of memory.
    #[error("{program} was terminated by signal {signal}")]
    Killed {
        /// What was started.
        program: String,
        /// The signal's number.
        signal: i32,
    },
    /// It failed, and named no line as the cause.
    #[error("{program} failed: {words}")]
    Failed {
        /// What was started.
        program: String,
        /// The end of what it said, without passwords.
        words: String,
    },
}

/// What a program said.
#[derive(Debug)]
pub(crate) struct Output {
    pub(crate) status: ExitStatus,
    /// Standard output, then standard error.
    pub(crate) text: String,
}

/// A process group that is killed unless its leader has been waited for.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            // It may be gone already.
            let _ = killpg(leader, Signal::SIGKILL);
        }
    }
}

/// Runs until the program ends, or has written no new line for `deadline`. An end by a signal is an error.
///
/// Output counts as progress: the reload tool logs each line that it removes, and has no rollback if it is killed.
pub(crate) async fn run(
    name: &str,
    command: &mut Command,
    deadline: Duration,
) -> Result<Output, ProgramError> {
    let start = |source| ProgramError::Start {
        program: name.to_owned(),
        source,
    };
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .spawn()
        .map_err(start)?;
    let leader = child.id().and_then(|id| i32::try_from(id).ok());
    let mut group = Group(leader.map(Pid::from_raw));
    let progress = Notify::new();
    let stdout = read(child.stdout.take(), &progress);
    let stderr = read(child.stderr.take(), &progress);
    let ended = tokio::select! {
        ended = async { tokio::try_join!(child.wait(), stdout, stderr) } => ended,
        deadline = stalled(&progress, deadline) => {
            let program = name.to_owned();
            return Err(ProgramError::Deadline { program, deadline });
        }
    };
    let (status, stdout, stderr) = ended.map_err(start)?;
    group.0 = None;
    if let Some(signal) = status.signal() {
        return Err(ProgramError::Killed {
            program: name.to_owned(),
            signal,
        });
    }
    Ok(Output {
        status,
        text: stdout + &stderr,
    })
}

/// Reads a pipe to its end, and reports each line as progress, unless it repeats the previous one: while mgmtd is locked,
/// vtysh prints the same error ten times a second.
async fn read(pipe: Option<impl AsyncRead + Unpin>, progress: &Notify) -> std::io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe.map(BufReader::new) {
        let mut line = Vec::new();
        while pipe.read_until(b'\n', &mut line).await? > 0 {
            if !bytes.ends_with(&line) {
                progress.notify_one();
            }
            bytes.append(&mut line);
        }
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Waits until progress stops or the overall limit is reached. Returns the limit that was exceeded.
async fn stalled(progress: &Notify, deadline: Duration) -> Duration {
    use tokio::time::timeout;
    let idle = async { while timeout(deadline, progress.notified()).await.is_ok() {} };
    let longest = deadline.saturating_mul(LONGEST);
    timeout(longest, idle).await.map_or(longest, |()| deadline)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_that_hangs_is_ended_with_what_it_started() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pid");
        let script = format!("sleep 1000 & echo $! > {}; wait", file.display());
        let error = run(
            "sh",
            Command::new("sh").args(["-c", &script]),
            Duration::from_millis(500),
        )
        .await
        .unwrap_err();
        assert!(error.to_string().contains("timed out after 500ms"));
        let pid = std::fs::read_to_string(&file).unwrap();
        let stat = format!("/proc/{}/stat", pid.trim());
        for _ in 0..100 {
            let state = std::fs::read_to_string(&stat).unwrap_or_default();
            if state.is_empty() || state.contains(") Z ") {
                return;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("the child of the program still runs");
    }

    #[tokio::test]
    async fn a_program_that_is_missing_is_named() {
        let error = run(
            "no-such-tool",
            &mut Command::new("/nonexistent/no-such-tool"),
            Duration::from_secs(1),
        )
        .await
        .unwrap_err();
        assert_eq!(error.to_string(), "cannot start no-such-tool");
    }

    #[tokio::test(start_paused = true)]
    async fn progress_extends_the_deadline_up_to_the_overall_limit() {
        let second = Duration::from_secs(1);
        for (pieces, ended_after, limit) in [(0, 5, 5), (10, 45, 5), (1000, 300, 300)] {
            let progress = Notify::new();
            let begun = tokio::time::Instant::now();
            let program = async {
                for _ in 0..pieces {
                    tokio::time::sleep(4 * second).await;
                    read(Some(b"line".as_slice()), &progress).await.unwrap();
                }
                std::future::pending().await
            };
            let exceeded = tokio::select! {
                never = program => never,
                exceeded = stalled(&progress, 5 * second) => exceeded,
            };
            assert_eq!(exceeded, limit * second);
            assert_eq!(begun.elapsed(), ended_after * second);
        }
    }

    #[tokio::test]
    async fn a_repeated_line_is_no_progress() {
        let mut command = Command::new("sh");
        command.args(["-c", "while echo locked; do sleep 0.01; done"]);
        let error = run("sh", &mut command, Duration::from_millis(200)).await;
        assert_eq!(error.unwrap_err().to_string(), "sh timed out after 200ms");
    }

    #[tokio::test]
    async fn a_program_that_a_signal_ends_has_not_spoken() {
        let mut command = Command::new("sh");
        let error = run(
            "sh",
            command.args(["-c", "echo fine; kill -KILL $$"]),
            Duration::from_secs(60),
        )
        .await
        .unwrap_err();
        assert_eq!(error.to_string(), "sh was terminated by signal 9");
    }
}
