//! The objects and the node's networks, which all loops follow.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use api::egress_ip::EgressIP;
use kube::ResourceExt;
use kube::core::{ApiResource, DynamicObject};
use kube_edge::{Cache, Installed, untyped};
use model::NodeName;
use model::egress::{Request, Requests};
use model::egress_qos::EgressQos;
use model::egress_service::EgressService;
use plan_egress::Site;
use plan_egress::claims::Holder;
use plan_egress::neighbor::Claim;
use tokio::sync::watch;

use crate::claiming::{Assignments, IGNORE_CONFLICTS};
use crate::error::{Error, waiting};
use crate::optional::Optional;

#[derive(Debug, Clone, PartialEq)]
struct Object {
    request: Request,
    ignores_conflicts: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Inputs {
    /// `None` if the feature is off.
    objects: Option<(Cache<Object>, Installed)>,
    services: Option<Optional<EgressService>>,
    pub(crate) qos: Optional<EgressQos>,
    /// The addresses that other nodes have claimed before the API server has said so.
    successors: watch::Sender<BTreeMap<IpAddr, NodeName>>,
    succeeded: watch::Receiver<BTreeMap<IpAddr, NodeName>>,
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
        let decode = |object: &DynamicObject| Object {
            request: api::egress_request::read_as_owner(object),
            ignores_conflicts: object
                .annotations()
                .get(IGNORE_CONFLICTS)
                .is_some_and(|value| value == "true"),
        };
        let installed = definitions
            .cloned()
            .unwrap_or_else(|| Installed::start(kube));
        let qos = Optional::watch::<api::egress_qos::EgressQoS>(
            kube,
            &installed,
            api::egress_qos::read,
            sender.clone(),
        );
        let services = definitions.map(|_| {
            Optional::watch::<api::egress_service::EgressService>(
                kube,
                &installed,
                api::egress_service::read,
                sender.clone(),
            )
        });
        let api = untyped::<EgressIP>(kube.clone(), None);
        let objects = definitions.map(|installed| {
            (
                installed.watch(api, None, decode, move |_| sender.send_replace(())),
                installed.clone(),
            )
        });
        let (successors, succeeded) = watch::channel(BTreeMap::new());
        Self {
            objects,
            services,
            qos,
            successors,
            succeeded,
            changes,
            site,
        }
    }

    /// The objects that noverlay assigns. There are none if the CRD is not installed.
    pub(crate) fn requests(&self) -> Result<Requests, Error> {
        let Some((cache, installed)) = &self.objects else {
            return Ok(Requests::new());
        };
        if !is_complete(cache, installed) {
            let status = cache
                .refused()
                .map(|code| format!(" (status {code})"))
                .unwrap_or_default();
            return Err(Error::Waiting(format!(
                "the API server to list egressips{status}"
            )));
        }
        self.services.iter().try_for_each(Optional::check)?;
        let services = self
            .services
            .iter()
            .flat_map(|all| all.map(|key, object| object.request(key)));
        Ok(cache.with(|all| {
            let own = all
                .iter()
                .filter(|(_, entry)| !entry.value.request.is_external());
            own.map(|(key, entry)| (key.name.clone(), entry.value.request.clone()))
                .chain(services)
                .collect()
        }))
    }

    /// [`Self::requests`], with the moves that this node has learned from its link.
    pub(crate) fn current_requests(&self) -> Result<Requests, Error> {
        let (mut requests, successors) = (self.requests()?, self.successors.borrow());
        for (address, node) in requests
            .values_mut()
            .flat_map(|request| &mut request.assignment.nodes)
        {
            if let Some(successor) = successors.get(address) {
                node.clone_from(successor);
            }
        }
        Ok(requests)
    }

    pub(crate) fn set_successors(&self, successors: BTreeMap<IpAddr, NodeName>) {
        self.successors
            .send_if_modified(|now| std::mem::replace(now, successors) != *now);
    }

    /// All requested addresses. One without a slot is not hosted, so it counts as unassigned.
    pub(crate) fn assignments(&self, own: &NodeName) -> Assignments {
        let mut all = Assignments::new();
        let entries = self
            .objects
            .iter()
            .flat_map(|(cache, _)| cache.with(Clone::clone));
        for (_, entry) in entries.filter(|(_, entry)| !entry.value.request.is_external()) {
            let claim = Claim::new(&entry.version, own);
            let ignores = entry.value.ignores_conflicts;
            for address in &entry.value.request.addresses {
                all.entry(*address)
                    .or_insert((Holder::Nobody, claim, ignores));
            }
            for exit in entry.value.request.exits() {
                let holder = if exit.node == own {
                    Holder::Own
                } else {
                    Holder::Other
                };
                all.insert(exit.address, (holder, claim, ignores));
            }
        }
        all
    }

    /// True also while the list is refused, so that no pod starts without its EgressIP.
    pub(crate) fn may_exist(&self) -> bool {
        self.services.iter().any(Optional::may_exist)
            || self.objects.as_ref().is_some_and(|(cache, installed)| {
                !is_complete(cache, installed)
                    || cache
                        .with(|all| all.values().any(|entry| !entry.value.request.is_external()))
            })
    }

    /// By namespace. A refused list counts as empty, so that it holds up no EgressIP.
    pub(crate) fn qos_objects(&self) -> Result<BTreeMap<String, EgressQos>, Error> {
        if !self.qos.is_refused() {
            self.qos.check()?;
        }
        Ok(BTreeMap::from_iter(self.qos.map(|key, object| {
            (key.namespace.clone(), object.clone())
        })))
    }

    pub(crate) fn site(&self) -> Result<Arc<Site>, Error> {
        self.site
            .borrow()
            .clone()
            .ok_or_else(|| waiting("the node's networks"))
    }

    pub(crate) async fn changed(&mut self) {
        let installed = self.objects.as_mut().map(|(_, installed)| installed);
        let definitions = async move {
            match installed {
                Some(installed) => installed.changed().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = definitions => {}
            Ok(()) = self.changes.changed() => {}
            Ok(()) = self.site.changed() => {}
            _ = self.succeeded.changed() => {}
        }
    }
}

fn is_complete(cache: &Cache<Object>, installed: &Installed) -> bool {
    installed.is_complete(&ApiResource::erase::<EgressIP>(&()), cache)
}
