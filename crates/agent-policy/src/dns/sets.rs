//! Writes the learned addresses and the resolvers to their address sets, and reports when OVN has installed them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use agent_core::{Context, sequence::Increments, transact::transact};
use model::Family;
use ovsdb::{AccessError, Client, Condition, Datum, MonitorTable, Replica, Transaction};
use plan_policy::AddressSet;
use plan_policy::dns::{Age, resolver_set, set_name};
use telemetry::{Chain, WarnOnce};
use tokio::time::{Instant, MissedTickBehavior, sleep, timeout};

use super::addresses::Addresses;
use super::name::MAX_ADDRESSES;
use super::relay::MAX_HOLD;
use super::state::{State, publish};
use super::stored::{self, rows};
use crate::north::diff::{self, Extent};
use crate::north::{ACL, ADDRESS_SET, GLOBAL};

/// The interval for expiring addresses, and for comparing all sets.
const SWEEP: Duration = Duration::from_secs(10);
pub(super) const RETRY: Duration = Duration::from_millis(500);

pub(super) fn connect(context: &Context) -> Client {
    let is_own = Condition::includes("external_ids", Datum::map([diff::DNS_OWNER]));
    context.connect_north(vec![
        MonitorTable::new(GLOBAL, &["nb_cfg", "sb_cfg", "hv_cfg"]),
        MonitorTable::new(ADDRESS_SET, &["name", "addresses", "external_ids"]).or(is_own),
    ])
}

pub(super) async fn run(context: &Context, north: &Client, policies: &Client, state: &State) {
    drop(state.groups.subscribe().wait_for(Option::is_some).await);
    let (mut status, increments) = (north.watch(), Increments::new(north.clone()));
    let (mut addresses, mut resolvers) = (state.addresses.subscribe(), state.resolvers.subscribe());
    let (mut sweep, mut warned) = (tokio::time::interval(SWEEP), WarnOnce::default());
    sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let is_sweep = tokio::select! {
            _ = addresses.changed() => false,
            _ = resolvers.changed() => false,
            _ = sweep.tick() => true,
            // The write waits for the next session, whose database may be new.
            true = async { status.wait_for(|now| !now.connection.is_synced()).await.is_ok() } => true,
        };
        if state.addresses.borrow().is_full() {
            evict(state).await;
        }
        if is_sweep {
            delete_unused(context, north, policies, state).await;
        }
        if let Err(cause) = write(context, north, &increments, state, is_sweep).await {
            warned.warn(
                (),
                format!("cannot write the addresses of DNS names: {cause}"),
            );
            sleep(RETRY).await;
            state
                .addresses
                .send_modify(|all| all.expire(Instant::now()));
        } else {
            warned.clear(&());
        }
    }
}

/// A plan may lack policies whose ACLs stay for now, so the ACLs decide.
async fn delete_unused(context: &Context, north: &Client, policies: &Client, state: &State) {
    let found = north.with_replica(|replica| {
        BTreeMap::from_iter(
            rows(replica)
                .into_iter()
                .map(|(name, (uuid, _))| (name.to_owned(), uuid)),
        )
    });
    let mut unused = found.unwrap_or_default();
    for id in state.addresses.borrow().names.keys() {
        for family in Family::ALL {
            for name in [
                set_name(id, Age::Current, family),
                set_name(id, Age::Any, family),
                resolver_set(family),
            ] {
                unused.remove(&name);
            }
        }
    }
    if unused.is_empty() {
        return;
    }
    // The policy loop locks its replica for as long as it plans.
    let policies = policies.clone();
    let deletions = tokio::task::spawn_blocking(move || {
        policies.with_replica(|replica| {
            for acl in replica.table(ACL).ok()?.values() {
                for word in acl.get::<&str>("match").ok()?.split([' ', '$']) {
                    unused.remove(word);
                }
            }
            Some(
                unused
                    .into_values()
                    .fold(Transaction::new("OVN_Northbound"), |all, uuid| {
                        all.delete(ADDRESS_SET, vec![Condition::uuid(uuid)])
                    }),
            )
        })?
    });
    if let Ok(Some(deletions)) = deletions.await
        && !deletions.is_empty()
        && let Err(error) = transact("north", north, &deletions, &context.transactions).await
    {
        tracing::warn!(
            "cannot delete the address sets of former DNS names: {}",
            Chain(&error)
        );
    }
}

async fn evict(state: &State) {
    let connected = tokio::task::spawn_blocking(netlink::conntrack::destinations).await;
    let connected = connected.ok().and_then(Result::ok).unwrap_or_default();
    state.addresses.send_modify(|all| {
        for target in all.evict(&connected) {
            tracing::warn!("{}: {} has more than {MAX_ADDRESSES} addresses in use, so the oldest no longer match", target.policy, target.pattern);
        }
    });
}

async fn write(
    context: &Context,
    north: &Client,
    increments: &Increments,
    state: &State,
    is_sweep: bool,
) -> Result<(), String> {
    drop(
        north
            .watch()
            .wait_for(|now| now.connection.is_synced())
            .await,
    );
    let (resolvers, mut planned, mut revision) = (state.resolvers.borrow().clone(), None, 0);
    state.addresses.send_if_modified(|all| {
        planned = north.with_replica(|replica| plan(replica, all, resolvers.as_ref(), is_sweep));
        revision = all.revision;
        false
    });
    let Planned {
        transaction,
        changes_sets,
        unnoted,
    } = planned
        .ok_or("the Northbound database is not connected")?
        .map_err(|error| Chain(&error).to_string())?;
    if !transaction.is_empty() {
        let transaction = transaction.comment("noverlay: DNS names");
        transact("north", north, &transaction, &context.transactions)
            .await
            .map_err(|error| Chain(&error).to_string())?;
    }
    if changes_sets {
        increments.after_write();
    }
    state.addresses.send_if_modified(|all| {
        all.written();
        all.dirty.extend(unnoted);
        !all.dirty.is_empty()
    });
    if *state.installed.borrow() < revision {
        let installed = timeout(MAX_HOLD, increments.installed()).await;
        installed.map_err(|_| format!("OVN has not installed them within {MAX_HOLD:?}"))?;
        publish(&state.installed, revision);
    }
    Ok(())
}

pub(super) fn stored_resolvers(replica: &Replica) -> BTreeSet<IpAddr> {
    stored::addresses(&rows(replica), resolver_set)
}

struct Planned {
    transaction: Transaction,
    /// Whether it has more than notes, which OVN ignores.
    changes_sets: bool,
    /// The IDs whose notes must wait until their rows exist.
    unnoted: Vec<String>,
}

fn plan(
    replica: &Replica,
    all: &mut Addresses,
    resolvers: Option<&BTreeSet<IpAddr>>,
    is_sweep: bool,
) -> Result<Planned, AccessError> {
    let (rows, now) = (rows(replica), Instant::now());
    if is_sweep {
        all.expire(now);
    }
    stored::restore(all, &rows, now);
    let dirty = all.take_dirty();
    let names = || dirty.iter().filter_map(|id| all.names.get_key_value(id));
    let mut wanted = Vec::new();
    for family in Family::ALL {
        let set = |description: String, addresses: &mut dyn Iterator<Item = IpAddr>| AddressSet {
            description,
            addresses: addresses.filter(|ip| Family::of(*ip) == family).collect(),
        };
        for (id, name) in names() {
            let ages = [Age::Current].into_iter();
            for age in ages.chain((!name.target.denies).then_some(Age::Any)) {
                let set = set(stored::description(name), &mut name.addresses(age));
                wanted.push((set_name(id, age, family), set));
            }
        }
        if let Some(resolvers) = resolvers.filter(|_| !all.names.is_empty()) {
            let set = set("DNS resolvers".to_owned(), &mut resolvers.iter().copied());
            wanted.push((resolver_set(family), set));
        }
    }
    let mut transaction = Transaction::new("OVN_Northbound");
    for (name, set) in &wanted {
        let row = rows.get(name.as_str()).copied();
        transaction = diff::address_set(transaction, name, Some(set), row, Extent::All)?;
    }
    let (changes_sets, mut unnoted) = (!transaction.is_empty(), Vec::new());
    for (id, name) in names() {
        let notes = stored::notes(name);
        let Some((uuid, row)) = rows.get(stored::noted_set(id).as_str()) else {
            unnoted.extend((!notes.is_empty()).then(|| id.clone()));
            continue;
        };
        let changes = stored::note_changes(notes, row);
        if !changes.is_empty() {
            transaction = transaction.mutate(ADDRESS_SET, vec![Condition::uuid(*uuid)], changes);
        }
    }
    Ok(Planned {
        transaction,
        changes_sets,
        unnoted,
    })
}
