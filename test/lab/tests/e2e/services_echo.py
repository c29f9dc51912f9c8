"""An echo server and its client for the Service tests.

serve NAME ADDRESS...: answers TCP connections and UDP packets on port 8080 with NAME and the
    client's address.
ask PROTOCOL,ADDRESS,PORT,SOURCE_PORT...: prints one line per argument: the answer, "refused"
    or "timeout".
"""

import selectors
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

KINDS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}


def open_socket(protocol: str, address: str) -> socket.socket:
    return socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, KINDS[protocol])


def serve(name: str, addresses: list[str]) -> None:
    selector = selectors.DefaultSelector()
    for address in addresses:
        for protocol in KINDS:
            server = open_socket(protocol, address)
            server.bind((address, 8080))
            if protocol == "tcp":
                server.listen(128)
            selector.register(server, selectors.EVENT_READ, server)
    while True:
        for key, _ in selector.select():
            with suppress(OSError):
                answer(name, key.data)


def answer(name: str, server: socket.socket) -> None:
    if server.type == socket.SOCK_STREAM:
        connection, peer = server.accept()
        with connection:
            connection.sendall(f"{name} {peer[0]}".encode())
    else:
        _, peer = server.recvfrom(64)
        server.sendto(f"{name} {peer[0]}".encode(), peer)


def ask(question: str) -> str:
    protocol, address, port, source_port = question.split(",")
    with open_socket(protocol, address) as client:
        client.settimeout(2.5)
        if client.family == socket.AF_INET6:
            client.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        client.bind(("", int(source_port)))
        try:
            client.connect((address, int(port)))
            if protocol == "udp":
                client.send(b"?")
            return client.recv(128).decode()
        except ConnectionRefusedError:
            return "refused"
        except TimeoutError:
            return "timeout"
        except OSError as error:
            return f"error {error}"


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        serve(sys.argv[2], sys.argv[3:])
    else:
        with ThreadPoolExecutor(16) as pool:
            print("\n".join(pool.map(ask, sys.argv[2:])))
