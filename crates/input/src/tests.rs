//! Encodings, YAML as kubectl reads it, list forms and limits.

use serde_json::{Value, json};

use crate::limits::{ALIAS_BYTES, DEPTH, MIB, OBJECT_BYTES, OBJECT_VALUES, OBJECTS};
use crate::{Documents, Error, File, Object, read, to_yaml};

fn documents(text: &str) -> Result<Documents, Error> {
    let file = File {
        name: "in".to_owned(),
        text: text.to_owned(),
    };
    file.documents()
}

fn objects(text: &str) -> Result<Vec<Object>, Error> {
    documents(text)?.objects().collect()
}

fn error(text: &str) -> String {
    objects(text).map(|all| all.len()).unwrap_err().to_string()
}

fn value(yaml: &str) -> Value {
    objects(&format!("kind: A\nv: {yaml}\n")).unwrap()[0].value["v"].clone()
}

#[test]
fn text_is_the_same_in_every_encoding_and_with_every_line_end() {
    let text = "a: \u{e9}\u{1f310}\nb: 2\n";
    for end in ["\n", "\r\n", "\r"] {
        for mark in ["", "\u{feff}"] {
            let saved = format!("{mark}{}", text.replace('\n', end));
            let little = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = saved.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [little, big, saved.into_bytes()] {
                assert_eq!(read(bytes.as_slice(), MIB).unwrap(), text);
            }
        }
    }
    let joined = "\u{feff}a\n\u{feff}b\n";
    assert_eq!(read(joined.as_bytes(), MIB).unwrap(), "a\nb\n");
}

#[test]
fn bytes_that_are_not_text_are_rejected_with_the_cause() {
    for (bytes, cause) in [
        (&b"a: 1\nb: \xe9\n"[..], "line 2 is not valid UTF-8"),
        (b"a: 1\n\0b: 2\n", "line 2 contains a NUL byte"),
        (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
        (b"\xff\xfea\0b", "not valid UTF-16"),
        (b"\x1f\x8b\x08\0", "gzip"),
    ] {
        let error = read(bytes, MIB).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(read(&vec![b'#'; MIB][..], MIB).unwrap().len(), MIB);
    let endless = read(std::io::repeat(b'#'), MIB).unwrap_err();
    assert_eq!(endless.to_string(), "it is larger than the limit of 1 MiB");
}

#[test]
fn scalars_have_their_yaml_1_1_types() {
    assert_eq!(
        value("[0440, 0o17, 0x1F, 0b11, -010, 1_000, +5, 089, 1.0, 1e3, 1.5, 0]"),
        json!([288, 15, 31, 3, -8, 1000, 5, 89, 1, 1000, 1.5, 0])
    );
    assert_eq!(
        value("[yes, No, on, OFF, y, N, ~, Null]"),
        json!([true, false, true, false, true, false, null, null])
    );
    assert_eq!(
        value(
            "['yes', \"010\", !!str 1, 65000:10, 10.0.0.1, 2024-01-01, yEs, -inf, 0x, !!binary aGk=]"
        ),
        json!([
            "yes",
            "010",
            "1",
            "65000:10",
            "10.0.0.1",
            "2024-01-01",
            "yEs",
            "-inf",
            "0x",
            "hi"
        ])
    );
    assert_eq!(value("{1: a, on: b}"), json!({"1": "a", "true": "b"}));
}

#[test]
fn aliases_and_merge_keys_are_expanded() {
    let text = "kind: A\na: &a {p: 1, q: 1}\nb: &b {q: 2, r: 2}\nc: {<<: [*a, *b], p: 3}\nd: {p: 4, <<: *a}\n";
    assert!(documents(text).unwrap().duplicates.is_empty());
    let object = &objects(text).unwrap()[0].value;
    assert_eq!(object["c"], json!({"p": 3, "q": 1, "r": 2}));
    assert_eq!(object["d"], json!({"p": 1, "q": 1}));
}

#[test]
fn the_last_duplicate_key_wins_and_is_reported_with_its_path() {
    let json = r#"{"kind": "List", "items": [{"kind": "A", "metadata": {"name": "a"}, "s": [{}, {"k": 1, "k": 2}]}]}"#;
    for text in [json.to_owned(), format!("---\n{json}")] {
        assert_eq!(
            documents(&text)
                .unwrap()
                .duplicates
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>(),
            ["in, document 1, item 0 (a): duplicate key s[1].k: only the last value is used"]
        );
        assert_eq!(objects(&text).unwrap()[0].value["s"][1]["k"], 2);
    }
}

#[test]
fn every_list_form_gives_the_same_objects() {
    let [a, b] = ["a", "b"]
        .map(|name| json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}));
    let list = |items: Value| json!({"apiVersion": "v1", "kind": "List", "items": items});
    let bare = "[{metadata: {name: a}}, {metadata: {name: b}}]";
    for text in [
        format!("{a}{b}"),
        format!("{a}\n---\n{b}\n"),
        format!("---\n# empty\n---\n{a}\n...\n---\n{b}\n---\n"),
        list(json!([a, null, b])).to_string(),
        list(json!([list(json!([a])), list(Value::Null), b])).to_string(),
        format!("apiVersion: v1\nitems: {bare}\nkind: NodeList\n"),
        format!("apiVersion: v1\nkind: NodeList\nitems: &all {bare}\n"),
    ] {
        let found: Vec<Value> = objects(&text)
            .unwrap()
            .into_iter()
            .map(|o| o.value)
            .collect();
        assert_eq!(found, [a.clone(), b.clone()], "{text}");
    }
    let other = json!({"kind": "Cart", "items": [1, 2]});
    assert_eq!(objects(&other.to_string()).unwrap()[0].value, other);
}

#[test]
fn errors_name_the_position() {
    for (text, wanted) in [
        ("kind: A\nb: [\n", "in is not YAML: "),
        ("kind: A\nb: {{ x }}\n", "template }}, at line 2"),
        ("kind: A\nb: &b [*b]\n", "contains it at line 2 column 8"),
        ("kind: A\nb: .inf\n", "quote it at line 2 column 4"),
        ("{\"kind\": \"A\"}\n{\"b\": {}", "in is not JSON: EOF"),
        ("{\"kind\": \"A\"}\n{\"b\" 1}", "at line 2"),
        ("kind: List\nitems: 5", "items must be a list"),
        ("[{kind: A}]", "put the objects in the items of a List"),
    ] {
        assert!(error(text).contains(wanted), "{text}: {}", error(text));
    }
}

#[test]
fn each_limit_is_exact_or_named_in_both_formats() {
    let object = |value: &str| format!("{{\"kind\": \"A\", \"v\": {value}}}");
    let nested = |levels: usize| object(&format!("{}{}", "[".repeat(levels), "]".repeat(levels)));
    let numbers = |count: usize| object(&format!("[{}1]", "1,".repeat(count - 1)));
    let items = format!("{{\"items\": [{}{{}}]}}", "{},".repeat(OBJECTS));
    for start in ["", "---\n"] {
        for text in [nested(DEPTH - 1), numbers(OBJECT_VALUES - 5)] {
            assert_eq!(objects(&format!("{start}{text}")).unwrap().len(), 1);
        }
        for (text, limit) in [
            (nested(DEPTH), "100 levels"),
            (nested(100_000), "100 levels"),
            (numbers(OBJECT_VALUES - 4), "500000 keys and values"),
            (
                object(&format!("\"{}\"", "x".repeat(OBJECT_BYTES))),
                "16 MiB",
            ),
            (items.clone(), "250000 documents and list items"),
        ] {
            let error = error(&format!("{start}{text}"));
            assert!(
                error.starts_with("in, document 1: ") && error.ends_with(limit),
                "{error}"
            );
        }
    }
}

#[test]
fn aliases_cannot_get_around_the_limits() {
    let levels = |first: &str, next: &dyn Fn(usize) -> String| {
        let rest = (1..200).map(|n| format!("a{n}: &a{n} {}\n", next(n - 1)));
        format!("kind: A\na0: &a0 {first}\n{}", rest.collect::<String>())
    };
    let wide = levels("[1]", &|n| format!("[*a{n}, *a{n}, *a{n}]"));
    assert!(error(&wide).ends_with("keys and values"));
    let deep = levels("[1]", &|n| format!("[*a{n}]"));
    assert!(error(&deep).ends_with("levels"));
    let items = format!(
        "items:\n- &a {}\n{}",
        "x".repeat(MIB),
        "- *a\n".repeat(ALIAS_BYTES / MIB)
    );
    assert!(error(&items).contains("aliases expand to more than the limit of 16 MiB"));
}

#[test]
fn written_yaml_is_read_back_unchanged() {
    let long = "word ".repeat(40);
    let strings = [
        "",
        "y",
        "no",
        "On",
        "0440",
        "089",
        "1_000",
        "0b1",
        "0O7",
        "1e3",
        "1_0.5",
        ".5",
        "+1",
        "~",
        "<<",
        ".inf",
        "a: b",
        " a",
        "a\n",
        " a\nb\n\n",
        "a\r\nb",
        "#",
        "\u{feff}",
        &long,
    ];
    for text in strings {
        let object =
            json!({"kind": "A", "list": [text, {"in": text}], "map": {text: [1.5, null, {}]}});
        let yaml = to_yaml(&object).unwrap();
        let yaml = read(yaml.as_bytes(), MIB).unwrap();
        assert_eq!(objects(&yaml).unwrap()[0].value, object, "{yaml}");
    }
}
