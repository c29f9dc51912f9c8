"""Long-lived TCP connections that exchange full-size packets all the time."""

import socket
import threading
import time
from contextlib import suppress

from .sockets import LARGE, TIMEOUT, Peer

PORT = 7000


def serve(peer: Peer) -> None:
    for address in set(peer.addresses):
        server = peer.open("TCP", address)
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((address, PORT))
        server.listen(128)
        threading.Thread(target=_accept, args=(server,), daemon=True).start()


def _accept(server: socket.socket) -> None:
    while True:
        threading.Thread(target=_echo, args=(server.accept()[0],), daemon=True).start()


def _echo(stream: socket.socket) -> None:
    with stream, suppress(OSError):
        while data := stream.recv(LARGE, socket.MSG_WAITALL):
            stream.sendall(data)


class Stream:
    def __init__(self, client: Peer, address: str, port: int) -> None:
        self.name = f"{client.name} to {address} {port}"
        self.socket = client.open("TCP", address)
        self.socket.settimeout(3 * TIMEOUT)
        self.socket.connect((address, port))
        self.pause, self.result, self.is_ending = 0.0, "open", False
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self) -> None:
        with self.socket, self.socket.makefile("rb") as replies:
            while self.result == "open":
                is_last, began = self.is_ending, time.monotonic()
                try:
                    self.socket.sendall(bytes(LARGE))
                    if len(replies.read(LARGE)) < LARGE:
                        self.result = "closed"
                    elif is_last:
                        self.result = "survived"
                except OSError as error:
                    self.result = str(error)
                self.pause = max(self.pause, time.monotonic() - began)
                time.sleep(0.2)

    def end(self) -> str:
        """Returns "survived" if one more exchange succeeds."""
        self.is_ending = True
        self.thread.join()
        return self.result
