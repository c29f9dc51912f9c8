//! Writes the learned addresses and the resolvers to their address sets, and reports when OVN has installed them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use agent_core::{Context, sequence::Increments, transact::transact};
use model::Family;
use ovsdb::{
    AccessError, Client, Condition, Datum, MonitorTable, Record, Replica, Transaction, Uuid,
};
use plan_policy::AddressSet;
use plan_policy::dns::{Age, resolver_set, set_name};
use telemetry::{Chain, WarnOnce};
use tokio::time::{Instant, MissedTickBehavior, sleep, timeout};

use super::addresses::{Addresses, MAX_ADDRESSES};
use super::relay::MAX_HOLD;
use super::state::{State, publish};
use crate::north::diff::{self, Extent};
use crate::north::{ACL, ADDRESS_SET, GLOBAL};

/// The interval for expiring addresses, and for comparing all sets.
const SWEEP: Duration = Duration::from_secs(10);
pub(super) const RETRY: Duration = Duration::from_millis(500);

type Rows<'a> = BTreeMap<&'a str, (Uuid, &'a Record)>;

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

fn rows(replica: &Replica) -> Rows<'_> {
    let rows = replica.table(ADDRESS_SET).into_iter().flatten();
    rows.filter_map(|(uuid, row)| Some((row.get("name").ok()?, (*uuid, row))))
        .collect()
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
    let transaction = planned
        .ok_or("the Northbound database is not connected")?
        .map_err(|error| Chain(&error).to_string())?;
    if !transaction.is_empty() {
        let transaction = transaction.comment("noverlay: DNS names");
        transact("north", north, &transaction, &context.transactions)
            .await
            .map_err(|error| Chain(&error).to_string())?;
        increments.after_write();
    }
    if *state.installed.borrow() < revision {
        let installed = timeout(MAX_HOLD, increments.installed()).await;
        installed.map_err(|_| format!("OVN has not installed them within {MAX_HOLD:?}"))?;
        publish(&state.installed, revision);
    }
    Ok(())
}

pub(super) fn stored_resolvers(replica: &Replica) -> BTreeSet<IpAddr> {
    BTreeSet::from_iter(stored(&rows(replica), resolver_set))
}

fn stored(rows: &Rows<'_>, name: impl Fn(Family) -> String) -> Vec<IpAddr> {
    let own = Family::ALL
        .into_iter()
        .filter_map(|family| rows.get(name(family).as_str()));
    let texts = own.flat_map(|(_, row)| row.get::<Vec<&str>>("addresses").unwrap_or_default());
    texts.filter_map(|text| text.parse().ok()).collect()
}

fn plan(
    replica: &Replica,
    all: &mut Addresses,
    resolvers: Option<&BTreeSet<IpAddr>>,
    is_sweep: bool,
) -> Result<Transaction, AccessError> {
    let mut rows = rows(replica);
    let (mut wanted, now) = (Vec::new(), Instant::now());
    if is_sweep {
        all.expire(now);
    }
    let mut want =
        |name: String, description: String, family, addresses: &mut dyn Iterator<Item = IpAddr>| {
            wanted.push((
                name,
                AddressSet {
                    description,
                    addresses: addresses
                        .filter(|address| Family::of(*address) == family)
                        .collect(),
                },
            ));
        };
    for id in std::mem::take(&mut all.dirty) {
        let Some(name) = all.names.get_mut(&id) else {
            continue;
        };
        name.restore(
            |age| stored(&rows, |family| set_name(&id, age, family)),
            now,
        );
        for age in [Age::Current]
            .into_iter()
            .chain((!name.target.denies).then_some(Age::Any))
        {
            for family in Family::ALL {
                want(
                    set_name(&id, age, family),
                    format!("{} in {}", name.target.pattern, name.target.policy),
                    family,
                    &mut name.addresses(age),
                );
            }
        }
    }
    if let Some(resolvers) = resolvers.filter(|_| !all.names.is_empty()) {
        for family in Family::ALL {
            want(
                resolver_set(family),
                "DNS resolvers".to_owned(),
                family,
                &mut resolvers.iter().copied(),
            );
        }
    }
    let mut transaction = Transaction::new("OVN_Northbound");
    for (name, set) in &wanted {
        transaction = diff::address_set(
            transaction,
            name,
            Some(set),
            rows.remove(name.as_str()),
            Extent::All,
        )?;
    }
    Ok(transaction)
}
