"""A DNS server that never repeats an address, and a server for those addresses.

resolver.py ADDRESS...

The first label can ask for more: `many` returns 150 addresses, `fixed` always the same one, and
`slow` that one late. `at-HEX` returns the given address, and `lasting-ANY` a long TTL.
"""

import asyncio
import socket
import struct
import sys
from contextlib import suppress
from ipaddress import ip_network
from itertools import count

# No node or VTEP may have an address in these.
RANGES = ("100.100.0.0/16", "2001:db8:53::/64")
# Offsets in those ranges.
FIXED, UNRESOLVED, CACHED, FIRST = 1, 2, 3, 300
ECHO_PORT = 8053
IPV6_MTU = 24
A, CNAME, AAAA = 1, 5, 28
OFFSETS = count(FIRST, 2)
# By first label, the CNAME targets that last longer than their addresses.
ALIASES = {b"alias": "target.cdn.test", b"denied": "behind.lane.example"}
SLOW = 1.5


def respond(query: bytes) -> bytes:
    end = query.index(0, 12) + 5
    label, kind = query[13 : 13 + query[12]], query[end - 3]
    offsets = [next(OFFSETS) for _ in range(150 if label == b"many" else 1)]
    # The nodes resolve this name themselves and keep its addresses for an hour. With a short TTL,
    # the constant flow changes would take CPU time from all later steps.
    ttl = 3600 if label == b"denied" or label.startswith(b"lasting-") else 1

    def record(owner: int, kind: int, data: bytes, ttl: int) -> bytes:
        return struct.pack("!HHHIH", 0xC000 | owner, kind, 1, ttl, len(data)) + data

    labels = [*ALIASES.get(label, "edge.example").encode().split(b"."), b""]
    target = b"".join(bytes([len(own)]) + own for own in labels)
    records = [record(12, CNAME, target, 3600 if label in ALIASES else ttl)]
    for offset in [FIXED] if label in (b"fixed", b"slow") else offsets:
        address = ip_network(RANGES[kind == AAAA])[offset].packed
        if label.startswith(b"at-"):
            address = bytes.fromhex(label[3:].decode())
        records.append(record(end + 12, kind, address, ttl))
    header = struct.pack("!5H", 0x8180, 1, len(records), 0, 0)
    return b"".join([query[:2], header, query[12:end], *records])


def datagram(server: socket.socket) -> None:
    with suppress(OSError):
        query, client = server.recvfrom(512)
        server.sendto(respond(query), client)


async def stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError, EOFError):
        response = respond(await reader.readexactly(int.from_bytes(await reader.readexactly(2))))
        await asyncio.sleep(SLOW if response.startswith(b"\4slow", 12) else 0)
        writer.write(len(response).to_bytes(2))
        writer.write(response)
    writer.close()


async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while line := await reader.readline():
            writer.write(b"echo server".ljust(len(line) - 1) + b"\n")
    writer.close()


async def main(addresses: list[str]) -> None:
    for address in addresses:
        server = socket.socket(
            socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM
        )
        # As DNS servers do. Path MTU discovery would cost the first large answer through a tunnel.
        if ":" in address:
            server.setsockopt(socket.IPPROTO_IPV6, IPV6_MTU, 1280)
        server.bind((address, 53))
        asyncio.get_running_loop().add_reader(server, datagram, server)
    await asyncio.start_server(stream, addresses, 53)
    await (await asyncio.start_server(echo, port=ECHO_PORT)).serve_forever()


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
