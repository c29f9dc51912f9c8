//! The sample output in the documentation is what the commands print; `UPDATE_GOLDEN=1` rewrites it.
//!
//! In: `console` blocks after a line `<!-- sample: NAME -->`, and the unpacked bundle `tests/samples/NAME`, which
//! `hack/capture-samples` takes from a lab. Out: a failure if a block differs from the output of its `$ noverlay` lines.
//! Not here: whether that output is correct (`hack/lab faults`).
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod ran;

use std::collections::BTreeSet;
use std::process::Command;

const PAGES: [&str; 2] = ["../../README.md", "../../docs/troubleshooting.md"];
const SAMPLES: &str = "tests/samples";
const MARKER: &str = "<!-- sample: ";
const PROMPT: &str = "$ noverlay ";

/// What a command prints for the cluster in a sample.
fn output(sample: &str, command: &str) -> String {
    // This command needs the live cluster, so its output was recorded with the sample.
    if command == format!("bundle -o {sample}.tar.gz") {
        return std::fs::read_to_string(format!("{SAMPLES}/{sample}.txt")).unwrap();
    }
    let directory = tempfile::tempdir().unwrap();
    let bundle = directory.path().join("bundle.tar.gz");
    let bundle = bundle.to_str().unwrap();
    let source = format!("{SAMPLES}/{sample}");
    let entries = std::fs::read_dir(&source).unwrap();
    let names: BTreeSet<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
    let mut tar = Command::new("tar");
    tar.args(["-czf", bundle, "-C", &source]).args(names);
    assert!(tar.status().unwrap().success(), "cannot pack {source}");
    let offline = format!(" --from {sample}.tar.gz");
    let command = command.strip_suffix(&offline).unwrap_or(command);
    let words: Vec<&str> = command.split(' ').chain(["--from", bundle]).collect();
    let ran = ran::noverlay(&words, "");
    let status = Some(i32::from(sample != "healthy"));
    assert_eq!(ran.status, status, "{command}: {}{}", ran.out, ran.err);
    ran.out
}

/// A page with each marked block regenerated. Adds the subcommands that it ran to `seen`.
fn regenerate(page: &str, seen: &mut BTreeSet<String>) -> String {
    let mut parts = page.split(MARKER);
    let mut text = parts.next().unwrap().to_owned();
    for part in parts {
        let (sample, rest) = part.split_once(" -->\n```console\n").unwrap();
        let (block, rest) = rest.split_once("```").unwrap();
        text += &format!("{MARKER}{sample} -->\n```console\n");
        for command in block.lines().filter_map(|line| line.strip_prefix(PROMPT)) {
            seen.extend(command.split(' ').next().map(str::to_owned));
            text += &format!("{PROMPT}{command}\n");
            for line in output(sample, command).lines() {
                text += &format!("{}\n", line.trim_end());
            }
        }
        text += &format!("```{rest}");
    }
    text
}

#[test]
fn the_documentation_shows_what_the_commands_print() {
    let mut seen = BTreeSet::new();
    for file in PAGES {
        let page = std::fs::read_to_string(file).unwrap();
        assert!(page.contains(MARKER), "{file} has no sample");
        let regenerated = regenerate(&page, &mut seen);
        if std::env::var("UPDATE_GOLDEN").is_ok_and(|value| value == "1") {
            std::fs::write(file, regenerated).unwrap();
        } else {
            let diff = similar::TextDiff::from_lines(&page, &regenerated);
            let diff = diff.unified_diff().to_string();
            assert!(diff.is_empty(), "UPDATE_GOLDEN=1 rewrites {file}:\n{diff}");
        }
    }
    assert_eq!(Vec::from_iter(seen), ["bundle", "check", "status", "why"]);
}
