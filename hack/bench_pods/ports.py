"""The floor of CNI ADD: the time that OVN and Open vSwitch need for directly written ports.

The veth pairs exist beforehand. There is no plugin, agent or API server on the path.
"""

import ipaddress
import subprocess
import time
from typing import Any

from . import system
from .clients import Ovsdb
from .cluster import NODE, NODE_NETWORK, Cluster

# The offset of the first port's address from that of the lab's pod.
FIRST_ADDRESS = 10


def ip(commands: list[str]) -> None:
    with system.network(NODE_NETWORK):
        subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


def change_ports(table: str, name: str, verb: str, ports: list[Any]) -> object:
    where, mutations = [["name", "==", name]], [["ports", verb, ["set", ports]]]
    return {"op": "mutate", "table": table, "where": where, "mutations": mutations}


def insert(table: str, uuid_name: str, row: object) -> object:
    return {"op": "insert", "table": table, "uuid-name": uuid_name, "row": row}


def add(
    cluster: Cluster, north: Ovsdb, switch: Ovsdb, numbers: range
) -> tuple[list[float], list[Any], list[Any]]:
    """Adds ports in one transaction per database. Returns their times and their rows in each."""
    names = [f"floor{number}" for number in numbers]
    logical, interfaces, ports = [], [], []
    for number, name in zip(numbers, names, strict=True):
        address = ipaddress.ip_address(cluster.neighbor) + FIRST_ADDRESS + number
        addresses = f"0a:58:{address.packed.hex(':')} {address}"
        row = {"name": name, "addresses": addresses, "port_security": addresses}
        logical.append(insert("Logical_Switch_Port", name, row))
        ids = ["map", [["iface-id", name]]]
        interfaces.append(insert("Interface", f"i{name}", {"name": name, "external_ids": ids}))
        ports.append(insert("Port", name, {"name": name, "interfaces": ["named-uuid", f"i{name}"]}))
    members = [["named-uuid", name] for name in names]
    cluster.settle()
    started = time.monotonic()
    north.send("transact", *logical, change_ports("Logical_Switch", NODE, "insert", members))
    in_switch = switch.transact(
        *ports, *interfaces, change_ports("Bridge", "br-int", "insert", members)
    )
    times: dict[str, float] = {}
    while True:
        for changed in switch.take_rows():
            if changed["name"] in names and ["ovn-installed", "true"] in changed["external_ids"][1]:
                times.setdefault(changed["name"], time.monotonic() - started)
        if len(times) == len(names):
            break
        switch.read()
    rows = [[r["uuid"] for r in results[: len(names)]] for results in (north.receive(), in_switch)]
    return list(times.values()), rows[0], rows[1]


def measure(cluster: Cluster, count: int, together: int) -> list[float]:
    """Adds `count` ports, `together` at a time, and removes them. Returns the seconds for each."""
    times, logical, bridged = [], [], []
    pair = "link add floor{0} up group 7 type veth peer name floorpeer{0}"
    ip([pair.format(number) for number in range(count)])
    with cluster.north() as north, cluster.switch() as switch:
        switch.monitor("Interface", "name", "external_ids")
        for first in range(0, count, together):
            seconds, in_north, in_switch = add(
                cluster, north, switch, range(first, first + together)
            )
            times += seconds
            logical += in_north
            bridged += in_switch
        north.transact(change_ports("Logical_Switch", NODE, "delete", logical))
        switch.transact(change_ports("Bridge", "br-int", "delete", bridged))
    cluster.wait_for_switch()
    ip(["link delete group 7"])
    return times
