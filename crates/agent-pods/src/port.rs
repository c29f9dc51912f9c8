//! A pod's port on one network, and the `external_ids` that record it.
//!
//! The logical switch port and the Open vSwitch interface carry the same record, so either can be restored from the other.

use std::collections::BTreeMap;
use std::net::IpAddr;

use agent_core::COMPONENT;
use agent_core::ports::{LOCKED, NETWORK, ROLE};
use cni_protocol::Sandbox;
use model::address::{InterfaceAddr, Mac};
use model::user_network::CUDN_PREFIX;
use model::{NetworkName, ObjectKey};
use ovsdb::{Condition, Datum};

const PODS: &str = "pods";
const NAMESPACE: &str = "namespace";
const POD_NAME: &str = "noverlay.io/pod-name";
const POD_UID: &str = "noverlay.io/pod-uid";
const CONTAINER_ID: &str = "noverlay.io/container-id";
const IFNAME: &str = "noverlay.io/ifname";
const ADDRESSES: &str = "noverlay.io/addresses";
const TUNNEL_KEY: &str = "noverlay.io/tunnel-key";

/// What a pod may use a port for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// Everything. The port has the default route.
    Primary,
    /// Only the kubelet's probes, because the pod's primary network is a user-defined one.
    InfrastructureLocked,
}

impl Role {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::InfrastructureLocked => LOCKED,
        }
    }
}

/// A pod, as the container runtime knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PodId {
    pub(crate) key: ObjectKey,
    /// For a static pod, this is not the UID of the mirror pod.
    pub(crate) uid: String,
}

/// One port of one sandbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Port {
    pub(crate) pod: PodId,
    pub(crate) sandbox: Sandbox,
    pub(crate) network: NetworkName,
    pub(crate) role: Role,
    /// One per family, IPv4 first. Empty until they are allocated.
    pub(crate) addresses: Vec<InterfaceAddr>,
    /// On a Layer 2 network, the key by which all nodes know the port.
    pub(crate) tunnel_key: Option<u32>,
}

impl Port {
    /// The network's key in the pod's annotation: `default`, or the NetworkAttachmentDefinition's `namespace/name`.
    pub(crate) fn attachment(&self) -> String {
        let (network, namespace) = (self.network.as_str(), &self.pod.key.namespace);
        if self.network.is_default() {
            return network.to_owned();
        }
        let name = network.strip_prefix(CUDN_PREFIX);
        let name = name.or_else(|| network.strip_prefix(&format!("{namespace}_")));
        format!("{namespace}/{}", name.unwrap_or(network))
    }

    /// The name of the logical switch port, in OVN-Kubernetes' format.
    pub(crate) fn name(&self) -> String {
        let ObjectKey { namespace, name } = &self.pod.key;
        let scope = NetworkName::from(self.attachment()).scope();
        format!("{scope}{namespace}_{name}")
    }

    /// The name of the veth pair's host end.
    pub(crate) fn device(&self) -> String {
        let [default, user_defined] = self.sandbox.devices();
        if self.network.is_default() {
            default
        } else {
            user_defined
        }
    }

    pub(crate) fn ips(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.addresses.iter().map(|address| address.ip)
    }

    pub(crate) fn mac(&self) -> Mac {
        self.ips().next().map_or(Mac([0; 6]), Mac::of_ip)
    }

    /// The value of the columns `addresses` and `port_security`.
    pub(crate) fn address_column(&self) -> String {
        let ips: Vec<String> = self.ips().map(|ip| ip.to_string()).collect();
        format!("{} {}", self.mac(), ips.join(" "))
    }

    /// The record.
    pub(crate) fn external_ids(&self) -> BTreeMap<&'static str, String> {
        let addresses: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        let mut ids = BTreeMap::from([
            (COMPONENT, PODS.to_owned()),
            (NAMESPACE, self.pod.key.namespace.clone()),
            (POD_NAME, self.pod.key.name.clone()),
            (POD_UID, self.pod.uid.clone()),
            (NETWORK, self.network.to_string()),
            (ROLE, self.role.as_str().to_owned()),
            (CONTAINER_ID, self.sandbox.container_id.clone()),
            (IFNAME, self.sandbox.ifname.clone()),
            (ADDRESSES, addresses.join(",")),
        ]);
        ids.extend(self.tunnel_key.map(|key| (TUNNEL_KEY, key.to_string())));
        ids
    }

    /// The `options` of the logical switch port.
    pub(crate) fn options(&self) -> BTreeMap<&'static str, String> {
        let key = self
            .tunnel_key
            .map(|key| ("requested-tnl-key", key.to_string()));
        key.into_iter()
            .chain([("iface-id-ver", self.pod.uid.clone())])
            .collect()
    }

    /// Reads a record. A row without a complete one belongs to another controller.
    pub(crate) fn from_external_ids(ids: &BTreeMap<&str, &str>) -> Option<Self> {
        let get = |key: &str| ids.get(key).copied();
        get(COMPONENT).filter(|component| *component == PODS)?;
        let mut roles = [Role::Primary, Role::InfrastructureLocked].into_iter();
        let addresses = get(ADDRESSES)?.split(',').map(|text| text.parse().ok());
        Some(Self {
            pod: PodId {
                key: ObjectKey::new(get(NAMESPACE)?, get(POD_NAME)?),
                uid: get(POD_UID)?.to_owned(),
            },
            sandbox: Sandbox {
                container_id: get(CONTAINER_ID)?.to_owned(),
                ifname: get(IFNAME)?.to_owned(),
            },
            network: get(NETWORK)?.into(),
            role: roles.find(|role| Some(role.as_str()) == get(ROLE))?,
            addresses: addresses.collect::<Option<_>>()?,
            tunnel_key: get(TUNNEL_KEY).and_then(|key| key.parse().ok()),
        })
    }
}

/// The `external_ids` that mark a row of this component.
pub(crate) fn marker() -> Datum {
    Datum::map([(COMPONENT, PODS)])
}

/// Selects the rows of this component.
pub(crate) fn marked() -> Condition {
    Condition::includes("external_ids", marker())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A port of the pod `my-shop/web`.
    pub(crate) fn port(network: &str, role: Role, addresses: &[&str]) -> Port {
        Port {
            pod: PodId {
                key: ObjectKey::new("my-shop", "web"),
                uid: "uid".into(),
            },
            sandbox: Sandbox {
                container_id: "abc".into(),
                ifname: "eth0".into(),
            },
            network: network.into(),
            role,
            addresses: addresses.iter().map(|a| a.parse().unwrap()).collect(),
            tunnel_key: None,
        }
    }

    #[test]
    fn names_have_the_formats_of_ovn_kubernetes() {
        for (network, attachment, name) in [
            ("default", "default", "my-shop_web"),
            ("cluster_udn_a-b", "my-shop/a-b", "my.shop.a.b_my-shop_web"),
            ("my-shop_own", "my-shop/own", "my.shop.own_my-shop_web"),
        ] {
            let port = port(network, Role::Primary, &[]);
            assert_eq!((&*port.attachment(), &*port.name()), (attachment, name));
            assert!(netlink::is_pod_device(&port.device()));
        }
    }

    #[test]
    fn only_a_complete_record_is_read() {
        let addresses = ["10.0.0.3/24", "fd00::3/64"];
        let port = port("default", Role::InfrastructureLocked, &addresses);
        assert_eq!(port.address_column(), "0a:58:0a:00:00:03 10.0.0.3 fd00::3");
        let ids = port.external_ids();
        let ids: BTreeMap<&str, &str> = ids.iter().map(|(k, v)| (*k, v.as_str())).collect();
        assert_eq!(Port::from_external_ids(&ids), Some(port));
        for key in ids.keys() {
            let mut partial = ids.clone();
            partial.remove(key);
            assert_eq!(Port::from_external_ids(&partial), None, "{key}");
        }
    }
}
