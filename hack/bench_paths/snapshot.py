"""Copies the forwarding state of a lab's nodes and pods, as input for `ip`, `nft` and OVS.

The copy has no daemons' state and nothing that belongs to the userspace datapath, so `replay` can
load it on the kernel datapath. It covers one IP family.
"""

import json
import re
from pathlib import Path
from typing import Any, TypedDict

from .hosts import UPLINK, Host, Pod

# The lab's filter, which hides from the kernel what the userspace datapath receives.
LAB_TABLE = "table netdev lab"
# The fast path refers to a link by its index. A snapshot has the link's name in that place.
LINK_INDEX = re.compile(r"(?<=meta protocol mod 1 seed 0x0 offset )\S+")
FORWARD_IPV6 = "net/ipv6/conf/all/forwarding"
ENABLE_IPV6 = {"net/ipv6/conf/all/disable_ipv6": "0"}
OFCTL = "ovs-ofctl", "-O", "OpenFlow15", "--no-names"


class Network(TypedDict):
    # Lines for `ip -batch`.
    commands: list[str]
    # Files below /proc/sys, in the order in which to write them.
    sysctls: dict[str, str]
    nftables: str


class Bridge(TypedDict):
    tlv_map: str
    meters: list[str]
    groups: str
    flows: str


class Switch(TypedDict):
    # Arguments of ovs-vsctl that create the bridges and ports.
    vsctl: list[str]
    bridges: dict[str, Bridge]


class Node(Switch):
    host: Network
    pod: Network
    pod_address: str
    # The node's end of the pod's veth pair.
    pod_port: str


def link_commands(links: list[Any], is_ipv6: bool = False) -> list[str]:
    """From the output of `ip -json address`."""
    commands = []
    for link in links:
        name = link["ifname"]
        if name == "lo":
            commands.append("link set lo up")
        elif "UP" in link["flags"]:
            commands.append(f"link set {name} address {link['address']} mtu {link['mtu']} up")
            for address in link["addr_info"]:
                if address["family"] == ("inet6" if is_ipv6 else "inet"):
                    prefix = f"{address['local']}/{address['prefixlen']}"
                    verb, flag = ("replace", " nodad") if is_ipv6 else ("add", "")
                    commands.append(f"address {verb} {prefix} dev {name}{flag}")
    return commands


def route_commands(routes: str) -> list[str]:
    """From the output of `ip route`. A route with a gateway needs the route to that gateway."""
    lines = [line for line in routes.splitlines() if " proto kernel " not in line]
    lines.sort(key=lambda line: " via " in line)
    return ["route add " + re.sub(r" nhid \d+", "", line).strip() for line in lines]


def rule_commands(rules: str) -> list[str]:
    """From the output of `ip -details rule`."""
    pairs = (line.split(":", 1) for line in rules.splitlines() if "proto kernel" not in line)
    return [f"rule add pref {preference} {rule.strip()}" for preference, rule in pairs]


def sysctls(host: Host) -> dict[str, str]:
    names = "forwarding", "rp_filter", "accept_local", "src_valid_mark", "send_redirects"
    root = Path("/proc/sys")
    with host.entered():
        # Writing to `all` can change the devices' values.
        devices = sorted((root / "net/ipv4/conf").iterdir(), key=lambda path: path.name != "all")
        files = [device / name for device in devices for name in names]
        return {str(file.relative_to(root)): file.read_text() for file in files}


def ruleset(host: Host) -> str:
    tables = host.run("nft", "list", "tables").splitlines()
    nftables = "".join(host.run("nft", f"list {table}") for table in tables if table != LAB_TABLE)
    # Such a table would end with the nft that loads it.
    nftables = nftables.replace("flags owner", "")
    # nft does not list this match of the fast path.
    nftables = re.sub(r"(ip6?) daddr .* pkttype host", r"ether type \1 \g<0>", nftables)
    names = {link["ifindex"]: link["ifname"] for link in host.ip("link")}
    return LINK_INDEX.sub(lambda index: names[int(index[0])], nftables)


def network(host: Host, is_ipv6: bool = False) -> Network:
    family = "-6" if is_ipv6 else "-4"
    commands = link_commands(host.ip("address"), is_ipv6)
    commands += route_commands(host.run("ip", family, "route", "show", "table", "all"))
    commands += rule_commands(host.run("ip", family, "-details", "rule"))
    # Only ovn-controller can answer IPv6 neighbor solicitations, so all known neighbors are kept.
    neighbors = host.ip(family, "neighbor", "show", *([] if is_ipv6 else ["nud", "permanent"]))
    for entry in (entry for entry in neighbors if "lladdr" in entry):
        commands.append(f"neighbor add {entry['dst']} lladdr {entry['lladdr']} dev {entry['dev']}")
    values = sysctls(host)
    if is_ipv6:
        with host.entered():
            values = ENABLE_IPV6 | {FORWARD_IPV6: Path("/proc/sys", FORWARD_IPV6).read_text()}
    return {"commands": commands, "sysctls": values, "nftables": ruleset(host)}


def port_arguments(bridge: str, interface: dict[str, Any]) -> list[str]:
    """From a row of table Interface. The flows refer to ports by number."""
    name = interface["name"]
    arguments = ["--", "add-port", bridge, name, "--", "set", "interface", name]
    arguments += [f"type={json.dumps(interface['type'])}", f"ofport_request={interface['ofport']}"]
    if interface["type"] == "internal":
        arguments += [f'mac="{interface["mac_in_use"]}"', f"mtu_request={interface['mtu']}"]
    return arguments + [f"options:{k}={json.dumps(v)}" for k, v in interface["options"][1]]


def tlv_map(dump: str) -> str:
    """The argument of `add-tlv-map`, from the output of `dump-tlv-map`."""
    rows = re.findall(r"^ *(0x\w+)\s+(\w+)\s+(\d+)\s+(tun_metadata\d+)", dump, re.MULTILINE)
    return ",".join("{{class={},type={},len={}}}->{}".format(*row) for row in rows)


def bridge_state(node: Host, bridge: str) -> Bridge:
    groups = node.run(*OFCTL, "dump-groups", bridge).splitlines()
    return {
        "tlv_map": tlv_map(node.run(*OFCTL, "dump-tlv-map", bridge)),
        "meters": re.findall(r"meter=.*\n.*", node.run(*OFCTL, "dump-meters", bridge)),
        "groups": "".join(f"{line}\n" for line in groups if "group_id=" in line),
        "flows": node.run(*OFCTL, "--no-stats", "dump-flows", bridge),
    }


def switch(node: Host) -> Switch:
    table = json.loads(node.run("ovs-vsctl", "--format=json", "list", "interface"))
    rows = (dict(zip(table["headings"], row, strict=True)) for row in table["data"])
    interfaces = {row["name"]: row for row in rows}
    vsctl, bridges = [], {}
    for bridge in node.run("ovs-vsctl", "list-br").split():
        vsctl += ["--", "add-br", bridge, "--", "set", "bridge", bridge, "fail_mode=secure"]
        vsctl += [f'other_config:hwaddr="{interfaces[bridge]["mac_in_use"]}"']
        for port in node.run("ovs-vsctl", "list-ports", bridge).split():
            vsctl += port_arguments(bridge, interfaces[port])
        bridges[bridge] = bridge_state(node, bridge)
    return {"vsctl": vsctl, "bridges": bridges}


def take(pod: Pod) -> Node:
    node = pod.node
    veths = {link["ifname"] for link in node.ip("link", "show", "type", "veth")}
    (pod_port,) = veths - {UPLINK}
    return {
        "host": network(node),
        "pod": network(pod.host),
        "pod_address": pod.address,
        "pod_port": pod_port,
        **switch(node),
    }


def plain_linux(own: int, peer: int) -> Node:
    """A node without Open vSwitch and netfilter, which routes between its veth pairs."""

    def routed(addresses: dict[str, str], gateway: str) -> Network:
        commands = [f"link set {device} up" for device in ("lo", *addresses)]
        commands += [f"address add {ip}/24 dev {device}" for device, ip in addresses.items()]
        commands.append(f"route add default via {gateway}")
        return {"commands": commands, "sysctls": {"net/ipv4/ip_forward": "1"}, "nftables": ""}

    return {
        "host": routed({UPLINK: f"192.0.2.{own}", "pod": f"10.0.{own}.1"}, f"192.0.2.{peer}"),
        "pod": routed({"eth0": f"10.0.{own}.3"}, f"10.0.{own}.1"),
        "pod_address": f"10.0.{own}.3",
        "pod_port": "pod",
        "vsctl": [],
        "bridges": {},
    }
