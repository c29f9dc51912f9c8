//! Hides passwords and keys in what `plan` and the `frr` commands print.
//! In: FRR configuration, a diff of it, or an object. Out: the same with placeholders.
//! Not here: bundles, which also drop everything unknown (`bundle`).

use model::frr::RETRACTED;
use serde_json::Value;

use crate::bundle::text::SECRET_WORDS;

/// The word after one of these is a name, even if it looks like a keyword.
const BEFORE_NAMES: [&str; 11] = [
    "standard",
    "expanded",
    "community",
    "route-map",
    "prefix-list",
    "access-list",
    "vrf",
    "neighbor",
    "interface",
    "profile",
    "shutdown",
];
/// FRR accepts abbreviated keywords. Shorter ones than this are ambiguous, except in the places of `password`.
const ABBREVIATION: usize = 3;

/// The text without whatever follows a secret's keyword in each line.
pub(crate) fn in_text(text: &str) -> String {
    text.split('\n').map(in_line).collect::<Vec<_>>().join("\n")
}

fn in_line(line: &str) -> String {
    let is_separator = |c: char| c.is_whitespace() || c == '=' || c == ':';
    let mut earlier: Vec<&str> = Vec::new();
    let mut end = 0;
    for piece in line.split_inclusive(char::is_whitespace) {
        let start = piece
            .split_inclusive(is_separator)
            .next()
            .unwrap_or_default();
        let word = start.trim_matches(|c: char| !c.is_alphanumeric());
        let (kept, rest) = line
            .split_at_checked(end + start.len())
            .unwrap_or((line, ""));
        if !word.is_empty() {
            if !rest.trim().is_empty() && is_keyword(&word.to_ascii_lowercase(), &earlier) {
                return format!("{kept}{RETRACTED}");
            }
            earlier.push(word);
        } else if piece.contains(char::is_alphanumeric) {
            earlier.push(piece);
        }
        end += piece.len();
    }
    line.to_owned()
}

fn is_keyword(word: &str, earlier: &[&str]) -> bool {
    let scoped = word.strip_prefix("area-").or(word.strip_prefix("domain-"));
    let expects_password =
        scoped.is_some() || matches!(earlier, [] | ["enable" | "isis"] | [.., "neighbor", _]);
    if expects_password && "password".starts_with(scoped.unwrap_or(word)) {
        return true;
    }
    let is_name = earlier
        .last()
        .is_some_and(|last| BEFORE_NAMES.contains(last));
    // `key chain NAME` and `key ID` only start the block that has the secret.
    let is_block = earlier.is_empty() && word == "key";
    let is_abbreviation = |keyword: &&str| word.len() >= ABBREVIATION && keyword.starts_with(word);
    !is_name && !is_block && (names_secret(word) || SECRET_WORDS.iter().any(is_abbreviation))
}

fn names_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    SECRET_WORDS.iter().any(|keyword| key.ends_with(keyword))
}

/// Hides the secrets in an object of any kind, including the copies that deployment tools keep in annotations.
pub(crate) fn in_object(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            let is_secret = fields.get("kind").is_some_and(|kind| kind == "Secret");
            let is_variable = fields
                .get("name")
                .and_then(Value::as_str)
                .is_some_and(names_secret);
            for (key, field) in fields {
                match key.as_str() {
                    "data" | "stringData" if is_secret => hide(field),
                    "value" if is_variable => hide(field),
                    // noverlay's messages mention passwords without quoting them.
                    "conditions" => {}
                    key if names_secret(key) && !field.is_object() => hide(field),
                    _ => in_object(field),
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(in_object),
        Value::String(text) => match serde_json::from_str::<Value>(text) {
            Ok(original @ (Value::Object(_) | Value::Array(_))) => {
                let mut hidden = original.clone();
                in_object(&mut hidden);
                if hidden != original {
                    *text = hidden.to_string();
                }
            }
            _ => *text = in_text(text),
        },
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn hide(value: &mut Value) {
    match value.as_object_mut() {
        Some(fields) => fields.values_mut().for_each(hide),
        None => *value = RETRACTED.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_key_is_hidden() {
        for start in [
            " neighbor fd00::1 password ",
            "+ neighbor ::1 pa ",
            "nei a pas\t",
            "-password ",
            "enable p ",
            "  key-string ",
            "key-s ",
            " ip ospf message-digest-key ",
            " ip ospf authentication-key ",
            " ip nhrp authentication ",
            " area-password ",
            " domain-p ",
            "neighbor vrf password ",
            "--token=",
            "Password:",
        ] {
            assert_eq!(
                in_text(&format!("{start}1 hush\nexit\n")),
                format!("{start}{RETRACTED}\nexit\n")
            );
        }
    }

    #[test]
    fn names_and_other_commands_are_kept() {
        let text = "route-map token permit 1\nip prefix-list no-password seq 1 deny any\n neighbor a passive\n \
            neighbor a port 1\nbgp community-list standard pass permit 1:1\n no neighbor a password\nkey chain a\n key 1\npassword-secret = a\n";
        assert_eq!(in_text(text), text);
    }
}
