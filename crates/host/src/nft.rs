//! Our sets and chains of an nftables table through `nft`: read, compare, write.
//! In: a [`Ruleset`]. Out: the table holding it, beside whatever others put there.
//! Invariant: what comes is one transaction, in which sets are filled before rules that use them, and what goes another one after
//! it: a packet that is on its way through the former rules looks into the sets as they are now; every call has a deadline.
//! Not here: which rules (planners).

mod changes;
pub(crate) mod command;
pub mod elements;
mod listing;
pub mod owned;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use model::nft::{Ruleset, Table};

use self::changes::{Part, deletion, revocation, script};
pub use self::command::NftError;
use self::command::{NO_TABLE, run};
use self::listing::parse;
#[expect(deprecated, reason = "the released paths")]
pub use crate::compat::{dropping_forwarded, forward_rules};

/// What stands of ours in the table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Held {
    table: Table,
    /// The table is there.
    stands: bool,
    /// Stretches of addresses of each set; `None` where an element cannot be read.
    sets: BTreeMap<String, Option<Vec<(u128, u128)>>>,
    /// The sets whose elements are those stretches: in others (OVN-Kubernetes makes such) neighbors stand by themselves.
    merging: BTreeSet<String>,
    /// Head of the base chain as nft shows it (empty for another), and rules.
    chains: BTreeMap<String, (String, Vec<String>)>,
}

impl Held {
    /// Whether it has a set of this name.
    #[must_use]
    pub fn has_set(&self, name: &str) -> bool {
        self.sets.contains_key(name)
    }

    /// Whether it holds as many rules in each wanted chain, and the addresses of each wanted set, in whatever spelling.
    #[must_use]
    pub fn has_the_form_of(&self, wanted: &Ruleset) -> bool {
        let chains = wanted.chains.iter().all(|(name, chain)| {
            let held = self.chains.get(name);
            held.is_some_and(|(_, rules)| rules.len() == chain.rules.len())
        });
        let sets = wanted.sets.iter().all(|(name, set)| {
            let held = self.sets.get(name).and_then(Option::as_ref);
            held == Some(&set.ranges())
        });
        chains && sets
    }
}

/// Reads a table; one that is not there is empty.
///
/// # Errors
/// When nft cannot be run or fails.
pub async fn read(table: Table) -> Result<Held, NftError> {
    let (family, name) = table.name().split_once(' ').unwrap_or_default();
    let arguments = ["--numeric-priority", "list", "table", family, name];
    match run(&arguments, None).await {
        Ok(said) => Ok(parse(table, &said)),
        Err(NftError::Failed(said)) if said.contains(NO_TABLE) => Ok(Held {
            table,
            ..Held::default()
        }),
        Err(error) => Err(error),
    }
}

/// Brings the table from what it holds to what is wanted, what comes before what goes; returns whether there was anything to do.
/// Where the wish is not `complete`, sets only grow, no chain goes, and of rules only those that are revoked.
///
/// # Errors
/// When nft cannot be run or refuses; then no more than what comes was changed.
pub async fn apply(held: &Held, wanted: &Ruleset, complete: bool) -> Result<bool, NftError> {
    let mut changed = false;
    let comes = script(held, wanted, Part::Comes { complete });
    if let Some(script) = comes {
        run(
            &["-f", "-"],
            Some(confined(script, wanted.table.name()).await?),
        )
        .await?;
        changed = true;
    }
    if !complete && wanted.revoked.is_empty() {
        return Ok(changed);
    }
    let read = if changed {
        Some(read(wanted.table).await?)
    } else {
        None
    };
    let held = read.as_ref().unwrap_or(held);
    let goes = if complete {
        script(held, wanted, Part::Goes)
    } else {
        revocation(held, wanted)
    };
    if let Some(script) = goes {
        run(
            &["-f", "-"],
            Some(confined(script, wanted.table.name()).await?),
        )
        .await?;
        changed = true;
    }
    Ok(changed)
}

/// Deletes the table of the optional unit `noverlay-boot-guard.service`, if it exists.
///
/// # Errors
/// If nft cannot be run or refuses.
pub async fn delete_boot_guard() -> Result<(), NftError> {
    const TABLE: &str = "inet noverlay-boot";
    match run(&["-f", "-"], Some(confined(deletion(TABLE), TABLE).await?)).await {
        Err(NftError::Failed(message)) if message.contains(NO_TABLE) => Ok(()),
        result => result.map(drop),
    }
}

/// Has nft and the kernel check what [`apply`] would add; nothing is changed.
///
/// # Errors
/// When nft cannot be run, or one of both would refuse it.
pub async fn check(held: &Held, wanted: &Ruleset) -> Result<(), NftError> {
    let Some(script) = script(held, wanted, Part::Comes { complete: false }) else {
        return Ok(());
    };
    let script = confined(script, wanted.table.name()).await?;
    run(&["--check", "-f", "-"], Some(script)).await.map(drop)
}

/// A script for which nft reads this table alone, because it ends by listing it. Otherwise nft reads the sets of all tables, and
/// Debian 12's (1.0.6) ends with SIGSEGV at one that a newer nft (1.1.3) has declared by `type`, as OVN-Kubernetes does.
///
/// Later versions get the script unchanged: nft 1.1.3 aborts if it lists an address range in a set that the same script changes.
async fn confined(script: String, table: &str) -> Result<String, NftError> {
    Ok(if is_before_1_1().await? {
        format!("{script}list table {table}\n")
    } else {
        script
    })
}

async fn is_before_1_1() -> Result<bool, NftError> {
    static KNOWN: OnceLock<bool> = OnceLock::new();
    if let Some(known) = KNOWN.get() {
        return Ok(*known);
    }
    let version = run(&["--version"], None).await?;
    Ok(*KNOWN.get_or_init(|| version.contains(" v1.0.") || version.contains(" v0.")))
}

#[cfg(test)]
mod tests;
