//! Keeps the SNAT rules of `hostPort` in place. Without them, a host port lets local pods bypass ingress policies.

use std::sync::Arc;
use std::time::Duration;

use agent_core::resync::Resync;
use host::nft::elements::{BaseChain, ElementTable, Elements};
use pod_network::Networks;
use pod_network::host_ports::{CHAIN, HOOK, TABLE, rules};
use telemetry::{Chain, WarnOnce};
use tokio::sync::watch;

const PERIOD: Duration = Duration::from_secs(30);

pub(super) async fn run(mut networks: watch::Receiver<Option<Arc<Networks>>>) {
    let (mut resync, mut warned) = (Resync::every(PERIOD), WarnOnce::default());
    loop {
        let wanted = networks.borrow_and_update().as_deref().map(table);
        if let Some(table) = wanted {
            match table.sync(&Elements::new(), true).await {
                Ok(_) => warned.clear(&()),
                Err(error) => {
                    warned.warn(
                        (),
                        format!("cannot write table inet {TABLE}: {}", Chain(&error)),
                    );
                }
            }
        }
        tokio::select! {
            Ok(()) = networks.changed() => {}
            () = resync.due() => {}
        }
    }
}

fn table(networks: &Networks) -> ElementTable {
    let addresses = networks.bridge_addresses.iter();
    ElementTable {
        name: TABLE,
        sets: Vec::new(),
        chains: vec![BaseChain {
            name: CHAIN,
            hook: HOOK,
            rules: addresses.flat_map(|address| rules(address.ip)).collect(),
        }],
    }
}
