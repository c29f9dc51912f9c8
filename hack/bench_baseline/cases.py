"""The measured traffic."""

from dataclasses import dataclass
from enum import StrEnum

PODS = {"client": "n1", "near": "n1", "far": "n2"}
NODE_ADDRESSES = {"n1": "172.30.0.1", "n2": "172.30.0.2"}
POD_RANGE = "10.128.0.0/16"
# The lab's host outside the cluster, and the range for which it answers.
OUTSIDE, OUTSIDE_ADDRESS, EXTERNAL = "outside", "172.30.0.100", "198.18.0.0/15"
SERVER_PORT = 8080
CLUSTER_IPS = {"far": "10.254.0.60", "near": "10.254.0.61", "large": "10.254.0.62"}
NODE_PORTS = {"far": 30020, "near": 30021}
PLAIN, BASELINE, SHARED, ROUTED = "plain routing", "baseline", "cni", "cni-routed"


class Unit(StrEnum):
    PACKET = "TCP packet"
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


CASES = (
    Case(Unit.PACKET, SAME_NODE),
    Case(Unit.PACKET, POD, 1.2),
    Case(Unit.PACKET, CLUSTER_IP),
    Case(Unit.PACKET, POLICIES, 1.2),
    Case(Unit.PACKET, EGRESS, 1.3),
    Case(Unit.PACKET, LOCAL_PORT, 1.5),
    Case(Unit.PACKET, REMOTE_PORT, 1.75),
    Case(Unit.WRITE, POD, 1.15),
    Case(Unit.CONNECTION, POD),
    Case(Unit.CONNECTION, CLUSTER_IP, 1.2),
    Case(Unit.QUERY, CLUSTER_IP),
    Case(Unit.CONNECTION, EGRESS),
    Case(Unit.CONNECTION, LOCAL_PORT),
)
