//! Tests the claim of one address, with injected time.

use super::*;

const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 9));
const ROUTER: Mac = Mac([2, 0, 0, 0, 0, 1]);
const PEER: Mac = Mac([2, 0, 0, 0, 0, 2]);

#[derive(Default)]
struct Node {
    claims: Claims,
    now: Duration,
    probes: usize,
}

impl Node {
    fn holding(version: &str) -> Self {
        let mut node = Self::default();
        node.claims.assign(
            ADDRESS,
            Holder::Own,
            Claim::new(version, &"n1".into()),
            true,
            node.now,
        );
        node
    }

    fn assign(&mut self, holder: Holder, version: &str) {
        self.claims.assign(
            ADDRESS,
            holder,
            Claim::new(version, &"n1".into()),
            false,
            self.now,
        );
    }

    fn hear(&mut self, from: Mac, version: Option<&str>) {
        let claim = version.map(|version| Claim::new(version, &"n2".into()));
        self.claims.hear(
            Heard {
                address: ADDRESS,
                from,
                claim,
            },
            self.now,
        );
    }

    /// Lets time pass, while `owner` answers every probe.
    fn after(&mut self, milliseconds: u64, owner: Option<Mac>) -> State {
        let end = self.now + Duration::from_millis(milliseconds);
        while let Some(due) = self.claims.deadline().filter(|due| *due <= end) {
            self.now = due;
            for _ in self.claims.advance(due) {
                self.probes += 1;
                if let Some(mac) = owner {
                    self.hear(mac, None);
                }
            }
        }
        self.now = end;
        self.claims.states()[&ADDRESS]
    }
}

#[test]
fn an_address_is_held_after_three_unanswered_probes_and_never_expires() {
    let mut node = Node::default();
    node.assign(Holder::Own, "5");
    assert_eq!(node.after(599, None), State::Probing);
    assert_eq!((node.after(1, None), node.probes), (State::Held, 3));
    assert_eq!(node.after(86_400_000, None), State::Held);
}

#[test]
fn probes_that_were_not_sent_do_not_count() {
    let mut node = Node::default();
    node.assign(Holder::Own, "5");
    for _ in 0..10 {
        assert_eq!(node.after(200, None), State::Probing);
        node.claims.unsent(ADDRESS);
    }
}

#[test]
fn a_used_address_is_reported_until_its_owner_leaves() {
    let mut node = Node::default();
    node.assign(Holder::Own, "5");
    assert_eq!(node.after(60_000, Some(ROUTER)), State::InUse(ROUTER));
    node.assign(Holder::Nobody, "6");
    assert_eq!(node.after(60_000, Some(ROUTER)), State::InUse(ROUTER));
    assert_eq!(node.after(4000, None), State::Standby);
}

#[test]
fn a_holder_notices_another_device_and_keeps_the_address() {
    let mut node = Node::holding("5");
    node.hear(ROUTER, None);
    assert_eq!(node.after(60_000, Some(ROUTER)), State::Held);
    assert!(node.claims.is_conflict(Heard {
        address: ADDRESS,
        from: ROUTER,
        claim: None
    }));
    node.assign(Holder::Other, "6");
    assert_eq!(node.after(0, None), State::Standby);
}

#[test]
fn the_override_ignores_devices_but_not_claims() {
    let mut node = Node::default();
    node.assign(Holder::Own, "5");
    assert_eq!(node.after(1000, Some(ROUTER)), State::InUse(ROUTER));
    node.claims.ignore_devices(ADDRESS, true);
    assert_eq!(node.after(4000, Some(ROUTER)), State::Held);
    node.hear(PEER, Some("6"));
    assert!(matches!(node.after(0, None), State::Yielded(_)));
}

#[test]
fn a_holder_without_claims_is_not_a_foreign_device() {
    for (owner, expected) in [(PEER, State::Held), (ROUTER, State::InUse(ROUTER))] {
        let mut node = Node::default();
        node.assign(Holder::Other, "5");
        node.hear(PEER, None);
        node.hear(ROUTER, None);
        node.assign(Holder::Own, "6");
        assert_eq!(node.after(200, Some(owner)), expected);
    }
}

#[test]
fn only_a_newer_claim_takes_the_address_and_only_while_it_is_repeated() {
    let mut node = Node::holding("9");
    node.hear(PEER, Some("8"));
    assert_eq!(node.after(0, None), State::Held);
    for _ in 0..3 {
        node.hear(PEER, Some("10"));
        node.assign(Holder::Own, "9");
        assert!(matches!(node.after(29_000, None), State::Yielded(_)));
    }
    assert_eq!(node.after(60_000, Some(PEER)), State::InUse(PEER));
    assert_eq!(node.after(4000, None), State::Held);
}

#[test]
fn answers_for_the_previous_holder_do_not_delay_a_failover() {
    let mut node = Node::holding("5");
    node.hear(PEER, Some("6"));
    node.assign(Holder::Own, "7");
    assert_eq!(node.after(200, Some(PEER)), State::Held);
}

#[test]
fn a_conflict_ends_when_the_other_device_is_silent() {
    let mut node = Node::holding("5");
    node.hear(ROUTER, None);
    for (seconds, rival) in [(11, Some(ROUTER)), (12, None)] {
        assert_eq!(
            node.claims.rival(ADDRESS, Duration::from_secs(seconds)),
            rival
        );
    }
}
