//! Runs the connection cache if the host allows it, and reports the condition `ConnectionCache`.
//!
//! Invariant: the normal path carries the same traffic, so the cache can end at any time. The sysctls outlive this process,
//! because conntrack has seen only samples of the open connections.

mod devices;
mod metrics;
mod running;

use std::sync::Arc;
use std::time::Duration;

use agent_pods::Devices;
use anyhow::Context;
use api::reports::CONNECTION_CACHE;
use connection_cache::Sysctls;
use daemon::Daemon;
use host::firewall::own_firewall;
use netlink::forwarding::has_ipsec;
use settings::{Config, ConnectionCache};
use telemetry::{Condition, Faults};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use self::metrics::Metrics;
use self::running::Running;
use crate::host_rules::Subscription;

/// The file with the original sysctls. It is in the directory of the CNI socket, which lasts until a reboot.
const RECORD: &str = "conntrack-sysctls";
/// The interval for the counters.
const TICK: Duration = Duration::from_secs(1);
/// The interval for the sysctls, which have no events.
const POLL: Duration = Duration::from_secs(5);
/// Attaching a program blocks all changes of links for some milliseconds, so it waits until a new pod has started.
const SETTLE: Duration = Duration::from_millis(300);
const RETRY: Duration = Duration::from_secs(30);

/// A condition's reason and message.
type Obstacle = (&'static str, String);

/// Returns the sender for the pods' devices, unless the cache is off.
pub(crate) fn start(
    daemon: &mut Daemon,
    settings: &Config,
) -> anyhow::Result<Option<watch::Sender<Option<Devices>>>> {
    let faults = daemon.readiness.faults().clone();
    faults.set_conditions(CONNECTION_CACHE, Vec::new());
    let sysctls = Sysctls::new(settings.pod_network.cni_socket.with_file_name(RECORD));
    let metrics = Metrics::new(&daemon.registry).context("cannot register metrics")?;
    let mode = settings.hosts.connection_cache;
    if mode == ConnectionCache::Never || !settings.pod_network.cni {
        tokio::spawn(restore(sysctls));
        return Ok(None);
    }
    let (sender, pods) = watch::channel(None);
    let task = Supervisor {
        is_forced: mode == ConnectionCache::Always,
        pods,
        sysctls,
        faults,
        metrics,
        running: None,
    };
    daemon.spawn_source("connection cache", task.run());
    Ok(Some(sender))
}

/// The open connections stay exempt from conntrack's window check.
async fn restore(sysctls: Sysctls) {
    let work = move || -> anyhow::Result<()> {
        if sysctls.are_applied() {
            netlink::conntrack::make_tcp_liberal()?;
        }
        Ok(sysctls.restore()?)
    };
    if let Ok(Err(error)) = spawn_blocking(work).await {
        tracing::warn!("cannot restore the conntrack sysctls: {error:#}");
    }
}

struct Supervisor {
    /// The administrator accepts the cache beside a firewall or IPsec.
    is_forced: bool,
    pods: watch::Receiver<Option<Devices>>,
    sysctls: Sysctls,
    faults: Faults,
    metrics: Metrics,
    running: Option<Running>,
}

impl Supervisor {
    async fn run(mut self) {
        while self.pods.wait_for(Option::is_some).await.is_ok() {
            if let Err(error) = self.follow().await {
                self.refuse(("ConnectionCacheUnavailable", format!("{error:#}")))
                    .await;
                sleep(RETRY).await;
            }
        }
    }

    fn report(&self, is_used: bool, (reason, message): Obstacle) {
        let condition = Condition::new(CONNECTION_CACHE, is_used, reason, message);
        self.faults
            .set_conditions(CONNECTION_CACHE, vec![condition]);
    }

    async fn refuse(&mut self, obstacle: Obstacle) {
        if let Some(running) = self.running.take() {
            running.stop().await;
        }
        restore(self.sysctls.clone()).await;
        self.report(false, obstacle);
    }

    fn devices(&mut self) -> Devices {
        self.pods.borrow_and_update().clone().unwrap_or_default()
    }

    /// Decides about the host, and returns when that is due again.
    async fn follow(&mut self) -> anyhow::Result<()> {
        if self.devices().is_userspace {
            let message = "Open vSwitch uses the much slower userspace datapath; it needs the kernel module openvswitch".to_owned();
            self.refuse((api::reports::USERSPACE_DATAPATH, message))
                .await;
            let is_kernel = |pods: &Option<Devices>| pods.as_ref().is_some_and(|p| !p.is_userspace);
            drop(self.pods.wait_for(is_kernel).await);
            return Ok(());
        }
        let rules = Subscription::open()?;
        let obstacle = self.obstacle().await?;
        let rules_changed = rules.changed();
        match obstacle {
            Some(obstacle) => self.refuse(obstacle).await,
            None if self.running.is_none() => {
                self.running = Some(Running::start(&self.metrics).await?);
            }
            None => {}
        }
        tokio::select! {
            () = rules_changed, if !self.is_forced => Ok(()),
            result = self.serve() => result,
        }
    }

    async fn obstacle(&self) -> anyhow::Result<Option<Obstacle>> {
        const ADVICE: &str = "to use the cache anyway, set [pod-network] connection-cache = always";
        if self.is_forced {
            return Ok(None);
        }
        if spawn_blocking(has_ipsec).await?? {
            let message = format!("the host has IPsec policies; {ADVICE}");
            return Ok(Some(("HostIpsec", message)));
        }
        Ok(own_firewall().await?.map(|chain| {
            let message = format!("the host has its own rules in chain {chain}; {ADVICE}");
            ("HostFirewall", message)
        }))
    }

    /// Keeps a running cache up to date. It returns if the datapath changes, and can be canceled.
    async fn serve(&mut self) -> anyhow::Result<()> {
        loop {
            let devices = self.devices();
            let Some(running) = &mut self.running else {
                return std::future::pending().await;
            };
            if devices.is_userspace {
                return Ok(());
            }
            self.sysctls.apply()?;
            let coverage = running.attach(devices.unmetered).await?;
            let changed = Arc::clone(&running.devices_changed);
            let mut poll = Instant::now() + POLL;
            while let Some(running) = &mut self.running {
                running.observe().await?;
                let state = in_use(&coverage, running.is_full);
                self.report(true, state);
                if poll < Instant::now() {
                    self.sysctls.apply()?;
                    poll = Instant::now() + POLL;
                }
                tokio::select! {
                    () = sleep(TICK) => {}
                    () = changed.notified() => break,
                    Ok(()) = self.pods.changed() => break,
                }
            }
            sleep(SETTLE).await;
        }
    }
}

fn in_use(coverage: &str, is_full: bool) -> Obstacle {
    let message = format!("in use {coverage}");
    if is_full {
        let message = format!("{message}; it is full, so further connections take the normal path");
        ("ConnectionCacheFull", message)
    } else {
        (CONNECTION_CACHE, message)
    }
}
