"""Minimal clients for the API server and OVSDB. Both can send a request without waiting."""

import http.client
import json
import socket
import ssl
from collections import deque
from pathlib import Path
from typing import Any

from .system import BenchError

TIMEOUT = 120


class Api:
    """One connection to the API server, opened in the current network namespace."""

    def __init__(self, address: str, context: ssl.SSLContext) -> None:
        self.connection = http.client.HTTPSConnection(address, context=context, timeout=TIMEOUT)
        self.connection.connect()
        self.request = ""

    def send(self, method: str, path: str, body: object = None) -> None:
        kind = "strategic-merge-patch+json" if method == "PATCH" else "json"
        data = None if body is None else json.dumps(body).encode()
        self.request = f"{method} {path}"
        self.connection.request(method, path, data, {"Content-Type": f"application/{kind}"})

    def receive(self) -> Any:
        response = self.connection.getresponse()
        body = response.read()
        if response.status >= 300:
            raise BenchError(f"{self.request}: {response.status} {body.decode()}")
        return json.loads(body)

    def call(self, method: str, path: str, body: object = None) -> Any:
        self.send(method, path, body)
        return self.receive()

    def close(self) -> None:
        self.connection.close()


class Ovsdb:
    """One JSON-RPC session (RFC 7047) on a Unix socket, where the server sends no echo requests."""

    def __init__(self, path: Path, database: str) -> None:
        self.database = database
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(TIMEOUT)
        self.socket.connect(str(path))
        self.text = ""
        self.replies: deque[Any] = deque()
        self.updates: deque[Any] = deque()

    def read(self) -> None:
        """Reads once from the socket, and queues the complete messages."""
        data = self.socket.recv(1 << 22)
        if not data:
            raise BenchError(f"{self.database}: the server closed the connection")
        self.text += data.decode("latin-1")
        while self.text:
            try:
                message, end = json.JSONDecoder().raw_decode(self.text)
            except ValueError:
                return
            self.text = self.text[end:].lstrip()
            if message.get("method") == "update":
                self.updates.append(message["params"][1])
            else:
                self.replies.append(message)

    def send(self, method: str, *params: object) -> None:
        request = {"id": 0, "method": method, "params": [self.database, *params]}
        self.socket.sendall(json.dumps(request).encode())

    def receive(self) -> Any:
        while not self.replies:
            self.read()
        reply = self.replies.popleft()
        results = reply["result"] if isinstance(reply["result"], list) else []
        if reply["error"] or any(result and "error" in result for result in results):
            raise BenchError(f"{self.database}: {reply}")
        return reply["result"]

    def transact(self, *operations: object) -> Any:
        self.send("transact", *operations)
        return self.receive()

    def monitor(self, table: str, *columns: str) -> None:
        """Subscribes to changes, without the current rows."""
        self.send("monitor", table, {table: {"columns": columns, "select": {"initial": False}}})
        self.receive()

    def take_rows(self) -> list[Any]:
        """The new contents of the rows that have changed since the last call."""
        changes = [c for update in self.updates for rows in update.values() for c in rows.values()]
        self.updates.clear()
        return [change["new"] for change in changes if "new" in change]

    def close(self) -> None:
        self.socket.close()
