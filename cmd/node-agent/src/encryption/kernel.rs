//! Writes one step to the kernel: first the table, then the devices, then the routes and rules.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use agent_core::nft::Keeper;
use anyhow::{Context, Result, anyhow, bail};
use host::nft::elements::{self, BaseChain, ElementTable, Elements};
use host::nft::owned::Owner;
use model::Family;
use model::encryption::{DEVICE_PREFIX, Generation, Key, Routing, Step};
use model::kernel::LinkFact;
use netlink::wireguard::{self, Device};
use plan_node::encryption::Site;
use plan_node::encryption::filter::{Chain, hosts_set, keyword, outer_packets, owned_part};
use plan_node::encryption::steps::Sessions;
use tokio::task::spawn_blocking;

pub(super) const TABLE: &str = "noverlay-encryption";
const OWNED: &str = "inet noverlay-encryption-owned";
/// Records who sends handshakes. It is separate, because the kernel adds its elements.
pub(super) const HANDSHAKES: &str = "noverlay-handshakes";

#[derive(Default)]
pub(super) struct Kernel {
    pub(super) sessions: Sessions,
    pub(super) keys: BTreeMap<Generation, Key>,
    /// What the table is known to have.
    table: Option<(Vec<Chain>, Elements)>,
    /// What the table with an owner has.
    owned: Option<(Vec<Chain>, Owner)>,
    /// The last step that this process has completed.
    step: Option<Step>,
}

impl Kernel {
    pub(super) fn suspect_table(&mut self, is_changed: bool) {
        self.table.take_if(|_| is_changed);
    }

    /// Reads the sessions. Returns false if a device is not as it was written, or has had a first handshake.
    pub(super) async fn refresh(&mut self) -> bool {
        let generations = Vec::from_iter(self.keys.keys().copied());
        let read = move || read_devices(generations);
        let shape = |kernel: &Self| {
            let peers = kernel.sessions.values().flatten();
            let peers = peers.map(|(key, peer)| (*key, peer.allowed.clone(), peer.has_session()));
            (kernel.keys.clone(), Vec::from_iter(peers))
        };
        let before = shape(self);
        self.note(spawn_blocking(read).await.unwrap_or_default());
        let is_owned = |(_, owner): &mut (_, Owner)| owner.is_alive();
        shape(self) == before && self.owned.as_mut().is_some_and(is_owned)
    }

    fn note(&mut self, devices: Vec<(Generation, Device)>) {
        self.keys = devices
            .iter()
            .filter_map(|(own, device)| Some((*own, device.key?)))
            .collect();
        self.sessions = devices
            .into_iter()
            .map(|(own, device)| (own, device.peers))
            .collect();
    }

    /// If the devices fail, the table and the rules are still written, so that nothing leaves in clear text.
    pub(super) async fn apply(
        &mut self,
        site: &Site,
        step: Step,
        keeper: Option<&mut Keeper>,
    ) -> Result<()> {
        if step == Step::Off && self.step == Some(Step::Off) {
            return Ok(());
        }
        let links = spawn_blocking(netlink::dump::links).await??;
        let Some(keeper) = keeper.filter(|_| step > Step::Off) else {
            return self.remove(links).await;
        };
        if let Some(bridge) = &site.open_bridge {
            bail!("bridge {bridge} has an uplink; allowed: the installation cni-routed");
        }
        if self.keys.is_empty() {
            // A failure below must not withdraw the keys from before a restart.
            let found = Vec::from_iter(
                links
                    .iter()
                    .filter(|link| link.up)
                    .filter_map(wireguard::generation_of),
            );
            self.note(spawn_blocking(move || read_devices(found)).await?);
        }
        self.write_table(site, step, &links, keeper).await?;
        let owned = self.write_owned().await;
        if step >= Step::Sending && site.state.step < Step::Sending {
            let is_moving = site.moving();
            spawn_blocking(move || netlink::conntrack::pin_sources(is_moving))
                .await?
                .context("cannot list conntrack entries")?;
        }
        let own = site.clone();
        let (devices, result) = spawn_blocking(move || write_devices(&own, step, &links)).await?;
        self.note(devices);
        result?;
        owned.with_context(|| format!("cannot write table {OWNED}, which needs Linux 5.13"))?;
        self.step = Some(step);
        Ok(())
    }

    async fn remove(&mut self, links: Vec<LinkFact>) -> Result<()> {
        let has_devices = links
            .iter()
            .any(|link| link.name.starts_with(DEVICE_PREFIX));
        // The guard must go before the routes.
        if let Some((_, owner)) = self.owned.take() {
            owner.stop().await;
        }
        for table in [TABLE, HANDSHAKES]
            .into_iter()
            .filter(|_| has_devices || self.step.is_none() || self.table.is_some())
        {
            elements::delete("inet", table).await?;
        }
        let remove = move || {
            wireguard::routing::sync(&Routing::default())
                .and_then(|()| wireguard::prune(&links, &[]))
        };
        spawn_blocking(remove)
            .await?
            .context("cannot remove its devices and routes")?;
        *self = Self {
            step: Some(Step::Off),
            ..Self::default()
        };
        Ok(())
    }

    /// After a failure, the table is gone.
    async fn write_owned(&mut self) -> Result<()> {
        let chains = self
            .table
            .as_ref()
            .map(|(chains, _)| owned_part(chains))
            .unwrap_or_default();
        let current = self
            .owned
            .take()
            .and_then(|(old, mut owner)| owner.is_alive().then_some((old, owner)));
        let (is_current, replace, mut owner) = match current {
            Some((old, owner)) => (old == chains, format!("delete table {OWNED}; "), owner),
            None => (false, String::new(), Owner::start()?),
        };
        if !is_current {
            let chain = |(name, hook, rules): &Chain| {
                format!("chain {name} {{ {hook}; {}; }}", rules.join("; "))
            };
            let body = Vec::from_iter(chains.iter().map(chain)).join("; ");
            owner
                .change(
                    OWNED,
                    format!("{replace}table {OWNED} {{ flags owner; {body}; }}"),
                )
                .await?;
        }
        self.owned = Some((chains, owner));
        Ok(())
    }

    async fn write_table(
        &mut self,
        site: &Site,
        step: Step,
        links: &[LinkFact],
        keeper: &mut Keeper,
    ) -> Result<()> {
        let plain = links
            .iter()
            .filter(|link| site.plain.values().any(|vrf| *vrf == link.name));
        let plain = Vec::from_iter(plain.map(|vrf| Some(vrf.index)));
        let exempt = links
            .iter()
            .filter(|link| link.vrf_table.is_some() || plain.contains(&link.master));
        // nft cannot quote such a name.
        let exempt = exempt
            .map(|link| link.name.clone())
            .filter(|name| !name.contains(['"', '\\', '*']));
        let hosts = site
            .host_elements()
            .map(|(set, ip)| ((set.to_owned(), ip.to_string()), String::new()));
        let wanted = (
            site.chains(step, &Vec::from_iter(exempt)),
            Elements::from_iter(hosts),
        );
        if self.table.as_ref() != Some(&wanted) {
            let sets = Family::ALL.map(|family| {
                format!(
                    "set {} {{ typeof {} saddr; }}",
                    hosts_set(family),
                    keyword(family)
                )
            });
            keeper
                .write(table(TABLE, sets.into(), wanted.0.clone()).sync(&wanted.1, true))
                .await?;
            handshakes().sync(&Elements::new(), false).await?;
            self.table = Some(wanted);
        }
        Ok(())
    }
}

fn table(name: &'static str, sets: Vec<String>, chains: Vec<Chain>) -> ElementTable {
    let chains = chains
        .into_iter()
        .map(|(name, hook, rules)| BaseChain { name, hook, rules });
    ElementTable {
        name,
        sets,
        chains: chains.collect(),
    }
}

/// Its chain comes after the host's firewall. The first byte of a handshake is 1.
fn handshakes() -> ElementTable {
    let words = Family::ALL.map(keyword);
    let sets = words.map(|ip| format!("set heard-{ip} {{ typeof {ip} saddr; flags dynamic, timeout; timeout 15s; size 16384; }}"));
    let rules = words.map(|ip| {
        format!(
            "{} @th,64,8 1 update @heard-{ip} {{ {ip} saddr }}",
            outer_packets()
        )
    });
    table(
        HANDSHAKES,
        sets.into(),
        vec![("input", "type filter hook input priority 300", rules.into())],
    )
}

/// Leaves out those that are gone.
fn read_devices(generations: Vec<Generation>) -> Vec<(Generation, Device)> {
    let read = |own| Some((own, wireguard::read(own).ok()?));
    generations.into_iter().filter_map(read).collect()
}

/// Returns the devices that work, and the first failure.
fn write_devices(
    site: &Site,
    step: Step,
    links: &[LinkFact],
) -> (Vec<(Generation, Device)>, Result<()>) {
    let (generations, _) = site.generations();
    let mut result = wireguard::prune(links, &generations).context("cannot delete an old device");
    let mut devices = Vec::new();
    for generation in generations {
        match wireguard::ensure(
            links,
            generation,
            (site.mtu, site.device_address),
            &site.peers(generation),
        ) {
            Ok(device) => devices.push((generation, device)),
            Err(error) => {
                let error = if error.kind() == ErrorKind::Unsupported {
                    anyhow!("the kernel lacks the module wireguard")
                } else if error.kind() == ErrorKind::AddrInUse {
                    anyhow!("another program uses UDP port {}", generation.port())
                } else {
                    anyhow!("cannot configure device {}: {error}", generation.device())
                };
                result = result.and(Err(error));
                let is_own =
                    |link: &LinkFact| link.up && wireguard::generation_of(link) == Some(generation);
                if links.iter().any(is_own) {
                    devices.extend(read_devices(vec![generation]));
                }
            }
        }
    }
    let sessions = devices
        .iter()
        .map(|(own, device)| (*own, device.peers.clone()))
        .collect();
    let routed = wireguard::routing::sync(&site.routing(step, &sessions));
    (
        devices,
        result.and(routed.context("cannot write the routes and ip rules")),
    )
}
