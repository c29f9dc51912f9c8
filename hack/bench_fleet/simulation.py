"""Simulated kubelets, and simulated agents that repeat the real client's requests."""

import json
import re
import selectors
import ssl
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from typing import Any
from urllib.parse import urlencode

from bench_pods.clients import Api
from bench_pods.system import BenchError

from . import objects
from .audit import Audit, Request
from .lab import CLIENT, Server

# The kubelet's default nodeStatusReportFrequency.
STATUS_SECONDS = 300


@contextmanager
def background(work: Callable[[threading.Event], None]) -> Iterator[None]:
    """Runs a function until the block ends, and then raises its error, if any."""
    stop = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(work, stop)
        try:
            yield
        finally:
            stop.set()
        result.result()


def kubelets(server: Server, nodes: int, stop: threading.Event) -> None:
    start, sent = time.monotonic(), 0
    with closing(server.connect()) as api:
        while not stop.wait(start + sent * STATUS_SECONDS / nodes - time.monotonic()):
            path = f"/api/v1/nodes/{objects.name(sent % nodes)}/status"
            api.call("PATCH", path, {"status": {"conditions": objects.conditions()}})
            sent += 1


def renamed(text: str, agent: int) -> str:
    return re.sub(rf"\b{CLIENT}\b", objects.name(agent), text)


class Watches:
    """Watches with one connection each, whose events are only counted."""

    def __init__(self, server: Server) -> None:
        self.server, self.selector = server, selectors.DefaultSelector()
        self.bytes = 0

    def open(self, path: str, query: dict[str, str], agents: int) -> None:
        version = self.server.get(f"{path}?limit=1")["metadata"]["resourceVersion"]
        for agent in range(agents):
            own = {key: renamed(value, agent) for key, value in query.items()}
            own |= {"watch": "true", "resourceVersion": version, "timeoutSeconds": "86400"}
            api = self.server.connect()
            api.send("GET", f"{path}?{urlencode(own)}")
            if (status := api.connection.getresponse().status) != 200:
                raise BenchError(f"cannot watch {path}: status {status}")
            api.connection.sock.setblocking(False)
            self.selector.register(api.connection.sock, selectors.EVENT_READ, api)

    def drain(self, stop: threading.Event) -> None:
        while not stop.is_set():
            for key, _ in self.selector.select(0.5):
                with suppress(ssl.SSLWantReadError):
                    if not (data := key.data.connection.sock.recv(1 << 16)):
                        raise BenchError(f"the API server closed {key.data.request}")
                    self.bytes += len(data)
        for key in self.selector.get_map().values():
            key.data.close()
        self.selector.close()


def repeat_writes(server: Server, audit: Audit, agents: int, stop: threading.Event) -> None:
    """Copies each heartbeat and NodeRoutes report of the real client for every simulated agent."""
    source, seen = server.address_of(CLIENT), len(audit.requests())
    with closing(server.connect()) as api:
        while not stop.wait(1):
            new = audit.requests()[seen:]
            seen += len(new)
            for request in new:
                is_report = request.resource in ("leases", "noderoutes") and request.is_write()
                if is_report and request.source == source:
                    copy(api, request, agents)


def copy(api: Api, request: Request, agents: int) -> None:
    body: Any = api.call("GET", request.path)
    body["metadata"] = {key: body["metadata"][key] for key in ("name", "labels")}
    for agent in range(agents):
        path, text = renamed(request.path, agent), renamed(json.dumps(body), agent)
        headers = {"Content-Type": "application/apply-patch+yaml"}
        api.request = f"PATCH {path}"
        api.connection.request("PATCH", f"{path}?{urlencode(request.query)}", text, headers)
        api.receive()
