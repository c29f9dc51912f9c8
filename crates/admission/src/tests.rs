//! The validator supports everything that the shipped CRDs use. `recorded` compares its verdicts with an API server's.

use serde_json::{Value, json};

use crate::functions::{BINARY, UNARY};
use crate::kinds::KINDS;
use crate::{Cause, Kind, Validator};

/// A schema and all schemas below it.
fn schemas(schema: &Value) -> Vec<&Value> {
    let properties = schema["properties"]
        .as_object()
        .into_iter()
        .flat_map(|all| all.values());
    let others = ["items", "additionalProperties"]
        .into_iter()
        .filter_map(|key| schema.get(key));
    let below = properties.chain(others).flat_map(schemas);
    std::iter::once(schema).chain(below).collect()
}

fn shipped() -> impl Iterator<Item = &'static Value> {
    let custom = KINDS.iter().filter(|kind| !kind.is_built_in());
    custom.flat_map(|kind| schemas(&kind.schema()["properties"]["spec"]))
}

#[test]
fn kinds_have_the_version_and_scope_of_their_crds() {
    let crds = api::crds::all();
    for kind in KINDS.iter().filter(|kind| !kind.is_built_in()) {
        let crd = &crds
            .iter()
            .find(|crd| crd.spec.names.kind == kind.name)
            .unwrap()
            .spec;
        let versions: Vec<String> = crd
            .versions
            .iter()
            .map(|v| format!("{}/{}", crd.group, v.name))
            .collect();
        assert_eq!(versions, [kind.api_version]);
        assert_eq!(crd.scope == "Namespaced", kind.namespaced, "{}", kind.name);
        assert_eq!(kind.schema()["properties"]["spec"]["type"], "object");
    }
}

#[test]
fn every_keyword_and_format_of_the_crds_is_supported() {
    let keywords = "type properties additionalProperties items required default enum format pattern minimum maximum minLength \
        maxLength minItems maxItems minProperties maxProperties description title x-kubernetes-list-type x-kubernetes-map-type \
        x-kubernetes-list-map-keys x-kubernetes-preserve-unknown-fields x-kubernetes-validations";
    for schema in shipped() {
        for key in schema.as_object().unwrap().keys() {
            assert!(keywords.split(' ').any(|known| known == key), "{key}");
        }
        if let Some(format) = schema["format"].as_str() {
            assert!(
                ["ipv4", "ipv6", "cidr", "int32", "int64"].contains(&format),
                "{format}"
            );
        }
        if let Some(pattern) = schema["pattern"].as_str() {
            regex::Regex::new(pattern).unwrap();
        }
    }
}

#[test]
fn every_rule_compiles_and_calls_only_known_functions() {
    let rules = shipped()
        .filter_map(|schema| schema["x-kubernetes-validations"].as_array())
        .flatten();
    let mut texts = std::collections::BTreeSet::new();
    for rule in rules {
        let mut keys = rule.as_object().unwrap().keys();
        assert!(keys.all(|key| key == "rule" || key == "message"), "{rule}");
        texts.insert(rule["rule"].as_str().unwrap());
    }
    assert!(texts.len() > 50);
    let ours = UNARY
        .iter()
        .map(|entry| entry.0)
        .chain(BINARY.iter().map(|entry| entry.0));
    let known: Vec<&str> = ours
        .chain(["size", "matches", "contains", "uint"])
        .collect();
    for text in texts {
        let program = cel::Program::compile(text).unwrap();
        for name in program.references().functions() {
            let is_operator = !name.starts_with(char::is_alphabetic);
            assert!(is_operator || known.contains(&name), "{name} in {text}");
        }
    }
}

#[test]
fn functions_behave_as_in_kubernetes() {
    let mut rules = crate::rules::Rules::default();
    for rule in [
        "isIP('::1') && !isIP('010.0.0.1') && !isIP('::ffff:10.0.0.1') && !isIP('10.0.0.0/8')",
        "isCIDR('10.0.0.1/8') && !isCIDR('10.0.0.0/08') && !isCIDR('10.0.0.0/33') && !isCIDR('10.0.0.0')",
        "cidr('fd00::/64').ip().family() == 6 && ip('10.0.0.1').family() == 4 && cidr('10.0.0.0/9').prefixLength() == 9",
        "cidr('10.0.0.1/8') != cidr('10.0.0.1/8').masked() && cidr('10.0.0.0/8') == cidr('10.0.0.1/8').masked()",
        "cidr('10.0.0.0/8').containsCIDR('10.1.0.0/16') && !cidr('10.0.0.0/8').containsCIDR(cidr('10.0.0.0/7'))",
        "cidr('10.0.0.0/8').containsIP('10.1.1.1') && !cidr('10.0.0.0/8').containsIP('::1')",
        "duration('1m1.5s').getSeconds() == 61 && duration('1500ms').getMilliseconds() == 1500 && duration('-2s').getSeconds() == -2",
        "self.min() == 1 && self.max() == 3 && self.indexOf(3) == 0 && self.lastIndexOf(3) == 2 && self.indexOf(9) == -1",
        "'a:b'.split(':') == ['a', 'b'] && self[1] + 1 == 2",
    ] {
        assert_eq!(
            rules.evaluate(rule, &json!([3, 1, 3]), None),
            Ok(true),
            "{rule}"
        );
    }
    for text in ["90", "1d", "1m-5s", "", "99999999999999999999999999h"] {
        let error = rules.evaluate("duration(self).getSeconds() > 0", &json!(text), None);
        assert!(error.unwrap_err().contains("is not a duration"), "{text}");
    }
}

#[test]
fn defaults_are_applied_and_secrets_are_not_shown() {
    let neighbor = json!({"address": "192.0.2.1", "asn": 1, "port": null, "password": 123_456});
    let mut object = json!({"metadata": {"name": "a"}, "spec": {"bgp": {"routers": [{"asn": 1, "neighbors": [neighbor]}]}}});
    let kind = Kind::named("FRRConfiguration").unwrap();
    let found = Validator::default().review(kind, &mut object, None);
    assert_eq!(found[0].cause, Cause::Type);
    assert_eq!(
        found[0].to_string(),
        "spec.bgp.routers[0].neighbors[0].password: must be a string, but is a number; put it in quotes"
    );
    let neighbor = &object["spec"]["bgp"]["routers"][0]["neighbors"][0];
    assert_eq!(neighbor["addressFamilies"], json!(["unicast"]));
    assert!(neighbor.get("port").is_none());
}
