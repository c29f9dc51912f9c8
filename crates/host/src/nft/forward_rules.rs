//! Finds another program's forward rule that drops all of a subnet's external traffic.
//!
//! Invariant: a rule is named only if no such packet can pass. A condition that is not understood may or may not match.
//! Not here: chain policies (`forwarding`), iptables-legacy.

mod condition;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use model::Prefix;

use self::condition::Packet;
use super::NftError;
use super::walk::{Table, list, list_table, objects, text};

/// The tables that have a chain at the forward hook.
#[derive(Debug, Default)]
pub struct ForwardRules(Vec<Table>);

impl ForwardRules {
    /// Reads them, without the elements of named sets.
    ///
    /// # Errors
    /// If nft cannot be run or fails.
    pub async fn read() -> Result<Self, NftError> {
        let chains = list(&["--json", "list", "chains"]).await?;
        let names = BTreeSet::from_iter(
            objects(&chains, "chain")
                .filter(|chain| text(chain, "hook") == "forward")
                .map(|chain| (text(chain, "family"), text(chain, "table"))),
        );
        let mut tables = Vec::new();
        for (family, name) in names {
            if !name.starts_with("noverlay") && name != "ovn-kubernetes" {
                // The host checks report a table that cannot be read.
                let listing = list_table(family, name).await.unwrap_or_default();
                tables.extend(Table::decode(&listing));
            }
        }
        Ok(Self(tables))
    }

    /// Whether the table of a chain from [`super::dropping_forwarded`] accepts the devices with this prefix by a wildcard.
    #[must_use]
    pub fn accepts_devices(&self, chain: &str, prefix: &str) -> bool {
        let has_chain =
            |table: &&Table| chain.starts_with(&format!("{} {} ", table.family, table.name));
        self.0
            .iter()
            .filter(has_chain)
            .any(|table| table.accepts_devices(prefix))
    }

    /// Names the rule that drops every new connection from `subnet` on `device`, or every reply.
    /// `uplink` is the link by which they leave, if it is known.
    #[must_use]
    pub fn dropping(&self, subnet: Prefix, device: &str, uplink: Option<&str>) -> Option<String> {
        self.0.iter().find_map(|table| {
            [false, true].into_iter().find_map(|is_reply| {
                let packet = Packet {
                    subnet,
                    device,
                    uplink,
                    is_reply,
                };
                let ends = table.walk("forward", subnet.family(), &|condition| {
                    packet.matches(condition)
                });
                ends.into_iter()
                    .filter(|(_, end)| !end.may_accept && !end.may_continue)
                    .find_map(|(_, end)| end.dropped_by)
            })
        })
    }
}
