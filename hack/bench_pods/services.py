"""Creates Services, and times how long a changed endpoint takes to accept a connection."""

import ipaddress
import select
import socket
import struct
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass

from . import pods, system
from .cluster import NAMESPACE, NODE, Cluster, wait_until
from .system import BenchError

SERVICES = f"/api/v1/namespaces/{NAMESPACE}/services"
SLICES = f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices"
PORT = 8080
# Within the lab's Service and cluster subnets. No node has the endpoints' subnets.
FIRST_CLUSTER_IP = ipaddress.ip_address("10.254.1.0")
FIRST_ENDPOINT = ipaddress.ip_address("10.128.128.0")
WRITERS = 4
# The client connects every 2 ms, or after 2% of the time so far if that is longer.
PROBE_INTERVAL, PROBE_SHARE = 0.002, 0.02
PROBE_TIMEOUT = 120


@dataclass
class Change:
    """Seconds from a write until the Northbound database had it, and until it took effect."""

    northbound: float
    datapath: float


def endpoint_slice(number: int, addresses: list[str], node: str) -> object:
    name = f"service-{number}"
    conditions = {"ready": True, "serving": True, "terminating": False}
    return {
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "ports": [{"name": "http", "protocol": "TCP", "port": PORT}],
        "endpoints": [
            {"addresses": [address], "nodeName": node, "conditions": conditions}
            for address in addresses
        ],
    }


def create(cluster: Cluster, numbers: range) -> None:
    """Creates ClusterIP Services with two endpoints each, and waits for their load balancers."""

    def write(share: range) -> None:
        with cluster.api() as api:
            for number in share:
                addresses = [str(FIRST_ENDPOINT + 2 * number + offset) for offset in (0, 1)]
                api.call("POST", SLICES, endpoint_slice(number, addresses, "other"))
                ports = [{"name": "http", "port": PORT}]
                spec = {"clusterIP": str(FIRST_CLUSTER_IP + number), "ports": ports}
                metadata = {"name": f"service-{number}"}
                api.call("POST", SERVICES, {"metadata": metadata, "spec": spec})

    missing = {f"{FIRST_CLUSTER_IP + number}:{PORT}" for number in numbers}
    with cluster.north() as north, ThreadPoolExecutor(WRITERS) as pool:

        def is_done() -> bool:
            read = {"op": "select", "table": "Load_Balancer", "where": [], "columns": ["vips"]}
            for row in north.transact(read)[0]["rows"]:
                missing.difference_update(vip for vip, backends in row["vips"][1] if backends)
            return not missing

        list(pool.map(write, [numbers[first::WRITERS] for first in range(WRITERS)]))
        wait_until("the load balancers", is_done, 1)
    cluster.settle()


class Prober:
    """A client pod and two server pods, which take turns as the endpoint of the first Service."""

    def __init__(self, cluster: Cluster, stack: ExitStack) -> None:
        self.cluster = cluster
        self.pods = pods.start(cluster, 3, create_first=True)
        self.client, *servers = self.pods
        self.vip = str(FIRST_CLUSTER_IP)
        self.servers: list[tuple[str, socket.socket]] = []
        for pod in self.pods:
            with system.network(pod.network):
                # The userspace datapath does not complete checksums.
                command = ["ethtool", "-K", "eth0", "tx", "off"]
                subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
                if pod in servers:
                    listener = stack.enter_context(socket.create_server((pod.address, PORT)))
                    listener.setblocking(False)
                    self.servers.append((pod.address, listener))

    def through_api(self, count: int) -> list[Change]:
        """Changes the EndpointSlice."""
        with self.cluster.api() as api:

            def send(address: str) -> None:
                api.send("PUT", f"{SLICES}/service-0", endpoint_slice(0, [address], NODE))

            return self.repeat(count, send, api.receive)

    def through_northbound(self, count: int) -> list[Change]:
        """Changes the agent's load balancer directly, which is the floor that OVN sets."""
        vip = f"{self.vip}:{PORT}"
        with self.cluster.north() as north:
            current = ["map", [[vip, f"{self.servers[0][0]}:{PORT}"]]]
            find = {"op": "select", "table": "Load_Balancer", "where": [["vips", "==", current]]}
            where = [["_uuid", "==", north.transact(find)[0]["rows"][0]["_uuid"]]]

            def send(address: str) -> None:
                row = {"vips": ["map", [[vip, f"{address}:{PORT}"]]]}
                update = {"op": "update", "table": "Load_Balancer", "where": where, "row": row}
                north.send("transact", update)

            return self.repeat(count, send, north.receive)

    def repeat(
        self, count: int, send: Callable[[str], None], receive: Callable[[], object]
    ) -> list[Change]:
        changes = []
        for _ in range(count):
            self.servers.reverse()
            changes.append(self.change(send))
            receive()
            self.cluster.settle()
        return changes

    def change(self, send: Callable[[str], None]) -> Change:
        """Opens connections to the ClusterIP until the new endpoint has accepted one."""
        address, listener = self.servers[0]
        drain(listener)
        with self.cluster.north() as north, ExitStack() as connections:
            north.monitor("Load_Balancer", "vips")
            started = due = time.monotonic()
            written = None
            send(address)
            while (now := time.monotonic()) < started + PROBE_TIMEOUT:
                if now >= due:
                    connections.enter_context(self.connect())
                    due = now + max(PROBE_INTERVAL, PROBE_SHARE * (now - started))
                timeout = max(0, due - time.monotonic())
                ready = select.select([listener, north.socket], [], [], timeout)[0]
                elapsed = time.monotonic() - started
                if north.socket in ready:
                    north.read()
                    if written is None and f"{address}:{PORT}" in str(north.take_rows()):
                        written = elapsed
                if listener in ready:
                    if written is None:
                        raise BenchError(f"{address} accepted a connection before the change")
                    return Change(written, elapsed)
        raise BenchError(f"{address} has accepted no connection after {PROBE_TIMEOUT} s")

    def connect(self) -> socket.socket:
        with system.network(self.client.network):
            client = socket.socket()
        client.setblocking(False)
        # Closing sends a reset, so that the connection leaves no state behind.
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.connect_ex((self.vip, PORT))
        return client


def drain(listener: socket.socket) -> None:
    with suppress(BlockingIOError):
        while True:
            listener.accept()[0].close()
