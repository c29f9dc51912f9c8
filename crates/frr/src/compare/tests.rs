//! What counts as the same, and that everything else is seen.

use super::{compare, unified};

const FILE: &str = "\
log stdout informational
hostname n1
ip prefix-list l seq 1 permit 10.128.0.0/16 le 24 ge 24
route-map m permit 1
  match ip address prefix-list l
router bgp 64512
  no bgp ebgp-requires-policy
  neighbor fd00:30:0::2 remote-as 64512
  neighbor fd00:30:0::2 password s3cret
  neighbor 192.0.2.9 ebgp-multihop
  address-family ipv4 unicast
    neighbor 192.0.2.9 activate
  exit-address-family
  address-family ipv4 unicast
    network 10.128.1.5/24
  exit-address-family
bfd
  profile fast
    receive-interval 100
    detect-multiplier 3
router bgp 64512
 bgp bestpath as-path multipath-relax
ip prefix-list own permit 10.0.0.0/8
";
const SHOWN: &str = "\
Building configuration...

Current configuration:
!
frr version 8.4.4
frr defaults traditional
hostname other
no ipv6 forwarding
service integrated-vtysh-config
!
router bgp 64512
 no bgp ebgp-requires-policy
 bgp bestpath as-path multipath-relax
 neighbor 192.0.2.9 ebgp-multihop 255
 neighbor fd00:30::2 remote-as 64512
 neighbor fd00:30::2 password <retracted>
 !
 address-family ipv4 unicast
  network 10.128.1.0/24
  neighbor 192.0.2.9 activate
 exit-address-family
exit
!
ip prefix-list own seq 5 permit 10.0.0.0/8
ip prefix-list l seq 1 permit 10.128.0.0/16 ge 24 le 24
!
route-map m permit 1
 match ip address prefix-list l
exit
!
bfd
 profile fast
  receive-interval 100
 exit
 !
exit
!
end
";

#[test]
fn a_file_and_what_frr_shows_of_it_mean_the_same() {
    assert_eq!(compare(FILE, SHOWN), []);
    assert_eq!(compare(SHOWN, FILE), []);
}

#[test]
fn every_change_is_seen_under_its_context() {
    let rows = [
        (
            " ge 24 le 24",
            " ge 24 le 25",
            "-ip prefix-list l seq 1 permit 10.128.0.0/16 ge 24 le 24\n+ip prefix-list l seq 1 permit 10.128.0.0/16 ge 24 le 25\n",
        ),
        (
            "10.128.1.0/24",
            "10.128.2.0/24",
            " router bgp 64512\n  address-family ipv4 unicast\n-  network 10.128.1.0/24\n+  network 10.128.2.0/24\n",
        ),
        (
            "remote-as 64512",
            "remote-as 65001",
            " router bgp 64512\n- neighbor fd00:30::2 remote-as 64512\n+ neighbor fd00:30::2 remote-as 65001\n",
        ),
        (
            " neighbor fd00:30::2 password <retracted>\n",
            "",
            " router bgp 64512\n- neighbor fd00:30::2 password <retracted>\n",
        ),
        (
            " match ip address prefix-list l\n",
            "",
            " route-map m permit 1\n- match ip address prefix-list l\n",
        ),
        (
            "route-map m permit 1\n match ip address prefix-list l\n",
            "",
            "-route-map m permit 1\n- match ip address prefix-list l\n",
        ),
        (
            "receive-interval 100",
            "receive-interval 300",
            " bfd\n  profile fast\n-  receive-interval 100\n",
        ),
        (
            "profile fast",
            "profile slow",
            " bfd\n- profile fast\n-  receive-interval 100\n+ profile slow\n+  receive-interval 100\n",
        ),
        (
            "router bgp 64512",
            "router bgp 64513",
            "-router bgp 64512\n- bgp bestpath as-path multipath-relax\n- neighbor 192.0.2.9 ebgp-multihop 255\n- neighbor fd00:30::2 password <retracted>\n- neighbor fd00:30::2 remote-as 64512\n- no bgp ebgp-requires-policy\n- address-family ipv4 unicast\n-  neighbor 192.0.2.9 activate\n-  network 10.128.1.0/24\n+router bgp 64513\n+ bgp bestpath as-path multipath-relax\n+ neighbor 192.0.2.9 ebgp-multihop 255\n+ neighbor fd00:30::2 password <retracted>\n+ neighbor fd00:30::2 remote-as 64512\n+ no bgp ebgp-requires-policy\n+ address-family ipv4 unicast\n+  neighbor 192.0.2.9 activate\n+  network 10.128.1.0/24\n",
        ),
    ];
    for (from, to, wanted) in rows {
        let changed = SHOWN.replace(from, to);
        assert_ne!(changed, SHOWN, "{from}");
        assert_eq!(unified(&compare(FILE, &changed)), wanted, "{from}");
    }
}

#[test]
fn passwords_are_not_compared_and_not_shown() {
    let other = FILE.replace("s3cret", "hush");
    assert_eq!(compare(FILE, &other), []);
    let gone = FILE.replace("  neighbor fd00:30:0::2 password s3cret\n", "");
    assert!(!unified(&compare(FILE, &gone)).contains("s3cret"));
}

const LOADED: &str = include_str!("recorded/loaded.conf");
const FRR_8: &str = include_str!("recorded/frr-8.4.4.conf");
const FRR_10: &str = include_str!("recorded/frr-10.3.conf");

fn diff(first: &str, second: &str) -> String {
    unified(&compare(first, second))
}

#[test]
fn what_frr_8_and_frr_10_show_equals_the_file_that_they_loaded() {
    for shown in [FRR_8, FRR_10] {
        assert_eq!(diff(shown, LOADED), "");
        assert_eq!(diff(LOADED, shown), "");
    }
    assert_eq!(diff(&FRR_10.replace("frr version 10.3\n", ""), LOADED), "");
}

#[test]
fn a_changed_value_is_a_difference_in_every_spelling() {
    for (from, to, wanted) in [
        (
            "65535:65281 additive",
            "65535:65282 additive",
            "+ set community no-advertise additive",
        ),
        (
            "65535:65281 additive",
            "65535:65281",
            "+ set community no-export\n",
        ),
        (
            "64512:7 0:0",
            "64512:7",
            "- set community internet 64512:7 blackhole",
        ),
        (
            "timers 45 90",
            "timers 29 90",
            "+ neighbor 198.51.100.1 timers 29 90",
        ),
        (
            "timers 4 12",
            "timers connect 4",
            "+ neighbor 198.51.100.2 timers 3 9",
        ),
        (
            "router-id 0.0.0.0",
            "router-id 0.0.0.1",
            "+ bgp router-id 0.0.0.1",
        ),
        (
            "64512 vrf default",
            "64512 vrf blue",
            "+router bgp 64512 vrf blue",
        ),
        (
            "  neighbor 198.51.100.1 ebgp-multihop\n",
            "",
            "- neighbor 198.51.100.1 ebgp-multihop",
        ),
        (
            "    neighbor 198.51.100.1 activate\n",
            "",
            "-  neighbor 198.51.100.1 activate",
        ),
        ("\nvrf red\n", "\n", "+ip route 10.7.0.0/16 blackhole"),
    ] {
        for shown in [FRR_8, FRR_10] {
            let found = diff(shown, &LOADED.replace(from, to));
            assert!(found.contains(wanted), "{to}: {found}");
        }
    }
}

#[test]
fn next_hop_tracking_is_compared_with_the_default_of_the_version() {
    let (on, off) = (
        "ipv6 nht resolve-via-default\n",
        "no ipv6 nht resolve-via-default\n",
    );
    let disabled = format!("{LOADED}{off}");
    let old = FRR_8.replace(on, "");
    assert_eq!(diff(&old, LOADED), format!("+{on}"));
    assert_eq!(diff(&old, &disabled), "");
    let new = FRR_10.replace("service integrated-vtysh-config\n", off);
    assert_eq!(diff(&new, LOADED), format!("-{off}"));
    assert_eq!(diff(&new, &disabled), "");
    let datacenter = FRR_10.replace("defaults traditional", "defaults datacenter");
    assert!(diff(&datacenter, LOADED).contains(&format!("+{on}")));
    assert!(diff("", LOADED).contains(&format!("+{on}")));
}

#[test]
fn output_of_vtysh_around_the_configuration_is_no_difference() {
    let pam = "vtysh_pam: Failed in account validation: Permission denied(6)\n";
    let banner = "Defaulted container \"frr\" out of: frr, reloader\n\nHello, this is FRRouting (version 10.3).\nn1# show running-config\n";
    let headless = FRR_10.split_once("traditional\n").unwrap().1;
    for shown in [
        format!("{FRR_10}{pam}"),
        format!("{}{FRR_10}", pam.trim_end()),
        format!("{banner}{FRR_10}n1# exit\n").replace('\n', "\r\n"),
        format!("\u{feff}{headless}{pam}"),
        FRR_10.replace(
            "\nbfd\n",
            "\n% Can't open configuration file vtysh.conf\nbfd\n",
        ),
    ] {
        assert_eq!(diff(&shown, LOADED), "", "{shown}");
    }
}

#[test]
fn raw_configuration_after_end_is_compared() {
    let longer = format!("{LOADED}frr version 10.3\nend\nip route 10.6.0.0/16 blackhole\n");
    assert_eq!(diff(FRR_10, &longer), "+ip route 10.6.0.0/16 blackhole\n");
}
