//! Reloads leave the host's global IP forwarding as the administrator set it.
#![expect(clippy::unwrap_used, reason = "a test stops at the first surprise")]

use std::process::Command;

use frr_agent_tests::{Fixture, lacks_tools};

const SYSCTLS: [&str; 2] = ["net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding"];

fn sysctl(fixture: &Fixture, arguments: &[String]) -> String {
    let output = Command::new("ip")
        .args(["netns", "exec", fixture.frr.namespace(), "sysctl", "-n"])
        .args(arguments)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().replace('\n', "")
}

fn assignments(values: [u8; 2]) -> Vec<String> {
    let pairs = SYSCTLS.iter().zip(values);
    pairs.map(|(key, value)| format!("{key}={value}")).collect()
}

/// Causes a reload, and returns both sysctls after it.
fn after_reload(fixture: &Fixture, raw: &str, round: u8) -> String {
    let line = format!("ip prefix-list round-{round} seq 1 deny any");
    fixture.object(
        &format!("round-{round}"),
        &format!("  raw: {{rawConfig: \"{raw}\\n{line}\\n\"}}"),
    );
    fixture.loads(&line);
    sysctl(fixture, &SYSCTLS.map(str::to_owned))
}

#[test]
fn reloads_change_forwarding_only_if_raw_configuration_sets_it() {
    if lacks_tools() {
        return;
    }
    let mut fixture = Fixture::start("");
    sysctl(&fixture, &assignments([0, 0]));
    fixture.own_tool();
    fixture.start_agent();
    assert_eq!(after_reload(&fixture, "", 1), "00");
    // FRR would apply such a line when it starts, whatever the sysctl is by then.
    assert!(!fixture.conf().contains("forwarding"));

    sysctl(&fixture, &assignments([1, 0]));
    assert_eq!(after_reload(&fixture, "", 2), "10");

    // Both change after the agent has looked, and before the tool does.
    fixture.tool_after(&format!(
        "import subprocess\nsubprocess.run(['ip', 'netns', 'exec', {:?}, 'sysctl'] + {:?}, check=True)",
        fixture.frr.namespace(),
        assignments([0, 1])
    ));
    assert_eq!(after_reload(&fixture, "", 3), "01");
    fixture.mend_tool();

    sysctl(&fixture, &assignments([0, 0]));
    assert_eq!(after_reload(&fixture, "ip forwarding", 4), "10");
    let corrections = fixture.metric("noverlay_frr_drift_corrections_total", "");
    assert!(corrections < 0.5, "a sysctl was taken for drift");
}
