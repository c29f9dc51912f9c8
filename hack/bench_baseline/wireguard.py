"""Adds WireGuard to a recorded cluster.

The recording kernel may lack the module, so the devices and their routes are created in the replay.
"""

import json
import tempfile
from copy import deepcopy
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path

from bench_paths import labs, snapshot
from bench_paths.hosts import Host, run, wait_until

from . import state
from .cases import NODE_ADDRESSES, PODS

DEVICE, PORT = "noverlay-wg0", 6082
# noverlay's routing tables for other nodes' pods and hosts.
POD_TABLE, HOST_TABLE = 8, 9
# What a pod's routes or the default device leave of a 1,500-byte link.
MTU = 1440


def _is_guarded(node: Host) -> bool:
    return "blackhole" in node.run("ip", "rule")


def record(lab: labs.Lab, nodes: dict[str, Host], clear: state.Cluster) -> state.Cluster:
    """Turns encryption on. As after a reboot, each node goes straight to the last step."""
    note = json.dumps({"wanted": True, "step": "Guarded"})
    for name in nodes:
        labs.lab(lab.name, "daemon", "end", name, "node-agent")
        labs.lab(lab.name, "kubectl", "annotate", "node", name, f"noverlay.io/wireguard={note}")
        with (lab.directory / name / "node-agent/config/noverlay.conf").open("a") as file:
            file.write("\n[encryption]\ntype = wireguard\n")
    cluster = deepcopy(clear)
    for name, node in nodes.items():
        labs.lab(lab.name, "daemon", "start", name, "node-agent")
        wait_until("the rules of encryption", partial(_is_guarded, node))
        host = cluster["nodes"][name]["host"]
        host["nftables"] = snapshot.ruleset(node)
        routes = (node.run("ip", "route", "show", "table", str(n)) for n in (POD_TABLE, HOST_TABLE))
        for table, text in zip((POD_TABLE, HOST_TABLE), routes, strict=True):
            lines = (line for line in text.splitlines() if DEVICE not in line)
            host["commands"] += [f"route add {line} table {table}" for line in lines]
        rules = snapshot.rule_commands(node.run("ip", "-details", "rule").replace("[detached]", ""))
        host["commands"] += [rule for rule in rules if rule not in host["commands"]]
    return cluster


def connect(cluster: state.Cluster, hosts: dict[str, Host], wg: str) -> None:
    """`wg` is the path of that program."""
    keys = {name: run(wg, "genkey") for name in cluster["nodes"]}
    for name, node in cluster["nodes"].items():
        (other,) = keys.keys() - {name}
        address = next(p["address"] for pod, p in cluster["pods"].items() if PODS[pod] == other)
        subnet, peer = IPv4Network(f"{address}/24", strict=False), NODE_ADDRESSES[other]
        public = run(wg, "pubkey", stdin=keys[other]).strip()
        hosts[name].run("ip", "link", "add", DEVICE, "mtu", "1500", "up", "type", "wireguard")
        (key := Path(tempfile.gettempdir(), "key")).write_text(keys[name])
        words = f"set {DEVICE} listen-port {PORT} private-key {key} peer {public}"
        words += f" endpoint {peer}:{PORT} allowed-ips {peer},{subnet}"
        hosts[name].run(wg, *words.split())
        if node["bridges"]:
            lines = [f"address add 169.254.0.7 dev {DEVICE} scope link"]
            for to, table in (subnet, POD_TABLE), (peer, HOST_TABLE):
                lines.append(f"route add {to} dev {DEVICE} table {table} metric 1")
        else:
            remote = (p["address"] for pod, p in cluster["pods"].items() if PODS[pod] == other)
            lines = [f"route replace {to} dev {DEVICE}" for to in remote]
        hosts[name].run("ip", "-batch", "-", stdin="\n".join(lines))
    for name in cluster["pods"]:
        for route in hosts[name].run("ip", "route").splitlines():
            hosts[name].run("ip", "route", "replace", *route.split(), "mtu", str(MTU))
