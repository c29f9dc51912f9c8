//! What must be true of every plan in adopt mode.
//! In: a plan. Out: its violations, and a plan without the networks that have one. Any violation is a bug in a planner.
//! Invariant: the checks read the plan's content, not its steps. Not here: build mode (`crate::check`).

use std::collections::BTreeMap;

use model::nb::{self, Owner, RowKey, Rows, Table, Value, priority};

use crate::adopt::{Observed, Routed, Steps, Translations, host, north, plan_steps};
use crate::check::Violation;
use crate::{NetworkView, Plan, Snapshot};

/// The plan, and every violation. A network that has one counts as unknown, so everything that exists for it stays.
pub(super) fn sound_plan(
    snapshot: &Snapshot,
    mut steps: Steps,
    routed: &Routed,
    translations: &Translations,
    observed: &Observed,
) -> (Plan, Vec<(Owner, Violation)>) {
    let full = plan_steps(snapshot, &steps, routed, translations, observed);
    let violations = plan(snapshot, &full);
    if violations.is_empty() {
        return (full, violations);
    }
    for (owner, _) in &violations {
        if let Owner::Network(name) = owner {
            steps.remove(name);
        }
    }
    let rest = plan_steps(snapshot, &steps, routed, translations, observed);
    (rest, violations)
}

/// Checks a plan of adopt mode.
#[must_use]
pub fn plan(snapshot: &Snapshot, plan: &Plan) -> Vec<(Owner, Violation)> {
    let mut found = Vec::new();
    let mut owners: BTreeMap<&RowKey, &Owner> = BTreeMap::new();
    for (owner, rows) in &plan.north {
        for row in rows.keys() {
            if let Some(other) = owners.insert(row, owner) {
                let (row, other) = (row.clone(), other.clone());
                found.push((owner.clone(), Violation::ClaimedTwice { row, other }));
            }
        }
        found.extend(missing_sets(rows).map(|violation| (owner.clone(), violation)));
    }
    for (name, view) in snapshot.here() {
        let owner = Owner::Network(name.clone());
        found.extend(missing_part(view, plan, &owner).map(|violation| (owner, violation)));
    }
    found
}

/// Matches that name one of noverlay's address sets which is not planned. OVN ignores such a policy or ACL.
fn missing_sets(rows: &Rows) -> impl Iterator<Item = Violation> {
    let matches = rows.iter().filter_map(|(row, columns)| {
        let Value::Text(text) = columns.get("match")? else {
            return None;
        };
        Some((row, text))
    });
    matches.flat_map(move |(row, text)| {
        let words = text.split([' ', ',', '(', ')', '{', '}']);
        let names = words.filter_map(|word| word.strip_prefix('$'));
        let names = names.filter(|name| name.starts_with("noverlay_"));
        let sets = names.map(|name| RowKey::root(Table::AddressSet, name));
        sets.filter(move |set| !rows.contains_key(set))
            .map(move |target| Violation::Dangling {
                row: row.clone(),
                column: "match",
                target,
            })
    })
}

/// The first part of a network that is planned without the part that it depends on.
fn missing_part(view: NetworkView<'_>, plan: &Plan, owner: &Owner) -> Option<Violation> {
    let rows = plan.north.get(owner);
    let steering = nb::policy_id(priority::PODS, "");
    let is_steering = |row: &RowKey| row.table == Table::Policy && row.id.starts_with(&steering);
    let has_policy = rows.is_some_and(|rows| rows.keys().any(is_steering));
    let has_acls = rows.is_some_and(|rows| rows.contains_key(&north::port_group(view.name())));
    let sets = host::sets_of(view.share.network.id);
    let has_filter = sets.iter().any(|set| plan.nft.sets.contains_key(set));
    let rules = host::entries(view).rules;
    let has_rules = rules.is_subset(&plan.steering.rules);
    let (part, missing) = if has_policy && !has_rules {
        ("the reroute policy", "the ip rules")
    } else if (has_policy || (has_rules && !rules.is_empty())) && !has_filter {
        ("the host path", "the nftables rules")
    } else if has_filter && !has_acls {
        ("the nftables rules", "the management port's ACLs")
    } else {
        return None;
    };
    Some(Violation::MissingPart { part, missing })
}
