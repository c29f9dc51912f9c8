"""The measured node, which has the settings of cni-routed. All other nodes are API objects."""

import http.client
import ipaddress
import json
import os
import re
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any, TypeVar

from bench_fleet.lab import SIMULATED, large_settings
from bench_pods import cluster, system
from bench_pods.clients import Api
from bench_pods.cluster import DIRECTORY, NODE, NODE_NETWORK, Cluster, lab, wait_until
from bench_pods.pods import Pod

PROCESSES = ["agent", "ovsdb-ovnnb", "ovn-northd", "ovsdb-ovnsb", "ovn-controller", "ovs-vswitchd"]
WRITERS = 4
HEALTH_INTERVAL = 0.5

Results = dict[str, float]
Item = TypeVar("Item")


@dataclass(frozen=True)
class Sizes:
    policies: int = 40
    peers: int = 10_000
    pods: int = 215
    nodes: int = 1000
    node_ports: int = 52
    services: int = 5000
    networks: int = 51


def node_address(number: int) -> str:
    """Every other address stays free, so that no two nodes form a shorter prefix."""
    return str(ipaddress.ip_network(SIMULATED)[2 * number + 1])


def add_node(api: Api, number: int) -> None:
    address = node_address(number)
    annotations = {
        "k8s.ovn.org/host-cidrs": json.dumps([f"{address}/15"]),
        "k8s.ovn.org/node-primary-ifaddr": json.dumps({"ipv4": f"{address}/15"}),
        "k8s.ovn.org/node-encap-ips": json.dumps([address]),
        "k8s.ovn.org/node-chassis-id": f"00000000-0000-4000-8000-{number:012}",
    }
    metadata = {"name": f"sim-{number:04}", "annotations": annotations}
    status = {"addresses": [{"type": "InternalIP", "address": address}]}
    api.call("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})


def _is_healthy() -> bool:
    with closing(http.client.HTTPConnection("127.0.0.1", 10256, timeout=10)) as connection:
        try:
            connection.request("GET", "/healthz")
            return connection.getresponse().status == 200
        except OSError:
            return False


class Node(Cluster):
    def __init__(self) -> None:
        super().__init__(None)
        self.results: Results = {}

    def report(self, name: str, value: float) -> None:
        self.results[name] = value
        print(f"    {name:76}{value:10,.{2 if value < 100 else 0}f}", flush=True)

    def each(self, items: Iterable[Item], job: Callable[[Api, Item], object]) -> None:
        """Runs `job` for four items at a time, in the node's network namespace."""
        pending = list(items)

        def work(first: int) -> None:
            with self.api() as api, system.network(NODE_NETWORK):
                for item in pending[first::WRITERS]:
                    job(api, item)

        with ThreadPoolExecutor(WRITERS) as pool:
            list(pool.map(work, range(WRITERS)))

    def start_pods(self, namespaces: Iterable[str]) -> list[Pod]:
        def start(api: Api, pod: Pod) -> None:
            pod.create(api)
            pod.started = time.monotonic()
            pod.attach()
            pod.report_running(api)

        pods = [Pod(self, namespace) for namespace in namespaces]
        self.each(pods, start)
        return pods

    def add_nodes(self, numbers: range) -> None:
        self.each(numbers, add_node)
        self.wait_for_row("Address_Set", "addresses", node_address(numbers[-1]))

    def rows(self, table: str, column: str) -> Any:
        with self.north() as north:
            query = {"op": "select", "table": table, "where": [], "columns": [column]}
            return north.transact(query)[0]["rows"]

    def wait_for_row(self, table: str, column: str, text: str) -> None:
        wait_until(f"{text} in {table}", lambda: text in json.dumps(self.rows(table, column)), 1)
        self.finish()

    def finish(self) -> None:
        """Waits until OVN has installed all flows, and the node has stayed idle for a second."""
        database = f"--db=unix:{DIRECTORY / NODE}/ovs/ovnnb_db.sock"
        for _ in range(2):
            self.settle()
            subprocess.run(["ovn-nbctl", database, "--wait=hv", "sync"], check=True, timeout=600)
            time.sleep(0.5)
        self.settle()

    def appctl(self, daemon: str, command: str) -> str:
        directory = DIRECTORY / NODE / "ovs"
        paths = [directory / f"{daemon}.{self.pids[daemon]}.ctl", directory / f"{daemon}.ctl"]
        words = ["ovs-appctl", "-t", str(next(path for path in paths if path.exists())), command]
        return subprocess.run(words, capture_output=True, text=True, check=True).stdout

    def flows(self) -> int:
        return int(re.findall(r"rules:(\d+)", self.appctl("ovs-vswitchd", "memory/show"))[0])

    def recomputes(self) -> int:
        statistics = self.appctl("ovn-northd", "inc-engine/show-stats")
        return int(re.findall(r"Node: northd\n- recompute: +(\d+)", statistics)[0])

    def restart(self, daemon: str) -> None:
        for verb in "end", "start":
            lab("daemon", verb, NODE, daemon)
        self.pids[daemon] = cluster.read_json(f"pids/{NODE}.{daemon}.json")["pid"]

    def report_size(self, state: str) -> None:
        self.report(f"{state}: OpenFlow flows", self.flows())
        peaks = {name: system.memory_mib(self.pids[name], "VmHWM") for name in PROCESSES}
        for name, value in [*peaks.items(), ("all six", sum(peaks.values()))]:
            self.report(f"{state}: peak MiB of {name}", value)

    @contextmanager
    def costs(self, event: str, count: int = 1) -> Iterator[None]:
        """Reports the CPU time of the six processes and ovn-northd's recomputes, per `count`."""
        self.finish()
        recomputes, before = self.recomputes(), self.cpu()
        yield
        self.finish()
        after = self.cpu()
        for name in PROCESSES:
            self.report(f"{event}: CPU s of {name}", (after[name] - before[name]) / count)
        self.report(f"{event}: full recomputes", (self.recomputes() - recomputes) / count)

    @contextmanager
    def health(self, event: str) -> Iterator[None]:
        """Reports for how long a load balancer's health check fails during the block."""
        is_over = threading.Event()

        def watch() -> float:
            failed = 0.0
            with system.network(NODE_NETWORK):
                while not is_over.wait(HEALTH_INTERVAL):
                    failed += 0 if _is_healthy() else HEALTH_INTERVAL
            return failed

        with ThreadPoolExecutor(1) as pool:
            failed = pool.submit(watch)
            try:
                yield
                self.finish()
            finally:
                is_over.set()
            self.report(f"{event}: s of failed health checks", failed.result())


@contextmanager
def running() -> Iterator[Node]:
    with large_settings():
        try:
            lab("down")
            lab("up", "--nodes", "1", "--no-prove", "--settings", "cni-routed")
            # The other nodes answer neither BGP nor probes.
            lab("daemon", "end", NODE, "frr-agent")
            with system.network(NODE_NETWORK):
                subprocess.run(["ip", "route", "add", "blackhole", SIMULATED], check=True)
            node = Node()
            with node.api() as api:
                cluster.create_namespace(api, cluster.NAMESPACE)
            yield node
            print(f"    load {os.getloadavg()[0]:.1f}")
        finally:
            lab("down", check=False)
