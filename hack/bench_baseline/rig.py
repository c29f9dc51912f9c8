"""Rebuilds a recorded cluster on the kernel datapath, without OVN."""

import re
import subprocess
import tempfile
from contextlib import ExitStack
from pathlib import Path

from bench_paths import replay, snapshot
from bench_paths.hosts import Host
from bench_pods.system import BenchError

from . import state
from .cases import EXTERNAL, EXTERNAL_V6, OUTSIDE, OUTSIDE_ADDRESS, PODS, in_family


class Rig:
    def __init__(self, cluster: state.Cluster, stack: ExitStack) -> None:
        self.cluster = cluster
        self.is_ipv6 = ":" in cluster["pods"]["far"]["address"]
        self.caches: list[subprocess.Popen[bytes]] = []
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
        external = EXTERNAL_V6 if self.is_ipv6 else EXTERNAL
        self.hosts[OUTSIDE].run("ip", "route", "add", "local", external, "dev", "lo")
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
        host.run(
            "ip", "route", "replace", "default", "via", in_family(OUTSIDE_ADDRESS, self.is_ipv6)
        )

    def start_caches(self, program: str, stack: ExitStack) -> None:
        """`program` is the example `attach` of the connection cache."""
        for node in self.cluster["nodes"]:
            pods = [pod["port"] for name, pod in self.cluster["pods"].items() if PODS[name] == node]
            record = Path(stack.enter_context(tempfile.TemporaryDirectory()), "sysctls")
            # Without CAP_PERFMON, as in the node-agent, the kernel adds speculation barriers.
            limit = "setpriv", "--bounding-set=-all,+bpf,+net_admin"
            command = *limit, program, str(record), "eth0", *pods
            with self.hosts[node].entered():
                pipe = subprocess.PIPE
                cache = subprocess.Popen(command, stdin=pipe, stdout=pipe, bufsize=0)
            self.caches.append(stack.enter_context(cache))

    def set_lease(self, seconds: int) -> None:
        for cache in self.caches:
            if not (cache.stdin and cache.stdout):
                continue
            cache.stdin.write(b"%d\n" % seconds)
            if not cache.stdout.readline():
                raise BenchError("the connection cache has exited")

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
