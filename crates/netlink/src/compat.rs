//! Released items that have a successor. No product code calls them.

use std::collections::BTreeSet;
use std::net::IpAddr;

use model::egress::Hosted;
use model::kernel::LinkFact;

use crate::egress::{EgressError, LinkRoutes, Wanted, sync};

/// Applies only [`Wanted::hosted`].
///
/// # Errors
/// The first failure.
#[deprecated(note = "use `sync`")]
pub async fn apply(wanted: &[Hosted]) -> Result<Vec<(IpAddr, LinkFact)>, EgressError> {
    sync(plan(wanted, &LinkRoutes::new())).await
}

/// Also applies [`Wanted::routes`].
///
/// # Errors
/// The first failure.
#[deprecated(note = "use `sync`")]
pub async fn apply_routed(
    wanted: &[Hosted],
    routes: &LinkRoutes,
) -> Result<Vec<(IpAddr, LinkFact)>, EgressError> {
    sync(plan(wanted, routes)).await
}

/// Also applies [`Wanted::balanced`].
///
/// # Errors
/// The first failure.
#[deprecated(note = "use `sync`")]
pub async fn apply_balanced(
    wanted: &[Hosted],
    routes: &LinkRoutes,
    balanced: BTreeSet<IpAddr>,
) -> Result<Vec<(IpAddr, LinkFact)>, EgressError> {
    sync(Wanted {
        balanced,
        ..plan(wanted, routes)
    })
    .await
}

fn plan(hosted: &[Hosted], routes: &LinkRoutes) -> Wanted {
    Wanted {
        hosted: hosted.to_vec(),
        routes: routes.clone(),
        ..Wanted::default()
    }
}

impl crate::filter::FilterWatcher {
    /// Waits for a change and takes all that is there. Cancel-safe.
    ///
    /// # Errors
    /// When the socket fails for good.
    #[deprecated(note = "use `FilterWatcher::committed`")]
    pub async fn changed(&mut self) -> Result<(), crate::watch::WatchError> {
        self.committed(None).await
    }
}
