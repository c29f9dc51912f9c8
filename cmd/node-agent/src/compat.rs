//! Released items that have a successor. No product code calls them.

use tokio::sync::watch;

impl<F: Fn() + Send + 'static> crate::paths::Pathfinder<F> {
    /// Asks until the ways' sender is gone.
    #[deprecated(note = "use `serve`")]
    pub async fn run(self) {
        let (_, probes) = watch::channel(Default::default());
        self.run_with(probes).await;
    }
}
