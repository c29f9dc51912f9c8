"""Echo servers and clients in network namespaces, all within this process."""

import ctypes
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

KINDS = {
    "TCP": (socket.SOCK_STREAM, 0),
    "UDP": (socket.SOCK_DGRAM, 0),
    "SCTP": (socket.SOCK_STREAM, socket.IPPROTO_SCTP),
}
SMALL, LARGE = 100, 4000
TIMEOUT = 10.0
# How long to wait for an answer that must not arrive.
SILENCE = 2.0
LIBC = ctypes.CDLL(None, use_errno=True)
# An IPv4 and an IPv6 address.
Pair = tuple[str, str]


@dataclass(frozen=True)
class Peer:
    """A pod, a host or an external machine."""

    name: str
    netns: str
    addresses: Pair
    node: str | None = None

    @contextmanager
    def entered(self) -> Iterator[None]:
        with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{self.netns}") as there:
            if LIBC.setns(there.fileno(), 0):
                raise OSError(ctypes.get_errno(), f"cannot enter {self.netns}")
            try:
                yield
            finally:
                LIBC.setns(home.fileno(), 0)

    def open(self, protocol: str, address: str) -> socket.socket:
        with self.entered():
            family = socket.AF_INET6 if ":" in address else socket.AF_INET
            return socket.socket(family, *KINDS[protocol])

    def ask(
        self,
        address: str,
        port: int,
        protocol: str = "TCP",
        size: int = SMALL,
        *,
        source: str = "",
        source_port: int = 0,
        timeout: float = TIMEOUT,
    ) -> str:
        """Returns the server's name and the address that it saw, "refused" or "timeout"."""
        with self.open(protocol, address) as client:
            client.settimeout(timeout)
            try:
                client.bind((source, source_port))
                client.connect((address, port))
                client.sendall(b"\n".rjust(size))
                reply = client.makefile("rb").readline()
            except ConnectionRefusedError:
                return "refused"
            except TimeoutError:
                return "timeout"
            except OSError as error:
                return f"error: {error}"
        return reply.decode().strip() if len(reply) == size else "truncated"


def protocols() -> list[str]:
    """Those that the kernel has."""
    try:
        socket.socket(socket.AF_INET, *KINDS["SCTP"]).close()
    except OSError:
        return ["TCP", "UDP"]
    return list(KINDS)


def serve(peer: Peer, port: int = 8080, *, wildcard: bool = True) -> None:
    """Answers each request with one of the same size, until the process exits."""
    for protocol in protocols():
        # SCTP would offer all of a host's addresses to the client, which NAT cannot translate.
        for address in ("0.0.0.0", "::") if wildcard and protocol != "SCTP" else peer.addresses:
            server = peer.open(protocol, address)
            server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if ":" in address:
                server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            server.bind((address, port))
            if protocol != "UDP":
                server.listen(128)
            threading.Thread(target=_accept, args=(peer.name, server), daemon=True).start()


def _accept(name: str, server: socket.socket) -> None:
    while True:
        with suppress(OSError):
            if server.type == socket.SOCK_DGRAM:
                request, client = server.recvfrom(LARGE)
                server.sendto(f"{name} {client[0]}\n".encode().rjust(len(request)), client)
            else:
                stream, client = server.accept()
                reply = f"{name} {client[0]}\n".encode()
                threading.Thread(target=_answer, args=(stream, reply), daemon=True).start()


def _answer(stream: socket.socket, reply: bytes) -> None:
    with stream, suppress(OSError):
        stream.settimeout(TIMEOUT)
        stream.sendall(reply.rjust(len(stream.makefile("rb").readline())))
        # The client closes first. A server in TIME_WAIT outlasts the userspace datapath's conntrack
        # entry, and could then block a translated connection with the same source port.
        stream.recv(1)
