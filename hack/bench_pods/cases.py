"""The cases, which run in the same order for both pod networks."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from . import pods, ports, services, system
from .cluster import Cluster
from .report import FLOOR, NOVERLAY, PEER, Report

THREE_TIMES = "ratio of 3 or more"
ADD, DATAPATH, AGENT_CPU = "until the plugin exits", "until it accepts", "CPU of the agent"


@dataclass(frozen=True)
class Sizes:
    pods: int
    services: tuple[int, int]
    # How many pods start one at a time, and how many endpoint changes are timed.
    samples: int


class Cases:
    def __init__(self, cluster: Cluster, sizes: Sizes, report: Report) -> None:
        self.cluster, self.sizes, self.report = cluster, sizes, report
        self.side = PEER if cluster.peer else NOVERLAY

    @contextmanager
    def cpu(self, case: str, count: int) -> Iterator[None]:
        """Reports the CPU time of each process, divided by `count`."""
        self.cluster.settle()
        before = self.cluster.cpu()
        yield
        self.cluster.settle()
        for name, after in self.cluster.cpu().items():
            metric = AGENT_CPU if name == "agent" else f"CPU of {name}"
            self.report.put(self.side, case, metric, "ms", (after - before[name]) / count * 1000)

    def count(self, together: int) -> int:
        """How many pods a case starts."""
        return self.sizes.samples if together == 1 else together

    def start_pods(self, case: str, together: int, create_first: bool, goal: str) -> list[pods.Pod]:
        started: list[pods.Pod] = []
        count = self.count(together)
        with self.cpu(case, count):
            while len(started) < count:
                started += pods.start(self.cluster, together, create_first=create_first)
            attached = [pod.attached - pod.started for pod in started]
            self.report.put_times(self.side, case, ADD, attached, goal)
            answered = [pod.answered - pod.started for pod in started]
            self.report.put_times(self.side, case, "until a ping is answered", answered)
        return started

    def add(self) -> None:
        """CNI ADD. Each case starts on an empty node, and its pods stay until it ends."""
        pods.remove(self.cluster, pods.start(self.cluster, 1, create_first=False))
        for together in 1, self.sizes.pods:
            cases = {
                f"ADD, {together} at a time, from the Pod's creation": False,
                f"ADD, {together} at a time, from the plugin's start": True,
            }
            for case, create_first in cases.items():
                started = self.start_pods(case, together, create_first, THREE_TIMES)
                pods.remove(self.cluster, started)
            if self.side == NOVERLAY:
                with self.cluster.agent_frozen():
                    floor = ports.measure(self.cluster, self.count(together), together)
                for case in cases:
                    self.report.put_times(FLOOR, case, ADD, floor)

    def endpoints(self) -> None:
        """Endpoint changes with few and with many Services, and then memory on a full node."""
        few, many = self.sizes.services
        with ExitStack() as stack:
            prober = services.Prober(self.cluster, stack)
            services.create(self.cluster, range(few))
            before = self.change_endpoint(prober, few, "")
            services.create(self.cluster, range(few, many))
            after = self.change_endpoint(prober, many, THREE_TIMES)
        pods.remove(self.cluster, prober.pods)
        case = f"One change with {many} Services, as a multiple of one with {few}"
        for metric in AGENT_CPU, "until the Northbound row, p50", f"{DATAPATH}, p50":
            first, second = (self.report.value(self.side, c, metric) for c in (before, after))
            self.report.put(self.side, case, metric, "times", second / first, "1 for noverlay")

        count = self.sizes.pods
        case = f"ADD, {count} at a time, from the Pod's creation, {many} Services"
        self.start_pods(case, count, False, "")
        case = f"Memory of the agent with {count} pods and {many} Services"
        for metric, field in ("resident", "VmRSS"), ("peak resident", "VmHWM"):
            value = system.memory_mib(self.cluster.pids["agent"], field)
            self.report.put(self.side, case, metric, "MiB", value, THREE_TIMES)

    def change_endpoint(self, prober: services.Prober, count: int, goal: str) -> str:
        case = f"Endpoint change, {count} Services"
        # These wait for OVN's backlog, and resolve both servers' MAC addresses.
        prober.through_api(2)
        with self.cpu(case, self.sizes.samples):
            changes = prober.through_api(self.sizes.samples)
            self.report.put_times(self.side, case, DATAPATH, [c.datapath for c in changes], goal)
            written = [change.northbound for change in changes]
            self.report.put_times(self.side, case, "until the Northbound row", written)
        if self.side == NOVERLAY:
            # An even number of changes leaves the row as the agent wrote it.
            with self.cluster.agent_frozen():
                changes = prober.through_northbound(self.sizes.samples // 2 * 2)
            self.report.put_times(FLOOR, case, DATAPATH, [change.datapath for change in changes])
        return case
