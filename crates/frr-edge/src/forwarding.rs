//! Keeps a reload from changing the host's global IP forwarding.
//! In: FRR's running configuration, the text of frr.conf, the reload tool's output. Out: lines for the tool, and corrections.
//! Invariant: a family's sysctl changes only if frr.conf has a line for it; no line is added to frr.conf itself, because FRR
//! applies that file when it starts.
//! Not here: running the tool (`reload`).
//!
//! FRR shows `no ip forwarding` if the sysctl is 0 (up to 10.3), or if somebody configured that line (10.4 and later). The
//! reload tool negates every line that its file lacks, which turns forwarding on.

const FAMILIES: [&str; 2] = ["ip", "ipv6"];
/// The overlays start zebra with the `no` form, because systemd-networkd deletes nexthop objects together with their routes.
pub(crate) const NEXTHOP_OBJECTS: &str = "zebra nexthop kernel enable";

/// The family whose forwarding a line sets. Raw configuration may abbreviate words, as vtysh allows.
fn family(line: &str) -> Option<&'static str> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let (["no", ip, word] | [ip, word]) = *words.as_slice() else {
        return None;
    };
    let family = FAMILIES.into_iter().find(|f| f.starts_with(ip));
    family.filter(|_| "forwarding".starts_with(word))
}

fn disables_nexthop_objects(line: &str) -> bool {
    line.trim_end().strip_prefix("no ") == Some(NEXTHOP_OBJECTS)
}

/// The families for which the text has no line.
fn unset(wanted: &str) -> Vec<&'static str> {
    let is_unset = |f: &&str| !wanted.lines().any(|line| family(line) == Some(*f));
    FAMILIES.into_iter().filter(is_unset).collect()
}

/// `wanted`, preceded by the forwarding lines of `running` for the families that it does not set, and likewise by its
/// choice of nexthop objects.
pub(crate) fn carry_over(running: &str, wanted: &str) -> String {
    let of_family = |f| running.lines().find(|line| family(line) == Some(f));
    let carried = unset(wanted).into_iter().filter_map(of_family);
    let nexthops = running.lines().find(|line| disables_nexthop_objects(line));
    let carried = carried.chain(nexthops.filter(|_| !wanted.contains(NEXTHOP_OBJECTS)));
    let mut text: String = carried.flat_map(|line| [line, "\n"]).collect();
    text.push_str(wanted);
    text
}

/// Commands that undo what the tool did to forwarding. If a sysctl changes after [`carry_over`] and before the tool reads the
/// running configuration, the tool reverts that change.
pub(crate) fn corrections(tool_output: &str, wanted: &str) -> String {
    let mut commands = String::new();
    for family in unset(wanted) {
        let on = format!("{family} forwarding");
        // The tool logs each removal, and its additions as a Python list.
        if tool_output.contains(&format!("Executed \"{on}\"")) {
            commands.push_str(&format!("no {on}\n"));
        } else if tool_output.contains(&format!("'no {on}\\n'")) {
            commands.push_str(&format!("{on}\n"));
        }
    }
    commands
}

/// A running configuration without its forwarding lines, which are not ours to restore. It also lacks the line that a repair
/// of lost routes adds, which would count as an external change.
pub(crate) fn without(running: &str) -> String {
    let is_kept = |line: &&str| family(line).is_none() && !disables_nexthop_objects(line);
    running.split_inclusive('\n').filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OFF: &str = "hostname a\nno ip forwarding\nno ipv6 forwarding\n!\nend\n";

    #[test]
    fn nexthop_objects_stay_off_unless_the_file_turns_them_on() {
        let (off, on) = (
            "no zebra nexthop kernel enable\n",
            "zebra nexthop kernel enable\n",
        );
        assert_eq!(carry_over(off, ""), off);
        assert_eq!(carry_over(off, on), on);
        assert_eq!(without(&format!("{off}end\n")), "end\n");
    }

    #[test]
    fn forwarding_lines_are_carried_over_once_for_each_family() {
        assert_eq!(
            carry_over(&OFF.repeat(2), "hostname b\n"),
            "no ip forwarding\nno ipv6 forwarding\nhostname b\n"
        );
        assert_eq!(carry_over("hostname a\n", "hostname b\n"), "hostname b\n");
    }

    #[test]
    fn a_line_in_the_file_wins_for_its_family_only() {
        for line in ["ip forwarding\n", " ip  forw\n", "no ip forwarding\n"] {
            assert_eq!(carry_over(OFF, line), format!("no ipv6 forwarding\n{line}"));
        }
        let other = " description ip forwarding\n";
        assert!(carry_over(OFF, other).starts_with("no ip forwarding\n"));
    }

    #[test]
    fn a_change_that_the_tool_reverted_is_made_again() {
        let output = "INFO: Executed \"ipv6 forwarding\"\nINFO: /run/reload-A.txt content\n['no ip forwarding\\n',\n 'hostname b\\n']\n";
        assert_eq!(
            corrections(output, "hostname b\n"),
            "ip forwarding\nno ipv6 forwarding\n"
        );
        assert_eq!(
            corrections(output, "no ip forwarding\nipv6 forwarding\n"),
            ""
        );
        assert_eq!(corrections("['hostname b\\n']", "hostname b\n"), "");
    }

    #[test]
    fn only_forwarding_lines_are_left_out_of_a_running_configuration() {
        assert_eq!(without(OFF), "hostname a\n!\nend\n");
        assert_eq!(without("a\r\n\nb"), "a\r\n\nb");
    }
}
