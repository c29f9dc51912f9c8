//! Follows the host's firewall: keeps the exemptions from its forward policy, and reports what it still drops.

use std::time::Duration;

use agent_core::faults::report;
use agent_core::nft::Keeper;
use api::reports::host::{FORWARD, INPUT, LINK_NAMES, PROXY, READABLE};
use host::firewall::{Firewall, has_legacy_tables};
use nix::net::if_::{if_nameindex, if_nametoindex};
use telemetry::{Chain, Faults, WarnOnce};
use tokio::time::{Instant, sleep};

use super::{advice, needs};
use crate::PlannedReceiver;
use crate::host_needs::HostNeeds;

/// The shortest pause between two reads. Each change of a node port also causes an event.
const PAUSE: Duration = Duration::from_secs(2);
/// The interval for the inputs that have no event.
const POLL: Duration = Duration::from_secs(3);
const IPVS_DEVICE: &str = "kube-ipvs0";

pub(super) async fn run(
    planned: PlannedReceiver,
    faults: Faults,
    accepts: bool,
    has_services: bool,
) {
    let (mut keeper, mut warned, mut checked) = (Keeper::of_ruleset(), WarnOnce::default(), None);
    loop {
        report(&faults, LINK_NAMES, unusable_links());
        let inputs = needs(&planned).map(|needs| (needs, if_nametoindex(IPVS_DEVICE).is_ok()));
        if let Some((needs, has_ipvs)) = inputs
            .as_ref()
            .filter(|_| inputs != checked || has_legacy_tables())
        {
            let start = Instant::now();
            let (firewall, error) = repair(needs, accepts).await;
            let unreadable = match &firewall {
                Some(firewall) => unreadable(firewall),
                None => error.clone(),
            };
            let is_done = error.is_none() && unreadable.is_none();
            report(&faults, READABLE, unreadable);
            if let Some(firewall) = firewall {
                let [forward, input] = advice::messages(needs, |flow| firewall.dropping(flow));
                report(&faults, FORWARD, forward);
                report(&faults, INPUT, input);
                report(
                    &faults,
                    PROXY,
                    kube_proxy(&firewall, *has_ipvs).filter(|_| has_services),
                );
            }
            checked = inputs.filter(|_| is_done);
            match error {
                Some(error) => {
                    warned.warn((), error);
                }
                None => warned.clear(&()),
            }
            sleep(PAUSE.max(2 * start.elapsed())).await;
        }
        tokio::select! {
            () = keeper.disturbed() => checked = None,
            () = sleep(POLL) => {}
        }
    }
}

/// Returns the rules after the repair, and the error of a read or write.
async fn repair(needs: &HostNeeds, accepts: bool) -> (Option<Firewall>, Option<String>) {
    let matches = |family| {
        if accepts {
            needs.iptables_matches(family)
        } else {
            Vec::new()
        }
    };
    let (mut firewall, mut written) = (Firewall::read().await, Ok(false));
    if let Ok(firewall) = &firewall {
        written = firewall.accept_forwarded(matches).await;
    }
    if written == Ok(true) {
        tracing::info!("updated the exemptions from iptables' forward policy");
        firewall = Firewall::read().await;
    }
    match firewall {
        Ok(firewall) => (Some(firewall), written.err()),
        Err(error) => (
            None,
            Some(format!(
                "cannot read the host's firewall: {}",
                Chain(&error)
            )),
        ),
    }
}

fn unreadable(firewall: &Firewall) -> Option<String> {
    let tables = firewall.unreadable().join("; ");
    (!tables.is_empty()).then(|| format!("cannot check the {tables}"))
}

fn unusable_links() -> Option<String> {
    let links = if_nameindex().ok()?;
    let names = links.iter().map(|link| link.name().to_string_lossy());
    let names = Vec::from_iter(names.filter(|name| !model::nft::can_match(name)));
    (!names.is_empty()).then(|| {
        format!("nftables rules cannot match the interfaces {names:?}; allowed: UTF-8 names without a double quote or backslash")
    })
}

fn kube_proxy(firewall: &Firewall, has_ipvs: bool) -> Option<String> {
    let mut commands = Vec::from_iter(firewall.kube_proxy_removal());
    commands.extend(has_ipvs.then(|| format!("ip link delete {IPVS_DEVICE} && ipvsadm --clear")));
    let problem = "kube-proxy's rules can override noverlay's Services on the host, even if they are out of date";
    (!commands.is_empty()).then(|| format!("{problem}; run: {}", commands.join(" && ")))
}
