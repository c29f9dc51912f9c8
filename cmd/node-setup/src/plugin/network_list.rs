//! Keeps noverlay's network configuration file. Runtimes use the first file by name.
//! Invariant: entries that other programs have chained stay, and no other plugin's file is changed.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::{Value, json};

use crate::system;

pub(super) const PLUGIN: &str = "noverlay-cni";
const USUAL: &str = "10-noverlay.conflist";
/// A migrated node's file, which sorts before those of other pod networks, and after Multus'.
const PREFERRED: &str = "01-noverlay.conflist";

/// The subdirectory from which Multus reads its default network. Runtimes ignore it.
const FOR_MULTUS: &str = "noverlay";

/// Whether and how `hostPort` works.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Portmap {
    Missing,
    /// The plugin chooses iptables whenever that command exists.
    Automatic,
    /// For a kernel without the iptables extensions that the plugin would use.
    Nftables,
}

/// Moves the file to the directory that should have it, with its chained entries, and returns that directory.
///
/// With Multus, the runtime must not see the file, because a pod that started before Multus would lack its other networks. A node
/// that already has the file keeps it until Multus has taken over, so that it stays Ready and no other network gets its pods.
pub(super) fn relocate(directory: &Path, is_for_multus: bool) -> Result<PathBuf> {
    let inner = directory.join(FOR_MULTUS);
    if is_for_multus {
        std::fs::create_dir_all(&inner)
            .with_context(|| format!("cannot create {}", inner.display()))?;
    }
    for name in [USUAL, PREFERRED] {
        let (outer, inner) = (directory.join(name), inner.join(name));
        let (from, to) = if is_for_multus {
            (outer, inner)
        } else {
            (inner, outer)
        };
        if !from.exists() {
            continue;
        }
        if !(is_for_multus && to.exists()) {
            system::replace(&to, system::read(&from)?.as_bytes(), 0o644)?;
        }
        if !is_for_multus || is_delegated(directory) {
            system::remove(&from)?;
            system::log(&format!("moved {} to {}", from.display(), to.display()));
        }
    }
    Ok(if is_for_multus {
        inner
    } else {
        directory.to_owned()
    })
}

/// Whether Multus' file embeds noverlay's, or names it in the subdirectory.
fn is_delegated(directory: &Path) -> bool {
    let texts =
        ["00-multus.conf", "00-multus.conflist"].map(|name| system::read(&directory.join(name)));
    (texts.iter().flatten())
        .any(|text| text.contains(PLUGIN) || text.contains(&format!("/{FOR_MULTUS}/")))
}

pub(super) fn keep(
    directory: &Path,
    socket: &Path,
    portmap: Portmap,
    is_migrating: bool,
) -> Result<()> {
    let (usual, preferred) = (directory.join(USUAL), directory.join(PREFERRED));
    if is_migrating {
        match system::read(&pod_network::migration_file(socket)).as_deref() {
            Ok("true") => {}
            Ok("false") => return system::remove(&preferred).and(system::remove(&usual)),
            // The node-agent has not read its Node yet.
            _ => return Ok(()),
        }
    }
    let path = if is_migrating || preferred.exists() {
        preferred
    } else {
        usual
    };
    let existing =
        serde_json::from_str(&system::read(&path).unwrap_or_default()).unwrap_or_default();
    let wanted = configuration(&existing, socket, portmap);
    if wanted != existing {
        system::replace(&path, &serde_json::to_vec_pretty(&wanted)?, 0o644)?;
        system::log(&format!("installed {}", path.display()));
    }
    Ok(())
}

/// The version is not 1.1.0. containerd 1.6 rejects it, and newer runtimes would poll STATUS and make the node NotReady
/// whenever the node-agent restarts. CHECK is off because a restarted CRI-O replaces every pod for which it fails.
fn configuration(existing: &Value, socket: &Path, backend: Portmap) -> Value {
    let portmap = backend != Portmap::Missing;
    let mut plugins = vec![json!({"type": PLUGIN, "socket": socket})];
    let is = |entry: &Value, name: &str| entry.get("type").is_some_and(|kind| kind == name);
    let chained = existing
        .get("plugins")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    if portmap && !chained.clone().any(|entry| is(entry, "portmap")) {
        plugins.push(json!({"type": "portmap", "capabilities": {"portMappings": true}}));
    }
    plugins.extend(
        chained
            .filter(|entry| !is(entry, PLUGIN) && (portmap || !is(entry, "portmap")))
            .cloned(),
    );
    let entries = plugins.iter_mut().filter(|entry| is(entry, "portmap"));
    for entry in entries.filter_map(Value::as_object_mut) {
        if backend == Portmap::Nftables && !entry.contains_key("backend") {
            entry.insert("backend".to_owned(), json!("nftables"));
            // Older versions of this backend would also translate forwarded connections to the port.
            for key in ["conditionsV4", "conditionsV6"] {
                entry.entry(key).or_insert(json!(["fib daddr type local"]));
            }
        }
    }
    json!({"cniVersion": "1.0.0", "name": "noverlay", "disableCheck": true, "plugins": plugins})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chained_plugin_stays() {
        let mut existing = configuration(&Value::Null, Path::new("old"), Portmap::Missing);
        let mesh = json!({"type": "istio-cni", "log_level": "info"});
        existing["plugins"]
            .as_array_mut()
            .unwrap()
            .push(mesh.clone());
        let new = configuration(&existing, Path::new("new"), Portmap::Automatic);
        assert_eq!(new["plugins"][0]["socket"], "new");
        assert_eq!(new["plugins"][2], mesh);
        assert_eq!(
            configuration(&new, Path::new("new"), Portmap::Automatic),
            new
        );
    }

    #[test]
    fn portmap_gets_nftables_only_if_it_needs_that_and_has_no_backend() {
        let list = |existing: &Value, backend| configuration(existing, Path::new("s"), backend);
        let mut usual = list(&Value::Null, Portmap::Automatic);
        assert_eq!(usual["plugins"][1].get("backend"), None);
        assert_eq!(
            list(&usual, Portmap::Nftables)["plugins"][1]["backend"],
            "nftables"
        );
        usual["plugins"][1]["backend"] = json!("iptables");
        assert_eq!(list(&usual, Portmap::Nftables), usual);
    }

    #[test]
    fn the_file_moves_to_multus_and_back_with_its_chained_plugins() {
        let directory = tempfile::tempdir().unwrap();
        let (outer, inner) = (directory.path(), directory.path().join(FOR_MULTUS));
        let own = r#"{"name": "noverlay", "plugins": [{"type": "tuning"}]}"#;
        std::fs::write(outer.join(USUAL), own).unwrap();
        relocate(outer, true).unwrap();
        assert!(outer.join(USUAL).exists() && inner.join(USUAL).exists());
        std::fs::write(outer.join("00-multus.conf"), PLUGIN).unwrap();
        for is_for_multus in [true, true, false] {
            let used = relocate(outer, is_for_multus).unwrap();
            keep(&used, Path::new("s"), Portmap::Missing, false).unwrap();
            let text = system::read(&used.join(USUAL)).unwrap();
            assert!(text.contains("tuning") && text.contains(PLUGIN), "{text}");
            let found = [outer, &inner].map(|directory| directory.join(USUAL).exists());
            assert_eq!(found, [!is_for_multus, is_for_multus]);
        }
    }

    #[test]
    fn a_migration_follows_the_label_and_keeps_its_file_afterwards() {
        let directory = tempfile::tempdir().unwrap();
        let (directory, socket) = (directory.path(), directory.path().join("cni.sock"));
        for (label, is_migrating, has_file) in [
            ("", true, false),
            ("true", true, true),
            ("", true, true),
            ("false", true, false),
            ("true", true, true),
            ("false", false, true),
        ] {
            std::fs::write(pod_network::migration_file(&socket), label).unwrap();
            keep(directory, &socket, Portmap::Missing, is_migrating).unwrap();
            assert_eq!(
                [PREFERRED, USUAL].map(|name| directory.join(name).exists()),
                [has_file, false]
            );
        }
    }
}
