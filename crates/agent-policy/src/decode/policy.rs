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
const MAX_RULES: usize = 2_000;
const MAX_SELECTOR_PEERS: usize = 2_000;
const MAX_SELECTOR_TERMS: usize = 20_000;
const MAX_PORTS: usize = 10_000;
/// See [`Policy::entries`].
const MAX_ENTRIES: usize = 200_000;

/// Errors start with the path of the field, relative to the value that was being decoded.
type Decoded<T> = Result<T, String>;

/// The policy with its defaults applied.
#[must_use]
pub fn decode(object: &NetworkPolicy) -> Policy {
    let default = NetworkPolicySpec::default();
    let spec = object.spec.as_ref().unwrap_or(&default);
    let mut decoder = Decoder {
        namespace: object.metadata.namespace.as_deref().unwrap_or_default(),
        ..Decoder::default()
    };
    let mut policy = Policy::deny_all();
    if let Err(problem) = decoder.narrow(&mut policy, spec) {
        policy.problem = Some(format!("spec.{problem}"));
    }
    let entries = policy.entries();
    if entries > MAX_ENTRIES {
        return policy.without_rules(format!("spec: the rules expand to {entries} peers and ports, and the limit is {MAX_ENTRIES}; use fewer peers or named ports"));
    }
    policy
}

/// Stands in for an object that cannot be decoded. Its selector is unknown, so it isolates the entire namespace.
pub(crate) fn unreadable(problem: &str) -> Policy {
    Policy::deny_all().without_rules(format!(
        "it cannot be decoded, so it selects every pod in the namespace: {problem}"
    ))
}

#[derive(Default)]
struct Decoder<'a> {
    namespace: &'a str,
    prefixes: usize,
    selector_peers: usize,
    selector_terms: usize,
    ports: usize,
}

pub(super) fn within(field: &str, count: usize, limit: usize, what: &str) -> Decoded<()> {
    if count > limit {
        return Err(format!(
            "{field}: the policy has at least {count} {what}, and the limit is {limit}"
        ));
    }
    Ok(())
}

impl Decoder<'_> {
    /// Turns a policy that denies everything into `spec`. If a step fails, the rest stays denied.
    fn narrow(&mut self, policy: &mut Policy, spec: &NetworkPolicySpec) -> Decoded<()> {
        let types = policy_types(spec);
        if let Ok((ingress, egress)) = types {
            policy.ingress = ingress.then(Vec::new);
            policy.egress = egress.then(Vec::new);
        }
        policy.selector = self.selector("podSelector", spec.pod_selector.as_ref())?;
        let (ingress, egress) = types?;
        let ingress = ingress.then(|| {
            let count = spec.ingress.as_ref().map_or(0, Vec::len);
            within("ingress", count, MAX_RULES, "ingress rules")?;
            each("ingress", spec.ingress.as_deref(), |rule| {
                self.rule("from", rule.from.as_deref(), rule.ports.as_deref())
            })
        });
        let egress = egress.then(|| {
            let count = spec.egress.as_ref().map_or(0, Vec::len);
            within("egress", count, MAX_RULES, "egress rules")?;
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
        self.ports += ports.map_or(0, <[_]>::len);
        within("ports", self.ports, MAX_PORTS, "ports")?;
        let mut all = Peers::default();
        let listed = each(field, peers, |peer| self.peer(peer, &mut all))?;
        self.selector_peers += all.pods.len();
        within(
            field,
            self.selector_peers,
            MAX_SELECTOR_PEERS,
            "peers with selectors",
        )?;
        Ok(Rule {
            peers: (!listed.is_empty()).then_some(all),
            ports: each("ports", ports, port)?,
        })
    }

    fn peer(&mut self, peer: &NetworkPolicyPeer, all: &mut Peers) -> Decoded<()> {
        let (pods, namespaces) = (peer.pod_selector.as_ref(), peer.namespace_selector.as_ref());
        match (&peer.ip_block, pods.or(namespaces)) {
            (Some(block), None) => all.unexpanded.extend(self.block(block)?),
            (None, Some(_)) => all.pods.push(PodPeer {
                scope: match namespaces {
                    Some(_) => Scope::selected_by(self.selector("namespaceSelector", namespaces)?),
                    None => Scope::Named(self.namespace.to_owned()),
                },
                selector: self.selector("podSelector", pods)?,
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

    fn selector(&mut self, field: &str, selector: Option<&LabelSelector>) -> Decoded<Selector> {
        let Some(selector) = selector else {
            return Ok(Selector::default());
        };
        let decoded =
            api::selector::decode(selector).map_err(|error| format!("{field}: {error}"))?;
        let values = decoded
            .match_expressions
            .iter()
            .map(|term| term.values.len().max(1));
        self.selector_terms += decoded.match_labels.len() + values.sum::<usize>();
        within(
            field,
            self.selector_terms,
            MAX_SELECTOR_TERMS,
            "selector values",
        )?;
        Ok(Selector::from(&decoded))
    }

    /// `None` if the exceptions cover the block.
    fn block(&mut self, block: &IPBlock) -> Decoded<Option<cidr::Block>> {
        let whole = prefix("ipBlock.cidr", &block.cidr)?;
        let exceptions = block.except.iter().flatten();
        let exceptions = exceptions.map(|text| prefix("ipBlock.except", text));
        let rest = cidr::Block::new(whole, exceptions.collect::<Decoded<Vec<_>>>()?);
        let count = rest.prefix_count();
        self.prefixes += count;
        if self.prefixes > MAX_PREFIXES {
            return Err(format!(
                "ipBlock: the policy's blocks expand to more than {MAX_PREFIXES} prefixes; use fewer blocks or exceptions"
            ));
        }
        Ok((count > 0).then_some(rest))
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

/// Clears host bits, as Kubernetes does. Rejects the forms that programs read in different ways.
pub(super) fn prefix(field: &str, text: &str) -> Decoded<Prefix> {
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
