//! Runs configuration commands in one FRR daemon, without a reload.

use crate::Frr;
use crate::program::{self, ProgramError};

impl Frr {
    /// Runs `commands` in the daemon's configuration mode. It fails if the daemon does not answer, or rejects a command.
    pub(crate) async fn configure(
        &self,
        daemon: &str,
        commands: &[String],
    ) -> Result<(), ProgramError> {
        let mut vtysh = self.vtysh();
        vtysh.args(["-d", daemon, "-c", "configure"]);
        vtysh.args(commands.iter().flat_map(|command| ["-c", command]));
        let name = format!("vtysh -d {daemon}");
        let output = program::run(&name, &mut vtysh, self.reload_timeout).await?;
        if output.status.success() {
            return Ok(());
        }
        Err(ProgramError::Failed {
            program: name,
            words: output.text.trim().to_owned(),
        })
    }
}
