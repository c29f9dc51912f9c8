"""The paths between pods, and the check that traffic really takes one of them."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import StrEnum

from bench_pods.system import BenchError

from . import traffic
from .hosts import MANAGEMENT_PORT, UPLINK, Pod, Pods

ETH_P_ALL = 3
GENEVE_PORT = 6081
CAPTURED_EXCHANGES = 10
# On the host path every packet crosses the management port. Otherwise only background traffic does.
HOST_SHARE, BACKGROUND_SHARE = 0.9, 0.1


class PodPath(StrEnum):
    GENEVE = "Geneve"
    HOST = "host path"
    DIRECT = "direct path"
    NATIVE = "OVN-Kubernetes no-overlay"
    BUILD_GENEVE = "build mode, Geneve"
    BUILD_SHARED = "build mode, cni"
    BUILD_ROUTED = "build mode, cni-routed"
    LINUX = "plain Linux routing"


ADOPT_PATHS = PodPath.GENEVE, PodPath.HOST, PodPath.DIRECT, PodPath.NATIVE
THROUGH_HOST = PodPath.HOST, PodPath.BUILD_ROUTED


class Form(StrEnum):
    """How a pod's packet appears on the wire."""

    GENEVE = "inside Geneve"
    NODE_MAC = "unencapsulated from the node's MAC address"
    OTHER_MAC = "unencapsulated from another MAC address"


FORMS = {
    PodPath.GENEVE: Form.GENEVE,
    PodPath.HOST: Form.NODE_MAC,
    PodPath.DIRECT: Form.OTHER_MAC,
    PodPath.NATIVE: Form.NODE_MAC,
    PodPath.BUILD_GENEVE: Form.GENEVE,
    PodPath.BUILD_SHARED: Form.NODE_MAC,
    PodPath.BUILD_ROUTED: Form.NODE_MAC,
    PodPath.LINUX: Form.NODE_MAC,
}


@dataclass(frozen=True)
class Evidence:
    """What one node did with its pod's packets."""

    # Of the packets that were captured.
    forms: list[Form]
    management_packets: int
    pod_packets: int


def udp_payload(frame: bytes) -> tuple[str, int, bytes] | None:
    """The source address, destination port and payload of an Ethernet frame with IPv4 and UDP."""
    if len(frame) < 42 or frame[12:14] != b"\x08\x00" or frame[23] != socket.IPPROTO_UDP:
        return None
    datagram = frame[14 + (frame[14] & 0xF) * 4 :]
    return socket.inet_ntoa(frame[26:30]), int.from_bytes(datagram[2:4]), datagram[8:]


def classify(frame: bytes, pod_address: str, node_mac: bytes) -> Form | None:
    """The form of a frame, if it carries a UDP packet from the pod."""
    outer = udp_payload(frame)
    if outer is None:
        return None
    source, port, payload = outer
    if source == pod_address:
        return Form.NODE_MAC if frame[6:12] == node_mac else Form.OTHER_MAC
    if port == GENEVE_PORT and payload:
        inner = udp_payload(payload[8 + (payload[0] & 0x3F) * 4 :])
        if inner and inner[0] == pod_address:
            return Form.GENEVE
    return None


def contradiction(path: PodPath, evidence: Evidence) -> str | None:
    """Why the traffic cannot have taken the path."""
    if evidence.forms != [FORMS[path]] * CAPTURED_EXCHANGES:
        seen = " and ".join(sorted(set(evidence.forms))) or "at all"
        return (
            f"expected {CAPTURED_EXCHANGES} packets {FORMS[path]}, "
            f"but captured {len(evidence.forms)} {seen}"
        )
    share = evidence.management_packets / evidence.pod_packets
    if share < HOST_SHARE if path in THROUGH_HOST else share > BACKGROUND_SHARE:
        return (
            f"{evidence.management_packets} packets crossed the management port, "
            f"and the pod sent and received {evidence.pod_packets}"
        )
    return None


def capture(pods: Pods) -> list[bytes]:
    """The frames on the second node's uplink during a few exchanges."""
    frames = []
    with pods[1].node.open(socket.AF_PACKET, socket.SOCK_RAW) as tap:
        tap.bind((UPLINK, ETH_P_ALL))
        with traffic.udp(pods) as connection:
            connection.exchange(CAPTURED_EXCHANGES)
        with suppress(BlockingIOError):
            while True:
                frames.append(tap.recv(256, socket.MSG_DONTWAIT))
    return frames


def counters(pod: Pod) -> tuple[int, int]:
    management = pod.node.packets(MANAGEMENT_PORT) if pod.node.sockets else 0
    return management, pod.host.packets("eth0")


@contextmanager
def verified(path: PodPath, pods: Pods) -> Iterator[None]:
    """Fails unless the enclosed traffic took the path in both directions.

    Counters cover the traffic itself. The capture follows it, because capturing costs time.
    """
    before = [counters(pod) for pod in pods]
    yield
    frames = capture(pods)
    for pod, (management_before, pod_before) in zip(pods, before, strict=True):
        mac = bytes.fromhex(pod.node.ip("link", "show", UPLINK)[0]["address"].replace(":", ""))
        forms = [form for frame in frames if (form := classify(frame, pod.address, mac))]
        management, own = counters(pod)
        evidence = Evidence(forms, management - management_before, own - pod_before)
        if reason := contradiction(path, evidence):
            raise BenchError(f"{path}: {pod.node.namespace} took another path: {reason}")
