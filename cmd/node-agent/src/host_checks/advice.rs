//! Names the firewalls that drop needed traffic, with the commands that open them. No I/O.

use std::collections::BTreeSet;

use host::firewall::{Flow, Manager};
use model::{Family, Prefix};
use serde_json::{Value, json};

use crate::host_needs::{ALL_PORTS, HostNeeds, VXLAN, WIREGUARD};

/// The messages about forwarded traffic and about the host's ports.
pub(super) fn messages(
    needs: &HostNeeds,
    dropping: impl Fn(&Flow) -> BTreeSet<Manager>,
) -> [Option<String>; 2] {
    let (mut forward, mut input, mut ports) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for flow in &needs.flows {
        for manager in dropping(flow) {
            ports.extend(
                flow.port
                    .map(|(protocol, port)| format!("{port}/{protocol}")),
            );
            if flow.port.is_some() {
                &mut input
            } else {
                &mut forward
            }
            .insert(manager);
        }
    }
    let ports = format!(
        "traffic from other nodes to {}",
        Vec::from_iter(ports).join(", ")
    );
    [
        message("forwarded pod or Service traffic", &forward, |manager| {
            forward_commands(manager, needs)
        }),
        message(&ports, &input, |manager| input_commands(manager, needs)),
    ]
}

fn message(
    traffic: &str,
    managers: &BTreeSet<Manager>,
    commands: impl Fn(&Manager) -> Vec<String>,
) -> Option<String> {
    managers.first()?;
    let names = Vec::from_iter(managers.iter().map(|manager| match manager {
        Manager::Firewalld => "firewalld".to_owned(),
        Manager::Ufw => "ufw".to_owned(),
        Manager::Iptables(command) => (*command).to_owned(),
        Manager::Nft(chain) => format!("the nftables chain \"{chain}\""),
        Manager::NftJson([family, table, chain]) => {
            format!(
                "the nftables chain {family} {} {}",
                quote(table),
                quote(chain)
            )
        }
        _ => "a firewall".to_owned(),
    }));
    let is_saved = managers
        .iter()
        .all(|manager| matches!(manager, Manager::Firewalld | Manager::Ufw));
    let saving = if is_saved {
        ""
    } else {
        "add these rules to its saved configuration, and "
    };
    let commands = Vec::from_iter(managers.iter().flat_map(commands)).join(" && ");
    Some(format!(
        "{traffic} is dropped by {}; {saving}run: {commands}",
        names.join(" and ")
    ))
}

/// One word for the shell. Names from the kernel have no NUL byte, which is the only error.
fn quote(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}

/// The command that makes a chain accept the packets with this value in a header field.
fn insert_json([family, table, chain]: &[String; 3], field: [&str; 2], value: &Value) -> String {
    let left = json!({"payload": {"protocol": field[0], "field": field[1]}});
    let expr = json!([{"match": {"op": "==", "left": left, "right": value}}, {"accept": null}]);
    let rule = json!({"family": family, "table": table, "chain": chain, "expr": expr});
    let request = json!({"nftables": [{"insert": {"rule": rule}}]});
    format!("nft --json {}", quote(&request.to_string()))
}

fn firewalld(changes: impl IntoIterator<Item = String>) -> Vec<String> {
    let commands = changes
        .into_iter()
        .map(|options| format!("firewall-cmd --permanent {options}"));
    commands
        .chain(["firewall-cmd --reload".to_owned()])
        .collect()
}

fn input_commands(manager: &Manager, needs: &HostNeeds) -> Vec<String> {
    let is_needed = |port: &(&str, u16)| needs.flows.iter().any(|flow| flow.port == Some(*port));
    let optional = [VXLAN].into_iter().chain(WIREGUARD).filter(is_needed);
    let ports = ALL_PORTS.into_iter().chain(optional);
    match manager {
        Manager::Firewalld => {
            let ports = Vec::from_iter(
                ports.map(|(protocol, port)| format!("--add-port={port}/{protocol}")),
            )
            .join(" ");
            let inputs = needs.flows.iter().filter(|flow| flow.port.is_some());
            let links = BTreeSet::from_iter(inputs.flat_map(|flow| &flow.inputs));
            firewalld(links.iter().map(|link| {
                let link = quote(link);
                format!("--zone=$(firewall-cmd --get-zone-of-interface={link} 2>/dev/null || firewall-cmd --get-default-zone) {ports}")
            }))
        }
        Manager::Ufw => ports
            .map(|(protocol, port)| format!("ufw allow {port}/{protocol}"))
            .collect(),
        Manager::Iptables(command) => ports
            .map(|(protocol, port)| {
                format!("{command} -I INPUT -p {protocol} --dport {port} -j ACCEPT")
            })
            .collect(),
        Manager::Nft(chain) => ports
            .map(|(protocol, port)| {
                format!("nft insert rule {chain} {protocol} dport {port} accept")
            })
            .collect(),
        Manager::NftJson(chain) => ports
            .map(|(protocol, port)| insert_json(chain, [protocol, "dport"], &port.into()))
            .collect(),
        _ => Vec::new(),
    }
}

fn forward_commands(manager: &Manager, needs: &HostNeeds) -> Vec<String> {
    let ranges = needs.pod_ranges.iter().chain(&needs.bridge_ranges);
    let ip = |range: &Prefix| {
        if range.family() == Family::V4 {
            "ip"
        } else {
            "ip6"
        }
    };
    match manager {
        Manager::Firewalld => {
            // A zone cannot select by destination, and `trusted` would open the hosts' ports to pods.
            let rules = Vec::from_iter(ranges.flat_map(|range| {
                let version = range.family().version();
                ["source", "destination"].map(|end| {
                    format!(
                        "--add-rich-rule='rule family=ip{version} {end} address={range} accept'"
                    )
                })
            }));
            firewalld([
                "--path-policy=noverlay 2>/dev/null || firewall-cmd --permanent --new-policy=noverlay".to_owned(),
                "--policy=noverlay --add-ingress-zone=ANY".to_owned(), "--policy=noverlay --add-egress-zone=ANY".to_owned(), format!("--policy=noverlay {}", rules.join(" ")),
            ])
        }
        Manager::Ufw => ranges
            .flat_map(|range| ["from", "to"].map(|end| format!("ufw route allow {end} {range}")))
            .collect(),
        Manager::Iptables(command) => ranges
            .filter(|range| command.starts_with(&format!("{}tables", ip(range))))
            .flat_map(|range| {
                ["-s", "-d"].map(|end| format!("{command} -I FORWARD {end} {range} -j ACCEPT"))
            })
            .collect(),
        Manager::Nft(chain) => ranges
            .filter(|range| [Some("inet"), Some(ip(range))].contains(&chain.split(' ').next()))
            .flat_map(|range| {
                ["saddr", "daddr"].map(|end| {
                    format!("nft insert rule {chain} {} {end} {range} accept", ip(range))
                })
            })
            .collect(),
        Manager::NftJson(chain @ [family, ..]) => ranges
            .filter(|range| ["inet", ip(range)].contains(&family.as_str()))
            .flat_map(|range| {
                let prefix =
                    json!({"prefix": {"addr": range.network().to_string(), "len": range.bits()}});
                ["saddr", "daddr"].map(|end| insert_json(chain, [ip(range), end], &prefix))
            })
            .collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_gets_only_the_ranges_of_its_family() {
        let needs = HostNeeds {
            flows: vec![Flow::new(Family::V4, (&[], &[]), (&[], &[]))],
            pod_ranges: vec![
                "10.244.0.0/16".parse().unwrap(),
                "fd00::/56".parse().unwrap(),
            ],
            ..HostNeeds::default()
        };
        assert_eq!(messages(&needs, |_| BTreeSet::new()), [None, None]);
        for (manager, expected) in [
            (Manager::Firewalld, [true, true]),
            (Manager::Iptables("iptables-nft"), [true, false]),
            (Manager::Iptables("ip6tables-legacy"), [false, true]),
            (Manager::Nft("ip own forward".into()), [true, false]),
            (Manager::Nft("inet own forward".into()), [true, true]),
        ] {
            let [forward, input] = messages(&needs, |_| [manager.clone()].into());
            let forward = forward.unwrap();
            assert_eq!(
                ["10.244.", "fd00:"].map(|range| forward.contains(range)),
                expected,
                "{forward}"
            );
            assert_eq!(input, None);
        }
    }
}
