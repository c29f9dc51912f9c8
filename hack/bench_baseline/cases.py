"""The measured traffic, and the installations that carry it."""

from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv4Address, IPv4Network, IPv6Address

PODS = {"client": "n1", "near": "n1", "far": "n2"}
NODE_ADDRESSES = {"n1": "172.30.0.1", "n2": "172.30.0.2"}
POD_RANGE = "10.128.0.0/16"
# The lab's host outside the cluster, and the range for which it answers.
OUTSIDE, OUTSIDE_ADDRESS, EXTERNAL = "outside", "172.30.0.100", "198.18.0.0/15"
EXTERNAL_V6 = "2001:db8:18::/64"
SERVER_PORT = 8080
CLUSTER_IPS = {"far": "10.254.0.60", "near": "10.254.0.61", "large": "10.254.0.62"}
NODE_PORTS = {"far": 30020, "near": 30021}
PLAIN, BASELINE, FLOWTABLE = "plain routing", "baseline", "with a flowtable"
SHARED, ROUTED, UNCACHED, IPV6 = "cni", "cni-routed", "without the cache", "IPv6"
PLAIN_WIREGUARD, WIREGUARD, ENCRYPTED = "plain WireGuard", "with kube-proxy", "encrypted"
WITH_WIREGUARD = PLAIN_WIREGUARD, WIREGUARD, ENCRYPTED
CACHED = SHARED, ROUTED, IPV6, ENCRYPTED
# The IPv6 prefixes that correspond to the ranges above.
PREFIXES = {
    "172.30.0.0/24": "fd00:30::",
    "10.254.0.0/16": "fd97:254::",
    POD_RANGE: "fd01:128::",
    EXTERNAL: "2001:db8:18::",
}


def in_family(address: str, is_ipv6: bool) -> str:
    """Translates an IPv4 address of this module for an IPv6 cluster."""
    if not is_ipv6:
        return address
    ip = IPv4Address(address)
    (subnet,) = (subnet for subnet in PREFIXES if ip in IPv4Network(subnet))
    return str(IPv6Address(PREFIXES[subnet]) + (int(ip) - int(IPv4Network(subnet)[0])))


class Unit(StrEnum):
    PACKET = "TCP packet"
    # As in a connection with less than one packet per second.
    RENEWAL = "TCP packet that renews"
    WRITE = "64,000-byte write"
    CONNECTION = "TCP connection"
    QUERY = "UDP query"


@dataclass(frozen=True)
class Traffic:
    name: str
    client: str
    server: str
    # The address and port that the client uses, unless they are the server's own.
    target: tuple[str, int] | None = None
    has_policies: bool = False


SAME_NODE = Traffic("pod to pod, same node", "client", "near")
POD = Traffic("pod to pod", "client", "far")
CLUSTER_IP = Traffic("ClusterIP", "client", "far", (CLUSTER_IPS["far"], 80))
POLICIES = Traffic("ClusterIP with policies", "client", "far", CLUSTER_IP.target, True)
EGRESS = Traffic("pod to external", "client", OUTSIDE, ("198.18.0.1", SERVER_PORT))
LOCAL_PORT, REMOTE_PORT = (
    Traffic(f"node port, {place} endpoint", OUTSIDE, pod, (NODE_ADDRESSES["n1"], NODE_PORTS[pod]))
    for place, pod in (("local", "near"), ("remote", "far"))
)


@dataclass(frozen=True)
class Case:
    unit: Unit
    traffic: Traffic
    # For cni-routed, as a multiple of the baseline.
    goal: float | None = None

    def __str__(self) -> str:
        return f"{self.unit}: {self.traffic.name}"


PER_PACKET = 0.75
CASES = (
    *(
        Case(Unit.PACKET, traffic, PER_PACKET)
        for traffic in (SAME_NODE, POD, CLUSTER_IP, POLICIES, EGRESS, LOCAL_PORT, REMOTE_PORT)
    ),
    Case(Unit.WRITE, POD, PER_PACKET),
    Case(Unit.CONNECTION, POD),
    Case(Unit.CONNECTION, CLUSTER_IP, 1.15),
    Case(Unit.CONNECTION, EGRESS, 1.4),
    Case(Unit.CONNECTION, LOCAL_PORT, 1.4),
    Case(Unit.CONNECTION, REMOTE_PORT, 1.55),
    Case(Unit.QUERY, CLUSTER_IP, 1.45),
    Case(Unit.RENEWAL, POD),
    Case(Unit.RENEWAL, EGRESS),
)
# The goals are multiples of WireGuard on the baseline.
ENCRYPTION_CASES = Case(Unit.PACKET, POD, 1.15), Case(Unit.WRITE, POD, 1.15)
