//! Why the cache cannot be used.

use std::path::PathBuf;

/// A failure of this crate. The normal path keeps carrying the traffic.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The build had no compiler for BPF.
    #[error("this node-agent was built without clang")]
    NotBuilt,
    /// The kernel cannot attach programs through tcx.
    #[error("it needs Linux 6.6 or later, with the option NET_XGRESS")]
    OldKernel,
    /// The kernel or a seccomp profile refuses the system call.
    #[error(
        "the node-agent needs the capabilities BPF and NET_ADMIN, and a seccomp profile that allows bpf()"
    )]
    NotPermitted,
    /// Any other error of the kernel.
    #[error("cannot {action}: {cause}")]
    Kernel {
        /// What failed.
        action: &'static str,
        /// The kernel's error, or the end of the verifier's log.
        cause: String,
    },
    /// A sysctl, or the record of the original values, is not accessible.
    #[error("cannot access {}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
}

impl Error {
    pub(crate) fn kernel(action: &'static str, error: &(dyn std::error::Error + 'static)) -> Self {
        /// The verifier's log can have megabytes, and ends with the reason.
        const LONGEST: usize = 300;
        let causes = Vec::from_iter(std::iter::successors(Some(error), |error| error.source()));
        let code = causes
            .iter()
            .find_map(|cause| cause.downcast_ref::<std::io::Error>()?.raw_os_error());
        if code == Some(nix::libc::EPERM) {
            return Self::NotPermitted;
        }
        let text = Vec::from_iter(causes.iter().map(ToString::to_string)).join(": ");
        let start = text.ceil_char_boundary(text.len().saturating_sub(LONGEST));
        let cause = text.get(start..).unwrap_or_default().replace('\n', " ");
        Self::Kernel { action, cause }
    }
}
