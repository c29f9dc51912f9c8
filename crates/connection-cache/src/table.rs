//! The maps that user space reads or writes. `bpf/table.h` has the same layouts.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use aya::Ebpf;
use aya::maps::{Array, Map, MapData, MapError, PerCpuArray};
use nix::time::ClockId;

use crate::error::Error;

/// How long an entry lasts unless the normal path renews it.
pub const LEASE: Duration = Duration::from_secs(1);

/// The totals of all CPUs since the programs were loaded.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// The packets that the cache forwarded.
    pub hits: u64,
    /// The TCP and UDP packets that took the normal path, except DNS.
    pub misses: u64,
    /// The entries that were added or renewed.
    pub learned: u64,
    /// The entries for which there was no room.
    pub rejected: u64,
}

struct Settings {
    map: Array<MapData, [u64; 4]>,
    lease: Duration,
    epoch: u64,
    seed: u64,
    is_strict: bool,
}

/// The entries of a loaded cache. No call waits for the attachment of a program.
pub struct Table {
    settings: Mutex<Settings>,
    counters: PerCpuArray<MapData, [u64; 5]>,
    /// Four expiry times, and two words of tags.
    buckets: Array<MapData, [u64; 6]>,
}

impl std::fmt::Debug for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Table").finish_non_exhaustive()
    }
}

fn failed(error: impl std::error::Error + 'static) -> Error {
    Error::kernel("access the cache's maps", &error)
}

fn take<T: TryFrom<Map, Error = MapError>>(object: &mut Ebpf, name: &str) -> Result<T, Error> {
    let map = object.take_map(name).ok_or(Error::NotBuilt)?;
    map.try_into().map_err(failed)
}

impl Table {
    pub(crate) fn new(object: &mut Ebpf) -> Result<Self, Error> {
        let settings = Settings {
            map: take(object, "settings")?,
            lease: LEASE,
            epoch: 0,
            seed: getrandom::u64().unwrap_or_default(),
            is_strict: true,
        };
        let table = Self {
            settings: Mutex::new(settings),
            counters: take(object, "counters")?,
            buckets: take(object, "buckets")?,
        };
        table.invalidate()?;
        Ok(table)
    }

    fn change(&self, edit: impl FnOnce(&mut Settings)) -> Result<(), Error> {
        let mut all = self.settings.lock().unwrap_or_else(PoisonError::into_inner);
        edit(&mut all);
        let lease = u64::try_from(all.lease.as_nanos()).unwrap_or_default();
        let value = [lease, all.epoch, all.seed, all.is_strict.into()];
        all.map.set(0, value, 0).map_err(failed)
    }

    /// Ends all entries. The next packet of each connection takes the normal path.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn invalidate(&self) -> Result<(), Error> {
        self.change(|settings| settings.epoch += 1)
    }

    /// Sets whether a UDP flow is cached only after a reply, as TCP always is. That is the default.
    ///
    /// It is necessary while a container can send through a device without the programs, and so can forge a ticket.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn set_strict(&self, is_strict: bool) -> Result<(), Error> {
        self.change(|settings| settings.is_strict = is_strict)
    }

    /// Replaces [`LEASE`] for new entries, so that a test need not depend on time.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn set_lease(&self, lease: Duration) -> Result<(), Error> {
        self.change(|settings| settings.lease = lease)
    }

    /// Reads the counters.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn counters(&self) -> Result<Counters, Error> {
        let mut total = Counters::default();
        for [hits, misses, learned, rejected, _] in self.counters.get(&0, 0).map_err(failed)?.iter()
        {
            total.hits += hits;
            total.misses += misses;
            total.learned += learned;
            total.rejected += rejected;
        }
        Ok(total)
    }

    /// Counts the entries whose lease is running. It blocks for some milliseconds.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub fn entries(&self) -> Result<usize, Error> {
        let now = Duration::from(ClockId::CLOCK_MONOTONIC_COARSE.now().map_err(failed)?);
        let is_running = |expires: &u64| Duration::from_nanos(*expires) > now;
        self.buckets.iter().try_fold(0, |count, bucket| {
            let [expires @ .., _, _] = bucket.map_err(failed)?;
            Ok(count + expires.into_iter().filter(is_running).count())
        })
    }
}
