//! One flow table of a bridge that has its own writer. [`BridgeControl::except_table`] keeps the other writer out of it.

use std::collections::BTreeSet;

use model::ovs::Flow;

use crate::{BridgeControl, FlowError};

impl BridgeControl {
    /// Compares `table` with `flows`, and replaces it in one bundle if it differs. Returns whether it did.
    /// Other flows in the table are deleted only if `prune` is true.
    ///
    /// # Errors
    /// If the bridge cannot be reached or rejects a flow.
    pub async fn sync_table(
        &self,
        bridge: &str,
        table: u8,
        flows: &[Flow],
        prune: bool,
    ) -> Result<bool, FlowError> {
        let differences = self.differences(bridge, flows).await?;
        let mut lines = differences.lines().filter(|line| is_in_table(line, table));
        if !lines.any(|line| prune || line.starts_with('+')) {
            return Ok(false);
        }
        let deletion = prune.then(|| format!("delete table={table}\n"));
        let script = deletion.unwrap_or_default() + &crate::lines(flows);
        self.bundle(bridge, script).await?;
        Ok(true)
    }

    /// Replaces the flows `old` with `new` in one bundle, and leaves all others alone. Returns whether it wrote anything.
    ///
    /// # Errors
    /// If the bridge cannot be reached or rejects a flow.
    pub async fn update(
        &self,
        bridge: &str,
        old: &BTreeSet<Flow>,
        new: &BTreeSet<Flow>,
    ) -> Result<bool, FlowError> {
        if old == new {
            return Ok(false);
        }
        let removals = old.difference(new).map(|flow| {
            let (table, priority, matches) = (flow.table, flow.priority, &flow.matches);
            format!("delete_strict table={table},priority={priority},{matches}\n")
        });
        let additions = new.difference(old).map(|flow| format!("{flow}\n"));
        self.bundle(bridge, removals.chain(additions).collect())
            .await?;
        Ok(true)
    }
}

/// Whether a line from `ovs-ofctl diff-flows` or `monitor` describes a flow in `table`, which is not table 0.
pub(crate) fn is_in_table(line: &str, table: u8) -> bool {
    let mut words = line.trim_start_matches(['+', '-']).split([' ', ',']);
    let number = words.find_map(|word| word.strip_prefix("table="));
    number.is_some_and(|number| number.parse() == Ok(table))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_is_read_from_the_flow_and_not_from_its_actions() {
        assert!(is_in_table("-table=8 priority=10,tcp actions=drop", 8));
        assert!(is_in_table(" event=ADDED table=8 cookie=0x1 tcp", 8));
        assert!(!is_in_table("+table=80 priority=10 actions=drop", 8));
        assert!(!is_in_table(
            "+priority=10,ip actions=ct(table=8,zone=1)",
            8
        ));
    }
}
