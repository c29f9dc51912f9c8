"""Labs of two nodes, and switching an adopt-mode lab between its paths."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench_pods.system import BenchError

from . import traffic
from .hosts import NODES, Host, Pod, Pods, wait_until
from .paths import PodPath

HACK = Path(__file__).parent.parent
ADDRESS_SETS = {
    PodPath.DIRECT: "noverlay_direct_default_v4",
    PodPath.HOST: "noverlay_routed_default_v4",
}
BUILD_OPTIONS = {
    PodPath.BUILD_GENEVE: "--transport geneve",
    PodPath.BUILD_SHARED: "--gateway-mode shared",
    PodPath.BUILD_ROUTED: "--gateway-mode local --no-uplink",
}


@dataclass(frozen=True)
class Setup:
    # The directory of real OVN-Kubernetes. Without it, the lab runs the simulator.
    peer: Path | None
    gateway_mode: str
    link_mtu: int

    @property
    def installation(self) -> Path | None:
        return self.peer / "ovn" if self.peer else None

    def adopt_options(self) -> list[str]:
        peer = ["--ovn-kubernetes", str(self.peer)] if self.peer else ["--adopt"]
        return [*peer, "--gateway-mode", self.gateway_mode]

    def __str__(self) -> str:
        alongside = "OVN-Kubernetes" if self.peer else "the OVN-Kubernetes simulator"
        return f"alongside {alongside}, {self.gateway_mode} gateway, link MTU {self.link_mtu}"


def lab(name: str, *words: str, check: bool = True) -> None:
    command = [str(HACK / "lab"), "--name", name, *words]
    if subprocess.run(command, stdout=sys.stderr, check=False).returncode != 0 and check:
        raise BenchError(f"hack/lab --name {name} {' '.join(words)} failed")


class Lab:
    def __init__(self, name: str, setup: Setup) -> None:
        self.name = name
        self.directory = Path("/run/noverlay-lab") / name
        first, second = (self.pod(node, setup) for node in NODES)
        self.pods: Pods = first, second

    def pod(self, node: str, setup: Setup) -> Pod:
        namespace = f"nvl-{self.name}-{node}"
        sockets = self.directory / node / "ovs"
        host = Host(namespace, sockets, setup.installation, (str(HACK / "debian"),))
        return Pod(host, Host(f"{namespace}-pod"), self.addressing(node)["address"])

    def addressing(self, node: str) -> dict[str, str]:
        """The `address` and `subnet` of a node's pod."""
        record = json.loads((self.directory / node / "pod.json").read_text())
        return dict(record["addresses"][0])

    def versions(self) -> str:
        node = self.pods[0].node
        ovn, ovs = (
            node.run(program, "--version").splitlines()[0].split()[-1]
            for program in ("ovn-nbctl", "ovs-vswitchd")
        )
        return f"OVN {ovn}, Open vSwitch {ovs}"

    def peers(self) -> list[tuple[Host, str]]:
        """Each node, with the pod subnet of the other one."""
        subnets = [self.addressing(node)["subnet"] for node in reversed(NODES)]
        return list(zip((pod.node for pod in self.pods), subnets, strict=True))

    def has_both_paths(self) -> bool:
        find = "ovn-nbctl", "--bare", "--columns=addresses", "find", "address_set"
        return all(
            subnet in node.run(*find, f"name={name}").split()
            for node, subnet in self.peers()
            for name in ADDRESS_SETS.values()
        )

    @contextmanager
    def agents_paused(self) -> Iterator[None]:
        """Pauses the node-agents once they have verified both paths, so that `select` lasts."""
        sets = " and ".join(ADDRESS_SETS.values())
        wait_until(f"the node-agents to add their peer to {sets}", self.has_both_paths)
        wait_until(
            "the fast path",
            lambda: all(
                "map @hops" in pod.node.run("nft", "list ruleset netdev") for pod in self.pods
            ),
        )
        for node in NODES:
            lab(self.name, "daemon", "freeze", node, "node-agent")
        yield
        for node in NODES:
            lab(self.name, "daemon", "thaw", node, "node-agent")

    def select(self, path: PodPath) -> None:
        """Leaves the peer only in the path's address set, as the agent does if probes fail."""
        for node, subnet in self.peers():
            command = ["ovn-nbctl", "--wait=hv", "--timeout=60"]
            for candidate, name in ADDRESS_SETS.items():
                members = f'["{subnet}"]' if candidate == path else "[]"
                command += ["--", "set", "address_set", name, f"addresses={members}"]
            node.run(*command)
        self.flush_datapath()

    def roll_back(self) -> None:
        lab(self.name, "transport", "geneve")
        self.flush_datapath()

    def flush_datapath(self) -> None:
        """Removes cached flows, which would keep the previous path for a moment."""
        for pod in self.pods:
            pod.node.run("ovs-appctl", "revalidator/purge")
        traffic.wait_for_pods(self.pods)


@contextmanager
def running(name: str, setup: Setup, *options: str) -> Iterator[Lab]:
    """Starts a new lab, and removes it afterwards."""
    up = ["up", "--nodes", "2", "--no-prove", *options]
    # A saturated datapath delays BFD packets, and the host path needs the sessions' routes.
    up += ["--bfd-interval", "2000", "--underlay-mtu", str(setup.link_mtu)]
    try:
        # `up` would keep the lab of an interrupted run, whose agents are paused.
        lab(name, "down")
        lab(name, *up)
        yield Lab(name, setup)
    finally:
        lab(name, "down", check=False)


def adopted(setup: Setup) -> AbstractContextManager[Lab]:
    return running("dpadopt", setup, *setup.adopt_options(), "--fast-path")


def native(setup: Setup) -> AbstractContextManager[Lab]:
    return running("dpnative", setup, *setup.adopt_options(), "--native-no-overlay")


def built(setup: Setup, path: PodPath, *options: str) -> AbstractContextManager[Lab]:
    ovn = ["--ovn", str(setup.installation)] if setup.installation else []
    return running("dpbuild", setup, "--pod-network", *ovn, *BUILD_OPTIONS[path].split(), *options)
