//! Runs the FRR daemons in one container. frr-agent configures them.
//! They run only while the external bridge exists, and restart whenever its addresses have moved: zebra 8.4 can keep
//! a connected route on the interface that an address has left, and then fails to install BGP routes.

mod daemons;
pub(crate) mod sessions;
mod shutdown;
pub(crate) mod standby;

use anyhow::Result;

use self::daemons::Daemons;
use crate::bridge;
use crate::children::{TICK, Termination};
use crate::options::Directories;
use crate::system::log;

pub(crate) fn run(directories: &Directories) -> Result<()> {
    let mut termination = Termination::watch()?;
    let shutdown = shutdown::Detector::watch()?;
    daemons::configure_vtysh()?;
    let locks = daemons::locks()?;
    log("FRR starts when the external bridge exists");
    let mut running = None;
    let mut known = None;
    loop {
        // SIGCONT counts only if SIGTERM came before it, so it is read first.
        let was_continued = shutdown.take_signal();
        if termination.requested() {
            if running.is_some() && (was_continued || shutdown.is_under_way()) {
                shutdown::withdraw_routes();
            }
            return Ok(());
        }
        let moved = bridge::last_move(directories);
        if moved != known {
            if known.is_some() {
                log("the node's addresses have moved; stopping FRR");
            }
            known = moved;
            running = None;
            locks.release()?;
            if moved.is_some() {
                locks.take_over()?;
                running = Some(Daemons::start(daemons::AGENT_TIMEOUT)?);
            }
        }
        if let Some(daemons) = &mut running {
            daemons.supervise()?;
        }
        std::thread::sleep(2 * TICK);
    }
}
