//! The container runtime's network configurations. It uses the first by name.

use std::collections::BTreeMap;
use std::path::Path;

use api::reports::host::{ATTACHES_NEW_PODS, MIGRATION};
use telemetry::Condition;

/// The contents by name.
type Files = BTreeMap<String, String>;

pub(super) fn read(directory: &Path) -> Files {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter_map(|entry| {
        let (name, path) = (entry.file_name().into_string().ok()?, entry.path());
        let is_used = [".conf", ".conflist", ".json"]
            .iter()
            .any(|end| name.ends_with(end));
        (is_used && !path.is_dir())
            .then(|| (name, std::fs::read_to_string(path).unwrap_or_default()))
    });
    files.collect()
}

/// Multus embeds its default network, or names its file or its NetworkAttachmentDefinition.
fn may_call_noverlay(text: &str) -> bool {
    let file: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
    let delegate = file.get("clusterNetwork").and_then(|name| name.as_str());
    text.contains("noverlay") || delegate.is_some_and(|name| !name.starts_with('/'))
}

fn rename<'a>(names: impl Iterator<Item = &'a String>) -> Option<String> {
    let quoted = names.map(|name| {
        // mv would take a leading dash for an option.
        let directory = if name.starts_with('-') { "./" } else { "" };
        format!("{directory}{}", name.replace('\'', "'\\''"))
    });
    let commands = Vec::from_iter(quoted.map(|name| format!("mv '{name}' '{name}.disabled'")));
    (!commands.is_empty()).then(|| format!("run: cd /etc/cni/net.d && {}", commands.join(" && ")))
}

pub(super) fn shadowing(files: &Files) -> Option<String> {
    let (own, _) = files.iter().find(|(_, text)| may_call_noverlay(text))?;
    let (first, command) = (
        files.keys().next()?,
        rename(files.keys().take_while(|name| *name != own))?,
    );
    Some(format!(
        "the container runtime prefers {first} to {own}, so new pods bypass noverlay and its policies; {command}"
    ))
}

pub(super) fn has_own(files: &Files) -> bool {
    files
        .keys()
        .any(|name| name.ends_with("-noverlay.conflist"))
}

pub(super) fn selection(files: &Files) -> Condition {
    let first = files.first_key_value();
    let is_selected = first.is_some_and(|(_, text)| text.contains("noverlay"));
    let name = first.map_or("no configuration", |(name, _)| name);
    Condition::new(
        ATTACHES_NEW_PODS,
        is_selected,
        MIGRATION.1.name(),
        format!("the container runtime uses {name}"),
    )
}

pub(super) fn leftovers(files: &Files) -> String {
    let others = files.iter().filter(|(_, text)| !may_call_noverlay(text));
    match rename(others.map(|(name, _)| name)) {
        Some(command) => format!("the host has another CNI configuration; {command}"),
        None => "the host has no other CNI configuration".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_earlier_file_that_does_not_delegate_shadows_the_plugin() {
        for (name, text, shadows) in [
            ("10-flannel.conflist", "{}", true),
            ("05-empty.json", "", true),
            ("10-flannel.conflist.disabled", "{}", false),
            ("87-podman.conflist", "{}", false),
            (
                "00-multus.conf",
                r#"{"delegates": [{"type": "noverlay-cni"}]}"#,
                false,
            ),
            ("00-multus.conf", r#"{"clusterNetwork": "main"}"#, false),
            (
                "00-multus.conf",
                r#"{"clusterNetwork": "/net.d/10-calico.conflist"}"#,
                true,
            ),
        ] {
            let directory = tempfile::tempdir().unwrap();
            std::fs::write(directory.path().join(name), text).unwrap();
            assert_eq!(shadowing(&read(directory.path())), None);
            std::fs::write(
                directory.path().join("10-noverlay.conflist"),
                "noverlay-cni",
            )
            .unwrap();
            let message = shadowing(&read(directory.path())).unwrap_or_default();
            assert_eq!(
                message.contains(&format!("mv '{name}'")),
                shadows,
                "{name} {text}"
            );
        }
    }
}
