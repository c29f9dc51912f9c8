//! The loop that deletes the conntrack entries of sources that are no longer selected pods.
//!
//! It compares the kernel's table with the pods, so it needs no record of what happened while the node-agent was down.
//! Not here: the decision (`plan_egress::stale`).

use std::io;
use std::sync::Arc;

use agent_core::Context;
use plan_egress::stale::{Sweep, Sweeper, TICK, hosted};
use telemetry::WarnOnce;

use crate::inputs::Inputs;
use crate::senders::Senders;

pub(crate) async fn run(context: &Context, mut inputs: Inputs) {
    let mut sweeper = Sweeper::default();
    let mut senders: Option<Senders<'_>> = None;
    let mut warned: WarnOnce<()> = WarnOnce::default();
    loop {
        let requests = inputs.requests().ok().map(|all| hosted(all, &context.node));
        let is_idle = requests.as_ref().is_some_and(|own| own.is_empty());
        let selected = if is_idle {
            senders = None;
            Some(Arc::default())
        } else {
            requests.and_then(|own| {
                let senders = senders.get_or_insert_with(|| Senders::watch(context));
                senders.sources(own)
            })
        };
        if let Some(sweep) = sweeper.tick(selected) {
            match apply(sweep).await {
                Ok(sweep) => {
                    warned.clear(&());
                    sweeper.finish(sweep);
                }
                Err(error) => {
                    let text = format!("cannot delete the connections of former pods: {error}");
                    warned.warn((), text);
                }
            }
        }
        tokio::time::sleep(TICK).await;
        if is_idle && sweeper.is_settled() {
            // Without an exit, no entry can appear.
            while !has_exit(context, &inputs) {
                inputs.changed().await;
            }
        }
    }
}

fn has_exit(context: &Context, inputs: &Inputs) -> bool {
    let requests = inputs.requests();
    requests.is_ok_and(|all| !hosted(all, &context.node).is_empty())
}

async fn apply(mut sweep: Sweep) -> io::Result<Sweep> {
    let delete = move || -> io::Result<Sweep> {
        let count = netlink::conntrack::delete_egress(|slot, pod, address| {
            sweep.is_stale((slot, pod, address))
        })?;
        if count > 0 {
            tracing::debug!(count, "deleted the egress connections of former pods");
        }
        Ok(sweep)
    };
    tokio::task::spawn_blocking(delete)
        .await
        .map_err(io::Error::other)?
}
