//! An nftables table with fixed rules, whose sets and maps change one element at a time.
//!
//! Each call is one transaction. [`ElementTable::update`] does not read the table, so its cost does not depend on the table's size.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::command::{NO_TABLE, NftError, run};

/// Elements by set name and key, spelled as `nft --numeric` lists them. The value is empty in a set.
pub type Elements = BTreeMap<(String, String), String>;

const INET: &str = "inet";

/// Lists a table. The text is empty if the table does not exist.
///
/// # Errors
/// If nft cannot be run or fails.
pub async fn listing(family: &str, name: &str) -> Result<String, NftError> {
    match run(&["--numeric", "list", "table", family, name], None).await {
        Err(NftError::Failed(message)) if message.contains(NO_TABLE) => Ok(String::new()),
        listing => listing,
    }
}

/// Deletes a table. Returns whether it existed.
///
/// # Errors
/// If nft cannot be run or rejects the change.
pub async fn delete(family: &str, name: &str) -> Result<bool, NftError> {
    match run(&["delete", "table", family, name], None).await {
        Err(NftError::Failed(message)) if message.contains(NO_TABLE) => Ok(false),
        result => result.map(|_| true),
    }
}

/// Appends a rule to a chain in family `inet`.
///
/// # Errors
/// If nft cannot be run, or the chain does not exist.
pub async fn append(table: &str, chain: &str, rule: &str) -> Result<(), NftError> {
    // The listing keeps nft from reading other tables (see `confined`).
    let script = format!("add rule {INET} {table} {chain} {rule}\nlist table {INET} {table}\n");
    run(&["--terse", "-f", "-"], Some(script)).await.map(drop)
}

/// The definition of a table.
#[derive(Debug, Clone)]
pub struct ElementTable {
    /// The name of the table in family `inet`.
    pub name: &'static str,
    /// Declarations of sets and maps, such as `set blocked { typeof ip saddr; }`.
    pub sets: Vec<String>,
    /// The chains.
    pub chains: Vec<BaseChain>,
}

/// A base chain.
#[derive(Debug, Clone)]
pub struct BaseChain {
    /// The chain's name.
    pub name: &'static str,
    /// Its type, hook and priority, such as `type nat hook output priority -100`. If it is empty, only other chains lead here.
    pub hook: &'static str,
    /// Its rules, without comments.
    pub rules: Vec<String>,
}

impl ElementTable {
    /// Reads the table, and writes what differs from the definition and `wanted`. Returns whether it wrote anything.
    /// Other elements are deleted only if `prune` is true.
    ///
    /// # Errors
    /// If nft cannot be run or rejects the change.
    pub async fn sync(&self, wanted: &Elements, prune: bool) -> Result<bool, NftError> {
        self.sync_in(INET, wanted, prune).await
    }

    /// [`Self::sync`] for a table of any family.
    ///
    /// # Errors
    /// If nft cannot be run or rejects the change.
    pub async fn sync_in(
        &self,
        family: &str,
        wanted: &Elements,
        prune: bool,
    ) -> Result<bool, NftError> {
        let listing = listing(family, self.name).await?;
        let rules: usize = self.chains.iter().map(|chain| chain.rules.len()).sum();
        let is_defined =
            listing.matches(&self.version()).count() == rules && !listing.contains("flags dormant");
        let script = if is_defined {
            let mut current = parse(&listing);
            current.retain(|id, _| prune || wanted.contains_key(id));
            self.changes(family, &current, wanted)
        } else {
            self.definition(family) + &self.changes(family, &Elements::new(), wanted)
        };
        self.write(family, script).await
    }

    /// Replaces the elements `old` with `new`, and leaves all others alone. Returns whether it wrote anything.
    ///
    /// # Errors
    /// If nft cannot be run or rejects the change, for example because an old element is missing.
    pub async fn update(&self, old: &Elements, new: &Elements) -> Result<bool, NftError> {
        self.write(INET, self.changes(INET, old, new)).await
    }

    /// Deletes the table. Returns whether it existed.
    ///
    /// # Errors
    /// If nft cannot be run or rejects the change.
    pub async fn delete(&self) -> Result<bool, NftError> {
        delete(INET, self.name).await
    }

    /// Deletes the table if [`Self::sync`] wrote it, with any definition. Returns whether it did.
    ///
    /// # Errors
    /// If nft cannot be run or rejects the change.
    pub async fn delete_if_synced(&self) -> Result<bool, NftError> {
        Ok(listing(INET, self.name).await?.contains(" comment \"") && self.delete().await?)
    }

    async fn write(&self, family: &str, script: String) -> Result<bool, NftError> {
        if script.is_empty() {
            return Ok(false);
        }
        // The listing keeps nft from reading other tables (see `confined`), and --terse from reading elements.
        let script = format!("{script}list table {family} {}\n", self.name);
        run(&["--terse", "-f", "-"], Some(script)).await?;
        Ok(true)
    }

    /// The comment of every rule. It identifies the definition, since nft does not list rules as they were written.
    fn version(&self) -> String {
        let chains = self.chains.iter().map(|chain| {
            let rules = chain.rules.join("\n");
            format!("{}\n{}\n{rules}\n", chain.name, chain.hook)
        });
        let text: String = self.sets.iter().cloned().chain(chains).collect();
        format!("comment \"{}\"", model::hash::short(&text))
    }

    fn definition(&self, family: &str) -> String {
        let (name, version) = (self.name, self.version());
        let mut lines = vec![
            format!("add table {family} {name}"),
            format!("delete table {family} {name}"),
            format!("table {family} {name} {{"),
        ];
        lines.extend(self.sets.iter().cloned());
        for chain in &self.chains {
            lines.push(format!("chain {} {{ {};", chain.name, chain.hook));
            lines.extend(chain.rules.iter().map(|rule| format!("{rule} {version}")));
            lines.push("}".to_owned());
        }
        lines.join("\n") + "\n}\n"
    }

    fn changes(&self, family: &str, old: &Elements, new: &Elements) -> String {
        let mut script = String::new();
        for (verb, from, other) in [("delete", old, new), ("add", new, old)] {
            let mut by_set: BTreeMap<&str, String> = BTreeMap::new();
            for (id @ (set, key), value) in from {
                if other.get(id) == Some(value) {
                    continue;
                }
                let list = by_set.entry(set).or_default();
                list.push_str(key);
                if verb == "add" && !value.is_empty() {
                    list.push_str(" : ");
                    list.push_str(value);
                }
                list.push_str(", ");
            }
            for (set, list) in by_set {
                let _ = writeln!(
                    script,
                    "{verb} element {family} {} {set} {{ {list}}}",
                    self.name
                );
            }
        }
        script
    }
}

fn parse(listing: &str) -> Elements {
    let mut elements = Elements::new();
    let mut set = "";
    let mut in_list = false;
    for line in listing.lines().map(str::trim) {
        let declared = line.strip_prefix("set ").or(line.strip_prefix("map "));
        if let Some(name) = declared.and_then(|rest| rest.strip_suffix(" {")) {
            set = name;
        }
        let Some(list) = line
            .strip_prefix("elements = {")
            .or(in_list.then_some(line))
        else {
            continue;
        };
        in_list = !list.ends_with('}');
        let items = list.trim_end_matches('}').split(',').map(str::trim);
        for item in items.filter(|item| !item.is_empty()) {
            let (key, value) = item.split_once(" : ").unwrap_or((item, ""));
            elements.insert((set.to_owned(), key.to_owned()), value.to_owned());
        }
    }
    elements
}

#[cfg(test)]
mod tests {
    use super::*;

    fn elements(items: &[(&str, &str, &str)]) -> Elements {
        let entry = |(set, key, value): &(&str, &str, &str)| {
            ((set.to_string(), key.to_string()), value.to_string())
        };
        items.iter().map(entry).collect()
    }

    #[test]
    fn listing_yields_the_elements_of_sets_and_maps() {
        let listing = "table inet t {\n\tmap m {\n\t\ttypeof ip6 daddr : meta mark\n\t\telements = { fd00:: : 0x00000001,\n\t\t\t     fd00::2 : 0x00000002 }\n\t}\n\n\tset s {\n\t\telements = { 10.0.0.1, 10.0.0.2 }\n\t}\n}\n";
        let expected = elements(&[
            ("m", "fd00::", "0x00000001"),
            ("m", "fd00::2", "0x00000002"),
            ("s", "10.0.0.1", ""),
            ("s", "10.0.0.2", ""),
        ]);
        assert_eq!(parse(listing), expected);
    }

    #[test]
    fn changed_value_is_deleted_before_it_is_added() {
        let table = ElementTable {
            name: "t",
            sets: Vec::new(),
            chains: Vec::new(),
        };
        let old = elements(&[("m", "a", "1"), ("m", "b", "2")]);
        let new = elements(&[("m", "a", "3"), ("m", "b", "2"), ("s", "c", "")]);
        assert_eq!(
            table.changes(INET, &old, &new),
            "delete element inet t m { a, }\nadd element inet t m { a : 3, }\nadd element inet t s { c, }\n"
        );
        assert_eq!(table.changes(INET, &new, &new), "");
    }
}
