//! A record with the names of its pods and its rule. No I/O.
//!
//! Invariant: an address gets a name only if exactly one existing Pod can have had it at the time.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use model::NetworkName;
use plan_policy::Direction;
use serde::Serialize;

use super::directory::Directory;
use super::owner::Owner;
use super::record::{Record, Verdict};

#[derive(Debug, Default, clap::Args)]
pub(super) struct Filter {
    /// Only connections from or to this namespace.
    #[arg(short, long)]
    namespace: Option<String>,
    /// Only connections from or to this pod.
    #[arg(long, value_name = "[NAMESPACE/]NAME")]
    pod: Option<String>,
    /// Only denied connections.
    #[arg(long)]
    denied: bool,
}

impl Filter {
    pub(super) fn namespace(&self) -> Option<&str> {
        let of_pod = self
            .pod
            .as_ref()
            .and_then(|pod| Some(pod.split_once('/')?.0));
        of_pod.or(self.namespace.as_deref())
    }

    pub(super) fn matches(&self, flow: &Flow<'_>) -> bool {
        let pod = self.pod.as_ref().and_then(|pod| pod.rsplit('/').next());
        let ends = [&flow.source, &flow.destination].map(|end| (end.namespace, end.pod));
        // The policy's namespace stands in for a deleted pod.
        let of_policy = flow
            .policy
            .split_once('/')
            .map(|(namespace, _)| (Some(namespace), None));
        (!self.denied || flow.verdict == Verdict::Denied)
            && ends
                .into_iter()
                .chain(of_policy)
                .any(|end| (self.namespace().or(end.0), pod.or(end.1)) == end)
    }
}

#[derive(Serialize)]
struct End<'a> {
    address: IpAddr,
    port: Option<u16>,
    namespace: Option<&'a str>,
    pod: Option<&'a str>,
}

#[derive(Serialize)]
pub(super) struct Flow<'a> {
    time: String,
    node: &'a str,
    verdict: Verdict,
    protocol: &'a str,
    source: End<'a>,
    destination: End<'a>,
    kind: &'static str,
    policy: String,
    direction: &'static str,
    rule: Option<usize>,
}

impl<'a> Flow<'a> {
    /// `None` if the ACL is not a policy's.
    pub(super) fn new(record: &'a Record, directory: &'a Directory) -> Option<Self> {
        let origin = directory.names.origin(&record.name)?;
        let owner = |address: IpAddr, fits: &dyn Fn(&Owner) -> bool| {
            let all = directory.owners.get(&address)?;
            let mut owners = all
                .iter()
                .filter(|owner| owner.held(record.time, all) && fits(owner));
            owners.next().filter(|_| owners.next().is_none())
        };
        let (direction, (local, _)) = match origin.direction {
            Direction::Egress => ("egress", record.ends[0]),
            Direction::Ingress => ("ingress", record.ends[1]),
        };
        let namespace = &origin.policy.namespace;
        let subject = owner(local, &|owner| {
            owner.node == record.node
                && (namespace.is_empty() || owner.pod.key.namespace == *namespace)
        });
        let network = subject.map_or_else(NetworkName::default_network, |owner| {
            owner.pod.network.clone()
        });
        let [source, destination] = record.ends.map(|(address, port)| {
            let owner = if address == local {
                subject
            } else {
                owner(address, &|owner| owner.pod.network == network)
            };
            let (namespace, pod) = owner
                .map(|owner| {
                    (
                        owner.pod.key.namespace.as_str(),
                        owner.pod.key.name.as_str(),
                    )
                })
                .unzip();
            End {
                address,
                port,
                namespace,
                pod,
            }
        });
        Some(Self {
            time: format!("{:.3}", record.time),
            node: &record.node,
            verdict: match (record.verdict, origin.kind) {
                (Verdict::Passed, "EgressFirewall") => Verdict::Allowed,
                (verdict, _) => verdict,
            },
            protocol: &record.protocol,
            source,
            destination,
            kind: origin.kind,
            policy: origin.policy.to_string(),
            direction,
            rule: origin.rule,
        })
    }
}

impl fmt::Display for End<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.namespace.zip(self.pod), self.port) {
            (Some((namespace, pod)), Some(port)) => write!(f, "{namespace}/{pod}:{port}"),
            (Some((namespace, pod)), None) => write!(f, "{namespace}/{pod}"),
            (None, Some(port)) => SocketAddr::new(self.address, port).fmt(f),
            (None, None) => self.address.fmt(f),
        }
    }
}

impl fmt::Display for Flow<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            time,
            node,
            protocol,
            source,
            destination,
            kind,
            policy,
            direction,
            ..
        } = self;
        let verdict = format!("{:?}", self.verdict);
        write!(
            f,
            "{time}  {node}  {verdict:7}  {protocol} {source} -> {destination}  {kind} {policy} "
        )?;
        match self.rule {
            Some(index) => write!(f, "({direction}[{index}])"),
            None => write!(f, "(no {direction} rule matches)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_pods_of_that_network_and_time_are_named() {
        let mut directory = Directory::default();
        for (tenant, name, address, year) in [
            ("red", "web", 3, 2020),
            ("blue", "web", 3, 2020),
            ("red", "old", 4, 2020),
            ("blue", "new", 4, 2030),
        ] {
            let mut attached = json!(agent_core::attached::condition(
                &tenant.into(),
                &[[10, 0, 0, address].into()]
            ));
            attached["lastTransitionTime"] = format!("{year}-01-01T00:00:00Z").into();
            directory.add_pod(&serde_json::from_value(json!({
                "metadata": {"namespace": tenant, "name": name, "creationTimestamp": "2020-01-01T00:00:00Z"},
                "spec": {"nodeName": "n1", "containers": []}, "status": {"conditions": [attached]},
            })).unwrap());
        }
        for (name, expected) in [
            (
                "NP:red:p:Ingress",
                "red/old:9 -> red/web:80  NetworkPolicy red/p (no ingress rule matches)",
            ),
            ("NP:blue:p:Ingress", "10.0.0.4:9 -> blue/web:80"),
            (
                "ANP:p:Ingress:2",
                "10.0.0.4:9 -> 10.0.0.3:80  AdminNetworkPolicy p (ingress[2])",
            ),
        ] {
            let line = format!(
                "2026-01-01T00:00:00Z|00007|acl_log(ovn_pinctrl0)|INFO|name=\"{name}\", verdict=drop, severity=alert, \
                 direction=to-lport: tcp,nw_src=10.0.0.4,nw_dst=10.0.0.3,tp_src=9,tp_dst=80"
            );
            let record = Record::parse("n1", &line).unwrap();
            let flow = Flow::new(&record, &directory).unwrap();
            assert!(flow.to_string().contains(expected), "{flow}");
            let filter = Filter {
                pod: Some("blue/web".into()),
                ..Filter::default()
            };
            assert_eq!(filter.matches(&flow), name.contains("blue"));
        }
    }
}
