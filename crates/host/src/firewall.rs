//! The host's packet filter, as other programs have configured it with nftables or iptables.
//!
//! Invariant: a firewall is blamed only if it drops every packet of a flow.

mod flow;
mod iptables;
#[cfg(test)]
mod tests;
mod transit;
mod translate;

use std::collections::BTreeSet;

use model::Family;
use serde_json::Value;

pub use self::flow::Flow;
use self::iptables::Saved;
pub use self::iptables::has_legacy_tables;
pub use self::transit::{chain_for_forwarded, is_own_table};
use crate::nft::walk::{Table, list, list_table, objects, text};
use crate::nft::{NftError, is_expressible, protocol};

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
    /// The tables that filter, except those of iptables.
    tables: Vec<Table>,
    /// iptables' filter tables. nft cannot show their extensions.
    filters: Vec<(Saved, Table)>,
    /// The legacy commands whose NAT table has kube-proxy's rules.
    legacy_proxies: Vec<&'static str>,
    /// The base chains that nft's own syntax cannot name.
    json_only: BTreeSet<[String; 3]>,
    /// The tables that could not be read, each with its error.
    unreadable: Vec<String>,
}

impl Firewall {
    /// Reads the rules. A table that iptables cannot read is read with nft.
    ///
    /// # Errors
    /// If nft cannot list the chains. A table that it cannot list is left out, and named by [`Self::unreadable`].
    pub async fn read() -> Result<Self, NftError> {
        let chains = list(&["--json", "list", "chains"]).await?;
        let filters = objects(&chains, "chain")
            .filter(|chain| ["input", "forward"].contains(&text(chain, "hook")));
        let filters = Vec::from_iter(filters);
        let mut names = BTreeSet::from_iter(filters.iter().copied().map(table_of));
        let mut firewall = Self::default();
        for family in Family::ALL {
            let name = (protocol(family), "filter");
            if names.contains(&name)
                && let Some(saved) = Saved::nft(family).await
            {
                // iptables omits the base chains that nft has added to the table.
                let mut own = filters.iter().filter(|chain| table_of(chain) == name);
                if own.all(|chain| ["INPUT", "FORWARD"].contains(&text(chain, "name"))) {
                    names.remove(&name);
                }
                firewall.add(saved);
            }
            if let Some(saved) = Saved::legacy(family, "filter").await {
                firewall.add(saved);
            }
            let nat = Saved::legacy(family, "nat")
                .await
                .filter(|nat| nat.has_chain("KUBE-SERVICES"));
            firewall.legacy_proxies.extend(nat.map(|nat| nat.command));
        }
        for (family, name) in names {
            if is_own_table(name) || ["kube-proxy", "nat"].contains(&name) {
                continue;
            }
            match list_table(family, name).await {
                Ok(listing) => firewall.tables.extend(Table::decode(&listing)),
                Err(error) => firewall
                    .unreadable
                    .push(format!("{family} {name:?}: {error}")),
            }
            for chain in filters
                .iter()
                .filter(|chain| table_of(chain) == (family, name))
            {
                let words = [family, name, text(chain, "name")];
                if !is_expressible(words).await {
                    firewall.json_only.insert(words.map(str::to_owned));
                }
            }
        }
        Ok(Self { chains, ..firewall })
    }

    /// The tables that could not be read, each with its error.
    #[must_use]
    pub fn unreadable(&self) -> &[String] {
        &self.unreadable
    }

    fn add(&mut self, saved: Saved) {
        let table = Table::decode(&translate::listing(&saved.text, saved.family));
        self.filters.extend(table.map(|table| (saved, table)));
    }

    /// The firewalls that drop the flow.
    #[must_use]
    pub fn dropping(&self, flow: &Flow) -> BTreeSet<Manager> {
        let mut found = BTreeSet::new();
        for table in &self.tables {
            found.extend(dropping_chains(table, flow).map(|chain| {
                let words = [&table.family, &table.name, chain].map(str::to_owned);
                if table.name == "firewalld" {
                    Manager::Firewalld
                } else if self.json_only.contains(&words) {
                    Manager::NftJson(words)
                } else {
                    Manager::Nft(words.join(" "))
                }
            }));
        }
        for (saved, table) in &self.filters {
            found.extend(dropping_chains(table, flow).map(|_| {
                // A disabled ufw leaves its other chains behind.
                if saved.has_chain("ufw-user-input") || saved.has_chain("ufw6-user-input") {
                    Manager::Ufw
                } else if saved.has_chain("INPUT_direct") {
                    Manager::Firewalld
                } else {
                    Manager::Iptables(saved.command)
                }
            }));
        }
        found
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
        for (saved, _) in &self.filters {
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

fn table_of(chain: &Value) -> (&str, &str) {
    (text(chain, "family"), text(chain, "table"))
}

fn dropping_chains<'a>(table: &'a Table, flow: &Flow) -> impl Iterator<Item = &'a str> + use<'a> {
    let ends = table.walk(flow.hook(), flow.family, &|condition| {
        flow.matches(condition)
    });
    ends.into_iter().filter_map(|(chain, end)| {
        let may_pass = end.may_accept || end.may_continue && text(chain, "policy") != "drop";
        (!may_pass).then(|| text(chain, "name"))
    })
}
