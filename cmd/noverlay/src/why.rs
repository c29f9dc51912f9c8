//! `noverlay why`: whether packets pass between two endpoints, and which step fails if they do not.
//! In: two pods, nodes or addresses, and a snapshot. Out: the steps of both directions, with their evidence.
//! Invariant: evidence that is stale or incomplete never passes a step.
//! Not here: sending packets.

mod admin_policies;
mod answer;
pub(crate) mod causes;
mod configuration;
mod connection;
mod dns_names;
mod doubts;
mod egress;
mod endpoint;
mod evpn;
mod explain;
mod external;
mod fabric;
mod flow;
mod frontend;
mod inbound;
mod network;
mod outcome;
mod pacing;
mod policies;
mod probes;
mod real_ends;
mod routes;
mod section;
mod service;
mod sessions;
mod strays;
mod text;
mod tunnels;
mod walk;

use std::path::PathBuf;

use plan_services::Protocol;

pub(crate) use answer::{StepName, listed};
pub(crate) use section::Section;

use self::dns_names::Lookup;
use self::flow::Port;
use self::frontend::Frontend;
use crate::diagnosis::{Diagnosis, State};
use crate::output::{self, Color, Output};
use crate::snapshot::{Scope, Snapshot};
use crate::source::Source;

const POLICIES: &str =
    "NetworkPolicies, AdminNetworkPolicies and EgressFirewalls are not evaluated.";

const EXAMPLES: &str = "\
Examples:
  # Between two pods
  noverlay why shop/web-0 shop/db-0

  # To a Service, including its endpoints and the NetworkPolicies
  noverlay why shop/web-0 svc/db --port 5432

  # Between the pods of two nodes
  noverlay why worker-1 worker-2

  # From a pod to an external host, using a bundle
  noverlay why -n shop pod/web-0 203.0.113.7 --from bundle.tar.gz

Exit status:
  0  Packets pass, and no step fails
  1  A step fails, or the reports do not show that packets pass
  2  An endpoint does not exist, or the cluster cannot be read";

/// Arguments of `noverlay why`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct WhyArguments {
    /// `NAMESPACE/POD`, `pod/NAME`, `node/NAME`, a node's name or an IP address. A node stands for its pods.
    pub source: String,
    /// The other endpoint, in any of the same forms, `svc/[NAMESPACE/]NAME`, or `DNS-NAME=ADDRESS`.
    pub destination: String,
    /// Also evaluate NetworkPolicies and Services, for a connection to this port.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    pub port: Option<u16>,
    /// Protocol of --port: TCP, UDP or SCTP. Defaults to TCP.
    #[arg(long, requires = "port", value_parser = protocol)]
    pub protocol: Option<Protocol>,
    /// Namespace of `pod/NAME` and `svc/NAME`. Defaults to that of the current context; for a Service, to the source pod's.
    #[arg(short, long)]
    pub namespace: Option<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
    /// Namespace of the FRRConfigurations. Detected by default.
    #[arg(long)]
    pub frr_namespace: Option<String>,
    /// The cluster-manager's configuration file. Read from the cluster by default.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

fn protocol(text: &str) -> Result<Protocol, &'static str> {
    let mut all = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp].into_iter();
    all.find(|protocol| protocol.name().eq_ignore_ascii_case(text))
        .ok_or("expected TCP, UDP or SCTP")
}

/// Prints the answer. Returns whether packets pass and no step fails.
pub(crate) fn run(arguments: &WhyArguments, source: &Source) -> anyhow::Result<bool> {
    let config = arguments.config.as_deref();
    let ends = [&*arguments.source, &*arguments.destination];
    let protocol = arguments.protocol.unwrap_or(Protocol::Tcp);
    let port = arguments.port.map(|number| Port { number, protocol });
    let connections = port.is_some() || endpoint::service_name(&arguments.destination).is_some();
    let snapshot = source.snapshot(&Scope {
        frr_namespace: arguments.frr_namespace.clone(),
        settings: config.map(|path| source.settings_file(path)).transpose()?,
        frr_configurations: true,
        pods: !ends.iter().all(|end| end.starts_with("node/")),
        namespaces: connections,
        connections,
        environment: true,
    })?;
    let namespace = arguments.namespace.as_deref();
    let answer = answer_for_port(
        &snapshot,
        ends,
        namespace,
        &source.default_namespace(),
        port,
    )?;
    let wide = arguments.output == Output::Wide;
    let text = arguments.output.structured(&answer)?;
    output::print(&text.unwrap_or_else(|| text::text(&answer, Color::detect(), wide)));
    Ok(answer.state == State::Healthy)
}

fn answer(
    snapshot: &Snapshot,
    [source, destination]: [&str; 2],
    namespace: &str,
) -> anyhow::Result<answer::Answer> {
    let source = endpoint::resolve(snapshot, source, namespace)?;
    let destination = endpoint::resolve(snapshot, destination, namespace)?;
    let mut answer = explain::explain(snapshot, &Diagnosis::of(snapshot), &source, &destination)?;
    answer.notes.push(POLICIES.to_owned());
    Ok(answer)
}

/// `port` defaults to the only port of a Service. Without a port, the answer covers only the routes.
fn answer_for_port(
    snapshot: &Snapshot,
    ends: [&str; 2],
    given_namespace: Option<&str>,
    default_namespace: &str,
    port: Option<Port>,
) -> anyhow::Result<answer::Answer> {
    let namespace = given_namespace.unwrap_or(default_namespace);
    let (lookup, address) = dns_names::split(ends[1])?;
    let ends = [ends[0], address];
    let [source, destination] = ends.map(|end| endpoint::resolve(snapshot, end, namespace));
    let (source, destination) = (source?, destination?);
    // A pod resolves the name of a Service in its own namespace.
    let of_source = source.pod.as_ref().map(|pod| pod.namespace.as_str());
    let of_service = given_namespace.or(of_source).unwrap_or(namespace);
    let only_port = || {
        let name = destination
            .service_name()
            .filter(|_| source.pod.is_some())?;
        let mut ports = Frontend::named(snapshot, name, of_service).ok()?.ports();
        ports.pop().filter(|_| ports.is_empty())
    };
    let lookup = lookup.unwrap_or_else(|| Lookup::unnamed(&destination));
    match port.or_else(only_port) {
        Some(port) => {
            connection::explain(snapshot, [&source, &destination], of_service, port, lookup)
        }
        None => answer(snapshot, ends, namespace),
    }
}

#[cfg(test)]
pub(crate) mod tests;
