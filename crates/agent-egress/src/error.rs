//! Why a pass did not finish, and when to try again.

use std::time::Duration;

use agent_core::readiness::Check;
use reconcile::Backoff;
use telemetry::{Chain, WarnOnce};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("waiting for {0}")]
    Waiting(String),
    #[error("cannot read a row")]
    Read(#[from] ovsdb::AccessError),
    #[error(transparent)]
    Write(#[from] agent_core::transact::TransactionFailed),
    #[error(transparent)]
    Nft(#[from] host::nft::NftError),
    #[error(transparent)]
    Kernel(#[from] netlink::egress::EgressError),
    #[error("cannot open a socket for ARP or neighbor discovery")]
    Socket(#[source] std::io::Error),
}

impl Error {
    /// Whether it usually ends by itself.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(
            self,
            Self::Waiting(_) | Self::Kernel(netlink::egress::EgressError::Device(_))
        )
    }
}

pub(crate) fn waiting(what: &str) -> Error {
    Error::Waiting(what.to_owned())
}

/// Reports the results of a loop's passes.
pub(crate) struct Outcomes {
    pub(crate) check: Check,
    backoff: Backoff,
    warned: WarnOnce<()>,
}

impl Outcomes {
    pub(crate) fn new(check: Check) -> Self {
        let backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
        Self {
            check,
            backoff,
            warned: WarnOnce::default(),
        }
    }

    /// Returns the time until the retry, if the pass failed.
    pub(crate) fn record(&mut self, result: &Result<(), Error>) -> Option<Duration> {
        let Err(error) = result else {
            self.check.record(None);
            self.warned.clear(&());
            self.backoff.reset();
            return None;
        };
        let cause = Chain(error).to_string();
        self.check.record(Some(&cause));
        if !error.is_waiting() {
            self.warned
                .warn((), format!("cannot apply EgressIPs: {cause}"));
        }
        Some(self.backoff.pause())
    }
}
