//! Reads the host's network configuration, and decides whether its uplink may move to the bridge.
//! Invariant: nothing on the host changes here.
//! Not here: what counts as a problem (`uplink::risks`).

use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use serde::de::DeserializeOwned;

use crate::api_server::Cluster;
use crate::options::{Host, Options};
use crate::system::{self, command, log, output};
use crate::uplink::steps::{Datapath, Kind, Record};
use crate::uplink::{Link, Route, Uplink};
use crate::{bus, resolver, sysctls};

/// The bridge to create.
pub(crate) fn plan(options: &Options, datapath: Datapath) -> Result<Record> {
    let mut record = Record::new(&options.bridge, options.kind(), datapath);
    if record.kind == Kind::NoUplink {
        record.ipv6 = options.has_ipv6();
        return Ok(record);
    }
    let cluster = Cluster::read(&options.kubeconfig)?;
    let timeout = Duration::from_secs(options.check_timeout);
    system::retry(timeout, || cluster.connect()).context("not creating the bridge")?;
    record.uplink = uplink(options).map_err(|error| {
        anyhow!("{error:#}. Nothing was changed. The overlay cni-routed leaves the node's interfaces alone")
    })?;
    let name = &record.uplink.name;
    let disable_ipv6 = format!("ipv6/conf/{name}/disable_ipv6");
    record.ipv6 = sysctls::number(&options.host.sysctl_dir, &disable_ipv6) == Some(0);
    record.keeps_link_local = bus::is_running(&options.host, "org.freedesktop.NetworkManager");
    let features = output(command("ethtool -k").arg(name))?;
    for (offload, line) in [
        ("gro", "generic-receive-offload: on"),
        ("lro", "large-receive-offload: on"),
    ] {
        record
            .offloads
            .extend(features.contains(line).then(|| offload.to_owned()));
    }
    Ok(record)
}

fn uplink(options: &Options) -> Result<Uplink> {
    let links: Vec<Link> = json("ip -json -details address show")?;
    let (routes, node) = (routes(&options.host)?, options.node_address()?);
    let uplink = match &options.uplink {
        Some(name) => Uplink::named(&links, &routes, name)?,
        None => Uplink::select(&links, &routes, node)?,
    };
    let dns = resolver::settings(&options.host, &uplink.name).err();
    let problems = [
        uplink.lease(),
        uplink.transient_address(&options.node_ips),
        uplink
            .missing_default_route(&routes, node.is_ipv6())
            .filter(|_| options.uplink.is_none()),
        dns.map(|error| format!("the host could lose its DNS servers ({error:#})")),
    ];
    let problems = problems
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join("; ");
    if !problems.is_empty() {
        let (name, bridge) = (&uplink.name, &options.bridge);
        anyhow::ensure!(
            !options.may_refuse(),
            "not moving {name} to {bridge} without --force-move: {problems}"
        );
        log(&format!("warning: {problems}"));
    }
    Ok(uplink)
}

pub(crate) fn routes(host: &Host) -> Result<Vec<Route>> {
    let mut routes: Vec<Route> = json("ip -json -Numeric -4 route show table all")?;
    if host.sysctl_dir.join("ipv6").exists() {
        let mut more: Vec<Route> = json("ip -json -Numeric -6 route show table all")?;
        more.iter_mut().for_each(|route| route.ipv6 = true);
        routes.extend(more);
    }
    Ok(routes)
}

pub(super) fn json<T: DeserializeOwned>(line: &str) -> Result<T> {
    serde_json::from_str(&output(&mut command(line))?)
        .with_context(|| format!("unexpected output of `{line}`"))
}
