//! Removes secrets from FRR configuration text and from messages.
//! In: text, and the secrets found so far. Out: text with placeholders.
//! Invariant: a configuration line is kept only if it is a known routing command, which includes all that noverlay generates.

use std::collections::BTreeSet;

use model::frr::RETRACTED;

/// The first words of commands that are kept.
const COMMANDS: &str = "router address-family neighbor bgp network redistribute aggregate-address import maximum-paths timers \
    table-map distance rd rt route-target vni advertise advertise-all-vni vrf interface route-map match set call on-match continue \
    access-list bfd profile peer detect-multiplier receive-interval transmit-interval echo-mode echo passive-mode minimum-ttl \
    shutdown log debug frr exit exit-address-family exit-vrf exit-vni end";
/// The second words of `ip` and `ipv6` commands that are kept.
const IP_COMMANDS: &str =
    "prefix-list access-list route protocol nht forwarding address import-table";
/// What follows one of these words is a secret, also if the word has a prefix such as `area-`.
pub(crate) const SECRET_WORDS: [&str; 8] = [
    "password",
    "key-string",
    "authentication-key",
    "message-digest-key",
    "authentication string",
    "md5-auth",
    "bearer",
    "token",
];
/// What follows one of these words is free text.
const FREE_TEXT_WORDS: [&str; 3] = ["description", "remark", "message"];
/// After one of these words, a message goes on as a sentence about a password instead of quoting it.
const PROSE: &str = "and contains has is in for from of that";
/// A shorter secret is replaced only as a whole word, because it may be part of other words.
const DISTINCTIVE_LENGTH: usize = 8;

fn is_among(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}

/// Raw configuration without secrets, comments, free text and unknown commands. Adds what it removes to `secrets`.
pub(super) fn frr_configuration(text: &str, secrets: &mut BTreeSet<String>) -> String {
    let lines = text.split('\n').map(|line| {
        let kept = frr_line(line);
        if kept == line {
            return kept;
        }
        if let Some(at) = secret_starts(line).min() {
            let secret = line.get(at..).unwrap_or_default().trim();
            let words = [Some(secret), secret.rsplit(' ').next()]
                .into_iter()
                .flatten();
            secrets.extend(words.map(str::to_owned));
        }
        if line.trim().contains(' ') {
            secrets.insert(line.trim().to_owned());
        }
        kept
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn frr_line(line: &str) -> String {
    let mut words = line.split_whitespace().skip_while(|word| *word == "no");
    let is_known = match (words.next(), words.next()) {
        (None, _) | (Some("!"), None) => true,
        (Some("ip" | "ipv6"), Some(second)) => is_among(IP_COMMANDS, second),
        (Some(first), _) => is_among(COMMANDS, first),
    };
    if !is_known {
        return format!("! {RETRACTED}");
    }
    let (mut end, mut earlier) = (0, Vec::new());
    for piece in line.split_inclusive(char::is_whitespace) {
        let word = piece.trim().to_ascii_lowercase();
        if end > 0 && word.starts_with(['!', '#']) && word.len() < line.trim().len() {
            return line.get(..end).unwrap_or_default().trim_end().to_owned();
        }
        end += piece.len();
        let (before, rest) = line.split_at_checked(end).unwrap_or((line, ""));
        let is_private = precedes_secret(&earlier, &word) || precedes_free_text(&earlier, &word);
        earlier.extend((!word.is_empty()).then_some(word));
        if is_private && !rest.trim().is_empty() {
            return format!("{before}{RETRACTED}");
        }
    }
    line.to_owned()
}

/// FRR accepts any unambiguous prefix of a keyword.
fn abbreviates(word: &str, keyword: &str) -> bool {
    !word.is_empty() && keyword.starts_with(word)
}

/// Whether the words end in `neighbor NAME`, so that the next one is a keyword and not a name.
fn ends_in_neighbor(earlier: &[String]) -> bool {
    let command = earlier.iter().nth_back(1);
    let command = command.and_then(|word| word.rsplit(|c: char| !c.is_alphabetic()).next());
    command.is_some_and(|word| word.len() >= "nei".len() && abbreviates(word, "neighbor"))
}

fn precedes_secret(earlier: &[String], word: &str) -> bool {
    let is_keyword = word.len() >= "passw".len() || ends_in_neighbor(earlier);
    let keywords = [
        "password",
        "key-string",
        "authentication-key",
        "message-digest-key",
        "md5-auth",
    ];
    is_keyword && keywords.iter().any(|keyword| abbreviates(word, keyword))
}

fn precedes_free_text(earlier: &[String], word: &str) -> bool {
    let follows = |distance, keyword| {
        let found = earlier.iter().nth_back(distance);
        found.is_some_and(|word| abbreviates(word, keyword))
    };
    FREE_TEXT_WORDS.contains(&word)
        || (abbreviates(word, "description")
            && (ends_in_neighbor(earlier) || follows(1, "prefix-list")))
        || (abbreviates(word, "remark") && follows(1, "access-list"))
        || (abbreviates(word, "message") && follows(0, "shutdown"))
}

/// The positions after each of [`SECRET_WORDS`] and its separator, and after a neighbor's abbreviated `password`.
fn secret_starts(line: &str) -> impl Iterator<Item = usize> {
    let lower = line.to_ascii_lowercase();
    let mut starts = Vec::new();
    for keyword in SECRET_WORDS {
        for (at, _) in lower.match_indices(keyword) {
            let after = lower.get(at + keyword.len()..).unwrap_or_default();
            let value = after.trim_start_matches([' ', '\t', '=', ':', '"', '\\']);
            let is_field_path = lower.get(..at).is_some_and(|before| before.ends_with('.'));
            if value.len() < after.len() && !value.is_empty() && !is_field_path {
                starts.push(line.len() - value.len());
            }
        }
    }
    let (mut end, mut earlier) = (0, Vec::new());
    for piece in lower.split_inclusive(char::is_whitespace) {
        let word = piece.trim();
        end += piece.len();
        let is_abbreviated = abbreviates(word, "password") && word != "password";
        if is_abbreviated && ends_in_neighbor(&earlier) && end < line.len() {
            starts.push(end);
        }
        earlier.extend((!word.is_empty()).then(|| word.to_owned()));
    }
    starts.into_iter()
}

/// A message without the known secrets, URL credentials, and the rest of each line that quotes a password or key.
pub(crate) fn message(message: &str, secrets: &BTreeSet<String>) -> String {
    let mut known: Vec<String> = secrets
        .iter()
        .flat_map(|secret| [secret.clone(), secret.escape_debug().to_string()])
        .filter(|secret| !secret.is_empty() && message.contains(secret))
        .collect();
    known.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    let text = known
        .iter()
        .fold(message.to_owned(), |text, secret| without(&text, secret));
    let lines = text.split('\n').map(|line| {
        let is_quoted = |at: &usize| {
            let next = line.get(*at..).unwrap_or_default().split_once(' ');
            !next.is_some_and(|(word, _)| is_among(PROSE, word) || word == RETRACTED)
        };
        match secret_starts(line).filter(is_quoted).min() {
            Some(at) => format!("{}{RETRACTED}", line.get(..at).unwrap_or_default()),
            None => line.to_owned(),
        }
    });
    without_url_credentials(&lines.collect::<Vec<_>>().join("\n"))
}

fn without(text: &str, secret: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once(secret) {
        out.push_str(before);
        let is_part =
            out.ends_with(char::is_alphanumeric) || after.starts_with(char::is_alphanumeric);
        out.push_str(if is_part && secret.len() < DISTINCTIVE_LENGTH {
            secret
        } else {
            RETRACTED
        });
        rest = after;
    }
    out + rest
}

/// The text without the `USER:PASSWORD@` of its URLs.
pub(super) fn without_url_credentials(text: &str) -> String {
    let mut parts = text.split("://");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |out, part| {
        let url = part.split(char::is_whitespace).next().unwrap_or_default();
        let host = url.rfind('@').and_then(|at| part.get(at + 1..));
        out + "://" + host.unwrap_or(part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routing_commands_are_kept_exactly() {
        let text = "router bgp 1 vrf token\n address-family ipv4 unicast\n  neighbor 10.0.0.1 allowas-in origin\n \
            neighbor 10.0.0.1 passive\n no neighbor 10.0.0.1 password\n exit-address-family\nexit\n !\n\n\
            ip prefix-list no-password seq 1 permit 10.0.0.0/8\nroute-map pass permit 1\n match ip address prefix-list b\n";
        assert_eq!(frr_configuration(text, &mut BTreeSet::new()), text);
    }

    #[test]
    fn other_configuration_text_is_removed_also_from_messages() {
        for (line, expected) in [
            (
                " neighbor a password hush hush",
                " neighbor a password <retracted>",
            ),
            (" neighbor a passw hush", " neighbor a passw <retracted>"),
            (
                " neighbor a description hush",
                " neighbor a description <retracted>",
            ),
            (" neighbor a passive ! hush", " neighbor a passive"),
            ("! hush", "! <retracted>"),
            ("enable password hush", "! <retracted>"),
            ("  key-string hush", "! <retracted>"),
            (" ip ospf message-digest-key 1 md5 hush", "! <retracted>"),
            (" ip nhrp authentication hush", "! <retracted>"),
        ] {
            let mut secrets = BTreeSet::new();
            assert_eq!(frr_configuration(line, &mut secrets), expected);
            let quoted = message(
                &format!("line 3: % Unknown command:{line}\nfailed"),
                &secrets,
            );
            assert!(
                !quoted.contains("hush") && quoted.ends_with("\nfailed"),
                "{quoted}"
            );
        }
    }

    #[test]
    fn messages_lose_quoted_secrets_and_keep_their_prose() {
        let secrets = BTreeSet::from(["bgp".to_owned(), "long\"secret".to_owned()]);
        for (text, expected) in [
            ("bgpd rejects bgp", "bgpd rejects <retracted>"),
            (r#"x"long\"secret"y"#, r#"x"<retracted>"y"#),
            (
                "`neighbor a password b c` failed",
                "`neighbor a password <retracted>",
            ),
            (r#"{"password":"b"}"#, r#"{"password":"<retracted>"#),
            ("get https://u:p@host/a failed", "get https://host/a failed"),
        ] {
            assert_eq!(message(text, &secrets), expected);
        }
        for prose in [
            "neighbors[0].password: password and passwordSecret are both set",
            "the password contains white space; FRR rejects the entire configuration",
            "neighbors[a].password is an inline password in x but unset in y",
        ] {
            assert_eq!(message(prose, &secrets), prose);
        }
    }

    #[test]
    fn every_abbreviation_of_a_keyword_loses_its_argument() {
        for (command, keyword) in [
            (" neighbor 192.0.2.7", "password"),
            ("no  neighbor\tgroup ", "PASSWORD"),
            ("nei a", "password"),
            ("neighbor a", "description"),
            ("neighbor a shut", "message"),
            ("ip prefix-list a", "description"),
            ("access-list a", "remark"),
        ] {
            for length in 1..=keyword.len() {
                let line = format!("{command} {}  hush", &keyword[..length]);
                let mut secrets = BTreeSet::new();
                assert!(
                    !frr_configuration(&line, &mut secrets).contains("hush"),
                    "{line}"
                );
                if keyword.eq_ignore_ascii_case("password") {
                    assert!(secrets.contains("hush"), "{line}");
                    assert!(
                        !message(&format!("`{line}` failed"), &BTreeSet::new()).contains("hush"),
                        "{line}"
                    );
                }
            }
        }
    }
}
