//! `attach RECORD UPLINK POD...` runs the cache on these devices until its input ends, for `hack/bench`.
//!
//! Each line of input is a new lease in seconds. It ends all entries, and is answered with the number of hits.

use std::error::Error;
use std::io::Write;

use connection_cache::{Cache, Role, Sysctls};

/// It is used too, if it exists.
const WIREGUARD: &str = "noverlay-wg0";

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [record, uplink, pods @ ..] = arguments.as_slice() else {
        return Err("usage: attach RECORD UPLINK POD...".into());
    };
    Sysctls::new(record.into()).apply()?;
    let mut cache = Cache::load()?;
    cache.attach(uplink, Role::Uplink)?;
    for pod in pods {
        cache.attach(pod, Role::Pod)?;
    }
    if nix::net::if_::if_nametoindex(WIREGUARD).is_ok() {
        cache.attach(WIREGUARD, Role::WireGuard)?;
    }
    cache.table().set_strict(false)?;
    for line in std::io::stdin().lines() {
        let lease = std::time::Duration::from_secs(line?.parse()?);
        cache.table().set_lease(lease)?;
        cache.table().invalidate()?;
        writeln!(std::io::stdout(), "{}", cache.table().counters()?.hits)?;
    }
    Ok(())
}
