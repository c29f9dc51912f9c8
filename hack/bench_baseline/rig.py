"""Rebuilds a recorded cluster on the kernel datapath, without OVN."""

import re
import tempfile
from contextlib import ExitStack
from pathlib import Path

from bench_paths import replay, snapshot
from bench_paths.hosts import Host

from . import state
from .cases import EXTERNAL, OUTSIDE, OUTSIDE_ADDRESS, PODS


class Rig:
    def __init__(self, cluster: state.Cluster, stack: ExitStack) -> None:
        self.cluster = cluster
        self.daemons: list[int] = []
        self.hosts = {name: Host(name) for name in ("wire", OUTSIDE, *PODS)}
        for name in cluster["nodes"]:
            self.hosts[name] = Host(name, Path(stack.enter_context(tempfile.TemporaryDirectory())))
        for host in self.hosts.values():
            replay.add_namespace(host, stack)
        # Between macvlan devices, a frame costs about as much as on one veth pair.
        links = ["link add wire up type dummy"] + [
            f"link add eth0 link wire netns {name} type macvlan mode bridge"
            for name in (OUTSIDE, *cluster["nodes"])
        ]
        self.hosts["wire"].run("ip", "-batch", "-", stdin="\n".join(links))
        replay.configure(self.hosts[OUTSIDE], cluster["outside"])
        self.hosts[OUTSIDE].run("ip", "route", "add", "local", EXTERNAL, "dev", "lo")
        for name, pod in cluster["pods"].items():
            replay.connect(self.hosts[PODS[name]], pod["port"], self.hosts[name])
        for name, node in cluster["nodes"].items():
            self._start_node(self.hosts[name], node, stack)
        for name, pod in cluster["pods"].items():
            replay.configure(self.hosts[name], pod["network"])

    def _start_node(self, host: Host, node: state.Node, stack: ExitStack) -> None:
        if node["bridges"] and host.sockets:
            used = {pod["port"] for pod in self.cluster["pods"].values()}
            for idle in {word for word in node["vsctl"] if word.startswith("pod")} - used:
                host.run("ip", "link", "add", idle, "type", "dummy")
            self.daemons += replay.start_switch(host, host.sockets, stack)
            replay.load_switch(host, node)
        replay.configure(host, node["host"])
        host.run("ip", "route", "replace", "default", "via", OUTSIDE_ADDRESS)

    def add_policies(self) -> None:
        for name, node in self.cluster["nodes"].items():
            command = (
                (*snapshot.OFCTL, "replace-flows", "br-int") if self.daemons else ("nft", "-f")
            )
            self.hosts[name].run(*command, "-", stdin=node["policies"])

    def purge(self) -> None:
        """Removes the megaflows of earlier cases."""
        for name in self.cluster["nodes"] if self.daemons else ():
            self.hosts[name].run("ovs-appctl", "revalidator/purge")

    def upcalls_and_megaflows(self) -> tuple[int, int]:
        shown = "".join(self.hosts[name].run("ovs-dpctl", "show") for name in self.cluster["nodes"])
        upcalls, flows = (re.findall(rf"{key}: ?(\d+)", shown) for key in ("missed", "flows"))
        return sum(map(int, upcalls)), sum(map(int, flows))
