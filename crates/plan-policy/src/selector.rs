//! Labels and label selectors in a compact form that can be ordered, so that equal selectors share an address set.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use model::LabelSelector;
use model::selector::Operator;

/// The label that the API server sets to the name of each namespace.
const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// Known labels are empty or contain `=`.
const UNKNOWN: &str = "?";

/// An object's labels in one shared allocation: `key=value` pairs separated by commas, which valid labels cannot contain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Labels(Arc<str>);

impl Labels {
    /// Stands in for labels that exceed a size limit. Only the peers of Deny rules match them.
    #[must_use]
    pub fn unknown() -> Self {
        Self(UNKNOWN.into())
    }

    pub(crate) fn is_unknown(&self) -> bool {
        &*self.0 == UNKNOWN
    }

    fn get(&self, key: &str) -> Option<&str> {
        let mut pairs = self.0.split(',');
        pairs.find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='))
    }
}

impl From<&model::selector::Labels> for Labels {
    fn from(labels: &model::selector::Labels) -> Self {
        let pairs: Vec<String> = labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
        Self(pairs.join(",").into())
    }
}

/// A label selector in normal form. The default selects everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Selector {
    requirements: BTreeSet<Requirement>,
    matches_unknown: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Requirement {
    key: String,
    /// `None` accepts any value.
    values: Option<BTreeSet<String>>,
    negated: bool,
}

impl Selector {
    /// Whether the selector selects an object with these labels.
    #[must_use]
    pub fn matches(&self, labels: &Labels) -> bool {
        if labels.is_unknown() {
            return self.matches_unknown;
        }
        self.requirements.iter().all(|requirement| {
            let accepts = |value| (requirement.values.as_ref()).is_none_or(|v| v.contains(value));
            labels.get(&requirement.key).is_some_and(accepts) != requirement.negated
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requirements.is_empty()
    }

    pub(crate) fn or_unknown(&self) -> Self {
        Self {
            matches_unknown: true,
            ..self.clone()
        }
    }

    /// The namespace's name, if the selector asks for one name and nothing else.
    fn namespace_name(&self) -> Option<&String> {
        let only = self
            .requirements
            .first()
            .filter(|_| self.requirements.len() == 1)?;
        let values = only.values.as_ref()?;
        let is_name = only.key == NAMESPACE_NAME && !only.negated && values.len() == 1;
        values.first().filter(|_| is_name)
    }
}

impl From<&LabelSelector> for Selector {
    fn from(selector: &LabelSelector) -> Self {
        let labels = selector
            .match_labels
            .iter()
            .map(|(key, value)| Requirement {
                key: key.clone(),
                values: Some(BTreeSet::from([value.clone()])),
                negated: false,
            });
        let expressions = selector.match_expressions.iter().map(|r| Requirement {
            key: r.key.clone(),
            values: matches!(r.operator, Operator::In | Operator::NotIn)
                .then(|| r.values.iter().cloned().collect()),
            negated: matches!(r.operator, Operator::NotIn | Operator::DoesNotExist),
        });
        Self {
            requirements: labels.chain(expressions).collect(),
            matches_unknown: false,
        }
    }
}

/// The syntax of `kubectl --selector`.
impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, requirement) in self.requirements.iter().enumerate() {
            let (separator, key) = (if index == 0 { "" } else { "," }, &requirement.key);
            let values = (requirement.values.as_ref())
                .map(|values| values.iter().cloned().collect::<Vec<_>>().join(","));
            match (values, requirement.negated) {
                (None, false) => write!(f, "{separator}{key}")?,
                (None, true) => write!(f, "{separator}!{key}")?,
                (Some(values), false) => write!(f, "{separator}{key} in ({values})")?,
                (Some(values), true) => write!(f, "{separator}{key} notin ({values})")?,
            }
        }
        if self.matches_unknown {
            f.write_str(" or unknown")?;
        }
        Ok(())
    }
}

/// The namespaces in which a peer selects pods.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// One namespace.
    Named(String),
    /// The namespaces whose labels match.
    Matching(Selector),
}

impl Scope {
    /// The scope of a `namespaceSelector`.
    #[must_use]
    pub fn selected_by(selector: Selector) -> Self {
        match selector.namespace_name() {
            Some(name) => Self::Named(name.clone()),
            None => Self::Matching(selector),
        }
    }

    /// A namespace with unknown labels satisfies no requirement, not even a negated one, except in a Deny rule.
    pub(crate) fn contains(&self, namespace: &str, labels: Option<&Labels>) -> bool {
        match self {
            Self::Named(name) => name == namespace,
            Self::Matching(selector) => {
                selector.is_empty()
                    || labels.map_or(selector.matches_unknown, |labels| selector.matches(labels))
            }
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Named(name) => write!(f, "namespace={name}"),
            Self::Matching(selector) => write!(f, "namespaces={{{selector}}}"),
        }
    }
}
