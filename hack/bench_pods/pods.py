"""Creates pods and calls the CNI plugin, as a kubelet and its container runtime would."""

import itertools
import json
import os
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from . import system
from .clients import Api
from .cluster import NAMESPACE, NODE, NODE_NETWORK, Cluster, wait_until
from .system import BenchError

PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
ECHO_REQUEST = struct.pack("!BBHHH", 8, 0, 0xF7FD, 1, 1)
PING_INTERVAL, PING_TIMEOUT = 0.05, 60

numbers = itertools.count()


class Pod:
    """A pod without containers. Its network namespace exists from the start."""

    def __init__(self, cluster: Cluster, namespace: str = NAMESPACE) -> None:
        self.cluster, self.namespace = cluster, namespace
        self.pods = f"/api/v1/namespaces/{namespace}/pods"
        self.name = f"pod-{next(numbers)}"
        self.descriptor = system.new_network()
        self.network = f"/proc/{os.getpid()}/fd/{self.descriptor}"
        self.uid = self.address = ""
        # When the clock started, the plugin exited, and the first echo reply arrived.
        self.started = self.attached = self.answered = 0.0

    def create(self, api: Api) -> None:
        spec = {
            "nodeName": NODE,
            "automountServiceAccountToken": False,
            "containers": [{"name": "main", "image": "none"}],
        }
        created = api.call("POST", self.pods, {"metadata": {"name": self.name}, "spec": spec})
        self.uid = created["metadata"]["uid"]

    def call_plugin(self, command: str) -> bytes:
        sandbox = self.uid.replace("-", "") * 2
        environment = {
            "CNI_COMMAND": command,
            "CNI_CONTAINERID": sandbox,
            "CNI_NETNS": self.network,
            "CNI_IFNAME": "eth0",
            "CNI_PATH": str(self.cluster.plugin.parent),
            "CNI_ARGS": f"IgnoreUnknown=1;K8S_POD_NAMESPACE={self.namespace};"
            f"K8S_POD_NAME={self.name};K8S_POD_INFRA_CONTAINER_ID={sandbox};K8S_POD_UID={self.uid}",
        }
        config = json.dumps(self.cluster.config).encode()
        plugin = [self.cluster.plugin]
        done = subprocess.run(
            plugin, input=config, env=environment, capture_output=True, check=False
        )
        if done.returncode != 0:
            raise BenchError(f"{command} of {self.name}: {(done.stdout + done.stderr).decode()}")
        return done.stdout

    def attach(self) -> None:
        result = self.call_plugin("ADD")
        self.attached = time.monotonic()
        self.address = json.loads(result)["ips"][0]["address"].split("/")[0]
        self.ping()

    def ping(self) -> None:
        """Sends echo requests to another pod until one is answered."""
        with system.network(self.network):
            icmp = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
        with icmp:
            icmp.settimeout(PING_INTERVAL)
            while time.monotonic() < self.attached + PING_TIMEOUT:
                icmp.sendto(ECHO_REQUEST, (self.cluster.neighbor, 0))
                try:
                    packet, (source, _) = icmp.recvfrom(100)
                except TimeoutError:
                    continue
                if source == self.cluster.neighbor and packet[20] == 0:
                    self.answered = time.monotonic()
                    return
        raise BenchError(f"{self.name} cannot reach {self.cluster.neighbor} after {PING_TIMEOUT} s")

    def report_running(self, api: Api) -> None:
        status = {
            "phase": "Running",
            "podIP": self.address,
            "podIPs": [{"ip": self.address}],
            "conditions": [{"type": "Ready", "status": "True"}],
        }
        api.call("PATCH", f"{self.pods}/{self.name}/status", {"status": status})

    def remove(self, api: Api) -> None:
        self.call_plugin("DEL")
        api.call("DELETE", f"{self.pods}/{self.name}?gracePeriodSeconds=0")
        os.close(self.descriptor)


def at_once(cluster: Cluster, pods: list[Pod], job: Callable[[Pod, Api], None]) -> None:
    """Runs `job` for each pod, in threads on the node that connect first and start together."""
    barrier = threading.Barrier(len(pods), action=cluster.settle, timeout=900)

    def run(pod: Pod) -> None:
        with cluster.api() as api, system.network(NODE_NETWORK):
            if cluster.peer:
                # Its plugin looks for ovnkube's socket at a fixed path.
                system.enter_mounts(cluster.pids["agent"])
            barrier.wait()
            job(pod, api)

    with ThreadPoolExecutor(len(pods)) as pool:
        list(pool.map(run, pods))


def start(cluster: Cluster, count: int, *, create_first: bool) -> list[Pod]:
    """Starts pods at once.

    With `create_first`, the network may prepare for the Pod objects, and the clock starts with the
    plugin. Otherwise it starts with the request that creates the Pod, and the plugin follows.
    """
    pods = [Pod(cluster) for _ in range(count)]

    def job(pod: Pod, api: Api) -> None:
        pod.started = time.monotonic()
        if not create_first:
            pod.create(api)
        pod.attach()

    if create_first:
        with cluster.api() as api:
            for pod in pods:
                pod.create(api)
            if cluster.peer:
                wait_for_annotation(api, pods)
    at_once(cluster, pods, job)
    with cluster.api() as api:
        for pod in pods:
            pod.report_running(api)
    return pods


def wait_for_annotation(api: Api, pods: list[Pod]) -> None:
    """ovnkube limits its request rate, so it can look idle before it has annotated all pods."""
    waiting = [pod.name for pod in pods]

    def is_done() -> bool:
        while waiting:
            metadata = api.call("GET", f"{PODS}/{waiting[-1]}")["metadata"]
            if "k8s.ovn.org/pod-networks" not in metadata.get("annotations", {}):
                return False
            waiting.pop()
        return True

    wait_until("the pods' annotations", is_done, 0.02)


def remove(cluster: Cluster, pods: list[Pod]) -> None:
    # With more at once, ovnkube's calls of ovs-vsctl overflow the database's listen queue.
    for first in range(0, len(pods), 16):
        at_once(cluster, pods[first : first + 16], Pod.remove)
    # A DEL may return before the ports are gone.
    cluster.settle()
    cluster.wait_for_switch()
