//! Decides when a lost session, an unready agent or a lagging OVN has lasted long enough to be reported.
//! In: one sample per [`PERIOD`]. Out: [`Health`].
//! Invariant: time is the number of samples, so a paused agent blames nobody; a repair counts with its first sample.
//! Not here: taking samples.

use std::collections::BTreeMap;
use std::time::Duration;

use ovn::progress::Progress;
use telemetry::Fault;

/// The time between two samples.
pub(super) const PERIOD: Duration = Duration::from_secs(1);
/// Samples without a session until a database is down. A restart takes less.
const DATABASE_GRACE: u32 = 4;
/// Samples until an unready agent or a lagging OVN is reported.
const GRACE: u32 = 6;
/// Replaces both for an agent that is starting, so that a restart does not change its conditions.
const STARTUP_GRACE: u32 = 12;
/// Samples without new flows until running daemons count as stalled too. Noticing a lag takes up to five more, and load
/// balancers must learn of it within a minute.
const PATIENCE: u32 = 54;

/// A database of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Database {
    Northbound,
    Southbound,
    Switch,
}

/// Whether the agent can do its work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AgentState {
    Ready,
    Down(Database),
    NotReady(Unready),
}

/// Why `/readyz` fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Unready {
    pub(crate) checks: Vec<&'static str>,
    /// One line for each check that gives a cause.
    pub(crate) causes: String,
}

/// Whether OVN processes what the agent writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OvnState {
    Applied,
    /// It lags, but its daemons are running.
    Busy,
    NorthdStalled,
    ControllerStalled,
    /// A database is down, which hides or explains any stall.
    Unknown,
}

/// The node's health. A part is `None` after a start, until it is known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Health {
    pub(crate) agent: Option<AgentState>,
    pub(crate) ovn: Option<OvnState>,
    /// What the components report without becoming unready.
    pub(crate) faults: BTreeMap<Fault, String>,
    /// The conditions that they add.
    pub(crate) conditions: telemetry::Conditions,
    /// A difference between the Northbound and Southbound rows that could not be repaired.
    pub(crate) missing_rules: Option<String>,
    /// `NB_Global.ipsec`.
    pub(crate) has_ipsec: bool,
}

impl Health {
    /// Whether the flows may differ from what the agent wants: OVN is stalled, or a database is down.
    pub(crate) fn is_ovn_impaired(&self) -> bool {
        self.ovn.is_some_and(|state| state != OvnState::Applied)
    }

    /// Whether OVN is impaired, and not merely slow.
    pub(crate) fn is_ovn_stuck(&self) -> bool {
        self.is_ovn_impaired() && self.ovn != Some(OvnState::Busy)
    }
}

/// One observation.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    /// The first database without a session.
    pub(super) down: Option<Database>,
    /// The reasons of `/readyz`, if it fails.
    pub(super) unready: Option<Unready>,
    pub(super) faults: BTreeMap<Fault, String>,
    /// `None` if `NB_Global` has no row.
    pub(super) progress: Option<Progress>,
    /// Includes the databases.
    pub(super) are_daemons_running: bool,
}

/// Counts the consecutive samples with the same value.
#[derive(Debug)]
struct Streak<T>(Option<(T, u32)>);

impl<T> Default for Streak<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: PartialEq> Streak<T> {
    /// `None` ends the streak.
    fn count(&mut self, value: Option<T>) -> u32 {
        let before = self.0.take().filter(|(v, _)| Some(v) == value.as_ref());
        let count = before.map_or(1, |(_, count)| count.saturating_add(1));
        self.0 = value.map(|value| (value, count));
        self.0.as_ref().map_or(0, |(_, count)| *count)
    }
}

/// The state between samples.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    health: Health,
    down: Streak<()>,
    unready: Streak<()>,
    /// The component that lags, and its sequence number.
    lag: Streak<(OvnState, Option<i64>)>,
    /// The last known `hv_cfg`.
    installed: Option<i64>,
    /// That value, while it is behind or a database is down. Unlike `lag`, this lasts while ovn-northd processes newer writes.
    waiting: Streak<Option<i64>>,
    /// A daemon is missing.
    gone: Streak<()>,
    switch_stopped: Streak<()>,
}

impl Monitor {
    pub(super) fn observe(&mut self, sample: Sample) -> Health {
        let is_patient = self.is_patient(&sample);
        let gone_for = self.gone.count((!sample.are_daemons_running).then_some(()));
        self.health.faults = sample.faults;
        let down_for = self.down.count(sample.down.map(drop));
        let unready_for = self.unready.count(sample.unready.as_ref().map(drop));
        let lag = lag(sample.progress).filter(|_| sample.down.is_none());
        let lag_for = self.lag.count(lag);
        let is_starting = self.health.agent.is_none();
        let grace = |usual| if is_starting { STARTUP_GRACE } else { usual };
        if let Some(database) = sample.down {
            let is_slow = is_patient && gone_for < DATABASE_GRACE;
            if down_for >= grace(DATABASE_GRACE) && is_slow {
                self.health.ovn = Some(OvnState::Busy);
            } else if down_for >= grace(DATABASE_GRACE) {
                self.health.agent = Some(AgentState::Down(database));
                self.health.ovn = Some(OvnState::Unknown);
            }
            return self.health.clone();
        }
        match sample.unready {
            None => self.health.agent = Some(AgentState::Ready),
            Some(reasons) if unready_for >= grace(GRACE) => {
                self.health.agent = Some(AgentState::NotReady(reasons));
            }
            Some(_) => {}
        }
        match lag {
            Some(_) if lag_for >= GRACE && is_patient && gone_for < GRACE => {
                self.health.ovn = Some(OvnState::Busy)
            }
            Some((stall, _)) if lag_for >= GRACE => self.health.ovn = Some(stall),
            // After a start, the first samples cannot tell a short lag from the stall that the last process reported.
            Some(_) if self.health.ovn.is_none() => {}
            Some(_) | None => self.health.ovn = Some(OvnState::Applied),
        }
        self.health.clone()
    }

    /// Whether ovs-vswitchd has been stopped for longer than a restart takes.
    pub(super) fn has_lost_switch(&mut self, is_stopped: bool) -> bool {
        self.switch_stopped.count(is_stopped.then_some(())) >= DATABASE_GRACE
    }

    /// Whether work may explain a lag. Only progress ends a reported stall.
    fn is_patient(&mut self, sample: &Sample) -> bool {
        self.installed = sample.progress.map(|p| p.hv_cfg).or(self.installed);
        let is_behind = sample.down.is_some() || lag(sample.progress).is_some();
        let waited = self.waiting.count(is_behind.then_some(self.installed));
        // A database that has returned may leave OVN with much to do.
        let has_returned = self.health.ovn == Some(OvnState::Unknown) && sample.down.is_none();
        waited < PATIENCE && (has_returned || !self.health.is_ovn_stuck())
    }
}

/// The component that is behind, and how far it has come. ovn-northd comes first, because it also updates `hv_cfg`.
fn lag(progress: Option<Progress>) -> Option<(OvnState, Option<i64>)> {
    match progress {
        None => Some((OvnState::NorthdStalled, None)),
        Some(p) if p.sb_cfg < p.nb_cfg => Some((OvnState::NorthdStalled, Some(p.sb_cfg))),
        Some(p) if p.hv_cfg < p.sb_cfg => Some((OvnState::ControllerStalled, Some(p.hv_cfg))),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nb_cfg: i64, sb_cfg: i64, hv_cfg: i64) -> Sample {
        Sample {
            progress: Some(Progress {
                nb_cfg,
                sb_cfg,
                hv_cfg,
            }),
            ..Sample::default()
        }
    }

    fn failing(check: &'static str) -> Unready {
        Unready {
            checks: vec![check],
            causes: String::new(),
        }
    }

    fn down(database: Database) -> Sample {
        Sample {
            down: Some(database),
            unready: Some(failing("ovn")),
            ..at(2, 1, 1)
        }
    }

    fn health(agent: AgentState, ovn: OvnState) -> Health {
        Health {
            agent: Some(agent),
            ovn: Some(ovn),
            ..Health::default()
        }
    }

    fn healthy() -> Health {
        health(AgentState::Ready, OvnState::Applied)
    }

    fn running() -> Monitor {
        let mut monitor = Monitor::default();
        assert_eq!(monitor.observe(at(1, 1, 1)), healthy());
        monitor
    }

    /// The number of equal samples that change the health, and the new health.
    fn first_change(monitor: &mut Monitor, sample: &Sample) -> Option<(u32, Health)> {
        let before = monitor.health.clone();
        let mut all = (1..100).map(|count| (count, monitor.observe(sample.clone())));
        all.find(|(_, health)| *health != before)
    }

    #[test]
    fn each_fault_is_reported_after_its_grace_and_cleared_at_once() {
        let unready = Sample {
            unready: Some(failing("flows")),
            ..at(1, 1, 1)
        };
        let not_ready = AgentState::NotReady(failing("flows"));
        let stalled = |state| (GRACE, health(AgentState::Ready, state));
        let lost = |database| {
            let lost = health(AgentState::Down(database), OvnState::Unknown);
            (down(database), (DATABASE_GRACE, lost))
        };
        for (sample, expected) in [
            (at(2, 1, 1), stalled(OvnState::NorthdStalled)),
            (at(3, 2, 1), stalled(OvnState::NorthdStalled)),
            (Sample::default(), stalled(OvnState::NorthdStalled)),
            (at(2, 2, 1), stalled(OvnState::ControllerStalled)),
            (unready, (GRACE, health(not_ready, OvnState::Applied))),
            lost(Database::Northbound),
            lost(Database::Southbound),
            lost(Database::Switch),
        ] {
            let mut monitor = running();
            assert_eq!(first_change(&mut monitor, &sample), Some(expected));
            assert_eq!(first_change(&mut monitor, &sample), None, "{sample:?}");
            assert_eq!(monitor.observe(at(3, 3, 3)), healthy());
        }
    }

    fn alive(sample: &Sample) -> Sample {
        Sample {
            are_daemons_running: true,
            ..sample.clone()
        }
    }

    #[test]
    fn running_daemons_are_busy_until_the_patience_ends() {
        let busy = health(AgentState::Ready, OvnState::Busy);
        assert!(busy.is_ovn_impaired() && !busy.is_ovn_stuck());
        for (sample, grace) in [
            (at(2, 1, 1), GRACE),
            (at(2, 2, 1), GRACE),
            (down(Database::Southbound), DATABASE_GRACE),
        ] {
            let (mut monitor, sample) = (running(), alive(&sample));
            let first = first_change(&mut monitor, &sample);
            assert_eq!(first, Some((grace, busy.clone())));
            let (more, stuck) = first_change(&mut monitor, &sample).unwrap();
            assert_eq!((grace + more, stuck.is_ovn_stuck()), (PATIENCE, true));
            assert_eq!(first_change(&mut monitor, &sample), None);
            assert_eq!(monitor.observe(at(3, 3, 3)), healthy());
        }
    }

    #[test]
    fn new_writes_do_not_extend_the_patience() {
        let mut monitor = running();
        for written in 2..8 {
            monitor.observe(alive(&at(written, written - 1, 1)));
            for _ in 0..8 {
                monitor.observe(alive(&at(written, written, 1)));
            }
        }
        assert_eq!(monitor.health.ovn, Some(OvnState::ControllerStalled));
    }

    #[test]
    fn a_daemon_that_exits_is_stalled_after_the_usual_grace() {
        let (mut monitor, lagging) = (running(), at(2, 2, 1));
        first_change(&mut monitor, &alive(&lagging)).unwrap();
        let stalled = health(AgentState::Ready, OvnState::ControllerStalled);
        assert_eq!(first_change(&mut monitor, &lagging), Some((GRACE, stalled)));
        assert_eq!(first_change(&mut monitor, &alive(&lagging)), None);
    }

    #[test]
    fn a_component_that_is_always_behind_but_advances_is_not_stalled() {
        let mut monitor = running();
        for step in 1..50 {
            assert_eq!(monitor.observe(at(step + 2, step + 1, step)), healthy());
        }
        for step in 50..100 {
            assert_eq!(monitor.observe(at(step + 2, step + 2, step)), healthy());
        }
    }

    #[test]
    fn new_writes_do_not_hide_a_stall() {
        let mut monitor = running();
        let last = (2..=7).map(|n| monitor.observe(at(n, n, 1))).last();
        assert_eq!(last.unwrap().ovn, Some(OvnState::ControllerStalled));
    }

    #[test]
    fn the_controller_gets_its_own_grace_after_northd_resumes() {
        let mut monitor = running();
        first_change(&mut monitor, &at(2, 1, 1)).unwrap();
        assert_eq!(monitor.observe(at(2, 2, 1)), healthy());
    }

    #[test]
    fn a_starting_agent_decides_nothing_until_the_startup_grace_ends() {
        let sample = down(Database::Northbound);
        let (count, health) = first_change(&mut Monitor::default(), &sample).unwrap();
        assert_eq!(count, STARTUP_GRACE);
        assert_eq!(health.agent, Some(AgentState::Down(Database::Northbound)));
        assert_eq!(Monitor::default().observe(at(2, 1, 1)).ovn, None);
    }

    #[test]
    fn a_fault_of_a_component_counts_at_once_and_leaves_the_agent_ready() {
        let (mut monitor, readiness) = (running(), telemetry::Readiness::default());
        let sample = || Sample {
            faults: readiness.faults().current(),
            ..at(1, 1, 1)
        };
        let fault = Fault::PodAddressesExhausted;
        readiness.clone().faults().set(fault, Some("full".into()));
        let faults = [(fault, "full".into())].into();
        assert_eq!(
            monitor.observe(sample()),
            Health {
                faults,
                ..healthy()
            }
        );
        readiness.faults().set(fault, None);
        assert_eq!(monitor.observe(sample()), healthy());
    }
}
