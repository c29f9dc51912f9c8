//! `noverlay router-config`: what the routers need in order to peer with the nodes.
//! In: a cluster, a bundle or files, as for `plan`. Out: a summary, or one router's configuration.
//! Invariant: no password reaches a [`Peering`], so none can be printed.

mod bird;
mod evpn;
mod frr_conf;
mod peering;
mod pools;
mod summary;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use model::Family;
use plan_cluster::Cluster;

use self::peering::{Peering, Router};
use crate::conf::Outcome;
use crate::diagnosis::list;
use crate::output::printable;
use crate::plan::{self, PlanArguments, PlanFormat};
use crate::source::Source;
use crate::status::escape;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # A summary for the network team
  noverlay router-config

  # BIRD's configuration for one of several routers, before you apply the objects
  noverlay router-config -f peers.yaml --format bird --router 192.0.2.1,2001:db8::1

  # FRR's configuration for unnumbered links
  noverlay router-config --format frr --router eth1 --asn 65001 --interface n1=swp1,n2=swp2";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// Only the router with these addresses, or on these interfaces of the nodes.
    #[arg(long, value_name = "NEIGHBOR,...", value_delimiter = ',')]
    router: Vec<String>,
    /// The router's AS number, if the nodes accept any external one.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    asn: Option<u32>,
    /// The router's interface to each node, for unnumbered sessions. Other nodes are left out.
    #[arg(long, value_name = "NODE=NAME,...", value_delimiter = ',', value_parser = interface)]
    interface: Vec<(String, String)>,
    /// YAML or JSON file with the cluster's objects; can be repeated. By default, they are read from the cluster.
    #[arg(long, value_name = "FILE", requires = "config")]
    world: Vec<String>,
    /// The cluster-manager's configuration file. Read from the cluster by default. Required with --world.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// YAML or JSON file with objects that you have not applied yet; can be repeated. Use `-` for standard input.
    #[arg(short, long, value_name = "FILE")]
    file: Vec<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    #[default]
    Summary,
    Frr,
    Bird,
}

fn interface(text: &str) -> Result<(String, String), &'static str> {
    let pair = text
        .split_once('=')
        .filter(|(_, name)| !name.is_empty() && !name.contains(char::is_whitespace));
    pair.map(|(node, name)| (node.to_owned(), name.to_owned()))
        .ok_or("expected NODE=NAME, such as n1=swp1")
}

pub(crate) fn run(arguments: Arguments, source: &Source) -> anyhow::Result<Outcome> {
    let inputs = PlanArguments {
        world: arguments.world.clone(),
        config: arguments.config.clone(),
        change: arguments.file.clone(),
        delete: Vec::new(),
        output: PlanFormat::Text,
        diff: false,
    };
    let simulation = plan::simulate(&inputs, source)?;
    let mut problems = simulation.problems();
    let world = simulation.world();
    let pools = pools::all(simulation.objects(), &mut problems);
    let peerings = peering::all(&simulation.documents(), &world, &pools, &mut problems);
    let mut err = String::from_iter(
        problems
            .iter()
            .map(|line| escape::line(&format!("warning: {line}"))),
    );
    let is_unused = |pool: &&pools::Pool| peerings.iter().all(|one| !one.pools.contains(*pool));
    for pool in pools.iter().filter(is_unused) {
        err += &escape::line(&format!(
            "note: no node advertises an address of IPAddressPool {} over BGP, so the filters omit it; run this again when one does",
            pool.name
        ));
    }
    let out = match select(peerings, &arguments)
        .and_then(|peerings| render(&peerings, &world, &arguments, &mut err))
    {
        Ok(out) => printable(&out),
        Err(error) if problems.is_empty() => return Err(error),
        // A rejected object or node is the likely cause.
        Err(error) => {
            err += &escape::line(&format!("error: {error:#}"));
            String::new()
        }
    };
    Ok(Outcome {
        out,
        err,
        well: problems.is_empty(),
    })
}

fn render(
    peerings: &[Peering],
    world: &Cluster,
    arguments: &Arguments,
    notes: &mut String,
) -> anyhow::Result<String> {
    let vteps = Vec::from_iter(
        peerings
            .iter()
            .filter(|one| one.options.has_evpn)
            .map(|one| one.instance_as),
    );
    let out = match arguments.format {
        Format::Summary => summary::render(peerings) + &evpn::describe(world, &vteps, ""),
        Format::Frr | Format::Bird if peerings.is_empty() => {
            bail!(
                "no FRRConfiguration gives a node a router as its neighbor; add one with -f, and check it with noverlay plan"
            )
        }
        Format::Frr => {
            frr_conf::render(&one_router(peerings, arguments)?)?
                + &evpn::describe(world, &vteps, "! ")
        }
        Format::Bird if peerings.iter().any(|one| one.options.has_evpn) => bail!(
            "the nodes need EVPN from this router, which the format bird lacks; allowed: summary, frr"
        ),
        Format::Bird => bird::render(&one_router(peerings, arguments)?)?,
    };
    if arguments.format != Format::Summary && peerings.iter().any(|one| one.options.has_password) {
        *notes += "note: passwords are not printed; add them at the comments\n";
    }
    if peerings.iter().any(|one| one.receives_all) {
        *notes += "note: the nodes accept any route, but only the cluster's and the default routes are listed; add your others\n";
    }
    Ok(out)
}

fn names(peerings: &[Peering]) -> String {
    list(&Vec::from_iter(BTreeSet::from_iter(
        peerings.iter().map(|one| &one.router),
    )))
}

/// Applies `--router`, `--interface` and `--asn`.
fn select(mut peerings: Vec<Peering>, arguments: &Arguments) -> anyhow::Result<Vec<Peering>> {
    let is = |one: &Peering, name: &String| {
        one.router == *name
            || name
                .parse::<IpAddr>()
                .is_ok_and(|ip| one.router_ip() == Some(ip))
    };
    for name in &arguments.router {
        ensure!(
            peerings.iter().any(|one| is(one, name)),
            "--router {name}: no node has that neighbor; allowed: {}",
            names(&peerings)
        );
    }
    peerings.retain(|one| {
        arguments.router.is_empty() || arguments.router.iter().any(|name| is(one, name))
    });
    for (node, name) in &arguments.interface {
        let mut links = peerings
            .iter_mut()
            .filter(|one| one.node == *node && one.router_ip().is_none());
        let (Some(link), None) = (links.next(), links.next()) else {
            bail!(
                "--interface {node}={name}: the node must have exactly one unnumbered session; select it with --router"
            );
        };
        link.neighbor = Some(name.clone());
    }
    peerings.retain(|one| {
        arguments.interface.is_empty() || one.router_ip().is_some() || one.neighbor.is_some()
    });
    for one in &mut peerings {
        if let Some(asn) = arguments.asn {
            let is_allowed = one
                .options
                .router_as
                .map_or(asn != one.node_as, |expected| expected == asn);
            ensure!(
                is_allowed,
                "--asn {asn}: node {} expects {} at {}",
                one.node,
                one.options.router_as_text(),
                one.router
            );
            one.options.router_as = Some(asn);
        }
    }
    Ok(peerings)
}

/// Without `--router`, one address of each IP family is taken for one router.
fn one_router<'a>(peerings: &'a [Peering], arguments: &Arguments) -> anyhow::Result<Router<'a>> {
    let routers = BTreeSet::from_iter(peerings.iter().map(|one| &one.router));
    let families = BTreeSet::from_iter(peerings.iter().map(|one| one.router_ip().map(Family::of)));
    let mut instances = BTreeSet::from_iter(
        peerings
            .iter()
            .map(|one| (one.options.router_as, &one.options.vrf)),
    );
    ensure!(
        instances.len() == 1 && (routers.len() == families.len() || !arguments.router.is_empty()),
        "the nodes have several routers, AS numbers or VRFs ({}); select one router with --router",
        names(peerings)
    );
    let mut seen = BTreeSet::new();
    if let Some(twice) = peerings.iter().find(|one| {
        one.neighbor
            .as_ref()
            .is_some_and(|neighbor| !seen.insert(neighbor))
    }) {
        bail!(
            "node {} would be the same neighbor twice; select one router with --router",
            twice.node
        );
    }
    let asn = instances.pop_first().and_then(|(asn, _)| asn);
    Ok(Router {
        asn: asn
            .context("the nodes accept any external AS number; give the router's with --asn")?,
        peerings,
    })
}
