"""The measurements at one size of the cluster."""

import json
import os
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path
from urllib.parse import urlencode

from bench_pods import system
from bench_pods.cluster import create_namespace, wait_until

from . import lab, objects
from .audit import Audit, Request
from .lab import CLIENT, REFLECTOR, Server
from .simulation import Watches, background, kubelets, repeat_writes

NODES = "/api/v1/nodes"
FRR = "/apis/frrk8s.metallb.io/v1beta1"
NAMESPACES = 10
FILES = lab.DIRECTORY / REFLECTOR / "frr"


def tools_cpu(pid: int) -> float:
    """The CPU time of the programs that a process has run."""
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


class Fleet:
    def __init__(self, server: Server, agents: int, seconds: int) -> None:
        self.server, self.agents, self.seconds = server, agents, seconds
        self.audit = Audit(lab.DIRECTORY / "underlay/audit.log")
        self.client = server.address_of(CLIENT)
        self.size = 0
        self.rows: dict[str, list[float]] = {}
        with closing(server.connect()) as api:
            for number in range(NAMESPACES):
                create_namespace(api, f"team-{number}")
            spec: object = {"podSelector": {}, "ingress": [{"from": [{"podSelector": {}}]}]}
            policies = "/apis/networking.k8s.io/v1/namespaces/team-0/networkpolicies"
            api.call("POST", policies, {"metadata": {"name": "team"}, "spec": spec})
        lab.run("pod", "add", CLIENT, "web", "-n", "team-0")

    def put(self, row: str, value: float) -> None:
        self.rows.setdefault(row, []).append(value)
        print(f"bench: {self.size} nodes: {row}: {value:.2f}", flush=True)

    def measure(self, size: int) -> None:
        self.grow(size)
        with background(partial(kubelets, self.server, size)):
            self.restart_reflector()
            self.selections()
            self.idle()
            self.join()

    def grow(self, size: int) -> None:
        def create(numbers: range) -> None:
            with closing(self.server.connect()) as api:
                for number in numbers:
                    api.call("POST", NODES, objects.node(number))
                    api.call(
                        "POST",
                        f"/api/v1/namespaces/team-{number % NAMESPACES}/pods",
                        objects.pod(number),
                    )
                    if number < self.agents:
                        report = {
                            "apiVersion": "noverlay.io/v1alpha1",
                            "kind": "NodeRoutes",
                            "metadata": {"name": objects.name(number)},
                            "spec": {},
                        }
                        api.call("POST", "/apis/noverlay.io/v1alpha1/noderoutes", report)

        with ThreadPoolExecutor() as pool:
            list(pool.map(create, [range(self.size + first, size, 4) for first in range(4)]))
        self.size = size
        # The session between the two real nodes has two reports.
        wait_until(
            "the reflector's sessions",
            lambda: self.server.count(f"{FRR}/bgpsessionstates") == size + 2,
            2,
        )
        node = self.server.get(f"{NODES}/{objects.name(0)}")
        self.put("size of a Node, KB", len(json.dumps(node, separators=(",", ":"))) / 1000)

    def restart_reflector(self) -> None:
        agent, note = lab.pid(REFLECTOR, "frr-agent"), FILES / "frr.conf.loaded"
        lab.run("daemon", "stop", REFLECTOR, "bgpd")
        loaded, tools = note.read_text(), tools_cpu(agent)
        lab.run("daemon", "start", REFLECTOR, "bgpd")
        wait_until("frr-agent to load bgpd", lambda: note.read_text() != loaded, 0.2)
        bgpd = lab.pid(REFLECTOR, "bgpd")
        self.put("reflector's load: bgpd, CPU s", system.cpu_seconds(bgpd))
        self.put("reflector's load: vtysh and reload tool, CPU s", tools_cpu(agent) - tools)
        self.put("reflector's load: bgpd, MiB", system.memory_mib(bgpd, "VmHWM"))
        self.put("reflector's frr.conf, KB", (FILES / "frr.conf").stat().st_size / 1000)

    def watches(self) -> list[Request]:
        return [r for r in self.audit.requests() if r.is_open and r.source == self.client]

    def selections(self) -> None:
        received = 0
        for watch in self.watches():
            if watch.resource == "frrconfigurations":
                query = urlencode({"labelSelector": watch.query.get("labelSelector", "")})
                received += len(self.server.get(f"{watch.path}?{query}")["items"])
        self.put("FRRConfigurations: all", self.server.count(f"{FRR}/frrconfigurations"))
        self.put("FRRConfigurations: received by a client", received)
        self.put("pods: all", self.server.count("/api/v1/pods"))
        self.put(
            "pods: watched for a policy within one namespace",
            lab.metric(CLIENT, "node-agent", "noverlay_network_policy_remote_pods"),
        )

    def idle(self) -> None:
        copies, plain, watches = Watches(self.server), Watches(self.server), self.watches()
        server, bgpd = lab.pid("underlay", "kube-apiserver"), lab.pid(REFLECTOR, "bgpd")

        def totals() -> dict[str, float]:
            verbs = Counter(r.verb for r in self.audit.requests() if r.source == self.client)
            return {
                "received by a node, bytes/s": lab.received_bytes(CLIENT),
                "received by a simulated node's watches, bytes/s": copies.bytes / self.agents,
                "received by one watch of all Nodes, bytes/s": plain.bytes,
                "watches that a node renewed, per minute": 60 * verbs["watch"],
                "writes of a node, per minute": 60 * (verbs["patch"] + verbs["create"]),
                "kube-apiserver, % of a core": 100 * system.cpu_seconds(server),
                "reflector's bgpd, % of a core": 100 * system.cpu_seconds(bgpd),
            }

        with background(copies.drain), background(plain.drain):
            for watch in watches:
                copies.open(watch.path, watch.query, self.agents)
            plain.open(NODES, {}, 1)
            with background(partial(repeat_writes, self.server, self.audit, self.agents)):
                before, start = totals(), time.monotonic()
                time.sleep(self.seconds)
                for row, value in totals().items():
                    self.put(f"idle: {row}", (value - before[row]) / (time.monotonic() - start))
        self.put("idle: watches of a node", len(watches))
        self.put(
            "idle: renewals by their timeouts, per minute",
            sum(60 / int(watch.query["timeoutSeconds"]) for watch in watches),
        )
        self.put("idle: load average", os.getloadavg()[0])

    def join(self) -> None:
        reloads = partial(lab.metric, REFLECTOR, "frr-agent", "noverlay_frr_reloads_total")
        report = partial(self.server.get, f"/apis/noverlay.io/v1alpha1/noderoutes/{CLIENT}")

        def reached() -> int:
            paths = report()["status"]["networks"][0].get("paths", {})
            return int(paths.get("direct", 0) + paths.get("host", 0))

        seen, before, start = len(self.audit.requests()), reloads(), time.monotonic()
        lab.run("node", "add", "n3")
        wait_until("the client to report both real peers", lambda: reached() == 2, 1)
        self.put("join: until a client has reported it, s", time.monotonic() - start)
        time.sleep(10)
        writes = [
            r
            for r in self.audit.requests()[seen:]
            if r.is_write() and r.resource not in ("leases", "configmaps")
        ]
        # Sessions with simulated nodes keep changing their state, so only new ones count.
        paths = {r.path for r in writes}
        sources = Counter(
            r.source
            for r in writes
            if r.resource != "bgpsessionstates" or r.path.removesuffix("/status") in paths
        )
        self.put(
            "join: writes by the cluster-manager",
            sum(r.daemon == "cluster-manager" for r in writes),
        )
        for role, node in ("the new node", "n3"), ("a reflector", REFLECTOR), ("a client", CLIENT):
            self.put(f"join: writes by {role}", sources[self.server.address_of(node)])
        self.put("join: reloads on the reflector", reloads() - before)
        lab.run("node", "remove", "n3")
