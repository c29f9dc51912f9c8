//! Lets the CNI server wait until a new pod's policies apply.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ApiResource;
use kube_edge::{Cache, Installed};
use model::ObjectKey;
use ovsdb::Uuid;
use tokio::sync::{mpsc, watch};

use crate::decode;

/// Shorter than the time that the plugin waits for the node-agent, so that the kubelet learns the cause. It is as long as
/// that allows, because a rollback and a new attempt add to the work of an overloaded OVN.
const DEADLINE: Duration = Duration::from_mins(1);

/// What an admission waits for while a transaction is under way.
pub(crate) const ANSWER: &str = "the Northbound database to answer";

/// Admits pods. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct Policies {
    pub(crate) requests: mpsc::UnboundedSender<Request>,
    pub(crate) existing: Existing,
    pub(crate) dns: Arc<crate::dns::State>,
    pub(crate) log_rate: Arc<AtomicU32>,
    pub(crate) address_reuse: watch::Sender<Option<bool>>,
}

/// A pod's policies could not be applied in time.
#[derive(Debug, thiserror::Error)]
#[error("cannot apply the network policies of pod {pod}: {cause}")]
pub struct AdmitError {
    pod: ObjectKey,
    cause: String,
}

/// How far an admission is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Progress {
    /// It waits for this.
    Waiting(String),
    Admitted,
}

/// One call of [`Policies::admit`].
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) key: ObjectKey,
    /// `None` if the pod has no API object or is exempt from policies.
    pub(crate) pod: Option<Arc<plan_policy::Pod>>,
    pub(crate) version: u64,
    pub(crate) ports: Vec<Uuid>,
    progress: watch::Sender<Progress>,
}

impl Request {
    pub(crate) fn waits_for(&self, what: &str) {
        self.progress
            .send_replace(Progress::Waiting(what.to_owned()));
    }

    pub(crate) fn admit(self) {
        self.progress.send_replace(Progress::Admitted);
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.progress.is_closed()
    }
}

type AdminKind = (ApiResource, Cache<decode::admin::Watched>);

/// The policies of all kinds.
#[derive(Debug, Clone)]
pub(crate) struct Existing {
    pub(crate) namespaced: Cache<Arc<plan_policy::Policy>>,
    pub(crate) admin: Arc<[AdminKind]>,
    pub(crate) installed: Installed,
}

impl Existing {
    /// A kind of administrator policy that may have unknown objects. Without a CRD, no permission is needed.
    pub(crate) fn unlisted(&self) -> Option<&AdminKind> {
        self.all_unlisted().next()
    }

    pub(crate) fn all_unlisted(&self) -> impl Iterator<Item = &AdminKind> {
        self.admin
            .iter()
            .filter(|(resource, cache)| !self.installed.is_complete(resource, cache))
    }

    pub(crate) fn may_exist_in(&self, namespace: &str) -> bool {
        let mut admin = self.admin.iter();
        !self.namespaced.ready()
            || self.unlisted().is_some()
            || has_any(&self.namespaced, namespace)
            || admin.any(|(_, cache)| has_any(cache, "") || has_any(cache, namespace))
    }
}

fn has_any<T: Clone>(cache: &Cache<T>, namespace: &str) -> bool {
    cache.with(|all| {
        let first = all.range(ObjectKey::new(namespace, "")..).next();
        first.is_some_and(|(key, _)| key.namespace == namespace)
    })
}

impl Policies {
    /// Sets how many records one ACL may log per second. A namespace gets a multiple. Call it before running the loop.
    pub fn set_log_rate(&self, rate: u32) {
        self.log_rate.store(rate.max(1), Ordering::Relaxed);
    }

    /// Sets the Services and addresses whose DNS answers count. Call it once, before running the loop.
    pub fn set_resolvers(
        &self,
        services: BTreeSet<ObjectKey>,
        addresses: BTreeSet<std::net::IpAddr>,
    ) {
        self.dns.configured.get_or_init(|| (services, addresses));
    }

    /// Returns when the DNS lookups of an admitted port count, or at once if its policies have no DNS names. `device` must be on the bridge.
    pub async fn observes_lookups(&self, port: &str, device: &str) {
        self.dns.observes(port, device).await;
    }

    /// Takes whether another node may give a pod an address that a Pod of another namespace still lists. Only a watch of all
    /// pods notices that.
    #[must_use]
    pub fn address_reuse(&self) -> watch::Sender<Option<bool>> {
        self.address_reuse.clone()
    }

    /// The namespaces that have a policy. `None` if the cluster has one, or the policies have not been listed yet.
    #[must_use]
    pub fn namespaces(&self) -> Option<BTreeSet<String>> {
        fn of<T: Clone>(cache: &Cache<T>) -> BTreeSet<String> {
            cache.with(|all| all.keys().map(|key| key.namespace.clone()).collect())
        }
        (!self.may_exist_in("")).then(|| {
            let admin = self.existing.admin.iter().flat_map(|(_, cache)| of(cache));
            admin.chain(of(&self.existing.namespaced)).collect()
        })
    }

    /// Whether a namespace or the cluster has a policy, or the policies have not been listed yet.
    #[must_use]
    pub fn may_exist_in(&self, namespace: &str) -> bool {
        self.existing.may_exist_in(namespace)
    }

    /// Returns when the policies that select `pod` apply to its switch `ports`, which must be committed.
    ///
    /// If a policy selects the pod, its ACLs are then in the Southbound database. Otherwise this makes no request to any server.
    /// The future may be dropped at any time.
    ///
    /// # Errors
    /// After 60 s. The caller must not connect the pod.
    pub async fn admit(&self, pod: &Pod, ports: &[Uuid]) -> Result<(), AdmitError> {
        let key = ObjectKey::new(pod.namespace().unwrap_or_default(), pod.name_any());
        // Other namespaces' policies may keep the loop busy.
        if !self.may_exist_in(&key.namespace) {
            return Ok(());
        }
        let initial = Progress::Waiting(ANSWER.to_owned());
        let (progress, mut state) = watch::channel(initial);
        // If the loop has ended, the request is dropped, and that ends the wait below.
        drop(self.requests.send(Request {
            key: key.clone(),
            pod: decode::pod::admitted(pod),
            version: decode::version(pod.metadata.resource_version.as_deref()),
            ports: ports.to_vec(),
            progress,
        }));
        let admitted = state.wait_for(|progress| *progress == Progress::Admitted);
        let timed_out = tokio::time::timeout(DEADLINE, admitted).await.is_err();
        let cause = match &*state.borrow() {
            Progress::Admitted => return Ok(()),
            Progress::Waiting(what) if timed_out => {
                format!("timed out after {DEADLINE:?} waiting for {what}")
            }
            Progress::Waiting(_) => "the node-agent is shutting down".to_owned(),
        };
        Err(AdmitError { pod: key, cause })
    }
}
