//! Shortens a message that reports the same conflict for several objects.
//! In: a message whose parts are separated by semicolons. Out: the message for a terminal.
//! Invariant: parts are kept whole, and those that are left out are counted.
//! Not here: JSON and YAML, which have the whole message.

/// Keeps the first of the parts that have the form `FIELD is VALUES: RULE` with the same field and rule.
pub(crate) fn fold(message: &str) -> String {
    let mut kept: Vec<(&str, usize)> = Vec::new();
    for part in message.split("; ") {
        let key = field_and_rule(part);
        let mut earlier = kept.iter_mut();
        match earlier.find(|(other, _)| key.is_some() && field_and_rule(other) == key) {
            Some((_, repeats)) => *repeats += 1,
            None => kept.push((part, 0)),
        }
    }
    let parts = kept.into_iter().map(|(part, repeats)| match repeats {
        0 => part.to_owned(),
        _ => format!("{part} (and {repeats} more like this)"),
    });
    parts.collect::<Vec<_>>().join("; ")
}

fn field_and_rule(part: &str) -> Option<(&str, &str)> {
    let (field, rest) = part.split_once(" is ")?;
    Some((field, rest.rsplit_once(": ")?.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_conflicts_with_the_same_field_and_rule_are_folded() {
        let asn = |object| format!("asn is 1 in {object} and 2 in x: only one");
        let others = "id is 1 in a and 2 in x: only one; keeping the last one";
        let message = format!("{}; {}; {}; {others}", asn("a"), asn("b"), asn("c"));
        let expected = format!("{} (and 2 more like this); {others}", asn("a"));
        assert_eq!(fold(&message), expected);
        assert_eq!(fold(others), others);
        assert_eq!(fold(""), "");
    }
}
