//! Completion, pages of the manual, and the name under which kubectl calls it.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output};

fn run(program: &Path, words: &[&str]) -> Output {
    Command::new(program).args(words).output().unwrap()
}

fn noverlay() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_noverlay"))
}

#[test]
fn a_shell_takes_its_completion_and_completes_commands() {
    let said = run(noverlay(), &["completion", "bash"]);
    assert!(said.status.success());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("noverlay.bash");
    std::fs::write(&file, said.stdout).unwrap();
    let script = format!(
        "source {}; COMP_WORDS=(noverlay st) COMP_CWORD=1; _noverlay noverlay st noverlay; echo ${{COMPREPLY[@]}}",
        file.display()
    );
    let said = run(Path::new("bash"), &["-c", &script]);
    assert_eq!(String::from_utf8_lossy(&said.stdout).trim(), "status");
    for shell in ["zsh", "fish"] {
        let said = run(noverlay(), &["completion", shell]);
        assert!(said.status.success() && said.stdout.len() > 1000, "{shell}");
    }
    let wrong = run(noverlay(), &["completion", "csh"]);
    assert_eq!(wrong.status.code(), Some(2));
}

#[test]
fn each_command_has_a_page_of_the_manual() {
    let folder = tempfile::tempdir().unwrap();
    let pages = folder.path().join("man1");
    let said = run(noverlay(), &["man", pages.to_str().unwrap()]);
    assert!(said.status.success(), "{said:?}");
    for page in [
        "noverlay",
        "noverlay-status",
        "noverlay-plan",
        "noverlay-frr-render",
    ] {
        let text = std::fs::read_to_string(pages.join(format!("{page}.1"))).unwrap();
        assert!(
            text.contains(".TH") && text.contains("NAME"),
            "{page}: {text}"
        );
    }
    let nowhere = run(noverlay(), &["man", "/proc/none"]);
    assert_eq!(nowhere.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&nowhere.stderr).contains("/proc/none"));
}

#[test]
fn under_the_name_of_a_plugin_it_is_called_as_kubectl_calls_it() {
    let folder = tempfile::tempdir().unwrap();
    let plugin = folder.path().join("kubectl-noverlay");
    symlink(noverlay(), &plugin).unwrap();
    let said = run(&plugin, &["status", "--help"]);
    let text = String::from_utf8_lossy(&said.stdout).into_owned();
    assert!(text.contains("Usage: kubectl noverlay status"), "{text}");
    let said = run(noverlay(), &["status", "--help"]);
    assert!(String::from_utf8_lossy(&said.stdout).contains("Usage: noverlay status"));
}
