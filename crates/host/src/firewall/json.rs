//! Requests and accessors for the JSON form of nft.

use model::Prefix;
use serde_json::{Value, json};

use crate::nft::command::{NO_TABLE, NftError, run};

/// Lists a table without its sets' elements. It is `None` if the table has been deleted, and null if the JSON is invalid.
///
/// Other programs can choose any name, so the request is JSON and not nft's own syntax.
pub(super) async fn list_table((family, name): (&str, &str)) -> Result<Option<Value>, NftError> {
    let request = json!({"nftables": [{"list": {"table": {"family": family, "name": name}}}]});
    match run(&["--json", "--terse", &request.to_string()], None).await {
        Err(NftError::Failed(message)) if message.contains(NO_TABLE) => Ok(None),
        listing => Ok(Some(serde_json::from_str(&listing?).unwrap_or_default())),
    }
}

pub(super) fn items<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value
        .get(key)
        .and_then(Value::as_array)
        .map(Vec::as_slice)
        .unwrap_or_default()
}

pub(super) fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value.get(key).and_then(Value::as_str).unwrap_or_default()
}

pub(super) fn objects<'a>(
    listing: &'a Value,
    kind: &'static str,
) -> impl Iterator<Item = &'a Value> {
    items(listing, "nftables")
        .iter()
        .filter_map(move |object| object.get(kind))
}

/// Counters and iptables comments match every packet.
pub(super) fn is_neutral(statement: &Value) -> bool {
    statement.get("counter").is_some()
        || statement.get("xt") == Some(&json!({"type": "match", "name": "comment"}))
}

pub(super) fn prefix(value: &Value) -> Option<Prefix> {
    match value.get("prefix") {
        Some(range) => format!("{}/{}", text(range, "addr"), range.get("len")?)
            .parse()
            .ok(),
        None => value.as_str()?.parse().ok().map(Prefix::host),
    }
}
