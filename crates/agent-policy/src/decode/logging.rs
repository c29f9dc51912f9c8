//! Decodes the annotation that turns policy logs on.

use std::collections::BTreeMap;

use kube::ResourceExt;
use model::text::abridged;
use plan_policy::Action;
use plan_policy::logging::Logging;

/// On a Namespace, it covers the NetworkPolicies and the EgressFirewall. A cluster-scoped policy has its own.
pub const ANNOTATION: &str = "k8s.ovn.org/acl-logging";
const SEVERITIES: [&str; 5] = ["alert", "warning", "notice", "info", "debug"];

/// The valid entries of an object's annotation, and the first problem.
#[must_use]
pub fn decode(object: &impl ResourceExt) -> (Logging, Option<String>) {
    let (mut logging, mut problems) = (Logging::new(), Vec::new());
    let text = object
        .annotations()
        .get(ANNOTATION)
        .filter(|text| !text.is_empty());
    let text = text.map_or("{}", String::as_str);
    let entries: BTreeMap<String, String> = serde_json::from_str(text).unwrap_or_else(|_| {
        problems.push((
            text,
            r#"JSON such as {"deny": "alert", "allow": "notice"}"#.to_owned(),
        ));
        BTreeMap::new()
    });
    for (key, value) in entries.iter().filter(|(_, value)| !value.is_empty()) {
        let action = match key.to_lowercase().as_str() {
            "allow" => Action::Accept,
            "deny" => Action::Deny,
            "pass" => Action::Pass,
            _ => {
                problems.push((key, "one of allow, deny, pass".to_owned()));
                continue;
            }
        };
        match SEVERITIES.into_iter().find(|severity| severity == value) {
            Some(severity) => logging.extend([(action, severity)]),
            None => problems.push((value, format!("one of {}", SEVERITIES.join(", ")))),
        }
    }
    let problem = problems.first().map(|(value, allowed)| {
        format!(
            "annotation {ANNOTATION}: {:?} is not {allowed}, and is ignored",
            abridged(value, 80)
        )
    });
    (logging, problem)
}

/// Like [`decode`], but logs the problem.
pub(crate) fn valid(kind: &str, object: &impl ResourceExt) -> Logging {
    let (logging, problem) = decode(object);
    if let Some(problem) = problem {
        tracing::warn!("{kind} {}: {problem}", object.name_any());
    }
    logging
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Namespace;

    use super::*;

    #[test]
    fn an_invalid_entry_is_named_and_leaves_the_others_on() {
        for (text, count, expected) in [
            ("", 0, None),
            (r#"{"deny": "alert", "allow": "", "Pass": "info"}"#, 2, None),
            (
                r#"{"deny": "loud", "allow": "info"}"#,
                1,
                Some("\"loud\" is not one of alert"),
            ),
            (
                r#"{"drop": "info"}"#,
                0,
                Some("\"drop\" is not one of allow"),
            ),
            ("true", 0, Some("\"true\" is not JSON")),
        ] {
            let mut object = Namespace::default();
            object
                .annotations_mut()
                .insert(ANNOTATION.into(), text.into());
            let (logging, problem) = decode(&object);
            assert_eq!(
                (logging.len(), problem.is_some()),
                (count, expected.is_some()),
                "{text}"
            );
            assert!(
                problem
                    .unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        }
    }
}
