//! Joins the node's switch ports with the labels of their pods and namespaces.

use std::collections::BTreeMap;
use std::sync::Arc;

use agent_core::Context;
use k8s_openapi::api::core::v1 as core;
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt};
use kube_edge::Cache;
use model::egress::Pod;
use model::selector::Labels;
use model::{NetworkName, ObjectKey};
use ovsdb::Uuid;
use tokio::sync::Notify;

use crate::error::{Error, waiting};

pub(crate) struct Pods {
    pods: Cache<Labels>,
    namespaces: Cache<Labels>,
    /// A pod that was deleted by force keeps its labels for as long as it has a port.
    pub(crate) by_port: BTreeMap<Uuid, Pod>,
}

impl Pods {
    pub(crate) fn watch(context: &Context, wake: &Arc<Notify>) -> Self {
        let changed = || {
            let wake = Arc::clone(wake);
            move |_: Option<&ObjectKey>| wake.notify_one()
        };
        let pods: Api<PartialObjectMeta<core::Pod>> = Api::all(context.kube.clone());
        let namespaces: Api<PartialObjectMeta<core::Namespace>> = Api::all(context.kube.clone());
        let local = format!("spec.nodeName={}", context.node);
        Self {
            pods: kube_edge::watch(pods, Some(&local), |pod| pod.labels().clone(), changed()),
            namespaces: kube_edge::watch(
                namespaces,
                None,
                |namespace| namespace.labels().clone(),
                changed(),
            ),
            by_port: BTreeMap::new(),
        }
    }

    /// Returns the UID of each port's pod. It is empty unless both the pod and its namespace are known.
    pub(crate) fn update(
        &mut self,
        ports: BTreeMap<Uuid, (ObjectKey, NetworkName)>,
    ) -> Result<BTreeMap<Uuid, String>, Error> {
        if !self.pods.ready() || !self.namespaces.ready() {
            return Err(waiting("the API server to list pods and namespaces"));
        }
        self.by_port.retain(|port, _| ports.contains_key(port));
        let mut uids = BTreeMap::new();
        for (port, (key, network)) in ports {
            let unlabeled = Pod {
                key,
                network,
                labels: Labels::new(),
                namespace_labels: Labels::new(),
            };
            let (pod, uid) = (
                self.by_port.entry(port).or_insert(unlabeled),
                uids.entry(port).or_default(),
            );
            if let Some(namespace) = self
                .namespaces
                .get(&ObjectKey::new("", pod.key.namespace.as_str()))
            {
                pod.namespace_labels = namespace.value;
                if let Some(object) = self.pods.get(&pod.key) {
                    (pod.labels, *uid) = (object.value, object.uid);
                }
            }
        }
        Ok(uids)
    }
}
