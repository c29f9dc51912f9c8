//! Finds the chain policies and rules that drop forwarded pod traffic.
//!
//! Invariant: a drop policy is reported unless rules certainly override it. A rule is reported only if no packet can pass.

#[cfg(test)]
mod tests;

use model::Prefix;
use serde_json::{Value, json};

use super::flow::Flow;
use super::json::{is_neutral, items, objects, prefix, text};
use super::walk::Table;
use super::{Firewall, is_own_table};
use crate::nft::command::{NftError, protocol};

impl Firewall {
    /// Reads only the tables that [`Self::drop_policies`] and [`Self::drop_rule`] need.
    ///
    /// # Errors
    /// If nft cannot list the chains.
    pub async fn read_forward() -> Result<Self, NftError> {
        let mut firewall = Self::without_tables().await?;
        let is_foreign =
            |chain: &Value| text(chain, "hook") == "forward" && !is_own_table(text(chain, "table"));
        firewall
            .add_nftables(|chain| is_foreign(chain) || drops_forwarded(chain))
            .await;
        firewall.add_legacy(|table| table == "filter").await;
        Ok(firewall)
    }

    /// The forward chains whose policy is drop, each with the subnets that it does not accept unconditionally in both directions.
    ///
    /// If `devices` is set, a table is left out if it accepts the devices with that prefix by a wildcard.
    /// So is a table that could not be read, which [`Self::knows_policies`] reports.
    #[must_use]
    pub fn drop_policies(
        &self,
        subnets: &[Prefix],
        devices: Option<&str>,
    ) -> Vec<(String, Vec<Prefix>)> {
        let mut found = Vec::new();
        for table in &self.tables {
            if table.listing.is_null()
                || devices.is_some_and(|prefix| table.accepts_devices(prefix))
            {
                continue;
            }
            let chains = table.hooks.iter().filter(|chain| drops_forwarded(chain));
            for name in chains.map(|chain| text(chain, "name")) {
                let lacking = Vec::from_iter(
                    subnets
                        .iter()
                        .copied()
                        .filter(|subnet| !accepts(table, name, *subnet)),
                );
                if !lacking.is_empty() {
                    found.push((format!("{} {name}", table.label()), lacking));
                }
            }
        }
        found
    }

    /// Whether [`Self::drop_policies`] is complete.
    ///
    /// # Errors
    /// If a table that may have a drop policy could not be read.
    pub fn knows_policies(&self) -> Result<(), NftError> {
        let mut unread = self.tables.iter().filter(|table| table.listing.is_null());
        match unread.find(|table| table.saved.is_some() || table.hooks.iter().any(drops_forwarded))
        {
            Some(table) => {
                let invalid = || format!("invalid JSON for table {}", table.label());
                Err(NftError::Failed(table.failure().unwrap_or_else(invalid)))
            }
            None => Ok(()),
        }
    }

    /// Names the rule that drops every new connection from `subnet` on `device`, or every reply.
    /// `uplink` is the link by which they leave, if it is known.
    #[must_use]
    pub fn drop_rule(&self, subnet: Prefix, device: &str, uplink: Option<&str>) -> Option<String> {
        let (devices, uplinks) = (
            [device.to_owned()],
            Vec::from_iter(uplink.map(str::to_owned)),
        );
        let (pods, outside) = ((&[subnet][..], &devices[..]), (&[][..], &uplinks[..]));
        let flows =
            [("new", pods, outside), ("established", outside, pods)].map(|(state, from, to)| {
                Flow {
                    state: Some(state),
                    ..Flow::new(subnet.family(), from, to)
                }
            });
        let rules = self.tables.iter().filter_map(|table| {
            let ends = flows.iter().flat_map(|flow| table.walk(flow));
            ends.filter(|(_, end)| !end.may_accept && !end.may_continue)
                .find_map(|(_, end)| end.dropped_by)
        });
        rules.min()
    }
}

fn drops_forwarded(chain: &Value) -> bool {
    (text(chain, "hook"), text(chain, "policy")) == ("forward", "drop")
}

/// Whether the chain is of the other family, or has for each direction a rule that matches exactly this subnet and accepts.
fn accepts(table: &Table, chain: &str, subnet: Prefix) -> bool {
    let own = protocol(subnet.family());
    let has_accept = |field| {
        let left = json!({"payload": {"protocol": own, "field": field}});
        let mut rules = objects(&table.listing, "rule").filter(|rule| text(rule, "chain") == chain);
        rules.any(|rule| {
            let effective =
                Vec::from_iter(items(rule, "expr").iter().filter(|one| !is_neutral(one)));
            matches!(effective[..], [condition, verdict] if verdict.get("accept").is_some()
                && condition.pointer("/match/op") == Some(&json!("=="))
                && condition.pointer("/match/left") == Some(&left)
                && condition.pointer("/match/right").and_then(prefix) == Some(subnet))
        })
    };
    let is_other_family = table.family != own && ["ip", "ip6"].contains(&table.family.as_str());
    is_other_family || has_accept("saddr") && has_accept("daddr")
}
