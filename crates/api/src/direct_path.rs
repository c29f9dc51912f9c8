//! The field `direct` of the Node annotation `noverlay.io/underlay-ready`: the MAC address at which a node receives each network's
//! direct path. In: the annotation's text. Out: the text with the field, or the addresses.
//! Invariant: only unicast addresses are read, and a malformed field never invalidates the rest of the annotation. An older
//! node-agent ignores a peer's field, and removes its own because the text differs from what it would write.
//! Not here: whether the annotation is current (`underlay_ready`).

use std::collections::BTreeMap;

use model::direct::is_unicast;
use model::{Mac, NetworkName};
use serde_json::{Map, Value};

const FIELD: &str = "direct";

/// Adds the field to the annotation's `text`, unless `macs` is empty.
#[must_use]
pub fn with_direct_macs(text: String, macs: &BTreeMap<NetworkName, Mac>) -> String {
    let Some(fields) = text.strip_suffix('}').filter(|_| !macs.is_empty()) else {
        return text;
    };
    let entry = |(name, mac): (&NetworkName, &Mac)| (name.to_string(), mac.to_string().into());
    let macs = Value::Object(macs.iter().map(entry).collect::<Map<String, Value>>());
    format!("{fields},\"{FIELD}\":{macs}}}")
}

/// The valid addresses in the annotation's `text`.
#[must_use]
pub fn direct_macs(text: &str) -> BTreeMap<NetworkName, Mac> {
    let annotation = serde_json::from_str::<Value>(text).unwrap_or_default();
    let entries = annotation.get(FIELD).and_then(Value::as_object);
    let valid = |(name, value): (&String, &Value)| {
        let mac = value.as_str()?.parse().ok().filter(|mac| is_unicast(*mac));
        Some((NetworkName::from(name.as_str()), mac?))
    };
    entries.into_iter().flatten().filter_map(valid).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ready_subnets;

    const READY: &str = r#"{"boot":"b1","networks":{"default":["10.128.1.0/24"]}}"#;

    #[test]
    fn the_field_is_read_as_written_and_changes_nothing_else() {
        let macs = [(NetworkName::default_network(), Mac([2, 0, 0, 0, 0, 7]))].into();
        let text = with_direct_macs(READY.to_owned(), &macs);
        assert!(text.ends_with(r#"]},"direct":{"default":"02:00:00:00:00:07"}}"#));
        assert_eq!(direct_macs(&text), macs);
        assert_eq!(ready_subnets(&text, "b1"), ready_subnets(READY, "b1"));
        assert_eq!(with_direct_macs(READY.to_owned(), &BTreeMap::new()), READY);
    }

    #[test]
    fn an_invalid_field_is_ignored_and_the_node_stays_ready() {
        for field in [
            r#"{"default":"ff:ff:ff:ff:ff:ff"}"#,
            r#"{"default":"01:00:5e:00:00:01"}"#,
            r#"{"default":"00:00:00:00:00:00"}"#,
            r#"{"default":"02:00:00:00:00:07 10.0.0.1"}"#,
            r#"{"default":7}"#,
            r#""02:00:00:00:00:07""#,
        ] {
            let text = READY.replace("]}}", &format!("]}},\"direct\":{field}}}"));
            assert_eq!(direct_macs(&text), BTreeMap::new(), "{field}");
            assert_eq!(ready_subnets(&text, "b1").len(), 1, "{field}");
        }
    }
}
