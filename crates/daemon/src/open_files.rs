//! Raises the limit of open files. containerd 2 sets it to 1,024, which the clients of a few health check ports can use up.
//! Invariant: the limit is never lowered.

use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Enough for a thousand full ports. Child processes inherit the limit, and FRR's tools allocate memory in proportion to it.
const LIMIT: u64 = 65_535;

pub(crate) fn raise_limit() -> nix::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(hard.min(LIMIT)), hard)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_limit_rises_and_a_high_one_stays() {
        let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        for (before, after) in [(hard.min(1024), hard.min(LIMIT)), (hard, hard)] {
            setrlimit(Resource::RLIMIT_NOFILE, before, hard).unwrap();
            raise_limit().unwrap();
            assert_eq!(getrlimit(Resource::RLIMIT_NOFILE).unwrap(), (after, hard));
        }
    }
}
