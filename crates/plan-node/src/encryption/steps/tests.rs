//! Simulates a cluster whose agents run in a random order.

use std::time::Duration;

use super::*;

/// Nodes whose agents run in a random order. A handshake takes place once both ends have each other's key.
struct Cluster {
    sites: Vec<Site>,
    sessions: Vec<Sessions>,
    random: u64,
    keys: u8,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let (sites, sessions) = (vec![Site::default(); 3], vec![Sessions::new(); 3]);
        Self {
            sites,
            sessions,
            random: seed,
            keys: 0,
        }
    }

    fn run_agent(&mut self, own: usize) {
        for other in (0..self.sites.len()).filter(|other| *other != own) {
            let member = Member {
                state: self.sites[other].state.clone(),
                ..Member::default()
            };
            self.sites[own]
                .members
                .insert(other.to_string().into(), member);
        }
        let site = self.sites[own].clone();
        let step = site.step(&self.sessions[own]);
        let (mut keys, mut sessions) = (BTreeMap::new(), Sessions::new());
        for generation in site
            .generations()
            .0
            .into_iter()
            .filter(|_| step > Step::Off)
        {
            self.keys = self
                .keys
                .wrapping_add(u8::from(!site.state.keys.contains_key(&generation)));
            let key = site
                .state
                .keys
                .get(&generation)
                .copied()
                .unwrap_or([self.keys; 32]);
            let mut peers = site.peers(generation);
            for (other, theirs) in self.sites.iter().zip(&self.sessions) {
                let is_known = theirs
                    .get(&generation)
                    .is_some_and(|all| all.contains_key(&key));
                if let Some(peer) = other
                    .state
                    .keys
                    .get(&generation)
                    .and_then(|key| peers.get_mut(key))
                {
                    peer.handshake_age = is_known.then_some(Duration::ZERO);
                }
            }
            keys.insert(generation, key);
            sessions.insert(generation, peers);
        }
        self.sites[own].state = site.completed(step, &sessions);
        (self.sites[own].state.keys, self.sessions[own]) = (keys, sessions);
    }

    fn delivers(&self, from: usize, to: usize) -> bool {
        let (sender, receiver) = (&self.sites[from], &self.sites[to].state);
        if sender.state.step < Step::Sending {
            return receiver.step < Step::Guarded;
        }
        let member = &sender.members[&model::NodeName::from(to.to_string())];
        member
            .generation(&self.sessions[from])
            .is_some_and(|generation| {
                let peers = self.sessions[to].get(&generation);
                peers.is_some_and(|peers| peers.contains_key(&sender.state.keys[&generation]))
            })
    }

    /// No packet may be lost at any time.
    fn run(&mut self, passes: usize) {
        for _ in 0..passes {
            self.random = self
                .random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            self.run_agent(usize::try_from(self.random >> 40).unwrap() % self.sites.len());
            for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
                assert!(self.delivers(from, to), "{from} to {to}: {:#?}", self.sites);
            }
        }
    }

    fn roll_out(&mut self, is_wanted: bool) {
        for own in 0..self.sites.len() {
            self.sites[own].is_wanted = is_wanted;
            self.run(5);
        }
        self.run(150);
    }

    fn all(&self, is_right: impl Fn(&State) -> bool) -> bool {
        self.sites.iter().all(|site| is_right(&site.state))
    }
}

#[test]
fn no_order_of_the_agents_loses_a_packet() {
    for seed in 0..200 {
        let mut cluster = Cluster::new(seed);
        cluster.roll_out(true);
        assert!(cluster.all(|state| state.step == Step::Guarded));
        for (generation, node) in [(1, 0), (2, 2), (3, 0)] {
            cluster.sites[node].rotation = Some(generation.to_string());
            cluster.run(150);
            assert!(cluster.all(|state| state.keys.keys().eq(&[Generation(generation)])));
        }
        cluster.roll_out(false);
        assert!(cluster.all(|state| *state == State::default()));
    }
}

#[test]
fn a_node_that_joins_or_reboots_is_guarded_at_once() {
    let mut cluster = Cluster::new(1);
    cluster.roll_out(true);
    (cluster.sites[1].state, cluster.sessions[1]) = Default::default();
    cluster.run_agent(1);
    assert_eq!(cluster.sites[1].state.step, Step::Guarded);
    let mut alone = cluster.sites[0].clone();
    alone.members.clear();
    assert_eq!(alone.step(&Sessions::new()), Step::Guarded);
}

#[test]
fn one_node_cannot_turn_encryption_off() {
    let mut cluster = Cluster::new(1);
    cluster.roll_out(true);
    cluster.sites[0].is_wanted = false;
    cluster.run(100);
    let steps = cluster.sites.iter().map(|site| site.state.step);
    assert!(steps.eq([Step::Sending, Step::Guarded, Step::Guarded]));
}

#[test]
fn one_stale_annotation_does_not_turn_encryption_on() {
    let mut cluster = Cluster::new(1);
    cluster.sites[2].state.step = Step::Guarded;
    cluster.run_agent(0);
    assert_eq!(cluster.sites[0].state, State::default());
}

#[test]
fn a_rotation_stays_due_until_its_device_exists() {
    let mut site = Site::default();
    (site.is_wanted, site.rotation) = (true, Some("1".to_owned()));
    site.state.step = Step::Guarded;
    site.state.keys.insert(Generation(0), [1; 32]);
    let rotated = |generations: &[u32]| {
        let devices = generations
            .iter()
            .map(|own| (Generation(*own), Peers::new()));
        site.completed(Step::Guarded, &devices.collect()).rotated
    };
    assert_eq!(
        [rotated(&[0]), rotated(&[0, 1])],
        [None, site.rotation.clone()]
    );
}
