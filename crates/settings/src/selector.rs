//! Label selectors in the text form of `kubectl -l`.
//! In: the value of a key. Out: a selector. Invariant: it has at least one requirement, so it never selects everything by accident.
//! Not here: matching (`model`).

use model::selector::{LabelSelector, Operator, Requirement};

use crate::SettingsError;
use crate::reader::Reader;

const ALLOWED: &str = "allowed: a label selector such as kubernetes.io/os=windows, with the forms key=value, key!=value, key in (a,b), key notin (a,b), key and !key separated by commas";

/// The selector of a key; `None` if the key is absent or empty.
pub(crate) fn read(
    r: &mut Reader<'_>,
    section: &'static str,
    key: &'static str,
) -> Result<Option<LabelSelector>, SettingsError> {
    let Some(text) = r.text(section, key)? else {
        return Ok(None);
    };
    let selector = parse(&text).ok_or_else(|| r.wrong(section, key, &text, ALLOWED))?;
    Ok(Some(selector))
}

fn parse(text: &str) -> Option<LabelSelector> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Daemon;

    fn of(text: &str) -> Result<Option<LabelSelector>, SettingsError> {
        let file = format!("[kubernetes]\nno-hostsubnet-nodes={text}\n");
        crate::parse_for("f.conf", &file, Daemon::ClusterManager).map(|s| s.no_hostsubnet_nodes)
    }

    #[test]
    fn every_form_of_a_selector_selects_what_kubectl_selects() {
        let labels = LabelSelector::label("a.io/os", "windows").match_labels;
        for (text, selects) in [
            ("a.io/os=windows", true),
            ("\"a.io/os == windows\"", true),
            ("a.io/os=", false),
            ("a.io/os!=linux", true),
            ("a.io/os!=windows", false),
            ("a.io/os in (plan9, windows),!gpu", true),
            ("a.io/os notin(plan9,windows)", false),
            ("a.io/os", true),
            ("a.io/os,gpu", false),
            ("!a.io/os", false),
        ] {
            assert_eq!(
                of(text).unwrap().unwrap().matches(&labels),
                selects,
                "{text}"
            );
        }
        assert_eq!(of("\"\"").unwrap(), None);
    }

    #[test]
    fn a_malformed_selector_is_refused_with_the_allowed_forms() {
        for text in [
            ",", "a,", "=b", "a b", "a in (b", "a of (b)", "a=b=c", "a/b/c", "a>1", "!a=b",
        ] {
            let error = of(text).unwrap_err().to_string();
            assert!(error.contains("no-hostsubnet-nodes"), "{error}");
            assert!(error.ends_with(ALLOWED), "{error}");
        }
    }
}
