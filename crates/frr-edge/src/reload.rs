//! FRR's own reload tool, and its check of a file.
//! In: text, or frr.conf as it stands on disk. Out: loaded, or the lines that FRR refused.
//! Invariant: a text that FRR cannot read never takes the place of frr.conf; a refusal of a line that stands nevertheless is none;
//! nothing is taken away where the tool cannot run.
//! Not here: retries (the frr-agent).

use std::path::Path;
use std::time::Duration;

use tokio::process::Command;

use crate::Frr;
use crate::file::{self, DAEMONS, FileError};
use crate::program::{self, Output, ProgramError};
use crate::refusal::{self, Refusal};
use crate::scratch::Scratch;
use crate::vty::{VtyError, says_gone};
use crate::{additions, default_instance, filters, forwarding, members, surplus};

/// A check reads one file and starts nothing.
const CHECK_DEADLINE: Duration = Duration::from_secs(20);

/// The tool's modes: to load, and to find out what it would load.
const RELOAD: &str = "--reload";
const TRY: &str = "--test";

/// With this Python tells that a program ended where it should not.
const PYTHON_BROKE_OFF: &str = "Traceback (most recent call last)";

/// bgpd applies changed filters when this timer expires, 5 s after the last change.
const DELAY_TIMER: &str = "bgp route-map delay-timer";
/// Setting the timer to 0 makes it expire. It must be on during a reload, to hide the tool's intermediate states.
const APPLY_FILTERS: &str = "bgp route-map delay-timer 0\nno bgp route-map delay-timer\n";

/// How often a reload deletes leftover filters. Nothing refers to them, so any that remain are harmless.
const FILTER_SWEEPS: usize = 3;

/// Why a text was not put in the place of frr.conf.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// It cannot be written.
    #[error(transparent)]
    File(#[from] FileError),
    /// vtysh gave no answer.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// FRR does not know these lines; nothing was changed.
    #[error("FRR does not recognize {}; keeping the last good configuration", refusal::list(.0))]
    Unknown(Vec<Refusal>),
}

/// Why a reload failed.
#[derive(Debug, thiserror::Error)]
pub enum ReloadError {
    /// The tool cannot run, does not end, or fails without naming a line.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// FRR refused these lines; the rest has been applied.
    #[error("FRR rejected {}", refusal::list(.0))]
    Refused(Vec<Refusal>),
    /// A daemon did not show its configuration; nothing was changed.
    #[error(transparent)]
    Vty(#[from] VtyError),
    /// frr.conf is missing or empty; nothing was changed.
    #[error("cannot load {0}: it is missing, empty or not a regular file")]
    NoFile(String),
}

impl ReloadError {
    /// Whether a program was killed because it made no progress.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::Program(ProgramError::Deadline { .. }))
    }

    /// Whether a program was killed, possibly between two of its changes.
    #[must_use]
    pub fn is_interruption(&self) -> bool {
        self.is_timeout() || matches!(self, Self::Program(ProgramError::Killed { .. }))
    }
}

impl Frr {
    /// Has vtysh read the text, and puts it in the place of frr.conf when every line is known.
    ///
    /// # Errors
    /// When it cannot be written, or holds a line that FRR does not know.
    pub async fn prepare(&self, text: &str) -> Result<(), CheckError> {
        let (frr, wanted) = (self.clone(), text.to_owned());
        let next =
            file::off_the_runtime(&self.config_file, move || frr.write_next(&wanted)).await?;
        let Some(next) = next else {
            return Ok(());
        };
        let mut vtysh = self.vtysh();
        vtysh.arg("-C").arg("-f").arg(next.path());
        let output = program::run("vtysh", &mut vtysh, CHECK_DEADLINE).await?;
        let unknown = refusal::decode(&output.text);
        if !unknown.is_empty() {
            return Err(CheckError::Unknown(unknown));
        }
        if !output.status.success() {
            // Without a line that is to blame nothing says that it is the text's fault.
            return Err(CheckError::Program(ProgramError::Failed {
                program: "vtysh -C".to_owned(),
                words: refusal::list(&refusal::last_words(&output.text)),
            }));
        }
        Ok(next.place()?)
    }

    /// Gives frr.conf to daemons that started with nothing configured, each by itself. The reload tool compares with what all
    /// daemons hold together: filters that zebra still has it does not give to a bgpd that has lost them. Whether all is
    /// there in the end is the reload's to say, so refused lines are passed over: most are another daemon's.
    ///
    /// # Errors
    /// When vtysh cannot run or does not end.
    pub async fn fill(&self, daemons: &[&str]) -> Result<(), ProgramError> {
        if daemons.contains(&"bgpd")
            && let Some(commands) = self.config().as_deref().and_then(crate::vnis::commands)
        {
            self.batch(None, &commands).await?;
        }
        for daemon in daemons {
            if *daemon == "bgpd"
                && let Some(command) = self.deferral_at_start().await
            {
                self.batch(Some(daemon), &command).await?;
            }
            let mut vtysh = self.vtysh();
            vtysh.args(["-d", daemon, "-f"]).arg(&self.config_file);
            let name = format!("vtysh -d {daemon}");
            drop(program::run(&name, &mut vtysh, self.reload_timeout).await?);
        }
        Ok(())
    }

    /// If `wanted` only adds prefixes to `loaded`, which FRR must be running, applies them at once. A reload has to follow: it
    /// reports refused lines.
    ///
    /// # Errors
    /// If vtysh cannot run or does not end.
    pub async fn add_prefixes(&self, loaded: &str, wanted: &str) -> Result<(), ProgramError> {
        match additions::commands(loaded, wanted) {
            Some(commands) => self.batch(None, &commands).await,
            None => Ok(()),
        }
    }

    /// If `wanted` differs from `loaded`, which FRR must be running, only by neighbors with shared filters that join or leave,
    /// applies that and returns true. The caller must compare the result, because rejected lines are not reported.
    ///
    /// # Errors
    /// If vtysh cannot run or does not end.
    pub async fn change_members(&self, loaded: &str, wanted: &str) -> Result<bool, ProgramError> {
        let Some(commands) = members::joins_and_leaves(loaded, wanted) else {
            return Ok(false);
        };
        self.batch(Some("bgpd"), &commands).await.map(|()| true)
    }

    /// Loads frr.conf into the running daemons.
    ///
    /// # Errors
    /// When the tool cannot run, does not end, or FRR refuses a line and does not run it either.
    pub async fn reload(&self) -> Result<(), ReloadError> {
        let wanted = self.config().filter(|text| !text.is_empty());
        let missing = || ReloadError::NoFile(self.config_file.display().to_string());
        let wanted = wanted.ok_or_else(missing)?;
        let wanted = self.keep_default_instance(wanted).await?;
        self.clear_surplus(&wanted).await?;
        let before = self.host_config().await?;
        let output = self.tool(RELOAD, &wanted).await?;
        let corrections = forwarding::corrections(&output.text, &wanted);
        if !corrections.is_empty() {
            self.batch(None, &corrections).await?;
        }
        let evaluated = self.evaluate(&output).await;
        let completed = match evaluated {
            Ok(()) | Err(ReloadError::Refused(_)) => self.complete_filters(&wanted).await,
            Err(_) => Ok(()),
        };
        evaluated.and(completed)?;
        self.apply_filters().await?;
        self.refresh_sources(&before, &wanted).await?;
        Ok(self.clear_unused_filters(&wanted).await?)
    }

    /// The text to load for `wanted`. A default instance that cannot be deleted stays, empty.
    async fn keep_default_instance(&self, wanted: String) -> Result<String, ReloadError> {
        let running = self.configs_of(&["bgpd"]).await?;
        let new = default_instance::asn(&wanted);
        match default_instance::asn(&running) {
            Some(old) if Some(old) != new && self.would_hide_instance().await? => match new {
                Some(new) => Err(self.request_restart(old, new).into()),
                None => Ok(format!("router bgp {old}\nexit\n{wanted}")),
            },
            _ => Ok(wanted),
        }
    }

    /// Gives bgpd the file if it lacks a filter, and fails if it still does. Its sessions would be up and exchange no routes.
    async fn complete_filters(&self, wanted: &str) -> Result<(), ReloadError> {
        if self.incomplete_filter(wanted).await?.is_none() {
            return Ok(());
        }
        self.fill(&["bgpd"]).await?;
        match self.incomplete_filter(wanted).await? {
            None => Ok(()),
            Some(filter) => Err(ReloadError::Program(ProgramError::Failed {
                program: "vtysh -d bgpd".to_owned(),
                words: format!("bgpd did not load `{filter}`"),
            })),
        }
    }

    async fn incomplete_filter(&self, wanted: &str) -> Result<Option<String>, VtyError> {
        let bgpd = self.configs_of(&["bgpd"]).await?;
        let others = self.configs_of(&["mgmtd", "zebra", "bfdd"]).await?;
        Ok(filters::incomplete(wanted, &bgpd, &others).pop_first())
    }

    /// Deletes the route-maps and prefix-lists that mgmtd or zebra still has although the file does not.
    ///
    /// If another vtysh exits during the deletions, FRR 10.3 keeps some, and the tool still reports success.
    async fn clear_unused_filters(&self, wanted: &str) -> Result<(), ProgramError> {
        for _ in 0..FILTER_SWEEPS {
            // A daemon that does not answer is reported by the periodic check.
            let running = self.host_config().await.unwrap_or_default();
            let commands = surplus::commands(&running, wanted);
            if commands.is_empty() {
                break;
            }
            self.batch(None, &commands).await?;
        }
        Ok(())
    }

    /// Has bgpd apply changed filters now, unless the configuration sets its own delay. Like every `vtysh -f`, this also starts
    /// the neighbors that an interrupted one left shut down.
    async fn apply_filters(&self) -> Result<(), ProgramError> {
        // A bgpd that does not answer applies them when its timer expires.
        let Ok(running) = self.ask("bgpd", "show running-config").await else {
            return Ok(());
        };
        let has_delay = running.lines().any(|l| l.trim().starts_with(DELAY_TIMER));
        let commands = if has_delay { "" } else { APPLY_FILTERS };
        self.batch(Some("bgpd"), commands).await
    }

    /// Whether the tool's output means that FRR runs the file.
    async fn evaluate(&self, output: &Output) -> Result<(), ReloadError> {
        if output.status.success() {
            return Ok(());
        }
        let refused = refusal::decode(&output.text);
        if refused.is_empty() || output.text.contains(PYTHON_BROKE_OFF) {
            return Err(self.tool_failed(output).into());
        }
        let mut running = String::new();
        for daemon in DAEMONS {
            // What a daemon that is away was to do is not done.
            let text = self.ask(daemon, "show running-config").await;
            running.push_str(&text.unwrap_or_default());
        }
        let real = refusal::real(refused, &running);
        if real.is_empty() {
            return Ok(());
        }
        Err(ReloadError::Refused(real))
    }

    /// Takes away in one go what goes as a whole.
    async fn clear_surplus(&self, wanted: &str) -> Result<(), ReloadError> {
        // A daemon that does not answer is the tool's to complain of.
        let running = self
            .ask("bgpd", "show running-config")
            .await
            .unwrap_or_default();
        if let Some(commands) = members::rebinding(&running, wanted) {
            self.batch(None, &commands).await?;
        }
        let commands = surplus::commands(&running, wanted);
        if commands.is_empty() {
            return Ok(());
        }
        // What takes the place of this is the tool's to give: one that cannot run, or hangs, shows it here.
        let tried = self.tool(TRY, wanted).await?;
        if !tried.status.success() {
            return Err(self.tool_failed(&tried).into());
        }
        let commands = surplus::detachments(&self.host_config().await?, &commands) + &commands;
        // What FRR refuses of it the tool tries again, and says so.
        Ok(self.batch(None, &commands).await?)
    }

    /// Runs configuration commands in one daemon or in all, and ignores refused lines.
    ///
    /// They may hold passwords, so they cannot be arguments. They cannot be piped either: since FRR 9, vtysh forks for each
    /// daemon, and each child reads the input from its start.
    async fn batch(&self, daemon: Option<&str>, commands: &str) -> Result<(), ProgramError> {
        let scratch = Scratch::new(&self.vty_socket)?;
        let mut vtysh = self.vtysh();
        if let Some(daemon) = daemon {
            vtysh.args(["-d", daemon]);
        }
        vtysh.arg("-f").arg(scratch.write("commands", commands)?);
        program::run("vtysh", &mut vtysh, self.reload_timeout)
            .await
            .map(drop)
    }

    /// The running configuration of the daemons that show the host's forwarding.
    async fn host_config(&self) -> Result<String, VtyError> {
        self.configs_of(&["mgmtd", "zebra"]).await
    }

    /// The running configurations of those daemons that run.
    async fn configs_of(&self, daemons: &[&str]) -> Result<String, VtyError> {
        let mut running = String::new();
        for daemon in daemons {
            match self.ask(daemon, "show running-config").await {
                Ok(text) => running.push_str(&text),
                Err(VtyError::Io { source, .. }) if says_gone(&source) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(running)
    }

    fn tool_failed(&self, output: &Output) -> ProgramError {
        ProgramError::Failed {
            program: self.reload_tool.display().to_string(),
            words: refusal::list(&refusal::last_words(&output.text)),
        }
    }

    /// Runs the tool on a private copy of the text. The tool's own temporary files hold passwords, and go there too.
    async fn tool(&self, mode: &str, wanted: &str) -> Result<Output, ReloadError> {
        let scratch = Scratch::new(&self.vty_socket)?;
        scratch.link(self.config_directory(), "vtysh.conf")?;
        let text = forwarding::carry_over(&self.host_config().await?, wanted);
        let text = self.deferral_at_reload(wanted).await + &text;
        let mut command = Command::new("python3");
        // Without --overwrite and with frr.conf in its own folder the tool does not write the file itself.
        command
            .arg(&self.reload_tool)
            .args([mode, "--stdout", "--vty_socket"])
            .arg(&self.vty_socket)
            .arg("--confdir")
            .arg(scratch.path())
            .arg("--rundir")
            .arg(scratch.path())
            .arg(scratch.write("frr.conf", &text)?);
        let name = self.reload_tool.display().to_string();
        Ok(program::run(&name, &mut command, self.reload_timeout).await?)
    }

    fn config_directory(&self) -> &Path {
        self.config_file.parent().unwrap_or(Path::new("/etc/frr"))
    }

    /// vtysh as it talks to this FRR.
    pub(crate) fn vtysh(&self) -> Command {
        let mut command = Command::new("vtysh");
        command.arg("--vty_socket").arg(&self.vty_socket);
        command.arg("--config_dir").arg(self.config_directory());
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An FRR whose reload tool is this Python text.
    fn with_tool(folder: &Path, python: &str) -> Frr {
        let mut frr = Frr::new(folder.to_owned(), folder.join("frr.conf"));
        frr.reload_tool = folder.join("tool.py");
        std::fs::write(&frr.reload_tool, python).unwrap();
        std::fs::write(&frr.config_file, "hostname a\n").unwrap();
        frr
    }

    #[tokio::test]
    async fn the_tools_files_are_private_and_removed_when_it_is_killed() {
        let folder = tempfile::tempdir().unwrap();
        let dies = "import os, sys\nrun = sys.argv[sys.argv.index('--rundir') + 1]\nassert os.stat(run).st_mode & 0o077 == 0\nassert os.path.dirname(sys.argv[-1]) == run\nopen(run + '/reload-A1B2C3.txt', 'w').close()\nos.kill(os.getpid(), 9)\n";
        let error = with_tool(folder.path(), dies).reload().await.unwrap_err();
        assert!(error.is_interruption(), "{error}");
        let left = std::fs::read_dir(folder.path()).unwrap().count();
        assert_eq!(left, 2, "only frr.conf and the tool remain");
    }

    #[tokio::test]
    async fn an_empty_or_missing_file_is_never_loaded() {
        let folder = tempfile::tempdir().unwrap();
        let frr = with_tool(folder.path(), "pass\n");
        std::fs::write(&frr.config_file, "").unwrap();
        assert!(matches!(frr.reload().await, Err(ReloadError::NoFile(_))));
        std::fs::remove_file(&frr.config_file).unwrap();
        assert!(matches!(frr.reload().await, Err(ReloadError::NoFile(_))));
    }

    #[tokio::test]
    async fn a_refused_line_that_frr_does_not_run_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        let refuses = "import sys\nprint('% No.')\nprint('line 1: Failure to communicate[13] to bgpd, line:  foo')\nsys.exit(1)\n";
        let error = with_tool(folder.path(), refuses)
            .reload()
            .await
            .unwrap_err();
        assert_eq!(error.to_string(), "FRR rejected `foo`: No");
    }

    #[tokio::test]
    async fn a_tool_that_fails_otherwise_is_reported_in_its_own_words_and_one_that_succeeds_is_believed()
     {
        let folder = tempfile::tempdir().unwrap();
        let fails = "import sys\nprint('vtysh configure is locked')\nsys.exit(1)\n";
        let error = with_tool(folder.path(), fails).reload().await.unwrap_err();
        assert!(
            error.to_string().contains("vtysh configure is locked")
                && matches!(error, ReloadError::Program(ProgramError::Failed { .. })),
            "{error}"
        );
        let breaks = "print('line 1: Failure to communicate[13] to bgpd, line:  foo')\nraise OSError('disk')\n";
        let error = with_tool(folder.path(), breaks).reload().await.unwrap_err();
        assert!(
            error.to_string().contains("OSError: disk")
                && matches!(error, ReloadError::Program(ProgramError::Failed { .. })),
            "{error}"
        );
        with_tool(folder.path(), "pass\n").reload().await.unwrap();
    }

    #[tokio::test]
    async fn a_tool_that_hangs_is_an_error_after_its_time() {
        let folder = tempfile::tempdir().unwrap();
        let mut frr = with_tool(folder.path(), "import time\ntime.sleep(100)\n");
        frr.reload_timeout = Duration::from_millis(300);
        let error = frr.reload().await.unwrap_err();
        assert!(error.to_string().contains("300ms"), "{error}");
    }

    #[tokio::test]
    async fn a_tool_that_a_signal_ends_says_nothing_about_a_line() {
        let folder = tempfile::tempdir().unwrap();
        let dies = "import os\nprint('% No.', flush=True)\nos.kill(os.getpid(), 9)\n";
        let error = with_tool(folder.path(), dies).reload().await.unwrap_err();
        assert!(
            matches!(
                error,
                ReloadError::Program(ProgramError::Killed { signal: 9, .. })
            ),
            "{error}"
        );
    }
}
