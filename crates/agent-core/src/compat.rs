//! Released items that have a successor. No product code calls them.

use ovsdb::{Mutation, Mutator, Transaction};

use crate::sequence::{COUNTER, NORTH};

/// Makes a transaction increment the counter, even if another increment is in flight.
#[must_use]
#[deprecated(note = "use `advance`")]
pub fn increment(transaction: Transaction) -> Transaction {
    let one = Mutation::new(COUNTER, Mutator::Add, 1_i64);
    transaction.mutate(NORTH, Vec::new(), vec![one])
}
