//! Output formats and color, shared by the commands.
//! In: a serializable report, or text. Out: text that is safe to print on a terminal.
//! Invariant: no control character of an object's text is printed, in any format.
//! Not here: the layout of tables.

use std::ffi::OsStr;
use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::OnceLock;

use anstyle::{AnsiColor, Style};
use serde::Serialize;

use crate::status::escape;

/// Values of `--output`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Output {
    /// Human-readable text.
    #[default]
    #[value(alias = "table")]
    Text,
    /// Text with more detail.
    Wide,
    /// One JSON object.
    Json,
    /// One YAML document.
    Yaml,
}

impl Output {
    /// The value as JSON or YAML, or `None` for the text formats.
    pub(crate) fn structured(self, value: &impl Serialize) -> anyhow::Result<Option<String>> {
        match self {
            Self::Text | Self::Wide => Ok(None),
            Self::Json => json(value).map(Some),
            Self::Yaml => yaml(value).map(Some),
        }
    }
}

/// Indented JSON with a final newline.
pub(crate) fn json(value: &impl Serialize) -> anyhow::Result<String> {
    Ok(escape::json(&serde_json::to_string_pretty(value)?) + "\n")
}

/// One YAML document.
pub(crate) fn yaml(value: &impl Serialize) -> anyhow::Result<String> {
    yaml_or_json(serde_saphyr::to_string(value)?, value)
}

/// The value's YAML text, unless it contains a control character. JSON is valid YAML and can escape all of them.
pub(crate) fn yaml_or_json(text: String, value: &impl Serialize) -> anyhow::Result<String> {
    if escape::json(&text) == text {
        return Ok(text);
    }
    json(value)
}

/// Escapes the control characters in each line.
pub(crate) fn printable(text: &str) -> String {
    text.split_terminator('\n').map(escape::line).collect()
}

/// The first failure of [`print()`].
static WRITE_ERROR: OnceLock<std::io::Error> = OnceLock::new();

/// Writes to standard output. Returns false if that fails, which [`finish`] reports.
pub(crate) fn print(text: &str) -> bool {
    let mut out = std::io::stdout().lock();
    let result = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    result.map_err(|error| WRITE_ERROR.set(error)).is_ok()
}

/// Fails if output was lost. A reader that closes its pipe, as `head` does, is not an error.
pub(crate) fn finish() -> anyhow::Result<()> {
    match WRITE_ERROR.get() {
        Some(error) if error.kind() != ErrorKind::BrokenPipe => {
            anyhow::bail!("cannot write to standard output: {error}")
        }
        _ => Ok(()),
    }
}

/// Writes one line to standard error.
pub(crate) fn note(text: &str) {
    drop(std::io::stderr().write_all(escape::line(text).as_bytes()));
}

/// What a color means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Warning,
    Bad,
}

/// Whether output is colored. The default is no color.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Color(pub(crate) bool);

impl Color {
    /// Color if standard output is a terminal, unless `NO_COLOR` is set or `TERM` is `dumb`.
    pub(crate) fn detect() -> Self {
        let (no_color, term) = (std::env::var_os("NO_COLOR"), std::env::var_os("TERM"));
        let is_terminal = std::io::stdout().is_terminal();
        Self::decide(is_terminal, no_color.as_deref(), term.as_deref())
    }

    fn decide(is_terminal: bool, no_color: Option<&OsStr>, term: Option<&OsStr>) -> Self {
        Self(
            is_terminal && no_color.is_none_or(OsStr::is_empty) && term.is_none_or(|t| t != "dumb"),
        )
    }

    /// Colors text that is already escaped.
    pub(crate) fn paint(self, tone: Tone, text: &str) -> String {
        if !self.0 {
            return text.to_owned();
        }
        let color = match tone {
            Tone::Good => AnsiColor::Green,
            Tone::Warning => AnsiColor::Yellow,
            Tone::Bad => AnsiColor::Red,
        };
        let style = Style::new().fg_color(Some(color.into()));
        format!("{style}{text}{style:#}")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn color_needs_a_terminal_and_no_objection() {
        let decide = |is_terminal, no_color: Option<&str>, term: &str| {
            Color::decide(
                is_terminal,
                no_color.map(OsStr::new),
                Some(OsStr::new(term)),
            )
            .0
        };
        assert!(decide(true, None, "xterm"));
        assert!(decide(true, Some(""), "xterm"));
        assert!(!decide(true, Some("1"), "xterm"));
        assert!(!decide(true, None, "dumb"));
        assert!(!decide(false, None, "xterm"));
        assert_eq!(Color(false).paint(Tone::Bad, "x"), "x");
        assert_eq!(Color(true).paint(Tone::Bad, "x"), "\x1b[31mx\x1b[0m");
    }

    #[test]
    fn structured_output_keeps_values_and_prints_no_control_characters() {
        for c in [
            '\x1b', '\r', '\t', '\u{7f}', '\u{9b}', '\u{202e}', '\u{2066}',
        ] {
            let value = json!({"message": format!("a{c}b\nc")});
            for format in [Output::Json, Output::Yaml] {
                let text = format.structured(&value).unwrap().unwrap();
                assert!(!text.contains(c), "{text:?}");
                assert_eq!(serde_saphyr::from_str::<Value>(&text).unwrap(), value);
            }
        }
    }
}
