"""The forwarding state of a cluster, and that of the clusters without Open vSwitch."""

from copy import deepcopy
from typing import TypedDict

from bench_paths import snapshot

from .cases import NODE_ADDRESSES, POD_RANGE, PODS, SERVER_PORT

GATEWAY = "169.254.1.1"
MASQUERADE = f"""table ip egress {{
  chain postrouting {{
    type nat hook postrouting priority 110
    ip saddr {POD_RANGE} ip daddr != {POD_RANGE} masquerade
  }}
}}
"""
FLOWTABLE = """table inet flows {{
  flowtable flows {{ hook ingress priority 0; devices = {{ {devices} }}; }}
  chain forward {{
    type filter hook forward priority -1
    meta l4proto tcp ct packets > 20 flow add @flows
  }}
}}
"""
POLICIES = """table ip policies {{
  chain forward {{
    type filter hook forward priority 0
    ct state established,related accept
    ip saddr {client} ip daddr {far} th dport {port} accept
    ip saddr {{ {client}, {far} }} drop
    ip daddr {{ {client}, {far} }} drop
  }}
}}
"""


class Pod(TypedDict):
    address: str
    # The node's end of its veth pair.
    port: str
    network: snapshot.Network


class Node(snapshot.Switch):
    host: snapshot.Network
    # What the policies add: flows for br-int, or nftables rules.
    policies: str


class Cluster(TypedDict):
    nodes: dict[str, Node]
    pods: dict[str, Pod]
    outside: snapshot.Network


def _network(commands: list[str], nftables: str = "") -> snapshot.Network:
    sysctls = {f"net/ipv4/conf/{link}/send_redirects": "0" for link in ("all", "eth0")}
    return {
        "commands": ["link set lo up", "link set eth0 up", *commands],
        "sysctls": {"net/ipv4/ip_forward": "1", **sysctls},
        "nftables": nftables,
    }


def routed_veths(model: Cluster, kube_proxy: str | None) -> Cluster:
    """The same addresses, routed as Calico does. Without kube-proxy, there is no netfilter."""
    cluster = Cluster(nodes={}, pods={}, outside=model["outside"])
    addresses = {name: pod["address"] for name, pod in model["pods"].items()}
    for name, address in addresses.items():
        commands = [f"address add {address} dev eth0"]
        commands.append(f"route add default via {GATEWAY} dev eth0 onlink")
        cluster["pods"][name] = Pod(address=address, port=name, network=_network(commands))
    for node, own in NODE_ADDRESSES.items():
        commands = [f"address add {own}/24 dev eth0"]
        for name, address in addresses.items():
            if PODS[name] == node:
                commands += [f"link set {name} up", f"address add {GATEWAY} dev {name}"]
                commands.append(f"route add {address} dev {name}")
            else:
                commands.append(f"route add {address} via {NODE_ADDRESSES[PODS[name]]}")
        host = _network(commands, kube_proxy + MASQUERADE if kube_proxy else "")
        policies = POLICIES.format(port=SERVER_PORT, **addresses)
        cluster["nodes"][node] = Node(vsctl=[], bridges={}, host=host, policies=policies)
    return cluster


def with_flowtable(baseline: Cluster) -> Cluster:
    """The cheapest that routed veth pairs get without eBPF."""
    cluster = deepcopy(baseline)
    for name, node in cluster["nodes"].items():
        devices = ["eth0", *(pod for pod, own in PODS.items() if own == name)]
        node["host"]["nftables"] += FLOWTABLE.format(devices=", ".join(devices))
    return cluster
