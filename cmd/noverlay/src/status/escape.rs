//! Makes text from the cluster safe to print on a terminal.
//! In: any text, such as an annotation or a condition's message. Out: the same text with control characters escaped.

/// Whether a terminal acts on the character instead of showing it: a control character, a line separator or a
/// bidirectional override.
fn is_unprintable(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escaped(text: &str, escape: impl Fn(char) -> String) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) {
            out.push_str(&escape(c));
        } else {
            out.push(c);
        }
    }
    out
}

/// The text as a single printable line, without a line end.
pub(crate) fn cell(text: &str) -> String {
    escaped(text, |c| c.escape_default().to_string())
}

/// The text as a single printable line, with a line end.
pub(crate) fn line(text: &str) -> String {
    cell(text) + "\n"
}

/// Serialized JSON with the same value. JSON itself requires escapes only below U+0020.
pub(crate) fn json(text: &str) -> String {
    escaped(text, |c| match c {
        '\n' => c.to_string(),
        _ => format!("\\u{:04x}", u32::from(c)),
    })
}
