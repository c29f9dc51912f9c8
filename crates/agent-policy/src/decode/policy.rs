//! Decodes a NetworkPolicy.
//!
//! Invariant: a policy that cannot be translated still isolates its pods, and allows nothing.

use k8s_openapi::api::networking::v1::{
    IPBlock, NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort, NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use model::Prefix;
use plan_policy::{Peers, PodPeer, Policy, PolicyPort, PortMatch, Rule, Scope, Selector, cidr};

/// Limits the flows that one policy can cause. Each exception can split a block into one prefix per address bit.
const MAX_PREFIXES: usize = 65_536;

/// Errors start with the path of the field, relative to the value that was being decoded.
type Decoded<T> = Result<T, String>;

/// The policy with its defaults applied.
#[must_use]
pub fn decode(object: &NetworkPolicy) -> Policy {
    let default = NetworkPolicySpec::default();
    let spec = object.spec.as_ref().unwrap_or(&default);
    let mut decoder = Decoder {
        namespace: object.metadata.namespace.as_deref().unwrap_or_default(),
        prefixes: 0,
    };
    let mut policy = Policy::deny_all();
    if let Err(problem) = decoder.narrow(&mut policy, spec) {
        policy.problem = Some(format!("spec.{problem}"));
    }
    policy
}

struct Decoder<'a> {
    namespace: &'a str,
    prefixes: usize,
}

impl Decoder<'_> {
    /// Turns a policy that denies everything into `spec`. If a step fails, the rest stays denied.
    fn narrow(&mut self, policy: &mut Policy, spec: &NetworkPolicySpec) -> Decoded<()> {
        let types = policy_types(spec);
        if let Ok((ingress, egress)) = types {
            policy.ingress = ingress.then(Vec::new);
            policy.egress = egress.then(Vec::new);
        }
        policy.selector = selector("podSelector", spec.pod_selector.as_ref())?;
        let (ingress, egress) = types?;
        let ingress = ingress.then(|| {
            each("ingress", spec.ingress.as_deref(), |rule| {
                self.rule("from", rule.from.as_deref(), rule.ports.as_deref())
            })
        });
        let egress = egress.then(|| {
            each("egress", spec.egress.as_deref(), |rule| {
                self.rule("to", rule.to.as_deref(), rule.ports.as_deref())
            })
        });
        (policy.ingress, policy.egress) = (ingress.transpose()?, egress.transpose()?);
        Ok(())
    }

    fn rule(
        &mut self,
        field: &str,
        peers: Option<&[NetworkPolicyPeer]>,
        ports: Option<&[NetworkPolicyPort]>,
    ) -> Decoded<Rule> {
        let mut all = Peers::default();
        let listed = each(field, peers, |peer| self.peer(peer, &mut all))?;
        Ok(Rule {
            peers: (!listed.is_empty()).then_some(all),
            ports: each("ports", ports, port)?,
        })
    }

    fn peer(&mut self, peer: &NetworkPolicyPeer, all: &mut Peers) -> Decoded<()> {
        let (pods, namespaces) = (peer.pod_selector.as_ref(), peer.namespace_selector.as_ref());
        match (&peer.ip_block, pods.or(namespaces)) {
            (Some(block), None) => all.blocks.extend(self.block(block)?),
            (None, Some(_)) => all.pods.push(PodPeer {
                scope: match namespaces {
                    Some(_) => Scope::selected_by(selector("namespaceSelector", namespaces)?),
                    None => Scope::Named(self.namespace.to_owned()),
                },
                selector: selector("podSelector", pods)?,
            }),
            (Some(_), Some(_)) => {
                return Err("ipBlock: cannot be combined with a selector".to_owned());
            }
            (None, None) => {
                return Err(
                    "podSelector: is required without namespaceSelector and ipBlock".to_owned(),
                );
            }
        }
        Ok(())
    }

    fn block(&mut self, block: &IPBlock) -> Decoded<Vec<Prefix>> {
        let whole = prefix("ipBlock.cidr", &block.cidr)?;
        let exceptions = block.except.iter().flatten();
        let exceptions = exceptions.map(|text| prefix("ipBlock.except", text));
        let rest = cidr::subtract(whole, &exceptions.collect::<Decoded<Vec<_>>>()?);
        self.prefixes += rest.len();
        if self.prefixes > MAX_PREFIXES {
            return Err(format!(
                "ipBlock: the policy's blocks expand to more than {MAX_PREFIXES} prefixes; use fewer blocks or exceptions"
            ));
        }
        Ok(rest)
    }
}

/// Decodes each item of a list, and adds the item's path to an error.
fn each<T, U>(
    field: &str,
    items: Option<&[T]>,
    mut decode: impl FnMut(&T) -> Decoded<U>,
) -> Decoded<Vec<U>> {
    let items = items.unwrap_or_default().iter().enumerate();
    items
        .map(|(index, item)| decode(item).map_err(|error| format!("{field}[{index}].{error}")))
        .collect()
}

/// Whether the policy isolates ingress and egress.
fn policy_types(spec: &NetworkPolicySpec) -> Decoded<(bool, bool)> {
    let types = spec.policy_types.as_deref().unwrap_or_default();
    if types.is_empty() {
        return Ok((
            true,
            spec.egress.as_ref().is_some_and(|rules| !rules.is_empty()),
        ));
    }
    if let Some(other) = types.iter().find(|t| *t != "Ingress" && *t != "Egress") {
        return Err(format!(
            "policyTypes: {other:?} is not one of Ingress, Egress"
        ));
    }
    let has = |wanted: &str| types.iter().any(|t| t == wanted);
    Ok((has("Ingress"), has("Egress")))
}

fn selector(field: &str, selector: Option<&LabelSelector>) -> Decoded<Selector> {
    let decoded = selector.map(api::selector::decode).transpose();
    let decoded = decoded.map_err(|error| format!("{field}: {error}"))?;
    Ok(decoded.as_ref().map(Selector::from).unwrap_or_default())
}

/// Clears host bits, as Kubernetes does. Rejects the forms that programs read in different ways.
fn prefix(field: &str, text: &str) -> Decoded<Prefix> {
    let parsed = text.split_once('/').and_then(|(address, length)| {
        let address: std::net::IpAddr = address.parse().ok()?;
        let prefix = Prefix::new(address, length.parse().ok()?).ok()?;
        (address.to_canonical() == address).then_some(prefix)
    });
    parsed.ok_or_else(|| {
        format!("{field}: {text:?} is not a CIDR such as 10.0.0.0/8 or fd00::/64, without leading zeros or an IPv4-mapped address")
    })
}

fn port(port: &NetworkPolicyPort) -> Decoded<PolicyPort> {
    let number = |field: &str, value: i32, least: u16| {
        let number = u16::try_from(value).ok().filter(|number| *number >= least);
        number.ok_or_else(|| format!("{field}: {value} is not between {least} and 65535"))
    };
    let matched = match (&port.port, port.end_port) {
        (None, None) => PortMatch::Any,
        (Some(IntOrString::String(name)), None) => PortMatch::Named(name.clone()),
        (Some(IntOrString::Int(start)), end) => {
            let first = number("port", *start, 1)?;
            PortMatch::Range(first, number("endPort", end.unwrap_or(*start), first)?)
        }
        (None | Some(IntOrString::String(_)), Some(end)) => {
            return Err(format!("endPort: {end} requires a numeric port"));
        }
    };
    Ok(PolicyPort {
        protocol: super::protocol(port.protocol.as_deref())?,
        port: matched,
    })
}

#[cfg(test)]
mod tests;
