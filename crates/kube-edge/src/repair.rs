//! Replaces the values that the API server stores but the Rust decoders reject.
//!
//! These are times outside jiff's range, nesting beyond serde_json's limit, and text that is not Unicode. Any user who can
//! edit an object can put them into its `managedFields`.
//! Invariant: JSON without such values is returned unchanged.

use std::borrow::Cow;

use http::{Request, Response};
use k8s_openapi::jiff::Timestamp;
use kube::client::Body;

/// Deeper than any field that noverlay reads. serde_json stops at 128.
const MAX_DEPTH: usize = 100;
const EARLIEST: &str = r#""0001-01-01T00:00:00Z""#;
const LATEST: &str = r#""9999-01-01T00:00:00Z""#;

/// Clamps times, replaces invalid text, and empties the objects and arrays that are nested too deeply.
#[must_use]
pub fn json(bytes: Vec<u8>) -> String {
    let text = unicode(bytes);
    match values(&text) {
        Cow::Owned(repaired) => repaired,
        Cow::Borrowed(_) => text,
    }
}

pub(crate) fn unicode(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|e| String::from_utf8_lossy(e.as_bytes()).into_owned())
}

pub(crate) fn values(text: &str) -> Cow<'_, str> {
    let (mut out, mut copied) = (String::new(), 0);
    let mut replace = |start: usize, end: usize, with: &str| {
        out.push_str(text.get(copied..start).unwrap_or_default());
        out.push_str(with);
        copied = end;
    };
    let (mut at, mut depth, mut deep_start) = (0, 0_usize, 0);
    // Before a member's value, the previous string is its key.
    let (mut previous, mut is_free_text) = ("", false);
    while let Some(byte) = text.as_bytes().get(at) {
        let start = at;
        at += 1;
        match byte {
            b'"' => {
                let has_code_point;
                (at, has_code_point) = string_end(text, at);
                let string = text.get(start..at).unwrap_or_default();
                let key = if is_free_text { "" } else { previous };
                if depth < MAX_DEPTH
                    && let Some(with) = replacement(key, string, has_code_point)
                {
                    replace(start, at, with);
                }
                previous = string;
            }
            b'{' | b'[' => {
                is_free_text = matches!(previous, r#""annotations""# | r#""data""#);
                depth += 1;
                if depth == MAX_DEPTH {
                    deep_start = at;
                }
            }
            b'}' | b']' => {
                if depth == MAX_DEPTH {
                    replace(deep_start, start, "");
                }
                (depth, is_free_text) = (depth.saturating_sub(1), false);
            }
            b',' => previous = "",
            _ => {}
        }
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    Cow::Owned(out + text.get(copied..).unwrap_or_default())
}

/// The position after the closing quote, and whether the string has a `\u` escape. Most strings are too short for a search to pay.
fn string_end(text: &str, mut at: usize) -> (usize, bool) {
    let (bytes, mut has_code_point) = (text.as_bytes(), false);
    while let Some(byte) = bytes.get(at) {
        at += 1;
        match byte {
            b'"' => return (at, has_code_point),
            b'\\' => {
                has_code_point |= bytes.get(at) == Some(&b'u');
                at += 1;
            }
            _ => {}
        }
    }
    (text.len(), has_code_point)
}

/// The key and the string include their quotes.
fn replacement(key: &str, string: &str, has_code_point: bool) -> Option<&'static str> {
    if has_code_point {
        let is_invalid = serde_json::from_str::<String>(string).is_err();
        return is_invalid.then_some(r#""\ufffd""#);
    }
    if !matches!(string.as_bytes(), [.., b'Z', b'"']) {
        return None;
    }
    let time = string.strip_prefix('"')?.strip_suffix('"')?;
    let is_time = (key.starts_with("\"time") || key.contains("Time") || key.ends_with("At\""))
        && time.contains(':')
        && time.bytes().all(|byte| b"0123456789-:.TZ".contains(&byte));
    let nearest = if time.starts_with('-') {
        EARLIEST
    } else {
        LATEST
    };
    (is_time && time.parse::<Timestamp>().is_err()).then_some(nearest)
}

/// A client that repairs the response to every call of `kube::Api`, except for watches.
pub(crate) fn client(inner: kube::Client) -> kube::Client {
    let namespace = inner.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let inner = inner.clone();
        // `kube::Api` names its method in this extension. Other callers read the body themselves.
        let method = request.extensions().get::<&'static str>();
        let is_decoded = method.is_some_and(|name| !name.starts_with("watch"));
        async move {
            let response = inner.send(request).await?;
            if !is_decoded {
                return Ok(response);
            }
            let (head, body) = response.into_parts();
            let text = json(body.collect_bytes().await?.into());
            Ok::<_, kube::Error>(Response::from_parts(head, text.into_bytes().into()))
        }
    });
    kube::Client::new(service, namespace)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;

    use super::*;

    #[test]
    fn rejected_values_become_readable() {
        let deep = format!(
            "{}\"}}\\ud800\"{}",
            "{\"a\":".repeat(9000),
            "}".repeat(9000)
        );
        let deep = format!("\"fieldsV1\":{deep}");
        for member in [
            br#""time":"9999-12-31T23:59:59Z""#.as_slice(),
            br#""time": "10000-01-01T22:59:59Z""#,
            br#""time":"-0001-12-31T01:00:00Z""#,
            br#""fieldsV1":{"f:\ud800":{}}"#,
            b"\"fieldsV1\":{\"f:\xff\":{}}",
            deep.as_bytes(),
        ] {
            let bytes = [br#"{"operation":"\"\\","#, member, br#","manager":"m"}"#].concat();
            assert!(serde_json::from_slice::<ManagedFieldsEntry>(&bytes).is_err());
            let entry: ManagedFieldsEntry = serde_json::from_str(&json(bytes)).unwrap();
            assert_eq!(entry.manager.as_deref(), Some("m"));
        }
    }

    #[test]
    fn other_text_is_unchanged() {
        for text in [
            r#"{"time":"2026-01-01T00:00:00Z","a":"\ud83d\ude00 é"}"#,
            r#"{"annotations":{"a":"b","time":"9999-12-31T23:59:59Z"}}"#,
            r#"{"message":"9999-12-31T23:59:59Z","labels":{"time":"1Z"}}"#,
            r#"["time","9999-12-31T23:59:59Z"]"#,
            r#"]} 404 "page not found"#,
        ] {
            assert_eq!(values(text), text);
        }
    }
}
