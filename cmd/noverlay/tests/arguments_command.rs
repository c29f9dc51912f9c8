//! Commands accept kubectl's argument forms, and their output is complete and safe to share.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod folder;
mod ran;

use std::process::{Command, Stdio};

use folder::{BUILD, FABRIC, Folder, assert_has, node, peer};
use ran::{Ran, noverlay};

fn render(more: &[&str], objects: &str) -> Ran {
    noverlay(
        &[&["frr", "render", "--node=n1", "-f-"], more].concat(),
        objects,
    )
}

/// The world is a directory with a Node and an FRRConfiguration.
fn plan(more: &[&str], change: &str) -> Ran {
    let folder = Folder::new();
    folder.write("n1.json", node(1).to_string());
    folder.write("tor.yml", peer(", password: hush-old"));
    let config = folder.write("noverlay.conf", BUILD);
    let world = config.trim_end_matches("noverlay.conf");
    noverlay(
        &[&["plan", "--config", &config, "--world", world], more].concat(),
        change,
    )
}

#[test]
fn delete_accepts_the_names_that_kubectl_accepts() {
    for name in ["node/n1", "nodes/n1", "no/n1", "nodes.v1./n1"] {
        assert_has(&plan(&["--delete", name], "").out, &["delete Node n1"]);
    }
    for name in [
        "frrconfiguration.frrk8s.metallb.io/tor",
        "frrconfigurations.v1beta1.frrk8s.metallb.io/frr-k8s-system/tor",
    ] {
        assert_has(
            &plan(&["--delete", name], "").out,
            &["delete FRRConfiguration frr-k8s-system/tor"],
        );
    }
    assert_has(
        &plan(&["--delete", "nodes.example.org/n1"], "").err,
        &["unknown kind", "allowed: Node"],
    );
}

#[test]
#[expect(deprecated, reason = "only the released types show the parsed value")]
fn the_uninstall_timeout_is_seconds_or_a_duration() {
    for text in ["90", "1m30s", "89500ms"] {
        let arguments = noverlay::arguments(
            ["noverlay", "uninstall-node", "--all", "--timeout", text].map(Into::into),
        );
        assert!(
            matches!(arguments.command, noverlay::Command::UninstallNode(found) if found.timeout == 90)
        );
    }
}

#[test]
fn render_uses_the_only_namespace_of_its_input() {
    let source = |namespace| {
        peer(", passwordSecret: {name: s}").replace("frr-k8s-system", namespace) + "---\n"
    };
    let one = source("a")
        + "{apiVersion: v1, kind: Secret, metadata: {name: s}, type: kubernetes.io/basic-auth, stringData: {password: x}}";
    assert_has(&render(&[], &one).out, &["remote-as 65000"]);
    let two = source("b") + &one;
    assert_has(
        &render(&[], &two).err,
        &["error: ", "several namespaces (a, b)"],
    );
    assert_has(
        &render(&["--frr-namespace=b"], &two).out,
        &["remote-as 65000"],
    );
}

#[test]
fn no_output_has_a_password() {
    let objects = peer(", password: hush-new")
        + r#"  raw: {rawConfig: "key chain a\n key 1\n  key-string hush\nrouter bgp 64512\n neighbor 192.0.2.254 pass hush"}
---
apiVersion: v1
kind: Secret
metadata:
  name: s
  annotations:
    kubectl.kubernetes.io/last-applied-configuration: '{"stringData":{"a":"hush"}}'
    example.org/original: '{"kind":"Secret","stringData":{"a":"hush"}}'
data: {b: hush}
stringData: {a: hush}
---
{apiVersion: metallb.io/v1beta2, kind: BGPPeer, metadata: {name: a}, spec: {password: hush}}
---
apiVersion: k8s.ovn.org/v1
kind: RouteAdvertisements
metadata: {name: pods}
spec: {advertisements: [PodNetwork], nodeSelector: {}, frrConfigurationSelector: {}, networkSelectors: [{networkSelectionType: DefaultNetwork}]}
"#;
    let folder = Folder::new();
    let running = folder.write(
        "frr.conf",
        "interface a\n ip ospf authentication-key hush\n",
    );
    let diff = noverlay(
        &["frr", "diff", "--node=n1", "-f-", "--against", &running],
        &objects,
    );
    let plans = ["--diff", "-oyaml", "-ojson"].map(|flag| plan(&["-f-", flag], &objects));
    for ran in plans.into_iter().chain([diff, render(&[], &objects)]) {
        let text = ran.out + &ran.err;
        assert!(
            text.contains("<retracted>") && !text.contains("hush"),
            "{text}"
        );
    }
    assert_has(
        &plan(&["-f-", "--diff"], &peer(", password: other")).out,
        &["only hidden values differ"],
    );
}

#[test]
fn no_error_quotes_a_password() {
    let folder = Folder::new();
    let mut runs = vec![folder.plan("[default]\npassword: 7171717", "", "")];
    let toml = folder.write("a.toml", "[default]\npassword = \"7171717");
    runs.push(noverlay(&["plan", "--world=-", "--config", &toml], ""));
    for field in [
        ", password: 7171717",
        ", password: [7171717]",
        ", password:7171717",
        " password 7171717",
        ", password: \"7171717",
        ", password: *7171717",
        ", passwordSecret: '7171717'",
        ", password: 7171717 a",
    ] {
        let stored = format!(
            "{}\n---\n{}",
            node(1),
            peer(field).replace("name: tor", "name: tor, uid: u")
        );
        runs.extend([
            render(&[], &peer(field)),
            plan(&["-f-"], &peer(field)),
            folder.plan(FABRIC, &stored, ""),
        ]);
    }
    for ran in runs {
        let text = ran.out + &ran.err;
        assert!(
            text.to_lowercase().contains("password") || ran.status == Some(2),
            "{text}"
        );
        assert!(!text.contains("7171717"), "{text}");
    }
}

#[test]
fn a_write_error_fails_and_a_closed_pipe_does_not() {
    let run = |out: Stdio| {
        Command::new(env!("CARGO_BIN_EXE_noverlay"))
            .args(["completion", "bash"])
            .stdout(out)
            .output()
            .unwrap()
    };
    let full = run(std::fs::File::options()
        .write(true)
        .open("/dev/full")
        .unwrap()
        .into());
    assert_eq!(full.status.code(), Some(2));
    assert_has(
        &String::from_utf8_lossy(&full.stderr),
        &["cannot write to standard output"],
    );
    let (_, writer) = std::io::pipe().unwrap();
    assert!(run(writer.into()).status.success());
}

#[test]
fn escape_sequences_reach_neither_messages_nor_a_terminal() {
    let object = peer(r#", "a\e[2J": 1"#) + r#"  raw: {rawConfig: "! b\e[2J"}"#;
    let piped = render(&[], &object);
    assert_has(&piped.err, &[r"a\u{1b}[2J"]);
    assert_has(&piped.out, &["b\x1b[2J"]);
    let folder = Folder::new();
    let command = format!(
        "'{}' frr render --node n1 -f '{}'",
        env!("CARGO_BIN_EXE_noverlay"),
        folder.write("a.yaml", object)
    );
    let terminal = Command::new("script")
        .args(["-qc", &command, "/dev/null"])
        .output()
        .unwrap();
    assert_has(&String::from_utf8_lossy(&terminal.stdout), &[r"b\u{1b}[2J"]);
    assert!(!terminal.stdout.contains(&0x1b));
}
