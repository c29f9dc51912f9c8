"""Usage: serve PORT... or connect PROTOCOL,ADDRESS,PORT...

The latter prints 1 for each answer, and 0 otherwise.
"""

import select
import socket
import sys
import time

SECONDS = 3


def serve(ports: list[int]) -> None:
    sockets = []
    for port in ports:
        udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        udp.bind(("::", port))
        tcp = socket.create_server(("::", port), family=socket.AF_INET6, dualstack_ipv6=True)
        sockets += [udp, tcp]
    while True:
        for ready in select.select(sockets, [], [])[0]:
            if ready.type == socket.SOCK_DGRAM:
                ready.sendto(*ready.recvfrom(1))
            else:
                ready.accept()[0].close()


def start(protocol: str, address: str, port: str) -> socket.socket:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    client = socket.socket(family, socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM)
    client.setblocking(False)
    client.connect_ex((address, int(port)))
    if protocol == "udp":
        client.send(b"x")
    return client


def is_answered(client: socket.socket, deadline: float) -> bool:
    ready = select.select([client], [], [], max(0, deadline - time.monotonic()))[0]
    return bool(ready) and client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0


if sys.argv[1] == "serve":
    serve([int(port) for port in sys.argv[2:]])
else:
    clients = [start(*target.split(",")) for target in sys.argv[2:]]
    end = time.monotonic() + SECONDS
    print(*(int(is_answered(client, end)) for client in clients))
