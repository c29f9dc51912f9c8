//! Flows of a bridge through `ovs-ofctl`: compare, replace in one bundle, watch. The packet filter through `nft` ([`nft`]).
//! Echo requests that are not fragmented ([`echo`]).
//! In: flows as values and the folder of Open vSwitch's sockets. Out: the bridge holding exactly them.
//! Invariant: a replacement is one atomic bundle; every call has a deadline.
//! Not here: which flows (planners), ports and databases (`ovn`).

mod compat;
pub mod echo;
pub mod firewall;
mod flow_diff;
mod flow_table;
pub mod nft;

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use model::ovs::{COOKIE, Flow};
use reconcile::Backoff;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::process::{Child, ChildStderr, ChildStdout, Command};

/// How long one call may take.
pub const DEADLINE: Duration = Duration::from_secs(5);

/// The last table that a controller may write. Open vSwitch reserves table 254.
const LAST_TABLE: u8 = 253;

/// Why flows could not be read or written. All of them are tried again.
#[derive(Debug, thiserror::Error)]
pub enum FlowError {
    /// ovs-ofctl cannot be run.
    #[error("cannot run ovs-ofctl")]
    Run(#[source] std::io::Error),
    /// It did not end in time.
    #[error("ovs-ofctl {verb} on {bridge} timed out after {DEADLINE:?}")]
    Deadline {
        /// replace-flows, ...
        verb: &'static str,
        /// The bridge.
        bridge: String,
    },
    /// It ended with an error.
    #[error("ovs-ofctl {verb} on {bridge} failed: {said}")]
    Failed {
        /// replace-flows, ...
        verb: &'static str,
        /// The bridge.
        bridge: String,
        /// What it said.
        said: String,
    },
}

/// Control of the bridges of one Open vSwitch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BridgeControl {
    rundir: PathBuf,
    excluded: Vec<u8>,
}

impl BridgeControl {
    /// Bridges whose sockets (`<bridge>.mgmt`) are in this folder.
    #[must_use]
    pub fn new(rundir: PathBuf) -> Self {
        Self {
            rundir,
            excluded: Vec::new(),
        }
    }

    /// Makes [`Self::holds`], [`Self::replace`] and [`Self::watch`] ignore one more table, which has its own writer.
    #[must_use]
    pub fn except_table(mut self, excluded: Option<u8>) -> Self {
        self.excluded.extend(excluded);
        self
    }

    fn target(&self, bridge: &str) -> String {
        format!(
            "unix:{}",
            self.rundir.join(format!("{bridge}.mgmt")).display()
        )
    }

    /// Whether the bridge holds exactly these flows, in whatever spelling.
    ///
    /// # Errors
    /// When the bridge cannot be asked.
    pub async fn holds(&self, bridge: &str, flows: &[Flow]) -> Result<bool, FlowError> {
        let differences = self.differences(bridge, flows).await?;
        let mut lines = differences.lines();
        Ok(lines.all(|line| !line.starts_with(['+', '-']) || is_excluded(line, &self.excluded)))
    }

    /// The output of `ovs-ofctl meter-stats`.
    ///
    /// # Errors
    /// If the bridge cannot be reached.
    pub async fn meter_statistics(&self, bridge: &str) -> Result<String, FlowError> {
        match self.run("meter-stats", bridge, &[], String::new()).await? {
            (0, output) => Ok(output),
            (_, output) => Err(failed("meter-stats", bridge, output)),
        }
    }

    /// The output of `ovs-ofctl diff-flows`.
    async fn differences(&self, bridge: &str, flows: &[Flow]) -> Result<String, FlowError> {
        let (code, said) = self
            .run("diff-flows", bridge, &["/dev/stdin"], lines(flows))
            .await?;
        match code {
            0 => Ok(String::new()),
            2 => Ok(flow_diff::without_equal_pairs(&said)),
            _ => Err(failed("diff-flows", bridge, said)),
        }
    }

    /// Whether the bridge holds these flows, whatever else it holds.
    ///
    /// # Errors
    /// When the bridge cannot be asked.
    pub async fn includes(&self, bridge: &str, flows: &[Flow]) -> Result<bool, FlowError> {
        let differences = self.differences(bridge, flows).await?;
        // A line with `+` is a flow that only the second source has.
        Ok(!differences.lines().any(|line| line.starts_with('+')))
    }

    /// Whether the bridge holds flows with our cookie that serve this uplink.
    ///
    /// # Errors
    /// When the bridge cannot be asked.
    pub async fn serves(&self, bridge: &str, uplink: u32) -> Result<bool, FlowError> {
        let filter = format!("cookie={COOKIE:#x}/-1,in_port={uplink}");
        Ok(self.dump(bridge, &filter).await?.contains("actions="))
    }

    /// The flows that match `filter`, with their counters, one per line.
    ///
    /// # Errors
    /// If the bridge cannot be reached.
    pub async fn dump(&self, bridge: &str, filter: &str) -> Result<String, FlowError> {
        match self
            .run("dump-flows", bridge, &[filter], String::new())
            .await?
        {
            (0, flows) => Ok(flows),
            (_, said) => Err(failed("dump-flows", bridge, said)),
        }
    }

    /// Makes the bridge hold exactly these flows, in one bundle.
    ///
    /// # Errors
    /// When the bridge cannot be reached or refuses a flow; then nothing was changed.
    pub async fn replace(&self, bridge: &str, flows: &[Flow]) -> Result<(), FlowError> {
        if !self.excluded.is_empty() {
            let tables = (0..=LAST_TABLE).filter(|table| !self.excluded.contains(table));
            let deletions: String = tables.map(|t| format!("delete table={t}\n")).collect();
            return self.bundle(bridge, deletions + &lines(flows)).await;
        }
        let (code, said) = self
            .run("replace-flows", bridge, &["-"], lines(flows))
            .await?;
        if code == 0 {
            Ok(())
        } else {
            Err(failed("replace-flows", bridge, said))
        }
    }

    /// Adds flows in one bundle; those of the same table, priority and match are changed, others stay.
    ///
    /// # Errors
    /// When the bridge cannot be reached or refuses a flow; then nothing was changed.
    pub async fn add(&self, bridge: &str, flows: &[Flow]) -> Result<(), FlowError> {
        self.bundle(bridge, lines(flows)).await
    }

    /// Lets flows match the ports of first fragments, until ovs-vswitchd restarts.
    ///
    /// # Errors
    /// If the bridge cannot be reached.
    pub async fn match_first_fragments(&self, bridge: &str) -> Result<(), FlowError> {
        // Later versions of OpenFlow lack this mode.
        match self
            .run(
                "set-frags",
                bridge,
                &["nx-match", "-O", "OpenFlow10"],
                String::new(),
            )
            .await?
        {
            (0, _) => Ok(()),
            (_, said) => Err(failed("set-frags", bridge, said)),
        }
    }

    /// Applies additions and deletions, one per line, in one bundle.
    async fn bundle(&self, bridge: &str, script: String) -> Result<(), FlowError> {
        let (code, said) = self.run("add-flows", bridge, &["-"], script).await?;
        if code == 0 {
            Ok(())
        } else {
            Err(failed("add-flows", bridge, said))
        }
    }

    async fn run(
        &self,
        verb: &'static str,
        bridge: &str,
        arguments: &[&str],
        text: String,
    ) -> Result<(i32, String), FlowError> {
        let mut command = Command::new("ovs-ofctl");
        command.args(["-O", "OpenFlow15"]);
        if matches!(verb, "replace-flows" | "add-flows") {
            command.arg("--bundle");
        }
        command.arg(verb).arg(self.target(bridge)).args(arguments);
        let whole = nft::command::output(&mut command, text);
        let output = tokio::time::timeout(DEADLINE, whole)
            .await
            .map_err(|_| FlowError::Deadline {
                verb,
                bridge: bridge.to_owned(),
            })?
            .map_err(FlowError::Run)?;
        let said = format!(
            "{}{}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
        Ok((output.status.code().unwrap_or(-1), said))
    }

    /// Follows the bridge's flow table.
    #[must_use]
    pub fn watch(&self, bridge: &str) -> FlowWatch {
        FlowWatch {
            socket: self.rundir.join(format!("{bridge}.mgmt")),
            target: self.target(bridge),
            excluded: self.excluded.clone(),
            monitor: None,
            wait: AGAIN,
            backoff: Backoff::new(AGAIN * 2, SELDOM).with_jitter(),
        }
    }
}

fn lines(flows: &[Flow]) -> String {
    flows.iter().map(|flow| format!("{flow}\n")).collect()
}

fn is_excluded(line: &str, excluded: &[u8]) -> bool {
    excluded
        .iter()
        .any(|table| flow_table::is_in_table(line, *table))
}

fn failed(verb: &'static str, bridge: &str, said: String) -> FlowError {
    FlowError::Failed {
        verb,
        bridge: bridge.to_owned(),
        said: said.trim().replace('\n', "; "),
    }
}

/// What happened to the flow table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlowEvent {
    /// Flows were added, changed or deleted, or the watch has just begun.
    Changed,
    /// The switch cannot be reached: it is gone, or restarting with an empty table.
    Gone,
}

/// A running `ovs-ofctl monitor`; it is killed with the value.
#[derive(Debug)]
pub struct FlowWatch {
    socket: PathBuf,
    target: String,
    excluded: Vec<u8>,
    monitor: Option<Monitor>,
    /// Until the next process that follows; grows while they end without a word.
    wait: Duration,
    backoff: Backoff,
}

#[derive(Debug)]
struct Monitor {
    child: Child,
    has_reported: bool,
    /// The table as it is at first.
    first: Lines<BufReader<ChildStdout>>,
    /// What happens later goes to its standard error, among its complaints.
    later: Lines<BufReader<ChildStderr>>,
}

impl Monitor {
    fn is_change(&self, line: &str, excluded: &[u8]) -> bool {
        if !excluded.is_empty() && self.has_reported {
            line.contains(" event=") && !is_excluded(line, excluded)
        } else {
            line.contains(MESSAGE)
        }
    }
}

/// From the end of one attempt to follow to the next, and between looks at the switch's socket.
const AGAIN: Duration = Duration::from_millis(50);
/// The longest delay between two processes that follow.
const SELDOM: Duration = Duration::from_secs(1);
/// In the first line of each message; the flows follow, one a line.
const MESSAGE: &str = "FLOW_MONITOR";

impl FlowWatch {
    /// Waits for the next event. While the switch is away it answers `Gone` every 50 ms or so, and no process is started
    /// for it; one that answers and tells no flows is asked more and more seldom, up to once a second. Cancel-safe.
    pub async fn changed(&mut self) -> FlowEvent {
        if self.monitor.is_none() {
            tokio::time::sleep(self.wait).await;
            // The file of a socket outlives its owner: only one that takes connections is worth a process.
            if UnixStream::connect(&self.socket).await.is_err() {
                self.wait = AGAIN;
                self.backoff.reset();
                return FlowEvent::Gone;
            }
            self.wait = self.backoff.pause();
            self.monitor = self.begin();
        }
        let Some(monitor) = &mut self.monitor else {
            return FlowEvent::Gone;
        };
        loop {
            let line = tokio::select! {
                line = monitor.first.next_line() => line,
                line = monitor.later.next_line() => line,
            };
            match line {
                Ok(Some(line)) if monitor.is_change(&line, &self.excluded) => {
                    monitor.has_reported = true;
                    self.wait = AGAIN;
                    self.backoff.reset();
                    return FlowEvent::Changed;
                }
                Ok(Some(_)) => {}
                Ok(None) | Err(_) => break,
            }
        }
        if let Some(mut monitor) = self.monitor.take() {
            drop(monitor.child.kill().await);
        }
        FlowEvent::Gone
    }

    fn begin(&self) -> Option<Monitor> {
        // Without a control socket: its folder may be missing, and a killed monitor would leave the socket there.
        let mut child = Command::new("ovs-ofctl")
            .args(["--unixctl=none", "monitor", &self.target, "watch:"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .ok()?;
        let first = BufReader::new(child.stdout.take()?).lines();
        let later = BufReader::new(child.stderr.take()?).lines();
        Some(Monitor {
            child,
            has_reported: false,
            first,
            later,
        })
    }
}
