//! Decodes `transport: EVPN`, which only build mode implements.

use model::evpn::{Evpn, Vrf};
use model::network::Topology;
use model::transport::NetworkTransport;
use model::user_network::{ClusterUserDefinedNetwork as Cudn, UserNetwork};
use serde::Serialize;

use crate::cluster_user_defined_network::{
    ClusterUserDefinedNetwork, ClusterUserDefinedNetworkSpec, EvpnVrf, Transport,
};

/// A ClusterUserDefinedNetwork and its transport, as a mode reads them. Adopt mode leaves EVPN to OVN-Kubernetes.
#[must_use]
pub fn read_network(object: &impl Serialize, is_adopt_mode: bool) -> (Cudn, NetworkTransport) {
    if is_adopt_mode {
        let cudn = super::read_cudn(object).beside();
        let transport = NetworkTransport::of(&cudn);
        return (cudn, transport);
    }
    let (cudn, transport) = with_evpn(object);
    (super::with_transport_override(cudn), transport)
}

pub(crate) fn with_evpn(object: &impl Serialize) -> (Cudn, NetworkTransport) {
    let mut cudn = super::read_cudn(object);
    let mut transport = NetworkTransport::of(&cudn);
    if cudn.network.is_err()
        && cudn.namespace().is_none()
        && let Ok(typed) = serde_json::to_value(object)
            .and_then(serde_json::from_value::<ClusterUserDefinedNetwork>)
        && typed.spec.network.transport == Some(Transport::Evpn)
    {
        cudn.network = decode(typed.spec).map(|(mut network, evpn)| {
            transport = NetworkTransport::Evpn(evpn);
            network.transport = transport.in_ovn();
            network
        });
    }
    (cudn, transport)
}

fn decode(mut spec: ClusterUserDefinedNetworkSpec) -> Result<(UserNetwork, Evpn), String> {
    spec.network.transport = None;
    let network = super::network(&spec)?;
    let fields = spec
        .network
        .evpn
        .ok_or("spec.network.transport EVPN needs spec.network.evpn")?;
    if !fields
        .vtep
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
    {
        return Err(format!(
            "spec.network.evpn.vtep is {:?}; allowed: the name of a VTEP",
            fields.vtep
        ));
    }
    let vrf = |field: &str, vrf: Option<EvpnVrf>| {
        let vrf = vrf.map(|vrf| {
            Vrf::new(
                vrf.vni.into(),
                vrf.route_target.as_ref().map(|target| target.0.as_str()),
            )
        });
        vrf.transpose()
            .map_err(|why| format!("spec.network.evpn.{field}.{why}"))
    };
    let mut evpn = Evpn::default();
    evpn.vtep = fields.vtep;
    evpn.ip_vrf = vrf("ipVRF", fields.ip_vrf)?;
    evpn.mac_vrf = vrf("macVRF", fields.mac_vrf)?;
    let fits = match network.topology {
        Topology::Layer3 => evpn.ip_vrf.is_some() && evpn.mac_vrf.is_none(),
        Topology::Layer2 => evpn.mac_vrf.is_some(),
    };
    if !fits || !network.primary {
        return Err("spec.network.evpn does not fit the network; allowed: a primary Layer3 network with only ipVRF, or a primary Layer2 network with macVRF".to_owned());
    }
    Ok((network, evpn))
}
