//! Checks the shared numbers against each other and against the reference.

use super::{acl, mark, policy, qos, rule, zone};
use crate::egress::Slot;
use crate::nb::priority;
use crate::steering::preference;
use crate::{direct, kernel};

/// A constant's path, and the first and last number that it stands for.
type Use = (&'static str, i64, i64);

macro_rules! uses {
    ($($first:path $(=> $more:expr)?),* $(,)?) => {
        vec![$((stringify!($first), i64::from($first), i64::from($first) $(+ i64::from($more))?)),*]
    };
}

/// The uses by their heading in the reference.
fn tables() -> [(&'static str, Vec<Use>); 6] {
    let slots = Slot::LAST.number();
    let marks = uses! {
        mark::EGRESS_EXEMPT, mark::OWN_NODE, mark::UNANSWERED, mark::DNS_RELEASED, mark::DNS_HEARTBEAT, mark::ENCRYPT, mark::ENCRYPT_SMALL, mark::NETWORKS => 4095, mark::PORTMAP,
        kernel::SERVICE_MARK, mark::UNTRUSTED_CLIENT, mark::TRUSTED_CLIENT, Slot::FIRST_MARK => slots,
    };
    let zones = uses! { zone::EGRESS => slots, zone::NODE, zone::HOST, zone::OVN };
    let policies = uses! {
        policy::MARK_UNANSWERED, policy::MARK_OWN_NODE, priority::TO_HOST, priority::EXCEPTION,
        policy::HOST_ROUTES => 128, priority::EGRESS_DROP, priority::EGRESS_REROUTE, priority::EGRESS_INTERNAL,
        policy::OWN_HOST, priority::BYPASS, policy::NO_TUNNEL, priority::PODS, direct::PRIORITY,
        priority::PROBES, priority::MIGRATED,
    };
    let acls = uses! {
        acl::MANAGEMENT_STATELESS, acl::SOURCE_RANGE_DROP, acl::SOURCE_RANGE_ALLOW, acl::NETWORK_ISOLATION, acl::DIRECT_DROP,
        acl::DIRECT_ALLOW, priority::ACL, acl::LOCKED_DROP, acl::LOCKED_ALLOW, acl::FIRST_USE, acl::EVPN_GUARD, acl::FABRIC_GUARD,
    };
    let rules = uses! {
        rule::EGRESS_DEVICE, rule::EGRESS_MARK, kernel::SERVICE_RULE_PREFERENCE, kernel::POD_RULE_PREFERENCE,
        rule::ENCRYPT_ISOLATED, rule::ENCRYPT_LOOSE, rule::ENCRYPT_VRF, rule::ENCRYPTED_INPUT, rule::ENCRYPTED_DROP, rule::ENCRYPT_HOST,
        rule::HOST_GUARD_EXEMPT, rule::HOST_GUARD, kernel::VRF_RULE_PREFERENCE, preference::MIGRATED,
        preference::PODS, preference::HOST, preference::OWN, preference::TUNNEL, rule::VXLAN, rule::GENEVE,
    };
    [
        ("Packet marks", marks),
        ("Conntrack zones", zones),
        ("Router policies", policies),
        ("ACLs", acls),
        (
            "QoS rules",
            uses! { qos::EXEMPT, qos::UNMARKED, qos::LIMIT, qos::DSCP => 3003 },
        ),
        ("ip rules", rules),
    ]
}

#[test]
fn no_two_uses_overlap() {
    for (_, mut uses) in tables() {
        uses.sort_by_key(|(_, first, _)| *first);
        for pair in uses.windows(2) {
            assert!(pair[0].2 < pair[1].1, "{pair:?}");
        }
    }
}

#[test]
fn no_mark_has_a_bit_that_is_tested_alone() {
    let [(_, marks), ..] = tables();
    let bits = [
        mark::PORTMAP,
        mark::UNTRUSTED_CLIENT,
        mark::TRUSTED_CLIENT,
        Slot::FIRST_MARK,
    ];
    for bit in bits.map(i64::from) {
        for (name, first, last) in marks.iter().filter(|(_, first, _)| *first != bit) {
            assert!((*first..=*last).all(|mark| mark & bit == 0), "{name}");
        }
    }
}

#[test]
fn every_constant_is_in_a_table() {
    let listed = Vec::from_iter(tables().into_iter().flat_map(|(_, uses)| uses));
    for source in [include_str!("../numbers.rs"), include_str!("../nb.rs")] {
        for module in source.split("\npub mod ").skip(1) {
            let (module, body) = module.split("\n}").next().unwrap().split_once(' ').unwrap();
            let declared = body
                .split("pub const ")
                .skip(1)
                .filter_map(|rest| rest.split_once(": "));
            for (name, _) in declared.filter(|(_, kind)| kind.starts_with(['i', 'u'])) {
                let path = format!("{module}::{name}");
                assert!(listed.iter().any(|(own, ..)| *own == path), "{path}");
            }
        }
    }
}

#[test]
fn the_reference_lists_exactly_these_numbers() {
    let page = std::fs::read_to_string("../../docs/reference/numbers.md").unwrap();
    let number = |text: &str| match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    };
    for (heading, uses) in tables() {
        let section = page.split("\n## ").find(|text| text.starts_with(heading));
        let documented = section.unwrap().lines().filter_map(|row| {
            let cell = row.split('|').nth(1)?.trim();
            let (first, last) = cell.split_once(" to ").unwrap_or((cell, cell));
            number(first).zip(number(last))
        });
        let used = uses.iter().map(|(_, first, last)| (*first, *last));
        assert_eq!(
            Vec::from_iter(documented),
            Vec::from_iter(used),
            "{heading}"
        );
    }
}
