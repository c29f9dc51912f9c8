//! The nftables table that diverts the resolvers' packets from pods' devices to the node-agent.
//!
//! The kernel deletes the table if this process exits. If it hangs, its heartbeats stop, and the packets pass after five
//! seconds, in time for a client's usual second attempt. They are still logged, so an agent that recovers learns their addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;

use host::nft::NftError;
use host::nft::owned::Owner;
use model::Family;
use model::numbers::mark::{DNS_HEARTBEAT, DNS_RELEASED};

const TABLE: &str = "netdev noverlay-dns";
pub(super) const LOG_GROUP: u16 = 5353;
/// Packets per second and namespace, so that one tenant cannot delay the answers of the others.
const RATE: u32 = 5000;

pub(super) struct Hooks {
    owner: Owner,
    resolvers: BTreeSet<IpAddr>,
    devices: BTreeSet<u32>,
    tenants: RandomState,
}

/// The chain `packets` returns only for those to divert.
fn declarations() -> [String; 8] {
    [
        "set ip4_resolvers { typeof ip saddr; }".to_owned(),
        "set ip6_resolvers { typeof ip6 saddr; }".to_owned(),
        "set alive { typeof meta oifname; flags dynamic, timeout; timeout 5s; }".to_owned(),
        "set rates { typeof meta mark; flags dynamic, timeout; timeout 1m; }".to_owned(),
        format!(
            "chain divert {{ update @rates {{ meta mark limit rate over {RATE}/second burst {RATE} packets }} counter drop; \
             log group {LOG_GROUP} queue-threshold 1; }}"
        ),
        "chain fragments { ip frag-off & 0x3fff != 0 return; exthdr frag exists return; accept; }"
            .to_owned(),
        format!(
            "chain answers {{ meta mark {DNS_RELEASED} accept; \
             udp sport 53 return; tcp sport 53 return; goto fragments; }}"
        ),
        format!(
            "chain packets {{ meta mark {DNS_HEARTBEAT} update @alive {{ meta oifname }} drop; \
             ip saddr @ip4_resolvers goto answers; ip6 saddr @ip6_resolvers goto answers; accept; }}"
        ),
    ]
}

impl Hooks {
    pub(super) async fn create() -> Result<Self, NftError> {
        let mut owner = Owner::start()?;
        owner.create(TABLE, &declarations()).await?;
        Ok(Self {
            owner,
            resolvers: BTreeSet::new(),
            devices: BTreeSet::new(),
            tenants: RandomState::new(),
        })
    }

    pub(super) async fn set_resolvers(
        &mut self,
        resolvers: &BTreeSet<IpAddr>,
    ) -> Result<(), NftError> {
        let commands = self
            .resolvers
            .symmetric_difference(resolvers)
            .map(|address| {
                let verb = if resolvers.contains(address) {
                    "add"
                } else {
                    "delete"
                };
                format!(
                    "{verb} element {TABLE} {}_resolvers {{ {address} }}",
                    Family::of(*address).ovn_protocol()
                )
            });
        if self.resolvers != *resolvers {
            self.owner
                .change(TABLE, Vec::from_iter(commands).join("; "))
                .await?;
            self.resolvers.clone_from(resolvers);
        }
        Ok(())
    }

    /// Takes the devices' names and namespaces by their index.
    pub(super) async fn set_devices(
        &mut self,
        devices: &BTreeMap<u32, (&str, &str)>,
        is_userspace: bool,
    ) -> Result<(), NftError> {
        // The userspace datapath abandons its whole batch if one send fails. The loopback device ignores the frame.
        let discard = if is_userspace {
            "fwd to \"lo\""
        } else {
            "drop"
        };
        for (index, (name, namespace)) in devices
            .iter()
            .filter(|(index, _)| self.devices.insert(**index))
        {
            let tenant = self.tenants.hash_one(namespace) >> 32;
            let chain = format!("{TABLE} pod{index}");
            let line = format!(
                "add chain {chain} {{ type filter hook egress device \"{name}\" priority 0; }}; add rule {chain} jump packets; \
                 add rule {chain} meta mark set {tenant} jump divert; add rule {chain} meta oifname @alive {discard}"
            );
            let result = self.owner.change(TABLE, line).await;
            // The pod may have been deleted meanwhile.
            if nix::net::if_::if_nametoindex(*name) == Ok(*index) {
                result?;
            }
        }
        for index in Vec::from_iter(
            self.devices
                .extract_if(.., |index| !devices.contains_key(index)),
        ) {
            // Older kernels have deleted the chain with its device. Without heartbeats, it holds nothing back.
            drop(
                self.owner
                    .change(TABLE, format!("delete chain {TABLE} pod{index}"))
                    .await,
            );
        }
        Ok(())
    }

    /// Returns if the table is gone, because nft has exited.
    pub(super) async fn lost(&mut self) {
        self.owner.exited().await;
    }
}
