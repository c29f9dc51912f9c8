//! A library for `LD_PRELOAD` that keeps zebra from deleting routes and EVPN entries during bgpd's graceful restart.
//!
//! With EVPN, zebra must restart together with bgpd, because it reports its VNIs only once.

/// The library in the build directory.
pub const PATH: &str = concat!(env!("OUT_DIR"), "/graceful-restart.so");
/// Its content.
pub const BYTES: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/graceful-restart.so"));

/// Whether the installed bgpd can load the library, which depends on libfrr's binary interface.
#[must_use]
pub fn is_supported() -> bool {
    matches(&crate::version::banner())
}

fn matches(banner: &str) -> bool {
    let version = banner.split_whitespace().nth(2);
    version.is_some_and(|version| version.split('.').take(2).eq(["10", "7"]))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_tested_release_gets_the_library() {
        let matches = |version| super::matches(&format!("bgpd version {version}\nmore"));
        assert!(["10.7", "10.7.1"].into_iter().all(matches));
        assert!(!["10.3", "10.8.0", "10.70.0", ""].into_iter().any(matches));
    }
}
