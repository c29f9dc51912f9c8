//! Learns the addresses of the DNS names in policies.
//!
//! ```text
//!   resolver --> pod's veth (hooks) --> relay --> addresses --> sets --> OVN
//!                        ^                | resends the answer once OVN has its addresses
//!                        +----------------+
//! ```
//!
//! A new name starts with what its pods and the node have looked up. The policy loop writes its ACLs after that (`versions`).
//!
//! Invariant: answers reach pods directly unless the relay runs. Without DNS names, there is no packet socket, API watch or nftables rule.

mod addresses;
mod answer;
mod capture;
mod client;
mod frame;
mod guard;
mod history;
mod hooks;
mod index;
mod local;
mod lookups;
mod name;
mod reassembly;
mod relay;
mod resolvers;
mod schedule;
mod sets;
mod state;
mod stored;
mod switch;
#[cfg(test)]
mod tests;
mod versions;

use std::sync::Arc;

use agent_core::Context;
use ovsdb::Client;

pub use self::local::LocalResolvers;
pub(crate) use self::state::State;

/// Never ends. `policies` is the policy loop's Northbound session.
pub(crate) async fn run(context: Context, policies: Client, state: Arc<State>) {
    let (north, switch) = (sets::connect(&context), switch::connect(&context));
    let learn = async {
        drop(
            state
                .groups
                .subscribe()
                .wait_for(|groups| groups.as_ref().is_some_and(|all| !all.is_empty()))
                .await,
        );
        tokio::join!(
            resolvers::run(&context, &state),
            guard::run(&north, &state),
            capture::run(&context, &switch, &state),
            lookups::run(&state, |problem| lookups::report(&context, problem))
        );
    };
    capture::report(&context, &state, None);
    lookups::report(&context, None);
    tokio::join!(
        sets::run(&context, &north, &policies, &state),
        switch::follow_running(&switch, &state),
        learn
    );
}
