"""Rebuilds two nodes from their snapshots, on the kernel datapath and without OVN."""

import os
import signal
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from . import snapshot
from .hosts import NODES, UPLINK, Host, Pod, Pods, run, wait_until


@dataclass(frozen=True)
class Replay:
    pods: Pods
    daemons: list[int]


@contextmanager
def stopped(daemons: list[int]) -> Iterator[None]:
    """Meanwhile the kernel forwards with the flows that it has, and nothing else runs."""
    for pid in daemons:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in daemons:
            os.kill(pid, signal.SIGCONT)


def configure(host: Host, network: snapshot.Network) -> None:
    with host.entered():
        for name, value in network["sysctls"].items():
            # The devices of the userspace datapath do not exist here.
            if (file := Path("/proc/sys") / name).exists():
                file.write_text(value)
    family = ["-6"] if snapshot.FORWARD_IPV6 in network["sysctls"] else []
    host.run("ip", *family, "-batch", "-", stdin="\n".join(network["commands"]) + "\n")
    if network["nftables"]:
        indexes = {link["ifname"]: str(link["ifindex"]) for link in host.ip("link")}
        rules = snapshot.LINK_INDEX.sub(lambda name: indexes[name[0]], network["nftables"])
        host.run("nft", "-f", "-", stdin=rules)


def kill(pid: int) -> None:
    os.kill(pid, signal.SIGKILL)
    wait_until(f"process {pid} to exit", lambda: not Path(f"/proc/{pid}/ns/net").exists())


def start_switch(node: Host, directory: Path, stack: ExitStack) -> list[int]:
    schema = (node.installation or Path("/usr")) / "share/openvswitch/vswitch.ovsschema"
    database, address = str(directory / "conf.db"), directory / "db.sock"
    node.run("ovsdb-tool", "create", database, str(schema))
    pids = []
    for program, *arguments in (
        ("ovsdb-server", database, f"--remote=punix:{address}"),
        ("ovs-vswitchd", f"unix:{address}"),
    ):
        node.run(program, *arguments, "--detach", "--pidfile", "--log-file")
        pids.append(int((directory / f"{program}.pid").read_text()))
        stack.callback(kill, pids[-1])
        if program == "ovsdb-server":
            node.run("ovs-vsctl", "--no-wait", "init")
    return pids


def load_switch(node: Host, state: snapshot.Switch) -> None:
    node.run("ovs-vsctl", *state["vsctl"])
    for name, bridge in state["bridges"].items():
        if bridge["tlv_map"]:
            node.run(*snapshot.OFCTL, "add-tlv-map", name, bridge["tlv_map"])
        for meter in bridge["meters"]:
            node.run(*snapshot.OFCTL, "add-meter", name, meter.replace("\n", ""))
        if bridge["groups"]:
            node.run(*snapshot.OFCTL, "add-groups", name, "-", stdin=bridge["groups"])
        node.run(*snapshot.OFCTL, "--bundle", "add-flows", name, "-", stdin=bridge["flows"])


def add_namespace(host: Host, stack: ExitStack) -> None:
    run("ip", "netns", "add", host.namespace)
    stack.callback(run, "ip", "netns", "delete", host.namespace)
    with host.entered():
        # As in the lab. Router solicitations would be background traffic.
        for name, value in ("disable_ipv6", 1), ("accept_ra", 0), ("accept_dad", 0):
            Path("/proc/sys/net/ipv6/conf/default", name).write_text(str(value))


def connect(host: Host, device: str, other: Host) -> None:
    peer = "peer", "name", "eth0", "netns", other.namespace
    host.run("ip", "link", "add", device, "type", "veth", *peer)


@contextmanager
def running(states: list[snapshot.Node], installation: Path | None) -> Iterator[Replay]:
    """One veth pair connects the two nodes' uplinks."""
    with ExitStack() as stack:
        pods, daemons = [], []
        for name, state in zip(NODES, states, strict=True):
            directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            node = Host(name, directory if state["bridges"] else None, installation)
            pod = Pod(node, Host(f"{name}-pod"), state["pod_address"])
            add_namespace(pod.node, stack)
            add_namespace(pod.host, stack)
            connect(pod.node, state["pod_port"], pod.host)
            if state["bridges"]:
                daemons += start_switch(pod.node, directory, stack)
            pods.append(pod)
        first, second = pods
        connect(first.node, UPLINK, second.node)
        for pod, state in zip(pods, states, strict=True):
            if state["bridges"]:
                load_switch(pod.node, state)
            configure(pod.node, state["host"])
            configure(pod.host, state["pod"])
        yield Replay((first, second), daemons)
