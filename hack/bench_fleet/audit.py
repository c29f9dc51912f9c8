"""The requests of the real daemons, from the API server's audit log."""

import json
import os
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

USER = "system:serviceaccount:noverlay-system:"


@dataclass
class Request:
    daemon: str
    source: str
    verb: str
    resource: str
    path: str
    query: dict[str, str]
    is_open: bool

    def is_write(self) -> bool:
        return self.verb not in ("get", "list", "watch")


class Audit:
    def __init__(self, path: Path) -> None:
        self.path, self.file = path, path.open("rb")
        self.partial = b""
        self.by_id: dict[str, Request] = {}
        self.lock = threading.Lock()

    def requests(self) -> list[Request]:
        """All successful requests so far, oldest first."""
        with self.lock:
            is_rotated = not os.path.samestat(self.path.stat(), os.fstat(self.file.fileno()))
            *lines, self.partial = (self.partial + self.file.read()).split(b"\n")
            if is_rotated:
                self.file.close()
                self.file = self.path.open("rb")
            for line in lines:
                self.add(json.loads(line))
            return list(self.by_id.values())

    def add(self, event: Any) -> None:
        user = event["user"].get("username", "")
        if user.startswith(USER) and event.get("responseStatus", {}).get("code", 500) < 300:
            path, _, query = event["requestURI"].partition("?")
            self.by_id[event["auditID"]] = Request(
                daemon=user.removeprefix(USER),
                source=event["sourceIPs"][0],
                verb=event["verb"],
                resource=event.get("objectRef", {}).get("resource", ""),
                path=path,
                query=dict(parse_qsl(query)),
                is_open=event["stage"] == "ResponseStarted",
            )
