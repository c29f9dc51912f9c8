//! Services and a NetworkPolicy of a network of users' pod on the first node, beside real OVN-Kubernetes.
//!
//! In: the pods of two nodes. Out: objects in the network's namespace, and lines that hold while they exist.

use std::net::SocketAddr;

use anyhow::{Context, Result, bail};
use ipnet::IpNet;
use serde_json::json;

use super::features::{
    CLUSTER_NODE_PORT, Feature, LOCAL_NODE_PORT, policy_object, service_objects,
};
use super::paths::{self, End, Ends, LOCAL_PORT, Path};
use super::{Form, hold};
use crate::apiserver::{kubectl, set_objects};
use crate::family::Family;
use crate::networks::Members;
use crate::state::Lab;
use crate::{echo, services};

/// Makes each, looks at its paths, and takes it away.
pub(super) fn check(lab: &Lab, network: &Members, form: Form) -> Result<()> {
    let (ends, name) = (End::all(lab, network)?, &network.name);
    let (near, far) = two(ends.first().context("no family")?)?;
    for (end, role) in [(near, "server"), (far, "client")] {
        let label = format!("label --overwrite -n {name} pod pod-{}", end.node);
        kubectl(lab).words(&format!("{label} role={role}")).run()?;
    }
    for (feature, mut objects, paths) in [
        (
            Feature::Services,
            service_objects(lab, &ends, name)?,
            of_services(lab, &ends)?,
        ),
        (
            Feature::NetworkPolicy,
            vec![policy_object(lab, &[echo::PORT])],
            of_policy(lab, &ends, form)?,
        ),
    ] {
        let all = objects.iter_mut();
        for metadata in all.filter_map(|object| object.get_mut("metadata")?.as_object_mut()) {
            metadata.insert("namespace".to_owned(), json!(name));
        }
        set_objects(lab, &objects, true)?;
        let line = format!("network {name}, {}, {feature}", form.shown());
        hold(lab, &line, &paths, (&paths::pods(&ends), form))?;
        set_objects(lab, &objects, false)?;
    }
    Ok(())
}

fn two(ends: &[End]) -> Result<(&End, &End)> {
    let [near, far, ..] = ends else {
        bail!("check-access needs pods on two nodes");
    };
    Ok((near, far))
}

fn of_services(lab: &Lab, ends: &Ends) -> Result<Vec<Path>> {
    let mut paths = Vec::new();
    for ends in ends {
        let (near, far) = two(ends)?;
        let family = near.own.family();
        // OVN-Kubernetes' join subnets of a network of users that names none.
        let join: IpNet = match family {
            Family::V4 => "100.65.0.0/16".parse()?,
            Family::V6 => "fd99::/64".parse()?,
        };
        let node_port = |end: &End, port, source| Path {
            from: lab.namespace("outside"),
            to: SocketAddr::new(end.node_address, port),
            source: Some(source),
        };
        let outside = lab.values.outside_address(family)?;
        let cluster_ip = services::address(lab, 100, family)?;
        paths.extend([
            Path::new(&far.pod, near.own.address, Some(far.own.address)),
            Path::new(&far.pod, cluster_ip, Some(far.own.address)),
            node_port(near, CLUSTER_NODE_PORT, join),
            node_port(far, CLUSTER_NODE_PORT, join),
            node_port(near, LOCAL_NODE_PORT, outside.into()),
        ]);
    }
    Ok(paths)
}

fn of_policy(lab: &Lab, ends: &Ends, form: Form) -> Result<Vec<Path>> {
    let mut paths = Vec::new();
    for ends in ends {
        let (near, far) = two(ends)?;
        let (pod, from_outside) = (near.own.address, lab.namespace("outside"));
        let outside = lab.values.outside_address(near.own.family())?;
        let at_other_port = |mut path: Path| {
            path.to.set_port(LOCAL_PORT);
            path
        };
        let comes_as = form.is_advertised().then_some(outside);
        paths.extend([
            Path::new(&far.pod, pod, Some(far.own.address)),
            at_other_port(Path::new(&far.pod, pod, None)),
            // Answers come in whatever the policy says.
            Path::new(&near.pod, far.own.address, Some(pod)),
            Path::new(&far.host, pod, None),
            Path::new(&from_outside, pod, None),
            at_other_port(Path::new(&from_outside, pod, comes_as)),
        ]);
    }
    Ok(paths)
}
