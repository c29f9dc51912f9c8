"""Measures the node-agent in a simulated cluster of two sizes."""

import statistics
import time
from functools import partial
from pathlib import Path

from . import objects, pods, simulator, system
from .cluster import NODE, NODE_NETWORK, Cluster, create_namespace, lab, read_json, wait_until
from .report import NOVERLAY, Report
from .simulator import Collection, Simulator
from .system import BenchError

# Each is in another namespace, and has two policies.
LOCAL_PODS = 20


def run(cluster: Cluster, report: Report, total: int, services: int, samples: int) -> None:
    with cluster.api() as api, system.network(NODE_NETWORK):
        for number in range(LOCAL_PODS):
            create_namespace(api, objects.team(number))
            pod = pods.Pod(cluster, objects.team(number))
            pod.create(api)
            pod.attach()
    with simulator.running(cluster) as server:
        for size in total // 10, total:
            case = Case(cluster, report, server, size, services)
            # The first start creates the rows.
            case.restart()
            case.await_lists()
            case.attach_after_restart()
            case.change_pods("agent CPU per pod change", samples)
            case.relist("relist")
            case.select_all_pods()
            case.change_pods("the same, all pods are peers", samples)
            case.relist("relist, all are peers")


class Case:
    def __init__(
        self, cluster: Cluster, report: Report, server: Simulator, size: int, services: int
    ) -> None:
        self.cluster, self.server = cluster, server
        name = f"{size:,} pods, {services:,} Services, {objects.POLICIES:,} policies"
        self.put = partial(report.put, NOVERLAY, name)
        self.pods = Collection(size, partial(objects.pod, total=size))
        self.policies = Collection(objects.POLICIES, objects.policy)
        self.collections = {
            "/api/v1/pods": self.pods,
            "/apis/networking.k8s.io/v1/networkpolicies": self.policies,
            "/api/v1/services": Collection(services, objects.service),
            "/apis/discovery.k8s.io/v1/endpointslices": Collection(services, objects.endpoints),
        }

    def cpu(self) -> float:
        return system.cpu_seconds(self.cluster.pids["agent"])

    def put_peak(self, phase: str) -> None:
        peak = system.memory_mib(self.cluster.pids["agent"], "VmHWM")
        self.put(f"{phase}: peak memory", "MiB", peak, "under 250")

    def restart(self) -> None:
        lab("daemon", "end", NODE, "node-agent")
        for collection in self.collections.values():
            collection.events, collection.sent = None, 0
        namespaces = Collection(objects.NAMESPACES, objects.namespace)
        self.server.collections = self.collections | {"/api/v1/namespaces": namespaces}
        lab("daemon", "start", NODE, "node-agent")
        self.cluster.pids["agent"] = read_json(f"pids/{NODE}.node-agent.json")["pid"]

    def await_lists(self) -> None:
        wait_until("the lists", lambda: all(c.events for c in self.collections.values()), 0.2)
        self.await_member(0, is_member=True)
        self.cluster.settle()

    def await_member(self, number: int, *, is_member: bool) -> None:
        where = [["addresses", "includes", str(objects.FIRST_POD + number)]]
        read = {"op": "select", "table": "Address_Set", "where": where, "columns": ["name"]}
        with self.cluster.north() as north:
            wait_until(
                "an address set", lambda: bool(north.transact(read)[0]["rows"]) == is_member, 0.02
            )

    def attach_after_restart(self) -> None:
        pod = pods.Pod(self.cluster)
        with self.cluster.api() as api:
            pod.create(api)

        def is_attached() -> bool:
            try:
                pod.call_plugin("ADD")
            except BenchError:
                return False
            return True

        self.restart()
        with system.network(NODE_NETWORK):
            wait_until("the first ADD", is_attached, 0.1)
        age, cpu, listed = system.age(self.cluster.pids["agent"]), self.cpu(), self.pods.sent
        self.put("start to first pod without policies", "s", age, "under 5")
        self.put("agent CPU until then", "s", cpu)
        self.put("pods listed until then", "%", 100 * listed / self.pods.size)
        self.await_lists()
        self.put("start: agent CPU", "s", self.cpu())
        self.put("pods listed twice after a 429", "pods", self.pods.sent - self.pods.size, "0")
        self.put_peak("start")
        pods.remove(self.cluster, [pod])

    def change_pods(self, metric: str, samples: int) -> None:
        """Adds and deletes a remote pod that a local policy selects. Reports the median."""
        costs = []
        for number in range(self.pods.size, self.pods.size + samples // 2):
            for kind in "ADDED", "DELETED":
                before = self.cpu()
                self.pods.notify(kind, self.pods.item(number))
                self.await_member(number, is_member=kind == "ADDED")
                time.sleep(0.02)
                pid = self.cluster.pids["agent"]
                while system.is_runnable(pid):
                    time.sleep(0.01)
                costs.append(self.cpu() - before)
        self.put(metric, "µs", statistics.median(costs) * 1e6, "the same at both sizes")

    def select_all_pods(self) -> None:
        self.policies.size += 1
        self.policies.notify("ADDED", objects.policy(objects.POLICIES))
        self.await_member(self.pods.size - 1, is_member=True)
        self.cluster.settle()
        self.put_peak("all pods become peers")

    def relist(self, phase: str) -> None:
        # This resets VmHWM.
        Path(f"/proc/{self.cluster.pids['agent']}/clear_refs").write_text("5")
        before = self.cpu()
        for collection in self.collections.values():
            collection.expire()
        self.await_lists()
        self.put(f"{phase}: agent CPU", "s", self.cpu() - before)
        self.put_peak(phase)
