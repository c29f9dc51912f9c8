//! Label selectors in the text form of `kubectl -l`.

use super::{LabelSelector, Operator, Requirement};

/// The end of an error message about an invalid selector.
pub const ALLOWED: &str = "allowed: a label selector such as kubernetes.io/os=windows, with the forms key=value, key!=value, key in (a,b), key notin (a,b), key and !key separated by commas";

/// Parses a selector. It has at least one requirement, so it never selects everything by accident.
#[must_use]
pub fn parse(text: &str) -> Option<LabelSelector> {
    let mut in_set = false;
    let terms = text.split(|c: char| {
        in_set = c == '(' || (in_set && c != ')');
        c == ',' && !in_set
    });
    Some(LabelSelector {
        match_expressions: terms.map(requirement).collect::<Option<_>>()?,
        ..LabelSelector::default()
    })
}

fn requirement(term: &str) -> Option<Requirement> {
    let term = term.trim();
    let (key, operator, values) = if let Some((head, set)) = term.split_once('(') {
        let (key, operator) = match head.split_whitespace().collect::<Vec<_>>().as_slice() {
            [key, "in"] => (*key, Operator::In),
            [key, "notin"] => (*key, Operator::NotIn),
            _ => return None,
        };
        (key, operator, set.strip_suffix(')')?.split(',').collect())
    } else if let Some((key, value)) = term.split_once("!=") {
        (key, Operator::NotIn, vec![value])
    } else if let Some((key, value)) = term.split_once("==").or_else(|| term.split_once('=')) {
        (key, Operator::In, vec![value])
    } else if let Some(key) = term.strip_prefix('!') {
        (key, Operator::DoesNotExist, Vec::new())
    } else {
        (term, Operator::Exists, Vec::new())
    };
    let key = key.trim();
    let values: Vec<String> = values.iter().map(|v| v.trim().to_owned()).collect();
    let is_key = key.splitn(2, '/').all(is_name);
    let are_values = values.iter().all(|v| v.is_empty() || is_name(v));
    (is_key && are_values).then(|| Requirement {
        key: key.to_owned(),
        operator,
        values,
    })
}

fn is_name(text: &str) -> bool {
    let is_edge = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(is_edge)
        && text.ends_with(is_edge)
        && text.chars().all(|c| is_edge(c) || "-_.".contains(c))
}
