//! The EgressIPs and the node's networks, which both loops follow.

use std::sync::Arc;

use api::egress_ip::EgressIP;
use kube::core::DynamicObject;
use kube_edge::{Cache, Installed, untyped};
use model::egress::{Request, Requests};
use plan_egress::Site;
use tokio::sync::watch;

use crate::error::{Error, waiting};

#[derive(Debug, Clone)]
pub(crate) struct Inputs {
    /// `None` if the feature is off.
    objects: Option<Cache<Request>>,
    changes: watch::Receiver<()>,
    site: watch::Receiver<Option<Arc<Site>>>,
}

impl Inputs {
    pub(crate) fn watch(
        kube: &kube::Client,
        site: watch::Receiver<Option<Arc<Site>>>,
        definitions: Option<&Installed>,
    ) -> Self {
        let (sender, changes) = watch::channel(());
        let decode = |object: &DynamicObject| api::egress_request::read(object);
        let api = untyped::<EgressIP>(kube.clone(), None);
        let objects = definitions
            .map(|installed| installed.watch(api, None, decode, move |_| sender.send_replace(())));
        Self {
            objects,
            changes,
            site,
        }
    }

    /// The objects that noverlay assigns. There are none if the CRD is not installed.
    pub(crate) fn requests(&self) -> Result<Requests, Error> {
        let Some(cache) = &self.objects else {
            return Ok(Requests::new());
        };
        if !cache.ready() && cache.refused() != Some(404) {
            let status = cache
                .refused()
                .map(|code| format!(" (status {code})"))
                .unwrap_or_default();
            return Err(Error::Waiting(format!(
                "the API server to list egressips{status}"
            )));
        }
        Ok(cache.with(|all| {
            let own = all.iter().filter(|(_, entry)| !entry.value.is_external());
            own.map(|(key, entry)| (key.name.clone(), entry.value.clone()))
                .collect()
        }))
    }

    /// False also with an earlier release's role, which must not keep pods from starting.
    pub(crate) fn may_exist(&self) -> bool {
        self.objects.as_ref().is_some_and(|cache| {
            !cache.ready() && cache.refused().is_none()
                || cache.with(|all| all.values().any(|entry| !entry.value.is_external()))
        })
    }

    /// Whether the role lacks EgressIPs, as an earlier release's does.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.objects
            .as_ref()
            .is_some_and(|cache| !cache.ready() && cache.refused() == Some(403))
    }

    pub(crate) fn site(&self) -> Result<Arc<Site>, Error> {
        self.site
            .borrow()
            .clone()
            .ok_or_else(|| waiting("the node's networks"))
    }

    pub(crate) async fn changed(&mut self) {
        tokio::select! {
            Ok(()) = self.changes.changed() => {}
            Ok(()) = self.site.changed() => {}
            else => std::future::pending().await,
        }
    }
}
