//! Rules in the form that iptables-save prints.

use super::*;

fn saved(policy: &str, rules: &str) -> Saved {
    let rules = rules.replace("; ", "\n");
    let text =
        format!("*filter\n:INPUT {policy} [0:0]\n:FORWARD {policy} [0:0]\n{rules}\nCOMMIT\n");
    Saved {
        command: "iptables-nft",
        family: Family::V4,
        text,
        error: None,
    }
}

#[test]
fn a_port_is_closed_only_if_no_node_can_pass() {
    let nodes = ["192.0.2.1/32", "192.0.2.2/32"].map(|text| text.parse().unwrap());
    let mut bgp = Flow::new(Family::V4, (&nodes, &["eth0".into()]), (&[], &[]));
    bgp.port = Some(("tcp", 179));
    for (policy, rule, is_closed) in [
        ("DROP", "-j LOG --log-prefix \"a \\\" -j ACCEPT\"", true),
        (
            "DROP",
            "-m comment --comment \"a \\\" -j DROP\" -j ACCEPT",
            false,
        ),
        (
            "DROP",
            "-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
            true,
        ),
        (
            "DROP",
            "-p tcp -m state --state NEW -m tcp --dport 179 -j ACCEPT",
            false,
        ),
        ("DROP", "-p udp -m udp --dport 179 -j ACCEPT", true),
        (
            "DROP",
            "-p 6 -m multiport --dports 22,100:200 -j ACCEPT",
            false,
        ),
        ("DROP", "-p tcp -m tcp ! --syn --dport 22 -j ACCEPT", true),
        ("DROP", "-s 192.0.2.2/32 -j ACCEPT", false),
        ("DROP", "-s 192.0.2.3/32 -j ACCEPT", true),
        ("DROP", "! -i eth+ -j ACCEPT", true),
        ("DROP", "-m set --match-set nodes src -j ACCEPT", false),
        ("DROP", "-g other; -A INPUT -j ACCEPT", true),
        (
            "ACCEPT",
            "-j other; -A other -j REJECT --reject-with tcp-reset",
            true,
        ),
        ("ACCEPT", "-m limit --limit 3/min -j DROP", false),
        ("ACCEPT", "! -s 192.0.2.0/24 -j DROP", false),
    ] {
        let mut firewall = Firewall::default();
        let saved = saved(policy, &format!("-A INPUT {rule}"));
        firewall.tables.push(Table::of_iptables("filter", saved));
        assert_eq!(!firewall.dropping(&bgp).is_empty(), is_closed, "{rule}");
    }
}

#[test]
fn the_exemptions_override_the_policy_but_no_rule() {
    let wanted = ["-i ovn+".to_owned()];
    assert_eq!(saved("ACCEPT", "").changes(&wanted), None);
    assert_eq!(saved("DROP", "").changes(&[]), None);
    let own = ":NOVERLAY-FORWARD - [0:0]; -A NOVERLAY-FORWARD -i ovn+ -j ACCEPT; -A FORWARD -j NOVERLAY-FORWARD";
    assert!(
        saved("DROP", "")
            .changes(&wanted)
            .unwrap()
            .contains(&own.replace("; ", "\n"))
    );
    assert_eq!(saved("DROP", own).changes(&wanted), None);
    let moved = saved("DROP", &format!("{own}; -A FORWARD -j DROP"))
        .changes(&wanted)
        .unwrap();
    assert!(
        moved.contains("-D FORWARD") && moved.contains("-A FORWARD"),
        "{moved}"
    );
    let removal = saved("DROP", own).changes(&[]).unwrap();
    assert!(
        removal.contains("-X NOVERLAY-FORWARD") && !removal.contains("-A "),
        "{removal}"
    );
}
