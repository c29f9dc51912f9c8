//! Our sets and chains of an nftables table through `nft`: read, compare, write.
//! In: a [`Ruleset`]. Out: the table holding it, beside whatever others put there.
//! Invariant: what comes is one transaction, in which sets are filled before rules that use them, and what goes another one after
//! it: a packet that is on its way through the former rules looks into the sets as they are now; every call has a deadline.
//! Not here: which rules (planners).

pub mod elements;
pub mod forward_rules;
mod forwarding;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::process::Stdio;
use std::sync::OnceLock;
use std::time::Duration;

use model::Prefix;
use model::address::Family;
use model::nft::{self, AddressSet, CHAINS, Chain, Ruleset, Table};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

pub use self::forwarding::dropping_forwarded;

/// How long one call may take. A large table needs many seconds on a busy node, and a retry would need the same.
const DEADLINE: Duration = Duration::from_secs(60);

/// What nft says of a table that is not there.
const NO_TABLE: &str = "No such file or directory";

/// Why the table could not be read or written. All of them are tried again.
#[derive(Debug, thiserror::Error)]
pub enum NftError {
    /// nft cannot be run.
    #[error("cannot run nft")]
    Run(#[source] std::io::Error),
    /// It did not end in time.
    #[error("nft timed out after {DEADLINE:?}")]
    Deadline,
    /// It ended with an error.
    #[error("nft failed: {0}")]
    Failed(String),
}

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

fn protocol(family: Family) -> &'static str {
    match family {
        Family::V4 => "ip",
        Family::V6 => "ip6",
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

async fn run(arguments: &[&str], input: Option<String>) -> Result<String, NftError> {
    let mut child = Command::new("nft")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(NftError::Run)?;
    let stdin = child.stdin.take();
    let whole = async {
        if let Some(mut stdin) = stdin {
            // A broken pipe means that it ended early; its own words tell why.
            let text = input.unwrap_or_default();
            drop(stdin.write_all(text.as_bytes()).await);
        }
        child.wait_with_output().await
    };
    let output = tokio::time::timeout(DEADLINE, whole)
        .await
        .map_err(|_| NftError::Deadline)?
        .map_err(NftError::Run)?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        let said = String::from_utf8_lossy(&output.stderr);
        Err(NftError::Failed(match said.trim() {
            "" => output.status.to_string(),
            said => said.replace('\n', "; "),
        }))
    }
}

/// Part of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Elements that are missing, and chains; those that hold more than is wanted only where everything is known.
    Comes { complete: bool },
    /// Elements, chains and sets that are not wanted.
    Goes,
}

fn deletion(table: &str) -> String {
    // What `confined` lists in its place belongs to nft's process, and goes with it.
    format!("delete table {table}\nadd table {table} {{ flags owner; }}\n")
}

/// The words of nft that make a part of the change; `None` where nothing differs.
fn script(held: &Held, wanted: &Ruleset, part: Part) -> Option<String> {
    let table = wanted.table.name();
    if part == Part::Goes && wanted.table == Table::Own && wanted.is_empty() {
        return held.stands.then(|| deletion(table));
    }
    let mut lines = vec![format!("add table {table}")];
    for (name, set) in &wanted.sets {
        set_elements(held, (name, set), part, &mut lines);
    }
    match part {
        Part::Comes { complete } => chains(held, wanted, complete, &mut lines),
        Part::Goes => surplus(held, wanted, &mut lines),
    }
    (lines.len() > 1).then(|| lines.join("\n") + "\n")
}

/// The words of nft that write chains anew without their revoked rules; `None` where none has any.
fn revocation(held: &Held, wanted: &Ruleset) -> Option<String> {
    let table = wanted.table.name();
    let mut lines = Vec::new();
    for (name, (_, rules)) in &held.chains {
        // Another network with the same subnet may want the same rule.
        let is_wanted = |rule| {
            wanted
                .chains
                .get(name)
                .is_some_and(|chain| chain.rules.contains(rule))
        };
        let stay = rules
            .iter()
            .filter(|rule| !wanted.revoked.contains(*rule) || is_wanted(rule));
        let stay: Vec<String> = stay
            .map(|rule| format!("add rule {table} {name} {rule}\n"))
            .collect();
        if stay.len() < rules.len() {
            lines.push(format!("flush chain {table} {name}\n"));
            lines.extend(stay);
        }
    }
    (!lines.is_empty()).then(|| lines.concat())
}

/// Elements of a set: those that are missing are added to it, and where it holds more it is written anew.
fn set_elements(
    held: &Held,
    (name, set): (&str, &AddressSet),
    part: Part,
    lines: &mut Vec<String>,
) {
    let table = held.table.name();
    let stands = held.sets.get(name);
    let stretches = stands.and_then(Option::as_ref);
    let of_both = stretches.into_iter().flatten().copied();
    let grown = nft::merged(of_both.chain(set.ranges()).collect());
    let is_there = match part {
        Part::Comes { .. } => stretches == Some(&grown),
        Part::Goes => stretches == Some(&set.ranges()),
    };
    if is_there {
        return;
    }
    // Not by `type`: a newer nft of ours would make the host's older one crash (see `confined`).
    let ip = protocol(set.family);
    lines.push(format!(
        "add set {table} {name} {{ typeof {ip} saddr; flags interval; auto-merge; }}"
    ));
    let wanted = set.ranges();
    let surplus: Option<Vec<(u128, u128)>> = stretches.map(|all| {
        let surplus = all.iter().filter(|stretch| !wanted.contains(stretch));
        surplus.copied().collect()
    });
    let stays = |stretch: &(u128, u128)| stretches.is_some_and(|all| all.contains(stretch));
    match (part, surplus) {
        // What stays is not touched, so that it is never missed.
        (Part::Goes, Some(surplus)) if held.merging.contains(name) && wanted.iter().all(stays) => {
            let gone = surplus.iter().map(|stretch| shown(*stretch, set.family));
            let gone: Vec<String> = gone.collect();
            lines.push(format!(
                "delete element {table} {name} {{ {} }}",
                gone.join(", ")
            ));
            return;
        }
        (Part::Goes, _) => lines.push(format!("flush set {table} {name}")),
        (Part::Comes { .. }, _) => {}
    }
    let covered = |element: &&Prefix| {
        let (first, last) = nft::range(element);
        let mut all = stretches.into_iter().flatten();
        all.any(|(from, to)| *from <= first && last <= *to)
    };
    let missing = set.elements.iter();
    let missing = missing.filter(|element| part == Part::Goes || !covered(element));
    let missing: Vec<String> = missing.map(ToString::to_string).collect();
    if !missing.is_empty() {
        let missing = missing.join(", ");
        lines.push(format!("add element {table} {name} {{ {missing} }}"));
    }
}

/// A stretch in the words of nft.
fn shown((first, last): (u128, u128), family: Family) -> String {
    let ip = |number: u128| match family {
        // Stretches of IPv4 end within 32 bits.
        Family::V4 => IpAddr::from(u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes()),
        Family::V6 => IpAddr::from(number.to_be_bytes()),
    };
    if first == last {
        ip(first).to_string()
    } else {
        format!("{}-{}", ip(first), ip(last))
    }
}

/// Chains that differ: all are declared before any rule, since rules name chains. Where not everything is known, a chain
/// that holds all that is wanted, in its order, may hold more.
fn chains(held: &Held, wanted: &Ruleset, complete: bool, lines: &mut Vec<String>) {
    let table = wanted.table.name();
    let differs = |(name, chain): &(&String, &Chain)| {
        let Some((top, rules)) = held.chains.get(*name) else {
            return true;
        };
        let holds = if complete {
            *rules == chain.rules
        } else {
            holds_in_order(rules, &chain.rules)
        };
        *top != head(chain) || !holds
    };
    let differing: Vec<(&String, &Chain)> = wanted.chains.iter().filter(differs).collect();
    for (name, chain) in &differing {
        let stands = held.chains.get(*name);
        if stands.is_some_and(|(top, _)| *top != head(chain)) {
            lines.push(format!("flush chain {table} {name}"));
            lines.push(format!("delete chain {table} {name}"));
        }
        let head = head(chain);
        if head.is_empty() {
            lines.push(format!("add chain {table} {name}"));
        } else {
            lines.push(format!("add chain {table} {name} {{ {head} }}"));
        }
        lines.push(format!("flush chain {table} {name}"));
    }
    for (name, chain) in &differing {
        let stay = held.chains.get(*name).filter(|_| !complete);
        for rule in &chain.rules {
            lines.push(format!("add rule {table} {name} {rule}"));
        }
        // In a table of our own no rule hangs on one of another network: those of a network that is not known now stay.
        let surplus = stay.into_iter().flat_map(|(_, rules)| rules);
        let is_independent = wanted.table == Table::Own
            || [nft::VRF_INPUT, nft::HOST_REPLIES].contains(&name.as_str());
        let surplus = surplus.filter(|rule| is_independent && !chain.rules.contains(rule));
        lines.extend(surplus.map(|rule| format!("add rule {table} {name} {rule}")));
    }
}

/// Whether all the wanted rules are there, one behind the other.
fn holds_in_order(held: &[String], wanted: &[String]) -> bool {
    let mut held = held.iter();
    wanted.iter().all(|rule| held.any(|other| other == rule))
}

/// What may be ours and is not wanted.
fn surplus(held: &Held, wanted: &Ruleset, lines: &mut Vec<String>) {
    let table = wanted.table.name();
    // Those that jump before those that are jumped to; in a table of our own none does.
    let rank = |name: &&String| CHAINS.iter().position(|chain| chain == name);
    let is_surplus = |name: &&String| !wanted.chains.contains_key(*name);
    let mut chains: Vec<&String> = held.chains.keys().filter(is_surplus).collect();
    chains.sort_by_key(rank);
    for name in &chains {
        lines.push(format!("flush chain {table} {name}"));
    }
    for name in chains {
        lines.push(format!("delete chain {table} {name}"));
    }
    let sets = held.sets.keys();
    for name in sets.filter(|name| !wanted.sets.contains_key(*name)) {
        lines.push(format!("delete set {table} {name}"));
    }
}

/// The first line of a base chain as nft shows it; nothing for another.
fn head(chain: &Chain) -> String {
    chain.hook.map_or_else(String::new, |hook| {
        let model::nft::Hook {
            kind,
            hook,
            priority,
        } = hook;
        format!("type {kind} hook {hook} priority {priority}; policy accept;")
    })
}

/// Our sets and chains out of `nft list ruleset`.
fn parse(table: Table, listing: &str) -> Held {
    let top = format!("table {} {{", table.name());
    let mut held = Held {
        table,
        stands: listing.lines().any(|line| line == top),
        ..Held::default()
    };
    let mut lines = listing.lines().skip_while(|line| *line != top).skip(1);
    while let Some(line) = lines.next() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            ["}"] => break,
            [kind, name, "{"] => {
                let body = lines.by_ref().take_while(|line| line.trim() != "}");
                let body: Vec<&str> = body.map(str::trim).collect();
                match *kind {
                    "set" if table.has_set(name) => {
                        if body.contains(&"auto-merge") {
                            held.merging.insert((*name).to_owned());
                        }
                        held.sets.insert((*name).to_owned(), elements(&body));
                    }
                    "chain" if table.has_chain(name) => {
                        held.chains.insert((*name).to_owned(), rules(&body));
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }
    held
}

fn rules(body: &[&str]) -> (String, Vec<String>) {
    let (mut head, mut rules) = (String::new(), Vec::new());
    for line in body {
        if line.starts_with("type ") {
            (*line).clone_into(&mut head);
        } else if !line.starts_with("comment ") && !line.is_empty() {
            rules.push((*line).to_owned());
        }
    }
    (head, rules)
}

fn elements(body: &[&str]) -> Option<Vec<(u128, u128)>> {
    let text = body.join(" ");
    let Some((_, rest)) = text.split_once("elements = {") else {
        return Some(Vec::new());
    };
    let (list, _) = rest.split_once('}')?;
    let found: Option<Vec<(u128, u128)>> =
        list.split(',').map(|item| element(item.trim())).collect();
    Some(nft::merged(found?))
}

/// An address, a prefix, or first and last address.
fn element(text: &str) -> Option<(u128, u128)> {
    let range = |text: &str| {
        let prefix = text
            .parse::<Prefix>()
            .or_else(|_| text.parse::<IpAddr>().map(Prefix::host));
        Some(nft::range(&prefix.ok()?))
    };
    match text.split_once('-') {
        Some((first, last)) => Some((range(first)?.0, range(last)?.1)),
        None => range(text),
    }
}

#[cfg(test)]
mod tests;
