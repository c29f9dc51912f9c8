//! Loads the programs, and attaches them to devices. All calls block.

use std::collections::BTreeMap;
use std::sync::Arc;

use aya::programs::tc::{SchedClassifierLink, TcAttachOptions};
use aya::programs::{LinkOrder, SchedClassifier, TcAttachType};
use aya::{Ebpf, EbpfLoader};
use caps::{CapSet, Capability};

use crate::error::Error;
use crate::table::Table;

static OBJECT: &[u8] = aya::include_bytes_aligned!(concat!(env!("OUT_DIR"), "/cache.o"));

const ENTER: &str = "noverlay_enter";
const CLEAR: &str = "noverlay_clear";
const TO_POD: &str = "noverlay_to_pod";
const TO_NIC: &str = "noverlay_to_nic";
const FROM_WIREGUARD: &str = "noverlay_wg_in";
const TO_WIREGUARD: &str = "noverlay_to_wg";
const LOAD: &str = "load the BPF programs, which on some kernels needs the capability PERFMON";
/// The programs keep two more bits beside a device's index.
const LAST_INDEX: u32 = u32::MAX >> 2;

/// What is behind a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// The device is the host's end of a pod's veth pair. Cached packets skip its transmit path.
    Pod,
    /// Cached packets are transmitted as usual.
    Uplink,
    /// A container whose packets are not cached. The device only removes their tickets.
    Excluded,
    /// Like an uplink, but its packets have no link-layer header.
    WireGuard,
}

/// The loaded programs. Dropping this value detaches them.
pub struct Cache {
    attached: BTreeMap<u32, (Role, Vec<SchedClassifierLink>)>,
    object: Ebpf,
    table: Arc<Table>,
}

impl std::fmt::Debug for Cache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.attached.keys()).finish()
    }
}

fn program<'a>(object: &'a mut Ebpf, name: &str) -> Result<&'a mut SchedClassifier, Error> {
    let program = object.program_mut(name).ok_or(Error::NotBuilt)?;
    program.try_into().map_err(|_| Error::NotBuilt)
}

impl Cache {
    /// Creates the maps and loads the programs.
    ///
    /// # Errors
    /// If the build, the kernel or this process's capabilities do not allow it.
    pub fn load() -> Result<Self, Error> {
        if OBJECT.is_empty() {
            return Err(Error::NotBuilt);
        }
        // tc filters would also work on older kernels, but they would outlive this process.
        let listed = SchedClassifier::query_tcx("lo", TcAttachType::Ingress);
        let error = listed
            .err()
            .map(|error| Error::kernel("list tcx programs", &error));
        // Reading the programs of others needs more capabilities than loading does.
        if error.is_some_and(|error| !matches!(error, Error::NotPermitted)) {
            return Err(Error::OldKernel);
        }
        // A kernel that allows unprivileged BPF would only call the maps invalid.
        let has = |capability| caps::has_cap(None, CapSet::Effective, capability).unwrap_or(true);
        if !has(Capability::CAP_BPF) && !has(Capability::CAP_SYS_ADMIN) {
            return Err(Error::NotPermitted);
        }
        // The programs use no kernel types, whose description would take several megabytes.
        let loaded = EbpfLoader::new().btf(None).load(OBJECT);
        let mut object = loaded.map_err(|error| Error::kernel("create the BPF maps", &error))?;
        for name in [ENTER, CLEAR, TO_POD, TO_NIC] {
            let loaded = program(&mut object, name)?.load();
            loaded.map_err(|error| Error::kernel(LOAD, &error))?;
        }
        Ok(Self {
            attached: BTreeMap::new(),
            table: Arc::new(Table::new(&mut object)?),
            object,
        })
    }

    /// The entries and counters.
    #[must_use]
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// The devices that have programs, by index.
    #[must_use]
    pub fn devices(&self) -> BTreeMap<u32, Role> {
        let all = self.attached.iter();
        all.map(|(index, (role, _))| (*index, *role)).collect()
    }

    /// Adds the programs to a device, after any others. It does nothing if they are there.
    ///
    /// # Errors
    /// If the device does not exist, or the kernel refuses.
    pub fn attach(&mut self, name: &str, role: Role) -> Result<(), Error> {
        const ACTION: &str = "attach the BPF programs";
        let index = nix::net::if_::if_nametoindex(name);
        let index = index.map_err(|error| Error::kernel(ACTION, &error))?;
        if index > LAST_INDEX {
            return Err(Error::Kernel {
                action: ACTION,
                cause: format!("the index of {name} is {index}; allowed: up to {LAST_INDEX}"),
            });
        }
        if self.attached.contains_key(&index) {
            return Ok(());
        }
        let mut link = |which, direction| {
            let program = program(&mut self.object, which)?;
            // Few nodes need WireGuard's programs.
            if program.fd().is_err() {
                program
                    .load()
                    .map_err(|error| Error::kernel(LOAD, &error))?;
            }
            let last = TcAttachOptions::TcxOrder(LinkOrder::last());
            let link = program.attach_with_options(name, direction, last);
            let link = link.and_then(|id| program.take_link(id));
            link.map_err(|error| Error::kernel(ACTION, &error))
        };
        let (enter, leave) = match role {
            Role::Pod => (ENTER, Some(TO_POD)),
            Role::Uplink => (ENTER, Some(TO_NIC)),
            Role::WireGuard => (FROM_WIREGUARD, Some(TO_WIREGUARD)),
            Role::Excluded => (CLEAR, None),
        };
        let mut links = vec![link(enter, TcAttachType::Ingress)?];
        links.extend(
            leave
                .map(|leave| link(leave, TcAttachType::Egress))
                .transpose()?,
        );
        self.attached.insert(index, (role, links));
        Ok(())
    }

    /// Removes the programs from a device, and ends the entries that may lead to it.
    ///
    /// # Errors
    /// If the entries cannot be ended.
    pub fn detach(&mut self, index: u32) -> Result<(), Error> {
        self.attached.remove(&index);
        self.table.invalidate()
    }
}
