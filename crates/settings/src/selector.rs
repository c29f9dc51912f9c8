//! Label selectors in the text form of `kubectl -l`.
//! In: the value of a key. Out: a selector. Invariant: it has at least one requirement, so it never selects everything by accident.
//! Not here: matching (`model`).

use model::selector::LabelSelector;
use model::selector::text::{ALLOWED, parse};

use crate::SettingsError;
use crate::reader::Reader;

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
