//! A bill of materials in SPDX 2.3 (JSON).
//!
//! In: Debian's packages of an image, crates of its programs. Out: the document. Invariant: the same image has the same document.
//! Not here: the licenses of the image and of Debian's packages, and their sources, which `notices` adds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::layout::digest;
use super::root::output;

/// A crate that a program is built of.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Crate {
    pub(crate) name: String,
    pub(crate) version: String,
    /// An SPDX expression, as the crate says.
    pub(crate) licence: String,
}

/// The crates that programs are built of, but for those that only builds use.
pub(crate) fn crates(top: &Path, programs: &[&str]) -> Result<BTreeSet<Crate>> {
    let mut command = Command::new("cargo");
    command.current_dir(top);
    command.args(["tree", "--locked", "--edges", "normal", "--prefix", "none"]);
    command.args(["--format", "{p}|{l}"]);
    for program in programs {
        command.args(["--package", program]);
    }
    Ok(read_tree(&output(&mut command)?))
}

/// Reads lines as `serde v1.0.228|MIT OR Apache-2.0`; a crate of this workspace has its folder, a repeated one `(*)`, behind it.
fn read_tree(text: &str) -> BTreeSet<Crate> {
    let lines = text.lines().filter_map(|line| line.split_once('|'));
    let crates = lines.filter_map(|(of, licence)| {
        let mut words = of.split_whitespace();
        let (name, version) = (words.next()?, words.next()?.strip_prefix('v')?);
        Some(Crate {
            name: name.to_owned(),
            version: version.to_owned(),
            licence: licence.trim_end_matches("(*)").trim().replace('/', " OR "),
        })
    });
    crates.collect()
}

/// The document.
pub(crate) fn bill(
    image: &str,
    commit: &str,
    packages: &BTreeMap<String, String>,
    crates: &BTreeSet<Crate>,
) -> Result<String> {
    let mut all = vec![package(
        "SPDXRef-image",
        &format!("noverlay {image}"),
        commit,
        "NOASSERTION",
        &format!("pkg:oci/{image}"),
    )];
    for (name, version) in packages {
        let purl = format!(
            "pkg:deb/debian/{name}@{}",
            version.replace('+', "%2B").replace(':', "%3A")
        );
        all.push(package(
            &id("deb", name, version),
            name,
            version,
            "NOASSERTION",
            &purl,
        ));
    }
    for Crate {
        name,
        version,
        licence,
    } in crates
    {
        let licence = if licence.is_empty() {
            "NOASSERTION"
        } else {
            licence
        };
        let purl = format!("pkg:cargo/{name}@{version}");
        all.push(package(
            &id("crate", name, version),
            name,
            version,
            licence,
            &purl,
        ));
    }
    let relationships = relationships(&all);
    let content = digest(serde_json::to_string(&all).context("bill")?.as_bytes());
    let document = json!({
        "spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": "SPDXRef-DOCUMENT",
        "name": format!("noverlay-{image}"),
        "documentNamespace": format!("https://noverlay.io/spdx/{image}/{content}"),
        "creationInfo": {"created": "1970-01-01T00:00:00Z", "creators": ["Tool: noverlay-xtask"]},
        "packages": all, "relationships": relationships,
    });
    let text = serde_json::to_string_pretty(&document).context("bill")?;
    Ok(text + "\n")
}

/// The document describes the image, and the image contains the rest.
fn relationships(packages: &[Value]) -> Vec<Value> {
    let ids = packages.iter().filter_map(|p| p.get("SPDXID")?.as_str());
    let of = ids.map(|id| match id {
        "SPDXRef-image" => ("SPDXRef-DOCUMENT", "DESCRIBES", id),
        _ => ("SPDXRef-image", "CONTAINS", id),
    });
    of.map(|(of, kind, id)| {
        json!({"spdxElementId": of, "relationshipType": kind, "relatedSpdxElement": id})
    })
    .collect()
}

/// A package of the document.
fn package(id: &str, name: &str, version: &str, licence: &str, purl: &str) -> Value {
    json!({
        "SPDXID": id, "name": name, "versionInfo": version,
        "downloadLocation": "NOASSERTION", "filesAnalyzed": false,
        "licenseConcluded": "NOASSERTION", "licenseDeclared": licence, "copyrightText": "NOASSERTION",
        "externalRefs": [{
            "referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl,
        }],
    })
}

/// Letters, digits, dots and hyphens are all that an id may have.
fn id(kind: &str, name: &str, version: &str) -> String {
    let text = format!("SPDXRef-{kind}-{name}-{version}");
    let is_good = |c: char| c.is_ascii_alphanumeric() || c == '.' || c == '-';
    text.chars()
        .map(|c| if is_good(c) { c } else { '-' })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crates_are_read_with_their_licences_once_each() {
        let text = "node-agent v0.1.0 (/src/cmd/node-agent)|Apache-2.0\nserde v1.0.228|MIT OR Apache-2.0\nserde v1.0.228|MIT OR Apache-2.0 (*)\nold v0.1.0|MIT/Apache-2.0\n";
        let found = Vec::from_iter(read_tree(text));
        let shown: Vec<String> = found
            .iter()
            .map(|c| format!("{} {} {}", c.name, c.version, c.licence))
            .collect();
        assert_eq!(
            shown,
            [
                "node-agent 0.1.0 Apache-2.0",
                "old 0.1.0 MIT OR Apache-2.0",
                "serde 1.0.228 MIT OR Apache-2.0",
            ]
        );
    }

    #[test]
    fn a_bill_names_every_package_by_an_id_that_is_allowed() {
        let packages = BTreeMap::from([("libc6".to_owned(), "2.36-9+deb12u10".to_owned())]);
        let crates = read_tree("serde_json v1.0.1|MIT");
        let text = bill("node-agent", "abc", &packages, &crates).unwrap();
        let document: Value = serde_json::from_str(&text).unwrap();
        let ids: Vec<&str> = document["packages"]
            .as_array()
            .unwrap()
            .iter()
            .map(|package| package["SPDXID"].as_str().unwrap())
            .collect();
        let expected = [
            "SPDXRef-image",
            "SPDXRef-deb-libc6-2.36-9-deb12u10",
            "SPDXRef-crate-serde-json-1.0.1",
        ];
        assert_eq!(ids, expected);
        assert_eq!(document["relationships"].as_array().unwrap().len(), 3);
        assert!(text.contains("pkg:deb/debian/libc6@2.36-9%2Bdeb12u10"));
    }
}
