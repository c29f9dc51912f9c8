//! Decodes Services, EndpointSlices and pods. A value that cannot be used is skipped and reported, and the rest is kept.

use std::net::IpAddr;

use agent_core::attached;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::discovery::v1 as discovery;
use model::address::Prefix;
use plan_services::{
    DEFAULT_AFFINITY, Endpoint, Hints, Port, Protocol, Service, Slice, SlicePort, TrafficPolicy,
};

use crate::object::ServiceObject;

/// The label that ties an EndpointSlice to its Service.
pub const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// Collects messages about invalid values.
#[derive(Default)]
struct Decoder(Vec<String>);

impl Decoder {
    fn reject<T>(&mut self, field: &str, value: &dyn std::fmt::Debug, allowed: &str) -> Option<T> {
        self.0.push(format!(
            "{field}: {value:?} is ignored because it is not {allowed}"
        ));
        None
    }

    fn ip(&mut self, field: &str, text: &str) -> Option<IpAddr> {
        let ip = text.parse().ok().map(|ip: IpAddr| ip.to_canonical());
        ip.or_else(|| self.reject(field, &text, "an IP address"))
    }

    fn ips<'a>(&mut self, field: &str, texts: impl Iterator<Item = &'a String>) -> Box<[IpAddr]> {
        texts.filter_map(|text| self.ip(field, text)).collect()
    }

    fn port(&mut self, field: &str, number: i32) -> Option<u16> {
        let port = u16::try_from(number).ok().filter(|port| *port != 0);
        port.or_else(|| self.reject(field, &number, "between 1 and 65535"))
    }

    /// Zero means that no port is allocated.
    fn node_port(&mut self, field: &str, number: Option<i32>) -> Option<u16> {
        self.port(field, number.filter(|number| *number != 0)?)
    }

    fn protocol(&mut self, field: &str, name: Option<&str>) -> Option<Protocol> {
        match name.unwrap_or("TCP") {
            "TCP" => Some(Protocol::Tcp),
            "UDP" => Some(Protocol::Udp),
            "SCTP" => Some(Protocol::Sctp),
            other => self.reject(field, &other, "TCP, UDP or SCTP"),
        }
    }

    fn service_port(&mut self, port: &core::ServicePort) -> Option<Port> {
        Some(Port {
            name: port.name.as_deref().unwrap_or_default().into(),
            protocol: self.protocol("spec.ports.protocol", port.protocol.as_deref())?,
            port: self.port("spec.ports.port", port.port)?,
            node_port: self.node_port("spec.ports.nodePort", port.node_port),
        })
    }

    /// The API server accepts surrounding spaces and host bits.
    fn source_range(&mut self, text: &str) -> Option<Prefix> {
        let parts = text.trim().split_once('/');
        let range =
            parts.and_then(|(ip, len)| Prefix::new(ip.parse().ok()?, len.parse().ok()?).ok());
        range.or_else(|| self.reject("spec.loadBalancerSourceRanges", &text, "a CIDR"))
    }
}

/// Decodes a Service. The result is empty for headless and ExternalName Services.
#[must_use]
pub fn service(object: &ServiceObject) -> Service {
    let is_proxied = |spec: &&core::ServiceSpec| {
        spec.type_.as_deref() != Some("ExternalName")
            && !matches!(spec.cluster_ip.as_deref(), None | Some("" | "None"))
    };
    let Some(spec) = object.spec.as_ref().filter(is_proxied) else {
        return Service::default();
    };
    let mut decoder = Decoder::default();
    let cluster_ips = spec.cluster_ips.as_deref();
    let cluster_ips = cluster_ips.unwrap_or(spec.cluster_ip.as_slice());
    let status = object
        .status
        .as_ref()
        .and_then(|s| s.load_balancer.as_ref());
    let status = status.filter(|_| spec.type_.as_deref() == Some("LoadBalancer"));
    let ingress = status
        .and_then(|s| s.ingress.as_ref())
        .into_iter()
        .flatten();
    let ingress = ingress.filter(|entry| entry.ip_mode.as_deref() != Some("Proxy"));
    let ingress = ingress.filter_map(|entry| entry.ip.as_ref().filter(|ip| !ip.is_empty()));
    let ranges = spec.load_balancer_source_ranges.as_ref();
    let ports = spec.ports.iter().flatten();
    let created = object.metadata.creation_timestamp.as_ref();
    Service {
        created: created.map_or(0, |time| time.0.as_second()),
        cluster_ips: decoder.ips("spec.clusterIPs", cluster_ips.iter()),
        ports: ports
            .filter_map(|port| decoder.service_port(port))
            .collect(),
        external_ips: decoder.ips("spec.externalIPs", spec.external_ips.iter().flatten()),
        load_balancer_ips: decoder.ips("status.loadBalancer.ingress", ingress),
        source_ranges: ranges.filter(|ranges| !ranges.is_empty()).map(|ranges| {
            ranges
                .iter()
                .filter_map(|text| decoder.source_range(text))
                .collect()
        }),
        internal_policy: policy(spec.internal_traffic_policy.as_deref()),
        external_policy: policy(spec.external_traffic_policy.as_deref()),
        health_check_port: decoder
            .node_port("spec.healthCheckNodePort", spec.health_check_node_port),
        affinity: affinity(spec),
        invalid: decoder.0.into(),
    }
}

fn policy(name: Option<&str>) -> TrafficPolicy {
    match name {
        Some("Local") => TrafficPolicy::Local,
        _ => TrafficPolicy::Cluster,
    }
}

fn affinity(spec: &core::ServiceSpec) -> Option<u32> {
    let config = spec.session_affinity_config.as_ref();
    let seconds = config.and_then(|config| config.client_ip.as_ref()?.timeout_seconds);
    let seconds = seconds.and_then(|seconds| u32::try_from(seconds).ok());
    (spec.session_affinity.as_deref() == Some("ClientIP"))
        .then(|| seconds.unwrap_or(DEFAULT_AFFINITY))
}

/// Decodes an EndpointSlice. Its endpoints on `node` are local.
#[must_use]
pub fn slice(object: &discovery::EndpointSlice, node: &str) -> Slice {
    let labels = object.metadata.labels.as_ref();
    let service = labels.and_then(|labels| labels.get(SERVICE_NAME));
    let service = service.map_or("", String::as_str).into();
    if !matches!(object.address_type.as_str(), "IPv4" | "IPv6") {
        return Slice {
            service,
            ..Slice::default()
        };
    }
    let mut decoder = Decoder::default();
    let ports = object.ports.iter().flatten().filter_map(|port| {
        Some(SlicePort {
            name: port.name.as_deref().unwrap_or_default().into(),
            protocol: decoder.protocol("ports.protocol", port.protocol.as_deref())?,
            port: decoder.port("ports.port", port.port?)?,
        })
    });
    let ports = ports.collect();
    let endpoints = object.endpoints.iter();
    let endpoints = endpoints.filter_map(|entry| endpoint(&mut decoder, entry, node));
    let endpoints = endpoints.collect();
    let name = object.metadata.name.as_deref().unwrap_or_default();
    let invalid = decoder.0.iter();
    Slice {
        service,
        ports,
        endpoints,
        invalid: invalid
            .map(|message| format!("EndpointSlice {name}: {message}"))
            .collect(),
    }
}

fn endpoint(decoder: &mut Decoder, entry: &discovery::Endpoint, node: &str) -> Option<Endpoint> {
    let conditions = entry.conditions.clone().unwrap_or_default();
    let ready = conditions.ready.unwrap_or(true);
    let draining = conditions.serving.unwrap_or(true) && conditions.terminating.unwrap_or(false);
    let address = entry.addresses.first().filter(|_| ready || draining)?;
    let target = entry.target_ref.as_ref();
    let pod = target.filter(|target| target.kind.as_deref() == Some("Pod"));
    Some(Endpoint {
        ip: decoder.ip("endpoints.addresses", address)?,
        ready,
        local: entry.node_name.as_deref() == Some(node),
        pod: pod.and_then(|pod| pod.name.as_deref()).map(Box::from),
        hints: entry.hints.as_ref().map(|all| Box::new(hints(all, node))),
    })
}

fn hints(hints: &discovery::EndpointHints, node: &str) -> Hints {
    let nodes = hints.for_nodes.as_ref().filter(|nodes| !nodes.is_empty());
    let zones = hints.for_zones.iter().flatten();
    Hints {
        for_node: nodes.map(|nodes| nodes.iter().any(|hinted| hinted.name == node)),
        zones: zones.map(|zone| zone.name.as_str().into()).collect(),
    }
}

/// A pod's addresses on its primary user-defined network. It has none until its node has attached it.
pub(crate) fn pod_addresses(pod: &core::Pod) -> Box<[IpAddr]> {
    let conditions = pod.status.as_ref().and_then(|s| s.conditions.as_deref());
    match conditions
        .and_then(attached::find)
        .and_then(attached::parse)
    {
        Some((network, addresses)) if !network.is_default() => addresses,
        _ => Box::default(),
    }
}

#[cfg(test)]
mod tests;
