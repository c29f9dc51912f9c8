//! Cached CNAME records, and policies that change while their pods run.

use std::sync::Arc;

use ovsdb::Replica;
use ovsdb::cache::{TableLayout, Tables};
use plan_policy::dns::{Group, set_name};

use super::super::history::MAX_RECORDS;
use super::super::name::{MAX_TARGETS, Value};
use super::super::versions::MAX_WAIT;
use super::super::{addresses::KEEP_HISTORY, stored};
use super::*;

const ALIAS_TTL: Duration = Duration::from_secs(300);
const SECOND: Duration = Duration::from_secs(1);

/// Each name is an alias for the next, and the last has the address.
pub(super) fn chain(names: &[&str], address: u32) -> Vec<u8> {
    let name = |index: usize| Name::new_unchecked(names[index]);
    let mut packet = Packet::new_reply(1);
    let question = Question::new(name(0), TYPE::A.into(), CLASS::IN.into(), false);
    packet.questions.push(question);
    for index in 0..names.len() {
        let (ttl, data) = if index + 1 < names.len() {
            (300, RData::CNAME(CNAME(name(index + 1))))
        } else {
            (TTL, RData::A(Ipv4Addr::from_bits(address).into()))
        };
        let record = ResourceRecord::new(name(index), CLASS::IN, ttl, data);
        packet.answers.push(record);
    }
    packet.build_bytes_vec().unwrap()
}

/// The groups of a firewall in `namespace`. A name with `!` in front is denied.
pub(super) fn firewall(namespace: &str, names: &[&str], ports: &[&str]) -> Vec<Arc<Group>> {
    let rules = Vec::from_iter(names.iter().map(|name| {
        let action = if name.starts_with('!') {
            "Deny"
        } else {
            "Allow"
        };
        json!({"type": action, "to": {"dnsName": name.trim_start_matches('!')}})
    }));
    let object = json!({"metadata": {"namespace": namespace}, "spec": {"egress": rules}});
    let (policy, names) =
        decode_with_names(Kind::Firewall, &serde_json::from_value(object).unwrap());
    let mut planner = Planner::default();
    let key = ObjectKey::new(namespace, "EgressFirewall:default");
    planner.set_has_tiers(true);
    planner.set_admin_policy(&key, Some(policy.into()));
    planner.set_dns_names(&key, names);
    for (number, port) in (1..).zip(ports) {
        let own = SwitchPort {
            name: (*port).to_owned(),
            network: NetworkName::default_network(),
            families: Family::ALL.into(),
        };
        planner.set_port(&ObjectKey::new(namespace, *port), [number; 16], Some(own));
    }
    planner.plan();
    planner.dns_groups()
}

fn write_sets(state: &State) {
    state.addresses.send_modify(|all| {
        all.take_dirty();
        all.written();
    });
}

/// Puts a firewall for the port `web` into force.
fn apply(state: &State, names: &[&str]) {
    state.set_groups(firewall("shop", names, &["web"]));
    state.set_written(|_| false);
}

/// A node on which the port `web` runs.
fn node() -> State {
    let state = State::default();
    state.running.send_replace(["web".to_owned()].into());
    state
}

fn with(names: &[&str]) -> State {
    let state = node();
    apply(&state, names);
    state
}

fn look_up(state: &State, names: &[&str], address: u32) {
    receive(state, "web", &chain(names, address), Instant::now());
}

async fn pass(state: &State, time: Duration) {
    tokio::time::advance(time).await;
    state
        .addresses
        .send_modify(|all| all.expire(Instant::now()));
}

/// The new process of a node whose database has the sets of `old`.
fn restart(old: &State, names: &[&str]) -> State {
    let column = |name: &str, kind| (name.into(), serde_json::from_value(kind).unwrap());
    let many = |value| json!({"key": "string", "value": value, "min": 0, "max": "unlimited"});
    let columns = [
        column("name", json!("string")),
        column(
            "addresses",
            json!({"key": "string", "min": 0, "max": "unlimited"}),
        ),
        column("external_ids", many("string")),
    ];
    let mut replica = Replica::new(Tables::new([TableLayout::new("Address_Set", columns)]));
    for (id, name) in &old.addresses.borrow().names {
        let mut ids = stored::notes(name);
        ids.insert("noverlay.io/peers".into(), stored::description(name));
        let ages = if name.target.denies { 1 } else { 2 };
        for age in [Age::Current, Age::Any].into_iter().take(ages) {
            let row = json!({
                "name": set_name(id, age, Family::V4),
                "addresses": ["set", Vec::from_iter(name.addresses(age))],
                "external_ids": ["map", Vec::from_iter(&ids)],
            });
            let rows = json!({"Address_Set": {ovsdb::random_uuid().to_string(): {"initial": row}}});
            replica.apply(&rows.to_string()).unwrap();
        }
    }
    let state = node();
    state.set_groups(firewall("shop", names, &["web"]));
    let restore = |all: &mut _| stored::restore(all, &stored::rows(&replica), Instant::now());
    state.addresses.send_modify(restore);
    state
}

#[tokio::test(start_paused = true)]
async fn the_target_of_a_cname_matches_for_its_ttl() {
    for rule in ["*.a.example", "x.a.example", "!x.a.example"] {
        let state = with(&[rule]);
        look_up(&state, &["last.test"], 1);
        look_up(&state, &["x.a.example", "edge.test", "last.test"], 2);
        let lifetime = if rule.starts_with('!') {
            LONGEST
        } else {
            ALIAS_TTL
        };
        pass(&state, lifetime).await;
        look_up(&state, &["edge.test", "other.test"], 3);
        look_up(&state, &["last.test"], 4);
        look_up(&state, &["other.test"], 5);
        // Another customer of the same provider.
        look_up(&state, &["b.example", "edge.test"], 6);
        // The lookups of the targets have not prolonged them.
        pass(&state, GRACE).await;
        for name in ["edge.test", "last.test", "other.test"] {
            look_up(&state, &[name], 7);
        }
        assert_eq!(learned(&state, Age::Current), [3, 4, 5].map(ip), "{rule}");
    }
}

#[tokio::test(start_paused = true)]
async fn cname_targets_belong_to_their_policy_and_are_limited() {
    let state = with(&["*.a.example"]);
    let groups = [("shop", "web"), ("bank", "teller")];
    let groups = groups.map(|(namespace, port)| firewall(namespace, &["*.a.example"], &[port]));
    state.set_groups(groups.concat());
    for number in 0..=MAX_TARGETS {
        look_up(&state, &["x.a.example", &format!("e{number}.test")], 1);
        tokio::time::advance(Duration::from_millis(1)).await;
    }
    receive(&state, "teller", &chain(&["e1.test"], 2), Instant::now());
    look_up(&state, &["e0.test"], 3);
    look_up(&state, &["e1.test"], 4);
    assert_eq!(learned(&state, Age::Any), [1, 4].map(ip));
}

#[tokio::test(start_paused = true)]
async fn an_edited_rule_has_exactly_the_addresses_of_its_names() {
    let cases: [(&str, &str, &[u32]); 6] = [
        ("db.corp.test", "*.corp.test", &[1, 2, 3]),
        ("*.corp.test", "db.corp.test", &[1, 2]),
        ("*.corp.test", "*.cdn.test", &[1, 2]),
        ("other.test", "db.corp.test", &[1, 2]),
        ("!db.corp.test", "db.corp.test", &[1, 2]),
        ("*.corp.test", "!db.corp.test", &[1, 2]),
    ];
    for (old, new, expected) in cases {
        let state = with(&[old]);
        look_up(&state, &["db.corp.test", "db.cdn.test"], 1);
        pass(&state, 100 * SECOND).await;
        look_up(&state, &["db.cdn.test"], 2);
        look_up(&state, &["web.corp.test"], 3);
        apply(&state, &[new]);
        let expected = Vec::from_iter(expected.iter().copied().map(ip));
        assert_eq!(learned(&state, Age::Any), expected, "{old} to {new}");
        let expired = usize::from(!new.starts_with('!'));
        assert_eq!(
            learned(&state, Age::Current),
            expected[expired..],
            "{old} to {new}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_edit_keeps_addresses_that_are_older_than_the_history() {
    let state = with(&["*.corp.test"]);
    look_up(&state, &["db.corp.test"], 1);
    look_up(&state, &["web.corp.test"], 2);
    look_up(&state, &["forgotten.test"], 3);
    pass(&state, SECOND).await;
    for number in 0..u32::try_from(MAX_RECORDS / 2).unwrap() {
        look_up(&state, &["busy.test"], 100 + number);
    }
    apply(&state, &["db.corp.test", "forgotten.test"]);
    assert_eq!(learned(&state, Age::Current), [ip(1)]);
}

#[tokio::test(start_paused = true)]
async fn a_restart_keeps_cname_targets_and_the_names_of_addresses() {
    let old = with(&["*.corp.test"]);
    look_up(&old, &["db.corp.test", "edge.test"], 1);
    look_up(&old, &["web.corp.test"], 2);
    let edited_later = restart(&old, &["*.corp.test"]);
    edited_later.set_written(|_| false);
    apply(&edited_later, &["db.corp.test"]);
    for state in [edited_later, restart(&old, &["db.corp.test"])] {
        look_up(&state, &["edge.test"], 3);
        assert_eq!(learned(&state, Age::Current), [1, 3].map(ip));
    }
    let exact = with(&["db.corp.test"]);
    look_up(&exact, &["db.corp.test"], 1);
    assert_eq!(
        learned(&restart(&exact, &["*.corp.test"]), Age::Any),
        [ip(1)]
    );
}

#[tokio::test(start_paused = true)]
async fn a_history_outlasts_a_deleted_policy_and_serves_only_its_pod() {
    for (gap, expected) in [(SECOND, 1), (KEEP_HISTORY, 0)] {
        let state = with(&["*.corp.test"]);
        look_up(&state, &["db.corp.test"], 1);
        apply(&state, &[]);
        pass(&state, gap).await;
        state.set_groups(firewall("shop", &["*.corp.test"], &["other"]));
        assert!(learned(&state, Age::Any).is_empty());
        state.set_groups(firewall("shop", &["*.corp.test"], &["other", "web"]));
        assert_eq!(learned(&state, Age::Any).len(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_that_may_be_forged_allows_nothing_after_an_edit() {
    let state = with(&["!*.corp.test"]);
    let seen = Seen {
        answer: Answer::parse(&chain(&["db.corp.test", "edge.test"], 1)).unwrap(),
        at: Instant::now(),
        is_authentic: false,
    };
    state.learn("web", [10; 4].into(), seen);
    assert_eq!(learned(&state, Age::Any), [ip(1)]);
    let restarted = restart(&state, &["*.corp.test"]);
    apply(&state, &["*.corp.test"]);
    for state in [state, restarted] {
        let all = state.addresses.borrow();
        let values = all.names.values().flat_map(|name| name.facts());
        assert_eq!(
            Vec::from_iter(values.map(|fact| fact.value)),
            [] as [Value; 0]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn acls_wait_until_the_first_lookups_are_written() {
    let state = with(&["old.test"]);
    let waits = || {
        let waiting = state.set_groups(firewall("shop", &["new.test", "*.a.example"], &["web"]));
        state.set_written(|key| waiting.contains(&key.namespace));
        waiting.contains("shop")
    };
    assert!(waits());
    write_sets(&state);
    assert!(waits());
    // The former ACLs are still in force.
    look_up(&state, &["old.test"], 1);
    assert_eq!(learned(&state, Age::Current), [ip(1)]);
    let resolve = |all: &mut super::super::addresses::Addresses| {
        all.resolve("new.test", Vec::new(), Instant::now());
    };
    state.addresses.send_modify(resolve);
    assert!(waits());
    write_sets(&state);
    assert!(!waits());
    assert!(learned(&state, Age::Any).is_empty());
}

#[tokio::test(start_paused = true)]
async fn neither_a_silent_resolver_nor_further_edits_prolong_the_wait() {
    let state = node();
    for (name, expected) in [
        ("a.test", true),
        ("b.test", true),
        ("c.test", false),
        ("c.test", false),
    ] {
        let waiting = state.set_groups(firewall("shop", &[name], &["web"]));
        state.set_written(|key| waiting.contains(&key.namespace));
        assert_eq!(waiting.contains("shop"), expected, "{name}");
        tokio::time::advance(MAX_WAIT / 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_does_not_wait_for_lookups() {
    let state = restart(&with(&["db.corp.test"]), &["db.corp.test"]);
    write_sets(&state);
    assert!(
        state
            .set_groups(firewall("shop", &["db.corp.test"], &["web"]))
            .is_empty()
    );
}

#[tokio::test(start_paused = true)]
async fn the_acls_of_a_port_that_does_not_run_yet_do_not_wait() {
    let waiting = node().set_groups(firewall("shop", &["db.corp.test"], &["new"]));
    assert!(waiting.is_empty());
}
