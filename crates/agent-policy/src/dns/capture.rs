//! Keeps a hook on the device of each pod whose policies have DNS names, and reports if that fails.

use std::collections::BTreeMap;
use std::time::Duration;

use agent_core::Context;
use api::reports::DNS_LOOKUPS_OBSERVED;
use model::Cause;
use ovsdb::Client;
use telemetry::{Chain, WarnOnce};
use tokio::time::Instant;

use super::hooks::{Hooks, LOG_GROUP};
use super::relay::{Device, Devices, Relay};
use super::state::{State, publish};
use super::switch::{self, is_userspace};

const RETRY: Duration = Duration::from_secs(5);
/// Longer than a call of nft may take.
const REPEATED: Duration = Duration::from_mins(2);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("no resolver in [pod-network] dns-resolvers has an address")]
    NoResolver,
    #[error("cannot hook the pods' devices, which needs Linux 5.16 with NETFILTER_EGRESS")]
    Hooks(#[from] host::nft::NftError),
    #[error(
        "cannot relay nftables log group {LOG_GROUP}, which needs the kernel option NETFILTER_NETLINK_LOG"
    )]
    Relay(#[from] std::io::Error),
    #[error("cannot list the host's devices")]
    Devices(#[from] nix::Error),
}

pub(super) fn report(context: &Context, state: &State, problem: Option<String>) {
    publish(&state.misses_lookups, problem.is_some());
    agent_core::faults::report(
        context.readiness.faults(),
        (DNS_LOOKUPS_OBSERVED, Cause::DnsLookupsNotObserved),
        problem,
    );
}

pub(super) async fn run(context: &Context, switch: &Client, state: &State) {
    let (mut groups, mut warned) = (state.groups.subscribe(), WarnOnce::default());
    let mut failed = None;
    loop {
        while groups
            .borrow_and_update()
            .as_ref()
            .is_none_or(Vec::is_empty)
        {
            report(context, state, None);
            drop(groups.changed().await);
        }
        let session = async {
            let relay = Relay::open()?;
            tokio::select! {
                result = relay.run(state) => Ok(result?),
                result = follow(context, state, switch, &relay) => result,
            }
        };
        let result = session.await;
        // One failure is no reason to deny every address.
        let is_first = result.is_err()
            && failed
                .replace(Instant::now())
                .is_none_or(|last| last.elapsed() > REPEATED);
        if let Err(error) = result
            && !is_first
        {
            let message = format!("DNS names in policies fail closed: {}", Chain(&error));
            warned.warn((), message.clone());
            report(context, state, Some(message));
            publish(
                &state.settled,
                ports(state, switch)
                    .unwrap_or_default()
                    .into_keys()
                    .collect(),
            );
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// The logical switch ports with DNS names, by device.
fn ports(state: &State, switch: &Client) -> Option<BTreeMap<String, String>> {
    let mut ports = switch::ports(switch)?;
    ports.retain(|_, port| state.has_names(port));
    Some(ports)
}

fn devices(ports: &BTreeMap<String, String>) -> nix::Result<Devices> {
    let links = nix::ifaddrs::getifaddrs()?.filter_map(|link| {
        let (address, port) = (
            *link.address?.as_link_addr()?,
            ports.get(&link.interface_name)?.clone(),
        );
        Some((
            address.ifindex().try_into().ok()?,
            Device {
                name: link.interface_name,
                port,
                address,
            },
        ))
    });
    Ok(links.collect())
}

/// Returns when no policy has names any longer, or the table is lost.
async fn follow(
    context: &Context,
    state: &State,
    switch: &Client,
    relay: &Relay,
) -> Result<(), Error> {
    let (mut groups, mut resolvers, mut status) = (
        state.groups.subscribe(),
        state.resolvers.subscribe(),
        switch.watch(),
    );
    let mut hooks = Hooks::create().await?;
    while groups.borrow().as_ref().is_some_and(|all| !all.is_empty()) {
        let addresses = resolvers.borrow().clone();
        if let Some((addresses, ports)) = addresses.zip(ports(state, switch)) {
            addresses.first().ok_or(Error::NoResolver)?;
            let devices = devices(&ports)?;
            hooks.set_resolvers(&addresses).await?;
            let names = devices
                .iter()
                .map(|(index, device)| {
                    (
                        *index,
                        (
                            device.name.as_str(),
                            device.port.rsplit('_').nth(1).unwrap_or_default(),
                        ),
                    )
                })
                .collect();
            hooks
                .set_devices(&names, switch.with_replica(is_userspace) == Some(true))
                .await?;
            relay.serve(devices);
            report(context, state, None);
            publish(&state.settled, ports.into_keys().collect());
        }
        tokio::select! {
            _ = groups.changed() => {}
            _ = resolvers.changed() => {}
            Ok(()) = status.changed() => {}
            () = hooks.lost() => break,
        }
    }
    Ok(())
}
