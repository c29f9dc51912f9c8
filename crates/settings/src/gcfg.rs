//! The gcfg form of ovnkube.conf (the dialect of git's configuration files) into a TOML table.
//! In: text. Out: a table of tables whose values are strings, `true`, or lists of them. Invariant: errors carry the line number.
//! Not here: what sections and keys mean, booleans and numbers (`reader`).

use toml::{Table, Value};

/// Reads the text. Names of sections and keys become lower case. A key without `=` is true, and a repeated key is a list.
/// `#` and `;` begin comments outside quotes. A backslash at the end of a value's line continues it, and `\\ \" \n \t` are escapes.
///
/// # Errors
/// A message with the number of the line.
pub(crate) fn parse(text: &str) -> Result<Table, String> {
    let mut out = Table::new();
    let mut section: Option<String> = None;
    let mut lines = (1_usize..).zip(text.lines());
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start();
        let at_line = |message: &str| format!("line {number}: {message}");
        if is_blank(line) {
            continue;
        }
        if let Some(rest) = line.strip_prefix('[') {
            let name = section_name(rest).map_err(at_line)?;
            out.entry(name.as_str())
                .or_insert_with(|| Value::Table(Table::new()));
            section = Some(name);
            continue;
        }
        let table = section
            .as_ref()
            .and_then(|name| out.get_mut(name))
            .and_then(Value::as_table_mut)
            .ok_or_else(|| at_line("a key appears before the first [section]"))?;
        let mut following = lines.by_ref().map(|(_, line)| line);
        let (key, value) = key_and_value(line, &mut following).map_err(|m| at_line(&m))?;
        insert(table, key, value);
    }
    Ok(out)
}

fn is_blank(text: &str) -> bool {
    text.is_empty() || text.starts_with(['#', ';'])
}

/// The name in a header, given the text after `[`. A quoted subsection stays part of the name, so that its keys are not read.
fn section_name(rest: &str) -> Result<String, &'static str> {
    let (mut quoted, mut escaped) = (false, false);
    let is_end = |c: char| {
        quoted ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        c == ']' && !quoted
    };
    let (name, after) = rest
        .split_once(is_end)
        .ok_or("a section has no closing bracket")?;
    if name.trim().is_empty() || !is_blank(after.trim()) {
        return Err("a section header must have the form [name]");
    }
    Ok(name.trim().to_lowercase())
}

fn insert(table: &mut Table, key: String, value: Value) {
    match table.get_mut(&key) {
        None => {
            table.insert(key, value);
        }
        Some(Value::Array(items)) => items.push(value),
        Some(first) => *first = Value::Array(vec![first.clone(), value]),
    }
}

fn key_and_value<'a>(
    line: &'a str,
    following: &mut impl Iterator<Item = &'a str>,
) -> Result<(String, Value), String> {
    let end = line.find(['=', '#', ';']).unwrap_or(line.len());
    let (key, rest) = line.split_at(end);
    let key = key.trim();
    let is_allowed = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.');
    if key.is_empty() || !key.chars().all(is_allowed) {
        // The rest of the line can be a password.
        let start = key
            .split_inclusive(|c| !is_allowed(c))
            .next()
            .unwrap_or_default();
        return Err(format!(
            "{start:?} is not a key (letters, digits, dash, underscore, dot); use KEY = VALUE"
        ));
    }
    let value = match rest.strip_prefix('=') {
        None => Value::Boolean(true),
        Some(rest) => Value::String(unquote(rest, following)?),
    };
    Ok((key.to_lowercase(), value))
}

/// The value that starts with `text`; it takes lines from `following` if it is continued.
fn unquote<'a>(
    text: &'a str,
    following: &mut impl Iterator<Item = &'a str>,
) -> Result<String, String> {
    let mut out = String::new();
    let mut kept = 0;
    let mut quoted = false;
    let mut chars = text.trim_start().chars();
    while let Some(c) = chars.next() {
        match c {
            '"' => {
                quoted = !quoted;
                kept = out.len();
            }
            '\\' => {
                out.push(match chars.next() {
                    Some('n') => '\n',
                    Some('t') => '\t',
                    Some(c @ ('"' | '\\')) => c,
                    Some(other) => return Err(format!("unknown escape \\{other}")),
                    None => {
                        chars = following.next().unwrap_or_default().chars();
                        continue;
                    }
                });
                kept = out.len();
            }
            '#' | ';' if !quoted => break,
            c => {
                out.push(c);
                if quoted || !c.is_whitespace() {
                    kept = out.len();
                }
            }
        }
    }
    if quoted {
        return Err("a quote is not closed".to_owned());
    }
    out.truncate(kept);
    Ok(out)
}

#[cfg(test)]
mod tests;
