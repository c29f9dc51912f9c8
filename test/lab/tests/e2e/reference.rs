//! The flags in docs/reference/cli.md are what the built programs print; `UPDATE_GOLDEN=1` writes them again.
//! In: `-h` of each program and subcommand. Out: a failure where the page differs. Not here: a lab.

use std::process::Command;

use crate::harness::{able, built};

/// The help of a command, followed by that of its subcommands.
fn help(program: &str, words: &[&str]) -> String {
    let said = Command::new(built().join(program))
        .args(words)
        .arg("-h")
        .output()
        .unwrap();
    assert!(said.status.success(), "{program} {words:?}: {said:?}");
    let text = String::from_utf8(said.stdout).unwrap();
    let mut all = format!("$ {} -h\n{text}\n", [&[program], words].concat().join(" "));
    let listed = text.lines().skip_while(|line| *line != "Commands:").skip(1);
    for command in listed.map_while(|line| line.split_whitespace().next()) {
        if command != "help" {
            all += &help(program, &[words, &[command]].concat());
        }
    }
    all
}

#[test]
fn the_documented_flags_are_those_of_the_programs() {
    if !able() {
        return;
    }
    let programs = ["cluster-manager", "node-agent", "frr-agent", "noverlay"];
    let printed = programs.map(|program| help(program, &[])).concat();
    let file = "../../docs/reference/cli.md";
    let page = std::fs::read_to_string(file).unwrap();
    let (_, section) = page.split_once("\n## Flags\n").unwrap();
    let (_, block) = section.split_once("```text\n").unwrap();
    let (documented, _) = block.split_once("\n```").unwrap();
    if std::env::var("UPDATE_GOLDEN").is_ok_and(|value| value == "1") {
        std::fs::write(file, page.replace(documented, printed.trim_end())).unwrap();
        return;
    }
    assert_eq!(documented, printed.trim_end(), "UPDATE_GOLDEN=1 writes it");
}
