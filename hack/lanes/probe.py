"""The client and server that runs in each pod, host and external machine.

probe.py DIRECTORY NAME [ADDRESS...]  serves, and takes requests on DIRECTORY/NAME.sock
probe.py DIRECTORY                    passes on {NAME: [METHOD, ARGUMENT]} from standard input,
                                      to at most $AT_ONCE probes at a time

Servers record each arrival, so a datagram counts even if its reply is dropped. That record and the
watched connections are files, so that a pod resumes with its first packet after a reboot.
"""

import asyncio
import ctypes
import errno
import json
import os
import socket
import struct
import sys
from collections.abc import Coroutine
from contextlib import suppress
from ipaddress import ip_address
from itertools import cycle, product
from pathlib import Path
from typing import Any

PORTS = range(8080, 8086)
VXLAN = 4789
# With this file in its directory, a probe leaves that port to the kernel.
KERNEL_VXLAN = "kernel-vxlan"
SMALL, LARGE = 157, 4000
KINDS = {
    "TCP": (socket.SOCK_STREAM, 0),
    "UDP": (socket.SOCK_DGRAM, 0),
    "SCTP": (socket.SOCK_STREAM, socket.IPPROTO_SCTP),
}
IP_PKTINFO, IP_FREEBIND, SO_ATTACH_FILTER, TCP_RTO_MAX_MS = 8, 15, 26, 44
# Seconds between two watched connections.
WATCH_PACE = 2
# Ends an attempt before Linux repeats its INIT, after three seconds.
SCTP_HANDSHAKE = 2.9
# After this many seconds, a node delivers a DNS answer although OVN does not have its address yet.
MAX_DNS_HOLD = 3.5
# A token, an address, a port, a protocol, a size and a timeout.
Request = tuple[str, str, int, str, int, float]
# A DNS server, a protocol, a name, and whether to ask for IPv6.
Lookup = tuple[str, str, str, bool]


def open_socket(address: str, kind: int, protocol: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    own = socket.socket(family, kind | socket.SOCK_NONBLOCK, protocol)
    # A stream that backs off for minutes can miss the gap between two outages. Needs Linux 6.15.
    with suppress(OSError):
        own.setsockopt(socket.IPPROTO_TCP, TCP_RTO_MAX_MS, 5000)
        own.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, 240_000)
    return own


def source_for(address: str) -> str:
    with open_socket(address, *KINDS["UDP"]) as unused:
        unused.connect((address, 9))
        return str(unused.getsockname()[0])


class Probe:
    def __init__(self, base: str, name: str, addresses: list[str]) -> None:
        self.name, self.loop = name, asyncio.get_running_loop()
        self.addresses = addresses or [source_for("192.0.2.99"), source_for("2001:db8:9::9")]
        self.log, self.watched = Path(f"{base}.log"), Path(f"{base}.json")
        self.file = self.log.open("a", buffering=1)
        self.tasks: set[asyncio.Task[Any]] = set()
        # Groups of long-lived connections, each with the event that ends it.
        self.streams: list[tuple[asyncio.Event, list[asyncio.Task[str]]]] = []
        for protocol, port in product(KINDS, PORTS):
            # SCTP would offer all of a host's addresses to its peer, which NAT cannot translate.
            for address in self.addresses if protocol == "SCTP" else ("0.0.0.0", "::"):
                self.listen(address, port, protocol)
        for wildcard, headers in (("0.0.0.0", 28), ("::", 8)) if addresses else ():
            if not Path(base).with_name(KERNEL_VXLAN).exists():
                self.listen(wildcard, VXLAN, "UDP")
            self.sniff(wildcard, headers)
        self.watcher = self.spawn(self.repeat())

    def spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        self.tasks.add(task := self.loop.create_task(work))
        task.add_done_callback(self.tasks.discard)
        return task

    def listen(self, address: str, port: int, protocol: str) -> None:
        try:
            server = open_socket(address, *KINDS[protocol])
        except OSError:  # Such a kernel gets no SCTP cases.
            return
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.setsockopt(socket.SOL_IP, IP_FREEBIND, 1)
        if ":" in address:
            server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
            server.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVTCLASS, protocol == "UDP")
        else:
            server.setsockopt(socket.SOL_IP, IP_PKTINFO, 1)
            server.setsockopt(socket.SOL_IP, socket.IP_RECVTOS, protocol == "UDP")
        server.bind((address, port))
        if protocol != "UDP":
            server.listen(128)
        self.loop.add_reader(server, self.datagram if protocol == "UDP" else self.accept, server)

    def sniff(self, address: str, headers: int) -> None:
        """Records datagrams for ports that other programs own, such as BFD's and Geneve's."""
        raw = open_socket(address, socket.SOCK_RAW, socket.IPPROTO_UDP)
        # Classic BPF: accept a packet only if it has the length of a request.
        steps = ((0x80, 0, 0, 0), (0x15, 0, 1, headers + SMALL), (6, 0, 0, LARGE), (6, 0, 0, 0))
        code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
        program = struct.pack("HP", len(steps), ctypes.addressof(code))
        raw.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)

        def receive() -> None:
            packet, client = raw.recvfrom(LARGE)
            self.record(packet[headers:], client[0])

        self.loop.add_reader(raw, receive)

    def record(self, request: bytes, source: str, extra: str = "") -> bytes:
        if request.startswith(b"lane "):
            self.file.write(f"{request.split()[1].decode()} {source}\n")
        return f"{self.name} {source} {extra}".encode().ljust(len(request) - 1) + b"\n"

    def datagram(self, server: socket.socket) -> None:
        with suppress(OSError):
            request, [(level, kind, info), (_, _, tos)], _, client = server.recvmsg(LARGE, 128)
            reply = self.record(request, client[0], f"dscp={max(tos) >> 2}")
            # Reply from the address that was asked, through any interface.
            info = info[:16] + bytes(4) if level else bytes(4) + info[4:]
            server.sendmsg([reply], [(level, kind, info)], 0, client)

    def accept(self, server: socket.socket) -> None:
        async def answer(stream: socket.socket, source: str) -> None:
            with stream, suppress(OSError):
                stream.setblocking(False)
                while request := await asyncio.wait_for(self.line(stream), 300):
                    await self.loop.sock_sendall(stream, self.record(request, source))

        with suppress(OSError):
            stream, client = server.accept()
            self.spawn(answer(stream, client[0]))

    async def line(self, stream: socket.socket) -> bytes:
        data = b""
        while not data.endswith(b"\n") and (more := await self.loop.sock_recv(stream, LARGE)):
            data += more
        return data

    async def exchange(self, client: socket.socket, text: str, size: int) -> str:
        await self.loop.sock_sendall(client, text.encode().ljust(size - 1) + b"\n")
        reply = await self.line(client)
        return reply.decode().strip() if len(reply) == size else "truncated"

    async def handshake(self, address: str, port: int, protocol: str) -> socket.socket:
        """If a delayed INIT and its repetition are both answered, conntrack keeps the second
        INIT ACK's tag and the client the first. Only a new association can then succeed."""
        while True:
            with open_socket(address, *KINDS[protocol]) as client, suppress(TimeoutError):
                if protocol == "SCTP":
                    client.bind((self.addresses[":" in address], 0))
                async with asyncio.timeout(SCTP_HANDSHAKE if protocol == "SCTP" else None):
                    await self.loop.sock_connect(client, (address, port))
                return client.dup()

    async def connect(self, request: Request) -> str:
        """Returns the server's name and the address that it saw, or one word for a failure."""
        token, address, port, protocol, size, timeout = request
        try:
            async with asyncio.timeout(timeout):
                with await self.handshake(address, port, protocol) as client:
                    if port in (179, 10179):  # bgpd records nothing.
                        self.file.write(f"{token} connected\n")
                        return "connected"
                    return await self.exchange(client, f"lane {token}", size)
        except OSError as error:
            return errno.errorcode[error.errno or errno.ETIMEDOUT]

    async def repeat(self) -> None:
        requests = json.loads(self.watched.read_text()) if self.watched.exists() else []
        for number, request in enumerate(cycle(requests)):
            self.spawn(self.connect(request))
            await asyncio.sleep(WATCH_PACE if number >= len(requests) else 0.1)

    async def keep_open(self, client: socket.socket, end: asyncio.Event) -> str:
        try:
            with client:
                while True:
                    is_last = end.is_set()
                    reply = await asyncio.wait_for(self.exchange(client, "", LARGE), 240)
                    if is_last or " " not in reply:
                        return reply
                    # Less than the connection cache's lease.
                    await asyncio.sleep(0.6)
        except OSError as error:
            return errno.errorcode[error.errno or errno.ETIMEDOUT]

    async def ask(self, requests: list[Request]) -> list[str]:
        tasks: list[asyncio.Task[str]] = []
        for request in requests:
            tasks.append(self.spawn(self.connect(request)))
            # Keep pace with the datapath, because bursts overflow a virtual machine's queues.
            await asyncio.wait(tasks[-1:], timeout=request[-1] / 6)
        return await asyncio.gather(*tasks)

    async def send(self, datagrams: list[tuple[str, int, str, int, str]]) -> None:
        """Each has a source address and port, a destination address and port, and a token."""
        for source, source_port, address, port, token in datagrams:
            with open_socket(address, *KINDS["UDP"]) as client:
                client.bind((source, source_port))
                client.sendto(f"lane {token}\n".encode(), (address, port))

    async def resolve(self, server: str, protocol: str, name: str, is_v6: bool) -> str:
        """Asks once, and returns the address in the last record."""
        labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
        query = struct.pack("!3H6x", 1, 0x100, 1) + labels + bytes([0, 0, 28 if is_v6 else 1, 0, 1])
        with await self.handshake(server, 53, protocol) as client:
            client.send(len(query).to_bytes(2) + query if protocol == "TCP" else query)
            answer = await self.loop.sock_recv(client, 9000)
            while protocol == "TCP" and len(answer) < 2 + int.from_bytes(answer[:2]):
                answer += await self.loop.sock_recv(client, 9000) or bytes(9000)
        return str(ip_address(answer[-16:] if is_v6 else answer[-4:]))

    async def look_up(self, argument: tuple[list[Lookup], int, float]) -> list[tuple[str, str]]:
        """Connects after each lookup. Returns the addresses with the results."""
        (lookups, port, timeout), results = argument, []
        # A slow host can make a few answers overdue. More than a tenth of them is a fault.
        allowance = (len(lookups) + 9) // 10
        for lookup in lookups:
            address, start = "", self.loop.time()
            try:
                address = await asyncio.wait_for(self.resolve(*lookup), 12)
                is_overdue = self.loop.time() - start >= MAX_DNS_HOLD
                with await asyncio.wait_for(self.handshake(address, port, "TCP"), timeout) as own:
                    # The last field is tcpi_total_retrans.
                    is_late = any(own.getsockopt(socket.SOL_TCP, socket.TCP_INFO, 104)[100:])
                    if is_late and is_overdue and allowance:
                        is_late, allowance = False, allowance - 1
                    result = "retransmitted" if is_late else await self.exchange(own, "", SMALL)
            except OSError as error:
                result = errno.errorcode[error.errno or errno.ETIMEDOUT]
            results.append((address, result if address else f"no answer: {result}"))
        return results

    async def watch(self, requests: list[Request]) -> None:
        self.watcher.cancel()
        self.watched.write_text(json.dumps(requests))
        self.watcher = self.spawn(self.repeat())

    async def arrivals(self, prefix: str) -> list[list[str]]:
        lines = set(self.log.read_text().replace("\0", "\n").splitlines())
        return [line.split() for line in lines if line.startswith(prefix) and " " in line]

    async def open_streams(self, requests: list[Request]) -> None:
        end, tasks = asyncio.Event(), list[asyncio.Task[str]]()
        self.streams.append((end, tasks))
        for _, address, port, _, _, timeout in requests:
            client = open_socket(address, *KINDS["TCP"])
            with suppress(OSError):
                await asyncio.wait_for(self.loop.sock_connect(client, (address, port)), timeout)
            tasks.append(self.spawn(self.keep_open(client, end)))

    async def close_streams(self, _: object) -> list[str]:
        """Ends the group that was opened last."""
        end, tasks = self.streams.pop()
        end.set()
        return await asyncio.gather(*tasks)

    async def control(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            method, argument = json.loads(await reader.read())
            writer.write(json.dumps(await getattr(self, method)(argument)).encode())
        finally:
            writer.close()


async def relay(path: str, request: object, turns: asyncio.Semaphore) -> object:
    async with turns:
        reader, writer = await asyncio.open_unix_connection(path)
        writer.write(json.dumps(request).encode())
        writer.write_eof()
        return json.loads(await reader.read())


async def main(directory: str, name: str = "", *addresses: str) -> None:
    if name:
        probe = Probe(f"{directory}/{name}", name, list(addresses))
        server = await asyncio.start_unix_server(probe.control, f"{directory}/{name}.sock")
        await server.serve_forever()
    requests = json.load(sys.stdin)
    turns = asyncio.Semaphore(int(os.environ.get("AT_ONCE", len(requests))))
    calls = (relay(f"{directory}/{to}.sock", request, turns) for to, request in requests.items())
    print(json.dumps(dict(zip(requests, await asyncio.gather(*calls), strict=True))))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
