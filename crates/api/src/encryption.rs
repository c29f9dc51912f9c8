//! The Node annotation `noverlay.io/wireguard`.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use model::encryption::{Generation, STATE, State, Step};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    wanted: bool,
    step: String,
    keys: BTreeMap<u32, String>,
    sends: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    rotated: Option<String>,
}

/// A Node's state. Whatever is malformed counts as absent, so other nodes neither trust the node nor send to it.
#[must_use]
pub fn read(node: &ObjectMeta) -> State {
    let text = node.annotations.as_ref().and_then(|all| all.get(STATE));
    let stored: Stored = text
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let keys = stored.keys.into_iter().filter_map(|(generation, key)| {
        Some((
            Generation(generation),
            STANDARD.decode(key).ok()?.try_into().ok()?,
        ))
    });
    let step = Step::ALL.iter().find(|step| step.name() == stored.step);
    let mut state = State::default();
    (state.is_wanted, state.step) = (stored.wanted, step.copied().unwrap_or_default());
    (state.keys, state.sends) = (keys.collect(), Generation(stored.sends));
    state.rotated = stored.rotated;
    state
}

/// The annotation's value, or `None` if the node needs none.
#[must_use]
pub fn write(state: &State) -> Option<String> {
    let keys = state
        .keys
        .iter()
        .map(|(generation, key)| (generation.0, STANDARD.encode(key)));
    let stored = Stored {
        wanted: state.is_wanted,
        step: state.step.name().to_owned(),
        keys: keys.collect(),
        sends: state.sends.0,
        rotated: state.rotated.clone(),
    };
    serde_json::to_string(&stored)
        .ok()
        .filter(|_| *state != State::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> State {
        read(&ObjectMeta {
            annotations: Some([(STATE.to_owned(), text.to_owned())].into()),
            ..ObjectMeta::default()
        })
    }

    #[test]
    fn a_state_survives_its_annotation() {
        let key = STANDARD.encode([7; 32]);
        let text =
            format!(r#"{{"wanted":true,"step":"Guarded","keys":{{"3":"{key}"}},"sends":3}}"#);
        let state = parse(&text);
        assert_eq!(
            (state.step, state.keys[&Generation(3)]),
            (Step::Guarded, [7; 32])
        );
        assert_eq!(write(&state), Some(text));
        assert_eq!(write(&State::default()), None);
    }

    #[test]
    fn malformed_parts_are_absent() {
        for text in [
            "",
            "[]",
            r#"{"step":"Later","keys":{"0":"AAAA"}}"#,
            r#"{"sends":-1}"#,
        ] {
            assert_eq!(parse(text), State::default(), "{text}");
        }
    }
}
