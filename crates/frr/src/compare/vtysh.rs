//! The configuration within the output of vtysh.
//! In: a saved `show running-config` with whatever vtysh and the terminal added, or a plain frr.conf. Out: its configuration lines.
//! Invariant: a plain frr.conf is read to its last line, even if raw configuration in it has a header or `end`.
//! Not here: what the lines mean (`parse`).

/// How vtysh's own messages begin. They go to standard error, so they can appear anywhere in captured output.
const MESSAGES: [&str; 8] = [
    "%",
    "vtysh_pam:",
    "vtysh:",
    "Warning:",
    "Note:",
    "Exiting:",
    "Hello, this is FRRouting",
    "Copyright ",
];

/// The lines between the header and `end`, or all lines if there is no header.
pub(super) fn configuration(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let is_header =
        |line: &str| line == "Current configuration:" || line.starts_with("frr version ");
    let is_command = |line: &str| {
        ["log ", "hostname ", "router "]
            .iter()
            .any(|word| line.starts_with(word))
    };
    let mut numbered = lines.clone().enumerate();
    let first = numbered.find(|(_, line)| is_header(line) || is_command(line));
    let header = first.filter(|(_, line)| is_header(line)).map(|(at, _)| at);
    lines
        .skip(header.unwrap_or(0))
        .take_while(move |line| header.is_none() || *line != "end")
        .filter(|line| !MESSAGES.iter().any(|start| line.starts_with(start)))
}

/// Whether FRR resolves next hops via the default route unless told otherwise; `None` if the text names no version.
/// That is the default since FRR 9.1, except with the `datacenter` profile.
pub(super) fn resolves_via_default(text: &str) -> Option<bool> {
    let version = configuration(text).find_map(|line| line.strip_prefix("frr version "))?;
    let mut numbers = version
        .split(|c: char| !c.is_ascii_digit())
        .map(str::parse::<u32>);
    let version = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some(version >= (9, 1) && !configuration(text).any(|line| line == "frr defaults datacenter"))
}
