"""Usage: STOP_FILE [ADDRESS...]

Keeps TCP connections to the addresses busy until the file exists, and fails if one breaks.
Without addresses, it is their echo server.
"""

import socket
import sys
import threading
import time
from pathlib import Path

PORT = 7007


def echo(connection: socket.socket) -> None:
    while data := connection.recv(4096):
        connection.sendall(data)


def serve() -> None:
    server = socket.create_server(("", PORT))
    print("ready")
    while True:
        threading.Thread(target=echo, args=(server.accept()[0],)).start()


def exchange(stop: Path, addresses: list[str]) -> None:
    streams = [socket.create_connection((to, PORT), 60).makefile("rwb") for to in addresses * 8]
    print("ready")
    # More than one full-size packet.
    message = bytes(3000)
    longest, is_last = 0.0, False
    while not is_last:
        is_last = stop.exists()
        for stream in streams:
            start = time.monotonic()
            stream.write(message)
            stream.flush()
            if stream.read(len(message)) != message:
                sys.exit("a server closed its connection")
            longest = max(longest, time.monotonic() - start)
        time.sleep(0.2)
    print(f"{len(streams)} connections, longest pause {longest:.2f} s")


if sys.argv[2:]:
    exchange(Path(sys.argv[1]), sys.argv[2:])
else:
    serve()
