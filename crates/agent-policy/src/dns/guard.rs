//! Follows for which ports and resolvers OVN drops forged answers. Only their answers can allow an address.

use agent_core::sequence;
use ovsdb::Client;

use super::sets::stored_resolvers;
use super::state::{Guarded, State, publish};

/// Removals apply at once, and additions after ovn-controller has installed them.
pub(super) async fn run(north: &Client, state: &State) {
    let (mut written, mut status) = (state.written.subscribe(), north.watch());
    let stored = || {
        let resolvers = north.with_replica(stored_resolvers)?;
        Some(Guarded {
            ports: state.written.borrow().clone(),
            resolvers,
        })
    };
    let mut pending = None;
    loop {
        let now = stored();
        if let Some(now) = &now {
            let kept = now.common(&state.guarded.borrow());
            publish(&state.guarded, kept);
        }
        if pending.is_none() {
            let grown = now.filter(|now| *now != *state.guarded.borrow());
            pending = grown.map(|wanted| Box::pin(confirm(north, wanted)));
        }
        tokio::select! {
            _ = written.changed() => {}
            Ok(()) = status.changed() => {}
            Some(confirmed) = async { Some(pending.as_mut()?.await) } => {
                pending = None;
                if let Some(now) = stored() {
                    publish(&state.guarded, confirmed.common(&now));
                }
            }
        }
    }
}

/// It has no time limit, because each new attempt would add work for a slow OVN.
async fn confirm(north: &Client, wanted: Guarded) -> Guarded {
    sequence::confirm(north).await;
    wanted
}
