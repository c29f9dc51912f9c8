//! Shortening of messages that have a size limit.
//! In: a message and a limit. Out: a message within the limit.
//! Invariant: the start, which names the object, and the end, which gives the remedy, are kept. Not here: the limits.

const GAP: &str = " ... ";

/// The text, with its middle left out if it is longer than `max_bytes`.
#[must_use]
pub fn abridged(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    let room = max_bytes.saturating_sub(GAP.len());
    let head = (0..=room / 2).rev().find_map(|end| text.get(..end));
    let tail_start = text.len() - room.div_ceil(2);
    let tail = (tail_start..=text.len()).find_map(|start| text.get(start..));
    [head.unwrap_or_default(), tail.unwrap_or_default()].join(GAP)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_its_subject_and_its_remedy_within_the_byte_limit() {
        assert_eq!(abridged("node n1: short", 14), "node n1: short");
        for filler in ["x", "é", "日", "🦀"] {
            let text = format!("node n1: {}; set the key", filler.repeat(500));
            for limit in 60..70 {
                let short = abridged(&text, limit);
                assert!(short.len() <= limit, "{short}");
                assert!(short.starts_with("node n1: "), "{short}");
                assert!(short.ends_with("; set the key"), "{short}");
            }
        }
    }
}
