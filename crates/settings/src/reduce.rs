//! Reduces a configuration file to the keys that noverlay reads, so that it can be shared.
//! In: a file's name and text. Out: text in the same syntax.
//! Invariant: comments and unknown keys, such as OVN-Kubernetes' API token, are left out; the settings stay the same.

use toml::Value;

use crate::reader::Syntax;
use crate::{SettingsError, config, read};

/// The file without comments and unknown keys, with `edit` applied to each string value.
///
/// # Errors
/// If the file is not valid.
pub fn known_keys_only(
    file: &str,
    text: &str,
    edit: impl Fn(&str) -> String,
) -> Result<String, SettingsError> {
    render(file, &read::table(file, text)?, edit)
}

/// The known keys of a valid table, in the syntax of `file`.
pub(crate) fn render(
    file: &str,
    table: &toml::Table,
    edit: impl Fn(&str) -> String,
) -> Result<String, SettingsError> {
    let mut out = String::new();
    let mut current = None;
    for (section, key) in config::known_keys(file, table)? {
        let Some(value) = table.get(section).and_then(|keys| keys.get(key)) else {
            continue;
        };
        if current.replace(section) != Some(section) {
            out.push_str(&format!("[{section}]\n"));
        }
        let value = edited(value, &edit);
        match Syntax::of(file) {
            Syntax::Toml => out.push_str(&format!("{key} = {value}\n")),
            Syntax::Gcfg => out.push_str(&gcfg_lines(key, &value)),
        }
    }
    Ok(out)
}

fn edited(value: &Value, edit: &impl Fn(&str) -> String) -> Value {
    match (value.as_str(), value.as_array()) {
        (Some(text), _) => Value::String(edit(text)),
        (_, Some(items)) => Value::Array(items.iter().map(|item| edited(item, edit)).collect()),
        (None, None) => value.clone(),
    }
}

fn gcfg_lines(key: &str, value: &Value) -> String {
    match (value.as_str(), value.as_array()) {
        (Some(text), _) => {
            let text = text.replace('\\', r"\\").replace('"', "\\\"");
            format!("{key} = \"{}\"\n", text.replace('\n', r"\n"))
        }
        (_, Some(items)) => items.iter().map(|item| gcfg_lines(key, item)).collect(),
        (None, None) => format!("{key}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Daemon, parse_for};

    #[test]
    fn only_known_keys_remain_and_the_settings_are_the_same() {
        let gcfg = "# hidden\n[default]\nmtu = 1400 ; hidden\n[kubernetes]\ntoken = hidden\n\
            service-cidrs = 10.96.0.0/16\nservice-cidrs = fd96::/112\nkubeconfig = \"/a \\\"b\\\" #c\"\n\
            [openshift]\nenable\n[other]\nkey = hidden\n";
        let toml = "# hidden\n[default]\nmtu = 1400\n[kubernetes]\ntoken = 'hidden'\n\
            service-cidrs = ['10.96.0.0/16', 'fd96::/112']\n[openshift]\nenable = true\n";
        for (file, text) in [("a.conf", gcfg), ("a.toml", toml)] {
            let reduced = known_keys_only(file, text, str::to_owned).unwrap();
            assert!(!reduced.contains("hidden"), "{reduced}");
            let [before, after] = [text, &reduced].map(|text| {
                let mut settings = parse_for(file, text, Daemon::ClusterManager).unwrap();
                settings.warnings.clear();
                settings
            });
            assert_eq!(before, after, "{reduced}");
        }
    }
}
