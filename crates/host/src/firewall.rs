//! The host's packet filter, as other programs have configured it with nftables or iptables.
//!
//! Invariant: a firewall is blamed only if it drops every packet of a flow.

mod flow;
mod forward;
mod iptables;
mod json;
#[cfg(test)]
mod tests;
mod transit;
mod translate;
mod walk;

use std::collections::BTreeSet;

use model::Family;
use serde_json::Value;

pub use self::flow::Flow;
pub use self::iptables::has_legacy_tables;
use self::iptables::{LEGACY, NFT, Saved, legacy_tables};
use self::json::{list_table, objects, text};
pub use self::transit::{chain_for_forwarded, is_own_table, own_firewall};
use self::walk::Table;
use crate::nft::command::{NftError, protocol, run};

/// The program through which an administrator changes a table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Manager {
    /// firewalld.
    Firewalld,
    /// ufw.
    Ufw,
    /// This variant of the iptables command.
    Iptables(&'static str),
    /// nft, with the family, table and name of the chain.
    Nft(String),
    /// nft, with the same three names, if only its JSON syntax can express them.
    NftJson([String; 3]),
}

/// The rules at one moment.
#[derive(Debug, Default)]
pub struct Firewall {
    /// The declarations of all nftables chains.
    chains: Value,
    /// The tables that the user of this value needs, including those that could not be read.
    tables: Vec<Table>,
    /// The legacy commands whose NAT table has kube-proxy's rules.
    legacy_proxies: Vec<&'static str>,
    /// The base chains that nft's own syntax cannot name.
    json_only: BTreeSet<[String; 3]>,
}

impl Firewall {
    /// Reads the rules. A table that iptables cannot read is read with nft.
    ///
    /// # Errors
    /// If nft cannot list the chains. A table that it cannot list is left out, and named by [`Self::unreadable`].
    pub async fn read() -> Result<Self, NftError> {
        let mut firewall = Self::without_tables().await?;
        let is_filter = |chain: &Value| {
            let table = text(chain, "table");
            ["input", "forward"].contains(&text(chain, "hook"))
                && !is_own_table(table)
                && !["kube-proxy", "nat"].contains(&table)
        };
        // nft cannot show iptables' extensions, and iptables omits the base chains that nft has added to the table.
        let mut complete = Vec::new();
        for family in Family::ALL {
            let name = (protocol(family), "filter");
            let all = objects(&firewall.chains, "chain");
            let own =
                Vec::from_iter(all.filter(|chain| is_filter(chain) && table_of(chain) == name));
            if own.is_empty() {
                continue;
            }
            let saved = Saved::read(NFT, family, "filter").await;
            if !saved.text.is_empty() {
                let is_standard =
                    |chain: &&Value| ["INPUT", "FORWARD"].contains(&text(chain, "name"));
                complete.extend(own.iter().all(is_standard).then_some(name));
                firewall.tables.push(Table::of_iptables("filter", saved));
            }
        }
        let is_missing = |chain: &Value| is_filter(chain) && !complete.contains(&table_of(chain));
        firewall.add_nftables(is_missing).await;
        firewall.add_legacy(|table| table == "filter").await;
        for chain in objects(&firewall.chains, "chain").filter(|chain| is_missing(chain)) {
            if !is_expressible(words(chain)).await {
                firewall.json_only.insert(words(chain).map(str::to_owned));
            }
        }
        let proxies = read_legacy(|table| table == "nat").await.into_iter();
        let proxies = proxies.filter(|(_, nat)| nat.has_chain("KUBE-SERVICES"));
        firewall.legacy_proxies = proxies.map(|(_, nat)| nat.command).collect();
        Ok(firewall)
    }

    async fn without_tables() -> Result<Self, NftError> {
        let chains = serde_json::from_str(&run(&["--json", "list", "chains"], None).await?)
            .map_err(|error| {
                NftError::Failed(format!("invalid JSON for the list of chains: {error}"))
            })?;
        Ok(Self {
            chains,
            ..Self::default()
        })
    }

    /// Reads the nftables tables that have a selected chain.
    async fn add_nftables(&mut self, is_selected: impl Fn(&Value) -> bool) {
        let chains = Vec::from_iter(
            objects(&self.chains, "chain").filter(|chain| chain.get("hook").is_some()),
        );
        let mut seen = BTreeSet::new();
        for chain in &chains {
            let name = table_of(chain);
            if !is_selected(chain) || !seen.insert(name) {
                continue;
            }
            let own = chains.iter().filter(|chain| table_of(chain) == name);
            let hooks = own.copied().cloned().collect();
            let (listing, error) = match list_table(name).await {
                Ok(Some(listing)) => (listing, None),
                Ok(None) => continue,
                Err(NftError::Failed(message)) => (Value::Null, Some(message)),
                Err(error) => (Value::Null, Some(error.to_string())),
            };
            let mut table = Table::new(name, hooks, listing);
            table.error = error;
            self.tables.push(table);
        }
    }

    async fn add_legacy(&mut self, is_selected: impl Fn(&str) -> bool) {
        for (name, saved) in read_legacy(is_selected).await {
            self.tables.push(Table::of_iptables(&name, saved));
        }
    }

    /// The tables that could not be read, each with its error.
    #[must_use]
    pub fn unreadable(&self) -> Vec<String> {
        self.tables.iter().filter_map(Table::failure).collect()
    }

    /// The firewalls that drop the flow.
    #[must_use]
    pub fn dropping(&self, flow: &Flow) -> BTreeSet<Manager> {
        let mut found = BTreeSet::new();
        for table in &self.tables {
            found.extend(dropping_chains(table, flow).map(|chain| self.manager(table, chain)));
        }
        found
    }

    fn manager(&self, table: &Table, chain: &str) -> Manager {
        let words = [&table.family, &table.name, chain].map(str::to_owned);
        match &table.saved {
            // A disabled ufw leaves its other chains behind.
            Some(saved)
                if saved.has_chain("ufw-user-input") || saved.has_chain("ufw6-user-input") =>
            {
                Manager::Ufw
            }
            Some(saved) if saved.has_chain("INPUT_direct") => Manager::Firewalld,
            Some(saved) => Manager::Iptables(saved.command),
            None if table.name == "firewalld" => Manager::Firewalld,
            None if self.json_only.contains(&words) => Manager::NftJson(words),
            None => Manager::Nft(words.join(" ")),
        }
    }

    /// Exempts packets from a DROP policy in iptables' FORWARD chain, and returns whether it changed a table.
    /// `matches` returns iptables options as `iptables-save` prints them. If it returns none, the exemptions are removed.
    ///
    /// # Errors
    /// If iptables fails.
    pub async fn accept_forwarded(
        &self,
        matches: impl Fn(Family) -> Vec<String>,
    ) -> Result<bool, String> {
        let mut has_written = false;
        for saved in self.tables.iter().filter_map(|table| table.saved.as_ref()) {
            has_written |= saved.accept(&matches(saved.family)).await?;
        }
        Ok(has_written)
    }

    /// The shell commands that would delete kube-proxy's rules.
    #[must_use]
    pub fn kube_proxy_removal(&self) -> BTreeSet<String> {
        let without = |command: &str| format!("{command}-save | grep -v KUBE- | {command}-restore");
        let native = objects(&self.chains, "chain").filter_map(|chain| {
            match (
                text(chain, "family"),
                text(chain, "table"),
                text(chain, "name"),
            ) {
                (family, "kube-proxy", _) => Some(format!("nft delete table {family} kube-proxy")),
                (family, "nat", "KUBE-SERVICES") => Some(without(&format!("{family}tables-nft"))),
                _ => None,
            }
        });
        native
            .chain(self.legacy_proxies.iter().copied().map(without))
            .collect()
    }
}

/// The selected tables of iptables-legacy, with their names.
async fn read_legacy(is_selected: impl Fn(&str) -> bool) -> Vec<(String, Saved)> {
    let mut all = Vec::new();
    for family in Family::ALL {
        for name in legacy_tables(family).lines() {
            if is_selected(name) {
                all.push((name.to_owned(), Saved::read(LEGACY, family, name).await));
            }
        }
    }
    all
}

/// Whether nft's own syntax, and a shell, can name the chain with this family, table and name.
async fn is_expressible([family, table, chain]: [&str; 3]) -> bool {
    let is_identifier = |name: &str| {
        name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_')
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
    };
    // Only nft knows its keywords.
    let arguments = ["--terse", "list", "chain", family, table, chain];
    is_identifier(table) && is_identifier(chain) && run(&arguments, None).await.is_ok()
}

fn words(chain: &Value) -> [&str; 3] {
    ["family", "table", "name"].map(|key| text(chain, key))
}

fn table_of(chain: &Value) -> (&str, &str) {
    (text(chain, "family"), text(chain, "table"))
}

fn dropping_chains<'a>(table: &'a Table, flow: &Flow) -> impl Iterator<Item = &'a str> + use<'a> {
    table.walk(flow).into_iter().filter_map(|(chain, end)| {
        let may_pass = end.may_accept || end.may_continue && text(chain, "policy") != "drop";
        (!may_pass).then(|| text(chain, "name"))
    })
}
