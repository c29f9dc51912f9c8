//! Tests of parsing a call.

use super::*;

const CONFIG: &str = r#"{"cniVersion":"1.1.0","name":"noverlay","type":"noverlay-cni"}"#;

fn parse(changes: &[(&str, &str)], config: &str) -> Result<Call, Failure> {
    let defaults = [
        ("CNI_COMMAND", "ADD"),
        ("CNI_CONTAINERID", "abc"),
        ("CNI_IFNAME", "eth0"),
        ("CNI_NETNS", "/run/netns/a"),
        (
            "CNI_ARGS",
            "IgnoreUnknown=1;K8S_POD_NAMESPACE=shop;K8S_POD_NAME=web;K8S_POD_UID=",
        ),
    ];
    let environment = |key: &str| {
        let found = changes.iter().chain(&defaults).find(|(k, _)| *k == key);
        found.map(|(_, value)| (*value).to_owned())
    };
    Call::parse(&environment, config.as_bytes())
}

#[test]
fn add_uses_the_default_socket_and_needs_no_uid() {
    let call = parse(&[], CONFIG).unwrap();
    assert_eq!(call.socket, PathBuf::from(DEFAULT_SOCKET));
    let Command::Add { pod, .. } = call.command else {
        panic!("{call:?}");
    };
    assert_eq!(
        (&*pod.namespace, &*pod.name, pod.uid),
        ("shop", "web", None)
    );
}

#[test]
fn del_needs_neither_a_network_namespace_nor_arguments() {
    let changes = [("CNI_COMMAND", "DEL"), ("CNI_NETNS", ""), ("CNI_ARGS", "")];
    let call = parse(&changes, CONFIG).unwrap();
    assert!(matches!(call.command, Command::Del(_)));
}

#[test]
fn an_invalid_variable_is_named() {
    for (key, value) in [
        ("CNI_COMMAND", "add"),
        ("CNI_CONTAINERID", ""),
        ("CNI_CONTAINERID", "-a"),
        ("CNI_IFNAME", "a-name-that-is-too-long"),
        ("CNI_IFNAME", "a/b"),
        ("CNI_IFNAME", ".."),
        ("CNI_NETNS", ""),
        ("CNI_ARGS", "K8S_POD_NAME=web"),
        ("CNI_ARGS", "K8S_POD_NAMESPACE=a/b;K8S_POD_NAME=web"),
        ("CNI_ARGS", "K8S_POD_NAMESPACE=a;K8S_POD_NAME=b_c"),
    ] {
        let failure = parse(&[(key, value)], CONFIG).unwrap_err();
        assert_eq!(failure.code, Code::INVALID_ENVIRONMENT, "{key}={value}");
        assert!(failure.msg.contains(key), "{failure}");
    }
}

#[test]
fn an_invalid_configuration_has_the_specified_code() {
    for (command, config, code) in [
        ("ADD", "{", 6),
        ("ADD", r#"{"cniVersion":"1.1.0","socket":1}"#, 6),
        ("ADD", "{}", 1),
        ("ADD", r#"{"cniVersion":"0.2.0"}"#, 1),
        ("ADD", r#"{"cniVersion":"1.2.0"}"#, 1),
        ("CHECK", r#"{"cniVersion":"0.3.1"}"#, 1),
        ("STATUS", r#"{"cniVersion":"1.0.0"}"#, 1),
        ("GC", r#"{"cniVersion":"1.0.0"}"#, 1),
        ("GC", CONFIG, 7),
        ("ADD", r#"{"cniVersion":"1.1.0","socket":"cni.sock"}"#, 7),
    ] {
        let failure = parse(&[("CNI_COMMAND", command)], config).unwrap_err();
        assert_eq!(failure.code, Code(code), "{command} {config}");
    }
}

#[test]
fn gc_accepts_null_as_an_empty_list() {
    let config = r#"{"cniVersion":"1.1.0","cni.dev/valid-attachments":null}"#;
    let call = parse(&[("CNI_COMMAND", "GC")], config).unwrap();
    assert_eq!(call.command, Command::Gc(Vec::new()));
}

#[test]
fn version_answers_any_input_in_the_requested_version() {
    for (config, version) in [("", "1.1.0"), (r#"{"cniVersion":"9.0.0"}"#, "9.0.0")] {
        let call = parse(&[("CNI_COMMAND", "VERSION")], config).unwrap();
        assert_eq!((call.command, &*call.version), (Command::Version, version));
    }
}
