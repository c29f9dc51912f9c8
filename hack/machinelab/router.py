"""The router's services: a read-only image registry, and VLAN tagging for the trunk."""

import fcntl
import hashlib
import os
import select
import struct
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from .registry import MANIFEST
from .setups import REMOTE, VLAN

TUNSETIFF = 0x400454CA
TAP_WITHOUT_HEADER = 0x1002


class Registry(BaseHTTPRequestHandler):
    """Serves an image for every tag of its name. The path / returns the client's address."""

    def do_HEAD(self) -> None:
        self.send_headers()

    def do_GET(self) -> None:
        self.wfile.write(self.send_headers())

    def send_headers(self) -> bytes:
        match self.path.partition("?")[0].split("/"):
            case ["", "v2", *_, name, "manifests" | "blobs", reference]:
                file = Path(sys.argv[1], reference if reference.startswith("sha256:") else name)
                body = file.read_bytes() if file.is_file() else b""
            case _:
                body = self.client_address[0].encode()
        self.send_response(200 if body else 404)
        self.send_header("Content-Length", str(len(body)))
        if "/manifests/" in self.path:
            self.send_header("Content-Type", MANIFEST)
            self.send_header("Docker-Content-Digest", f"sha256:{hashlib.sha256(body).hexdigest()}")
        self.end_headers()
        return body


def open_tap(name: bytes) -> int:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name, TAP_WITHOUT_HEADER))
    return device


def connect_trunk() -> None:
    """Does the work of a VLAN device, which the host's kernel may lack."""
    tagged, untagged = open_tap(b"tagged"), open_tap(b"untagged")
    tag = struct.pack("!HH", 0x8100, VLAN)
    while True:
        for device in select.select([tagged, untagged], [], [])[0]:
            frame = os.read(device, 65536)
            if device == untagged:
                os.write(tagged, frame[:12] + tag + frame[12:])
            elif frame[12:16] == tag:
                os.write(untagged, frame[:12] + frame[16:])


if __name__ == "__main__":
    threading.Thread(target=connect_trunk, daemon=True).start()
    ThreadingHTTPServer((REMOTE, 80), Registry).serve_forever()
