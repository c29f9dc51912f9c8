//! Where pod traffic goes, and the invariants that hold after every turn of the simulation.
//! In: the hosts' flows, rules and routes. Out: each pair's path, or the broken invariant.
//! Invariant: traffic is lost only in a [`Window`], and no longer than [`RECOVERY`] once the agents run. Not here: faults (`seeded`).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::{Cluster, NODES};
use crate::host::Path;

/// The longest loss while every agent runs. It is the sum of the worst delays of the tasks that must react one after the other.
const RECOVERY: Duration = Duration::from_secs(15);

/// The situations in which the design cannot avoid loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Window {
    /// BGP has withdrawn the route, and the sender's agent has not yet removed the subnet from its address set.
    RouteWithdrawn,
    /// One of the two nodes has rebooted. Its rows and its peers' sets outlive its ip rules and nftables table.
    Reboot,
    /// The underlay drops a path's packets, and the probes have not yet moved the subnet to another path.
    UnderlayDrops,
    /// The receiver has rolled back while the sender's agent was down.
    AgentDown,
}

impl Cluster {
    /// Whether both nodes have what the path needs.
    fn is_built(&self, from: usize, to: usize, path: Path) -> bool {
        let (from, to) = (&self.hosts[from], &self.hosts[to]);
        match path {
            Path::Tunnel => true,
            Path::Host => from.forwards() && from.routes.contains(&to.subnet()) && to.forwards(),
            Path::Direct => {
                from.flows.direct_routes.contains(&to.subnet()) && to.flows.has_direct_router
            }
        }
    }

    /// Whether a packet on this path arrives.
    pub(crate) fn delivers(&self, from: usize, to: usize, path: Path) -> bool {
        !self.dropped.contains(&path) && self.is_built(from, to, path)
    }

    /// The window that explains the loss on a path, if there is one.
    fn window(&self, from: usize, to: usize, path: Path) -> Option<Window> {
        let (sender, receiver) = (&self.hosts[from], &self.hosts[to]);
        let (checker, by_host) = (&self.checker, path == Path::Host);
        let has_left = receiver.api.ready.is_none();
        if by_host && (checker.rebooted[from] || checker.rebooted[to]) {
            Some(Window::Reboot)
        } else if by_host && !sender.forwards() {
            None
        } else if by_host && !sender.routes.contains(&receiver.subnet()) {
            Some(Window::RouteWithdrawn)
        } else if self.is_built(from, to, path) {
            Some(Window::UnderlayDrops)
        } else if checker.down[from].is_some_and(|at| self.now - at <= RECOVERY)
            && (has_left || checker.lost_since.contains_key(&(from, to)))
        {
            Some(Window::AgentDown)
        } else {
            None
        }
    }

    /// Checks that every pod pair has a path, apart from the windows.
    pub(crate) fn check_paths(&mut self) -> Result<(), String> {
        self.close_reboot_windows();
        let pairs = (0..NODES).flat_map(|from| (0..NODES).map(move |to| (from, to)));
        for (from, to) in pairs.filter(|(from, to)| from != to) {
            let path = self.hosts[from].path_to(&self.hosts[to]);
            if self.delivers(from, to, path) {
                self.checker.lost_since.remove(&(from, to));
                continue;
            }
            let pair = format!("n{} has no path to n{}", from + 1, to + 1);
            let window = self.window(from, to, path).ok_or(pair.clone())?;
            *self.checker.windows.entry(window).or_default() += 1;
            let since = self
                .checker
                .lost_since
                .entry((from, to))
                .or_insert(self.now);
            if self.now - (*since).max(self.checker.disturbed) > RECOVERY {
                return Err(format!("{pair} for longer than {RECOVERY:?} ({window:?})"));
            }
        }
        Ok(())
    }

    /// A reboot's window ends when the node forwards again, or when nothing from before the reboot refers to it.
    fn close_reboot_windows(&mut self) {
        for (index, host) in self.hosts.iter().enumerate() {
            if !self.checker.rebooted[index] {
                continue;
            }
            let mut peers = self.hosts.iter();
            let is_used = host.northbound.has_steering()
                || host.flows.has_steering
                || host.is_advertising
                || self.manager.advertises(&host.api.node, &host.subnet())
                || !host.api.node.underlay_ready.is_empty()
                || peers.any(|peer| {
                    peer.routes.contains(&host.subnet()) || peer.path_to(host) != Path::Tunnel
                });
            let is_back = host.forwards()
                && host
                    .api
                    .ready
                    .as_ref()
                    .is_some_and(|(boot, _)| *boot == host.boot);
            self.checker.rebooted[index] = is_used && !is_back;
        }
    }

    /// Checks that FRR advertises no subnet without the guard. A reboot removes the guard, and only the cluster-manager can stop
    /// FRR from advertising the subnet again.
    pub(crate) fn check_guards(&self) -> Result<(), String> {
        let mut hosts = self.hosts.iter().zip(self.checker.rebooted);
        let open =
            hosts.find(|(host, rebooted)| host.is_advertising && !rebooted && !host.has_guard());
        open.map_or(Ok(()), |(host, _)| {
            Err(format!(
                "n{} advertises its subnet without the guard",
                host.number
            ))
        })
    }
}

/// What the checks remember.
#[derive(Debug, Default)]
pub(crate) struct Checker {
    pub(crate) rebooted: [bool; NODES],
    /// When each agent was last down.
    pub(crate) down: [Option<Duration>; NODES],
    /// The last time of a fault, or at which an agent was down.
    pub(crate) disturbed: Duration,
    lost_since: BTreeMap<(usize, usize), Duration>,
    /// How often each window was open.
    pub(crate) windows: BTreeMap<Window, u32>,
}
