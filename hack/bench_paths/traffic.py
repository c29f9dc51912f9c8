"""Traffic between two pods. This process holds the sockets of both ends."""

import socket
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from .hosts import Pods, wait_until

IP_MTU = 14
PAYLOAD = bytes(64)
CHUNK = 1 << 18
TIMEOUT = 10.0
# Datagrams of this size need three fragments at the pod MTU.
FRAGMENTED_MTUS = 2
FRAGMENTED_DATAGRAMS = 10


@dataclass(frozen=True)
class Connection:
    client: socket.socket
    server: socket.socket

    def set_timeout(self, seconds: float) -> None:
        self.client.settimeout(seconds)
        self.server.settimeout(seconds)

    def exchange(self, count: int) -> None:
        """Sends `count` requests and replies, one packet at a time."""
        for _ in range(count):
            self.client.send(PAYLOAD)
            self.server.send(self.server.recv(len(PAYLOAD)))
            self.client.recv(len(PAYLOAD))


@contextmanager
def udp(pods: Pods) -> Iterator[Connection]:
    with pods[0].open(socket.SOCK_DGRAM) as client, pods[1].open(socket.SOCK_DGRAM) as server:
        client.connect(server.getsockname())
        server.connect(client.getsockname())
        connection = Connection(client, server)
        connection.set_timeout(TIMEOUT)
        yield connection


@contextmanager
def tcp(pods: Pods) -> Iterator[Connection]:
    with pods[0].open(socket.SOCK_STREAM) as client, pods[1].open(socket.SOCK_STREAM) as listener:
        listener.listen()
        listener.settimeout(TIMEOUT)
        client.settimeout(TIMEOUT)
        client.connect(listener.getsockname())
        with listener.accept()[0] as server:
            server.settimeout(TIMEOUT)
            yield Connection(client, server)


def wait_for_pods(pods: Pods) -> None:
    """Waits for one exchange. OVN may drop packets while it resolves addresses."""

    def answers() -> bool:
        with suppress(TimeoutError), udp(pods) as connection:
            connection.set_timeout(1)
            connection.exchange(1)
            return True
        return False

    wait_until("the pods to reach each other", answers, 30)


def pod_mtu(pods: Pods) -> int:
    with udp(pods) as connection:
        return connection.client.getsockopt(socket.IPPROTO_IP, IP_MTU)


def round_trip(pods: Pods, count: int) -> float:
    """The median round trip, in microseconds."""
    times = []
    with udp(pods) as connection:
        for _ in range(count):
            start = time.perf_counter()
            connection.exchange(1)
            times.append(time.perf_counter() - start)
    return statistics.median(times) * 1e6


def throughput(pods: Pods, seconds: float) -> float:
    """The payload that one TCP stream delivers, in Mbit/s."""

    def send(client: socket.socket, until: float) -> None:
        chunk = bytes(CHUNK)
        while time.perf_counter() < until:
            client.sendall(chunk)
        client.shutdown(socket.SHUT_WR)

    buffer, received = bytearray(CHUNK), 0
    with tcp(pods) as connection, ThreadPoolExecutor(1) as pool:
        # Otherwise the receiver wakes up for every segment, and competes with ovs-vswitchd.
        connection.server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, CHUNK // 4)
        start = time.perf_counter()
        sender = pool.submit(send, connection.client, start + seconds)
        while length := connection.server.recv_into(buffer):
            received += length
        elapsed = time.perf_counter() - start
        sender.result()
    return received * 8 / 1e6 / elapsed


def fragmented_datagrams(pods: Pods) -> int:
    """How many of FRAGMENTED_DATAGRAMS arrive. They alternate between the directions."""
    datagram, arrived = bytes(FRAGMENTED_MTUS * pod_mtu(pods)), 0
    with udp(pods) as connection:
        connection.exchange(2)
        connection.set_timeout(0.3)
        ends = connection.client, connection.server
        for number in range(FRAGMENTED_DATAGRAMS):
            with suppress(TimeoutError):
                ends[number % 2].send(datagram)
                arrived += ends[1 - number % 2].recv(len(datagram) + 1) == datagram
    return arrived
