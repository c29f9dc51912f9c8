//! `k8s.ovn.org/v1` EgressQoS, with the fields of OVN-Kubernetes, and its decoder.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use kube::{CustomResource, KubeSchema};
use model::egress_qos::{EgressQos, MAX_RULES, Rule};
use serde::{Deserialize, Serialize};

const MAX_PROBLEMS: usize = 10;

/// Sets the DSCP of the packets that a namespace's pods send.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "k8s.ovn.org",
    version = "v1",
    kind = "EgressQoS",
    plural = "egressqoses",
    singular = "egressqos",
    namespaced,
    status = "EgressQoSStatus",
    validation = kube::core::Rule::new("self.metadata.name == 'default'").message(kube::core::Message::Expression(
        r#"'metadata.name: Invalid value: "' + self.metadata.name + '": must be default'"#.to_owned()
    )),
    printcolumn = r#"{"name":"Status","type":"string","jsonPath":".status.status"}"#
)]
#[non_exhaustive]
pub struct EgressQoSSpec {
    /// The first matching rule decides.
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub egress: Vec<EgressQoSRule>,
}

/// The DSCP for some pods and destinations.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct EgressQoSRule {
    /// The value to set.
    #[schemars(range(min = 0, max = 63))]
    pub dscp: i32,
    /// An IPv4 or IPv6 CIDR. Without it, all destinations match.
    #[serde(default, rename = "dstCIDR", skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "cidr"))]
    pub dst_cidr: Option<String>,
    /// Without it, all pods of the namespace match.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod_selector: Option<LabelSelector>,
}

/// Whether the rules are valid.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct EgressQoSStatus {
    /// A summary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// `Accepted` names the rules that are ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Option<Vec<Condition>>,
}

/// Decodes an object. An invalid rule is ignored.
#[must_use]
pub fn read(object: &impl Serialize) -> EgressQos {
    let mut out = EgressQos::default();
    let rules = match serde_json::to_value(object).and_then(serde_json::from_value::<EgressQoS>) {
        Ok(object) => object.spec.egress,
        Err(error) => {
            out.problems.push(format!("{error}; all rules are ignored"));
            return out;
        }
    };
    if rules.len() > MAX_RULES.into() {
        out.problems.push(format!(
            "spec.egress has {} rules; only the first {MAX_RULES} apply",
            rules.len()
        ));
    }
    for (index, rule) in (0..MAX_RULES).zip(&rules) {
        match decode(rule) {
            Ok(rule) => drop(out.rules.insert(index, rule)),
            Err(why) => out.problems.push(format!(
                "spec.egress[{index}].{}; the rule is ignored",
                model::text::abridged(&why, 400)
            )),
        }
    }
    out.problems.truncate(MAX_PROBLEMS);
    out
}

fn decode(rule: &EgressQoSRule) -> Result<Rule, String> {
    let mut out = Rule::default();
    out.dscp = u8::try_from(rule.dscp)
        .ok()
        .filter(|dscp| *dscp < 64)
        .ok_or_else(|| format!("dscp: {} is not between 0 and 63", rule.dscp))?;
    if let Some(text) = &rule.dst_cidr {
        let prefix = text.split_once('/').and_then(|(address, length)| {
            model::Prefix::new(address.parse().ok()?, length.parse().ok()?).ok()
        });
        out.destination = Some(
            prefix
                .ok_or_else(|| format!("dstCIDR: {text:?} is not a CIDR such as 192.0.2.0/24"))?,
        );
    }
    if let Some(selector) = &rule.pod_selector {
        out.pods =
            crate::selector::decode(selector).map_err(|error| format!("podSelector: {error}"))?;
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_first_valid_match_decides() {
        let qos = super::read(&serde_json::json!({"metadata": {}, "spec": {"egress": [
            {"dscp": 1, "dstCIDR": "192.0.2.1"},
            {"dscp": 2, "podSelector": {"matchLabels": {"a": "b"}}},
            {"dscp": 3, "dstCIDR": "192.0.2.9/24"},
            {"dscp": 4},
        ]}}));
        assert!(qos.problems[0].starts_with("spec.egress[0].dstCIDR: \"192.0.2.1\" is not"));
        assert_eq!(
            ["192.0.2.1", "fd00::1"].map(|to| qos.decide(&[].into(), to.parse().unwrap())),
            [Some((2, 3)), Some((3, 4))]
        );
    }
}
