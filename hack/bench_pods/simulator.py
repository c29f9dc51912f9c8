"""A proxy in front of the lab's API server that serves some collections itself."""

import http.client
import json
import queue
import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

from . import system
from .cluster import DIRECTORY, LAB, NODE, Cluster

UNDERLAY = f"/run/netns/nvl-{LAB}-underlay"
# This request of each list gets a 429.
THROTTLED_REQUEST = 10


@dataclass
class Collection:
    size: int
    item: Callable[[int], str]
    # The requests of the latest list, and all objects that were sent.
    requests: int = 0
    sent: int = 0
    # The events for the latest watch, or None if no watch followed the latest list.
    events: queue.SimpleQueue[str] | None = field(default=None, repr=False)

    def page(self, start: int, limit: int) -> str | None:
        if start == 0:
            self.requests, self.events = 0, None
        self.requests += 1
        if self.requests == THROTTLED_REQUEST:
            return None
        end = min(start + limit, self.size)
        self.sent += end - start
        metadata = {"resourceVersion": "1", "continue": str(end) if end < self.size else ""}
        items = ",".join(map(self.item, range(start, end)))
        return f'{{"metadata":{json.dumps(metadata)},"items":[{items}]}}'

    def notify(self, kind: str, item: str) -> None:
        if self.events is None:
            raise system.BenchError("the node-agent does not watch a simulated collection")
        self.events.put(f'{{"type":"{kind}","object":{item}}}\n')

    def expire(self) -> None:
        """Forces a new list."""
        self.notify("ERROR", '{"kind":"Status","code":410,"reason":"Expired"}')
        self.events = None


class Simulator(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, upstream: str) -> None:
        super().__init__((upstream.rsplit(":", 1)[0], 0), Handler)
        self.upstream = upstream
        # By URL path.
        self.collections: dict[str, Collection] = {}
        files = DIRECTORY / "underlay"
        self.trust = ssl.create_default_context(cafile=files / "ca.crt")
        self.trust.verify_flags &= ~ssl.VERIFY_X509_STRICT
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(files / "server.crt", files / "server.key")
        self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)


class Handler(BaseHTTPRequestHandler):
    server: Simulator
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # The node-agent closes watches and restarts.
        with suppress(OSError, http.client.HTTPException):
            super().handle()

    def do_GET(self) -> None:
        path, _, text = self.path.partition("?")
        query = dict(parse_qsl(text))
        collection = self.server.collections.get(path)
        if collection is None or f"spec.nodeName={NODE}" in query.get("fieldSelector", ""):
            self.forward()
        elif "watch" in query:
            # Without bookmarks, the node-agent would abandon a longer watch.
            self.respond(200, watch(collection, 60))
        else:
            page = collection.page(int(query.get("continue", 0)), int(query["limit"]))
            self.respond(200 if page else 429, iter([(page or "Too many requests").encode()]))

    def forward(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        upstream = http.client.HTTPSConnection(self.server.upstream, context=self.server.trust)
        with closing(upstream):
            upstream.request(self.command, self.path, body or None, dict(self.headers))
            response = upstream.getresponse()
            self.respond(response.status, iter(response.read1, b""))

    do_POST = do_PUT = do_PATCH = do_DELETE = forward

    def respond(self, status: int, chunks: Iterator[bytes]) -> None:
        self.send_response_only(status)
        self.send_header("Transfer-Encoding", "chunked")
        if status == 429:
            self.send_header("Retry-After", "1")
        self.end_headers()
        for chunk in chunks:
            self.wfile.write(b"%x\r\n%s\r\n" % (len(chunk), chunk))
        self.wfile.write(b"0\r\n\r\n")


def watch(collection: Collection, seconds: int) -> Iterator[bytes]:
    events = collection.events = collection.events or queue.SimpleQueue()
    deadline = time.monotonic() + seconds
    with suppress(queue.Empty):
        while True:
            yield events.get(timeout=max(0, deadline - time.monotonic())).encode()


@contextmanager
def running(cluster: Cluster) -> Iterator[Simulator]:
    """Redirects the node's new API connections to a simulator, for the rest of the lab's life."""
    upstream = cluster.endpoint[0]
    address, port = upstream.rsplit(":", 1)
    # Threads inherit the network namespace.
    with system.network(UNDERLAY):
        server = Simulator(upstream)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        rules = f"""table ip simulator {{
            chain prerouting {{
                type nat hook prerouting priority dstnat
                ip daddr {address} tcp dport {port} dnat to {address}:{server.server_port}
            }}
        }}"""
        subprocess.run(["nft", "-f", "-"], input=rules, text=True, check=True)
    with server:
        try:
            yield server
        finally:
            server.shutdown()
