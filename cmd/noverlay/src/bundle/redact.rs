//! Removes secrets from the fields that a bundle keeps.
//! In: objects, FRRConfigurations first; the configuration file. Out: the same without passwords, keys and tokens.
//! Invariant: a placeholder has the properties that checks look at: equal passwords stay equal, and invalid ones invalid.
//! Not here: which fields are kept (`kinds::fields`), patterns in text (`text`).

use std::collections::{BTreeMap, BTreeSet};

use model::frr::{LONGEST_PASSWORD, RETRACTED};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::labels::SelectorKeys;
use super::text;
use crate::snapshot::Kind;
use crate::source::configuration::{Configuration, ConfigurationFile};

/// Fields with free text that may quote a configuration.
const MESSAGES: [&str; 4] = [
    "message",
    "status",
    "lastConversionResult",
    "lastReloadResult",
];
/// Values of those fields that commands compare.
const KEYWORDS: [&str; 5] = ["success", "True", "False", "Unknown", "Accepted"];
/// Keys of any CNI configuration that are kept.
const CNI_KEYS: &str = "cniVersion name type";
/// Further keys of OVN-Kubernetes' CNI configuration.
const OVN_KEYS: &str = "netAttachDefName role topology mtu subnets joinSubnet transitSubnet transport outboundSNAT \
    allowPersistentIPs reservedSubnets infrastructureSubnets defaultGatewayIPs excludeSubnets vlanID physicalNetworkName";

#[derive(Default)]
pub(super) struct Redactor {
    placeholders: BTreeMap<String, String>,
    /// Everything that was removed so far, because messages may quote it.
    secrets: BTreeSet<String>,
    selector_keys: SelectorKeys,
}

impl Redactor {
    pub(super) fn object(&mut self, kind: Kind, object: &RawValue) -> serde_json::Result<Value> {
        let mut object: Value = serde_json::from_str(object.get())?;
        if kind.row().selects_pods {
            self.selector_keys.collect(&object);
        }
        if kind == Kind::Pod {
            self.selector_keys.reduce(&mut object);
            return Ok(object);
        }
        if kind == Kind::FrrConfiguration {
            self.frr_configuration(&mut object);
        }
        let copy = object
            .pointer_mut("/metadata/annotations")
            .and_then(|all| all.get_mut(api::frr_state::bootstrap::ANNOTATION));
        if let Some(Value::String(copy)) = copy {
            let mut objects: Vec<Value> = serde_json::from_str(copy).unwrap_or_default();
            objects
                .iter_mut()
                .for_each(|one| self.frr_configuration(one));
            *copy = serde_json::to_string(&objects)?;
        }
        if let Some(Value::String(config)) = object.pointer_mut("/spec/config") {
            *config = cni_configuration(config);
        }
        if let Some(status) = object.get_mut("status") {
            self.messages(status);
        }
        Ok(object)
    }

    fn frr_configuration(&mut self, object: &mut Value) {
        if let Some(Value::String(raw)) = object.pointer_mut("/spec/raw/rawConfig") {
            *raw = text::frr_configuration(raw, &mut self.secrets);
        }
        let neighbors = items(object, "/spec/bgp/routers").flat_map(|r| items(r, "/neighbors"));
        for password in neighbors.filter_map(|neighbor| neighbor.get_mut("password")) {
            *password = match password.as_str() {
                Some("") => continue,
                Some(text) => self.placeholder(text).into(),
                None => false.into(),
            };
        }
    }

    fn placeholder(&mut self, password: &str) -> String {
        self.secrets.insert(password.to_owned());
        let number = self.placeholders.len() + 1;
        let make = || {
            let mut text = format!("retracted-{number}");
            if password.contains(char::is_control) {
                text.push('\n');
            } else if password.contains(char::is_whitespace) {
                text.push(' ');
            }
            if password.len() > LONGEST_PASSWORD {
                text.push_str(&"-".repeat(password.len().saturating_sub(text.len())));
            }
            text
        };
        let entry = self.placeholders.entry(password.to_owned());
        entry.or_insert_with(make).clone()
    }

    fn messages(&self, value: &mut Value) {
        for item in value.as_array_mut().into_iter().flatten() {
            self.messages(item);
        }
        for (name, member) in value.as_object_mut().into_iter().flatten() {
            match member.as_str() {
                Some(message)
                    if MESSAGES.contains(&name.as_str()) && !KEYWORDS.contains(&message) =>
                {
                    *member = text::message(message, &self.secrets).into();
                }
                Some(_) | None => self.messages(member),
            }
        }
    }
}

fn items<'a>(object: &'a mut Value, path: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    let list = object.pointer_mut(path).and_then(Value::as_array_mut);
    list.into_iter().flatten()
}

/// Other CNI plugins keep credentials in their configuration, so only known keys keep their values.
fn cni_configuration(config: &str) -> String {
    let Ok(mut keys) = serde_json::from_str::<Map<String, Value>>(config) else {
        return if config.is_empty() { "" } else { RETRACTED }.to_owned();
    };
    let is_ovn = keys.get("type").is_some_and(|name| name == api::nad::CNI);
    let known = CNI_KEYS
        .split(' ')
        .chain(OVN_KEYS.split(' ').filter(|_| is_ovn));
    let is_unknown = |key: &str| !known.clone().any(|known| known == key);
    if !keys.keys().any(|key| is_unknown(key)) {
        return config.to_owned();
    }
    for (_, value) in keys.iter_mut().filter(|(key, _)| is_unknown(key)) {
        *value = RETRACTED.into();
    }
    Value::Object(keys).to_string()
}

/// The file with only the keys that noverlay reads. These name Secrets and key files, but do not contain them.
pub(super) fn configuration(configuration: Configuration) -> Configuration {
    let Configuration::Found(file) = configuration else {
        return configuration;
    };
    let edit = |value: &str| {
        if value.contains("-----BEGIN") {
            RETRACTED.to_owned()
        } else {
            text::without_url_credentials(value)
        }
    };
    let reduced = settings::known_keys_only(&file.name, &file.text, edit);
    let (Ok(text), Ok(settings)) = (reduced, file.settings()) else {
        return Configuration::Invalid;
    };
    Configuration::Found(ConfigurationFile {
        name: file.name,
        text,
        warnings: Some(settings.warnings.iter().map(|text| edit(text)).collect()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn placeholders_keep_equality_and_validity() {
        let mut redactor = Redactor::default();
        let long = "x".repeat(LONGEST_PASSWORD + 1);
        let [a, b, again, blank, control, too_long] =
            ["a", "b", "a", "a b", "a\tb", &long].map(|text| redactor.placeholder(text));
        assert_eq!(a, again);
        assert_ne!(a, b);
        assert!(!a.contains(char::is_whitespace));
        assert!(blank.contains(' ') && !blank.contains(char::is_control));
        assert!(control.contains(char::is_control));
        assert_eq!(too_long.len(), long.len());
    }

    #[test]
    fn a_password_that_is_a_common_word_changes_no_result() {
        let mut redactor = Redactor::default();
        redactor.placeholder("success");
        let mut status = json!({"lastReloadResult": "success", "conditions": [{"reason": "success", "message": "no success"}]});
        redactor.messages(&mut status);
        let expected = json!({"lastReloadResult": "success", "conditions": [{"reason": "success", "message": "no <retracted>"}]});
        assert_eq!(status, expected);
    }

    #[test]
    fn cni_configurations_keep_only_known_values() {
        let ovn = r#"{"type": "ovn-k8s-cni-overlay", "mtu": 1400, "allowPersistentIPs": true}"#;
        assert_eq!(cni_configuration(ovn), ovn);
        let other = cni_configuration(r#"{"type": "x", "ipam": {"token": "t"}}"#);
        let other: Value = serde_json::from_str(&other).unwrap();
        assert_eq!(other, json!({"type": "x", "ipam": RETRACTED}));
        assert_eq!(cni_configuration("token"), RETRACTED);
    }
}
