//! Looks up the advice for a cause by its name.
//! Invariant: an unknown cause, such as a reason from a newer node-agent, gets general advice.
//! Not here: the advice itself (`model::cause`).

use model::Cause;

/// The fix for a cause, and its anchor in `docs/troubleshooting.md`.
pub(crate) fn advice(cause: &str) -> (&'static str, &'static str) {
    let entry = Cause::named(cause).entry();
    (entry.fix, entry.anchor)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(name: &str) -> String {
        std::fs::read_to_string(format!("../../docs/{name}")).unwrap()
    }

    /// The names in the column `Reason` of the reference's tables about NodeRoutes.
    fn documented_reasons(page: &str) -> Vec<&str> {
        let (_, rest) = page.split_once("\n## NodeRoutes conditions\n").unwrap();
        let mut reasons = Vec::new();
        for table in rest.split("\n## ").next().unwrap().split("\n\n") {
            let mut rows = table.lines().map(|row| row.split('|'));
            let column = rows
                .next()
                .and_then(|mut header| header.position(|cell| cell == " Reason "));
            let cells = rows.filter_map(|mut row| row.nth(column?));
            reasons.extend(cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)));
        }
        reasons
    }

    #[test]
    fn every_documented_reason_has_its_own_fix_and_section() {
        let page = page("reference/status.md");
        let reasons = documented_reasons(&page);
        for one_per_table in [
            "OverLimit",
            "NorthdStalled",
            "MtuTooLarge",
            "VrfRefused",
            "IpsecEnabled",
        ] {
            assert!(reasons.contains(&one_per_table), "{reasons:?}");
        }
        let general = Cause::Other.entry();
        for reason in reasons {
            let (fix, anchor) = advice(reason);
            assert!(
                fix != general.fix && anchor != general.anchor,
                "{reason} needs a row in model::cause"
            );
        }
    }

    #[test]
    fn every_cause_has_a_name_a_fix_and_a_valid_anchor() {
        let page = page("troubleshooting.md").to_lowercase();
        let headings = page.lines().filter_map(|line| line.strip_prefix("## "));
        let anchors: Vec<String> = headings.map(|text| text.replace(' ', "-")).collect();
        for cause in Cause::ALL {
            assert_eq!(cause.name(), format!("{cause:?}"));
            let (fix, anchor) = advice(cause.name());
            assert!(fix.ends_with('.'), "{cause:?}");
            assert!(
                anchors.iter().any(|known| known == anchor),
                "{cause:?}: {anchor}"
            );
        }
    }

    #[test]
    fn an_unknown_reason_gets_general_advice_and_outranks_symptoms() {
        assert_eq!(advice("FromNewerAgent").0, Cause::Other.entry().fix);
        assert!(Cause::named("FromNewerAgent") < Cause::named("BfdDown"));
    }
}
