//! A library for `LD_PRELOAD` that corrects a regression in Debian 13's bgpd. The image `frr` and the lab use it.
//!
//! FRR 10.2.1, 10.2.2 and 10.3.0 refuse to start a BGP session while its BFD session is down, and have no option for that. A
//! blocked UDP port or a hung bfdd then takes the node off the pod network. With the library, bgpd behaves like the versions
//! before and after these: BFD ends a session, but does not delay the next one.
//!
//! Removing BFD from the configuration of such sessions is no alternative, because a peer that requires BFD would wait forever.

pub mod bfdd;
pub mod restart;
mod version;

/// The library in the build directory.
pub const PATH: &str = concat!(env!("OUT_DIR"), "/bfd-optional.so");
/// Its content.
pub const BYTES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/bfd-optional.so"));

/// Whether the installed bgpd needs the library. From FRR 10.4 on, it would disable `bfd strict`.
#[must_use]
pub fn is_needed() -> bool {
    is_affected(&version::banner())
}

fn is_affected(banner: &str) -> bool {
    let version = banner.split_whitespace().nth(2);
    matches!(version, Some("10.2.1" | "10.2.2" | "10.3"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_versions_with_the_regression_get_the_library() {
        let is_affected = |version| super::is_affected(&format!("bgpd version {version}\nmore"));
        assert!(["10.3", "10.2.2"].into_iter().all(is_affected));
        assert!(!["8.4.4", "10.3.1", "10.4.0"].into_iter().any(is_affected));
    }
}
