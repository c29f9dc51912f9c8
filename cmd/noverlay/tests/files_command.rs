//! Every command reads files as users save them and as kubectl prints them, and rejects input past the limits.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test stops at the first surprise"
)]

mod folder;
mod ran;

use std::process::Command;

use folder::{BUILD, FABRIC, Folder, assert_has, node, peer};
use ran::noverlay;
use serde_json::{Value, json};

/// Encodes a text as an editor would save it.
type Save = fn(&str) -> Vec<u8>;

fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn files_that_windows_saved_give_the_same_results() {
    let folder = Folder::new();
    let objects = format!("{}\n---\n{}", node(1), peer(""));
    let running = noverlay(&["frr", "render", "--node", "n1", "-f", "-"], &objects).out;
    let with_mark = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes();
    let forms: [Save; 3] = [|text| text.as_bytes().to_vec(), with_mark, utf16];
    let results = forms.map(|save| {
        let objects = folder.write("objects.yaml", save(&objects));
        let config = folder.write("noverlay.conf", save(FABRIC));
        let running = folder.write("frr.conf", save(&running));
        let commands: [&[&str]; 4] = [
            &["plan", "--world", &objects, "--config", &config],
            &["frr", "render", "--node", "n1", "-f", &objects],
            &[
                "frr",
                "diff",
                "--node",
                "n1",
                "-f",
                &objects,
                "--against",
                &running,
            ],
            &["convert", "-f", &objects],
        ];
        commands.map(|words| {
            let ran = noverlay(words, "");
            assert_eq!(ran.status, Some(0), "{words:?}: {}{}", ran.out, ran.err);
            ran.out
        })
    });
    assert_has(&results[0][0], &["frr.conf of node n1"]);
    assert!(results.iter().all(|result| *result == results[0]));
}

#[test]
fn plan_reads_typed_lists_and_json_streams() {
    let folder = Folder::new();
    let expected = folder.plan(FABRIC, &format!("{}\n---\n{}", node(1), node(2)), "");
    assert_has(
        &expected.out,
        &["frr.conf of node n1", "frr.conf of node n2"],
    );
    let bare =
        [1, 2].map(|n| json!({"metadata": node(n)["metadata"], "status": node(n)["status"]}));
    let list = json!({"apiVersion": "v1", "kind": "NodeList", "items": bare});
    for world in [
        list.to_string(),
        input::to_yaml(&list).unwrap(),
        format!("{}\n{}", node(1), node(2)),
    ] {
        let ran = folder.plan(FABRIC, &world, "");
        assert_eq!(
            (ran.status, &ran.out),
            (Some(0), &expected.out),
            "{}",
            ran.err
        );
    }
}

/// A Node with the bulk that a real one has.
fn dumped_node(n: usize) -> Value {
    let mut node = node(n);
    let image = |i| json!({"names": [format!("registry.example/app-{i}@sha256:{i:064}"), format!("registry.example/app-{i}:v1")], "sizeBytes": 1000});
    node["status"]["images"] = (0..50).map(image).collect();
    let fields: Value = (0..100)
        .map(|i| (format!("f:field-{i}"), json!({})))
        .collect();
    node["metadata"]["managedFields"] =
        json!([{"manager": "kubelet", "fieldsType": "FieldsV1", "fieldsV1": fields}]);
    node["metadata"]["uid"] = format!("uid-{n}").into();
    node
}

#[test]
fn a_dump_of_5000_nodes_is_read_as_yaml_and_as_json() {
    let folder = Folder::new();
    let template = dumped_node(1);
    let as_yaml = input::to_yaml(&json!([template])).unwrap();
    let as_json = format!("{template},");
    let items = |one: &str| -> String {
        (1..=5000)
            .map(|n| one.replace("n1", &format!("n{n}")))
            .collect()
    };
    let yaml = format!(
        "apiVersion: v1\nitems:\n{}kind: List\n---\n{}",
        items(&as_yaml),
        peer("")
    );
    let json = format!(
        "{{\"items\": [{}], \"kind\": \"List\"}}",
        items(&as_json).trim_end_matches(',')
    );
    let ran = noverlay(
        &[
            "frr",
            "render",
            "--node",
            "n5000",
            "-f",
            &folder.write("dump.yaml", yaml),
        ],
        "",
    );
    assert_eq!((ran.status, ran.err.as_str()), (Some(0), ""));
    assert_has(&ran.out, &["hostname n5000", "router bgp 64512"]);
    let ran = noverlay(
        &[
            "frr",
            "render",
            "--node",
            "n5000",
            "-f",
            &folder.write("dump.json", json),
        ],
        "",
    );
    assert_eq!(ran.status, Some(0), "{}", ran.err);
    assert!(!ran.err.contains("not in the input"), "{}", ran.err);
}

#[test]
fn endless_input_is_rejected_within_1_gib_of_address_space() {
    let folder = Folder::new();
    let objects = folder.write("objects.yaml", peer(""));
    for (words, limit) in [
        (
            "convert -f -".to_owned(),
            "standard input: it is larger than the limit of 320 MiB",
        ),
        (
            format!("plan --world {objects} --config /dev/stdin"),
            "limit of 1 MiB",
        ),
        (
            format!("frr diff --node n1 -f {objects} --against -"),
            "limit of 32 MiB",
        ),
    ] {
        let script = format!("ulimit -v 1048576; yes '# comment' | \"$0\" {words}");
        let mut shell = Command::new("sh");
        let done = shell
            .args(["-c", &script, env!("CARGO_BIN_EXE_noverlay")])
            .output()
            .unwrap();
        assert_has(&String::from_utf8(done.stderr).unwrap(), &[limit]);
        assert_eq!(done.status.code(), Some(2));
    }
}

#[test]
fn standard_input_is_not_read_twice() {
    let ran = noverlay(&["convert", "-f", "-", "-f", "-"], &peer(""));
    assert_eq!(ran.status, Some(2));
    assert_has(&ran.err, &["standard input can be read only once"]);
}

#[test]
fn every_command_reports_a_duplicate_key() {
    let object = peer(", asn: 64513");
    let wanted = ["(tor): duplicate key spec.bgp.routers[0].neighbors[0].asn"];
    let plan = Folder::new().plan(BUILD, &node(1).to_string(), &object);
    let render = noverlay(&["frr", "render", "--node", "n1", "-f", "-"], &object);
    for ran in [plan, render, noverlay(&["convert", "-f", "-"], &object)] {
        assert_eq!(ran.status, Some(1));
        assert_has(&ran.out, &["64513"]);
        assert_has(&(ran.out + &ran.err), &wanted);
    }
}

#[test]
fn convert_keeps_the_values_that_kubectl_reads() {
    let pod = "apiVersion: v1\nkind: Pod\nspec: {a: 0440, b: '0440', c: yes, d: 'y', e: '1_000'}\n";
    let ran = noverlay(&["convert", "-f", "-"], pod);
    assert_eq!((ran.status, ran.err.as_str()), (Some(0), ""));
    assert_has(
        &ran.out,
        &[
            "a: 288\n",
            "b: \"0440\"\n",
            "c: true\n",
            "d: \"y\"\n",
            "e: \"1_000\"\n",
        ],
    );
}

#[test]
fn convert_turns_the_default_network_label_into_a_default_network_entry() {
    let convert = |group: &str, selector: &str| {
        let selector = selector.replace("KEY", "k8s.ovn.org/default-network");
        let object = format!(
            "{{apiVersion: {group}/v1, kind: RouteAdvertisements, metadata: {{name: a}}, spec: {{networkSelector: {selector}}}}}"
        );
        let ran = noverlay(&["convert", "-f", "-"], &object);
        let object: Value = serde_saphyr::from_str(&ran.out).unwrap();
        (object["spec"]["networkSelectors"].clone(), ran.err)
    };
    for (selector, has_others) in [
        ("{matchLabels: {KEY: ''}}", false),
        ("{matchLabels: {KEY: , a: b}}", true),
        ("{matchExpressions: [{key: KEY, operator: Exists}]}", false),
        (
            "{matchExpressions: [{key: KEY, operator: In, values: ['']}]}",
            false,
        ),
    ] {
        let (selectors, notes) = convert("k8s.ovn.org", selector);
        assert_eq!(
            selectors,
            json!([{"networkSelectionType": "DefaultNetwork"}])
        );
        assert_eq!(
            notes.contains("the other requirements"),
            has_others,
            "{notes}"
        );
    }
    let (selectors, _) = convert(
        "k8s.ovn.org",
        "{matchExpressions: [{key: KEY, operator: DoesNotExist}]}",
    );
    assert_eq!(
        selectors[0]["networkSelectionType"],
        "ClusterUserDefinedNetworks"
    );
    assert_eq!(convert("example.org", "{}"), (Value::Null, String::new()));
}
