//! The types of YAML scalars, by the YAML 1.1 rules that kubectl follows.
//! In: the text, style and tag of a scalar. Out: the JSON value that kubectl would send.

use base64::Engine;
use serde_json::Value;

/// The value of a scalar. `tag` is the name of a standard tag, such as `str` for `!!str`.
pub(crate) fn resolve(text: &str, is_plain: bool, tag: Option<&str>) -> Result<Value, String> {
    let fits: fn(&Value) -> bool = match tag {
        None if is_plain => return plain(text),
        Some("int") => |value| value.is_i64() || value.is_u64(),
        Some("float") => Value::is_number,
        Some("bool") => Value::is_boolean,
        Some("null") => Value::is_null,
        Some("binary") => return binary(text),
        None | Some(_) => return Ok(text.into()),
    };
    let value = Some(plain(text)?).filter(fits);
    value.ok_or_else(|| {
        format!(
            "the value does not match its tag !!{}",
            tag.unwrap_or_default()
        )
    })
}

fn plain(text: &str) -> Result<Value, String> {
    Ok(match text {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => {
            true.into()
        }
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => {
            false.into()
        }
        ".nan" | ".NaN" | ".NAN" | ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF"
        | "-.inf" | "-.Inf" | "-.INF" => {
            return Err(format!(
                "{text} is not a number that JSON can hold; quote it"
            ));
        }
        _ => number(text).unwrap_or_else(|| text.into()),
    })
}

/// Whether a string changes its type or meaning if it is written without quotes.
pub(crate) fn needs_quotes(text: &str) -> bool {
    text == "<<" || !plain(text).is_ok_and(|value| value.is_string())
}

fn number(text: &str) -> Option<Value> {
    if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) {
        return None;
    }
    let text = text.replace('_', "");
    // Rust also parses `inf` and `nan`, which are strings here.
    let is_decimal = || {
        text.bytes()
            .all(|b| b.is_ascii_digit() || b"+-.eE".contains(&b))
    };
    integer(&text).or_else(|| {
        let value: f64 = text.parse().ok().filter(|_| is_decimal())?;
        value.is_finite().then(|| float(value))
    })
}

fn integer(text: &str) -> Option<Value> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ if unsigned.starts_with('0') => (8, unsigned),
        _ => (10, unsigned),
    };
    let value = u64::from_str_radix(digits, radix)
        .ok()
        .filter(|_| !digits.starts_with('+'))?;
    if text.starts_with('-') {
        0_i64.checked_sub_unsigned(value).map(Value::from)
    } else {
        Some(value.into())
    }
}

/// kubectl sends a float without a fraction as an integer.
pub(crate) fn float(value: f64) -> Value {
    let whole = value.to_string().parse::<i64>();
    whole.map_or_else(|_| value.into(), Value::from)
}

fn binary(text: &str) -> Result<Value, String> {
    let encoded: String = text.split_whitespace().collect();
    let bytes = base64::engine::general_purpose::STANDARD.decode(encoded);
    let bytes = bytes.map_err(|_| "the !!binary value is not base64".to_owned())?;
    Ok(String::from_utf8_lossy(&bytes).into())
}
