"""The network namespaces of two nodes and their pods, and commands that run in them."""

import json
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench_pods import system
from bench_pods.system import BenchError

NODES = ("n1", "n2")
UPLINK, MANAGEMENT_PORT = "eth0", "ovn-k8s-mp0"


def run(*words: str, stdin: str = "", env: dict[str, str] | None = None) -> str:
    try:
        done = subprocess.run(
            words, input=stdin, env=env, capture_output=True, text=True, check=False
        )
    except OSError as error:
        raise BenchError(f"cannot run {words[0]}: {error.strerror}") from error
    if done.returncode != 0:
        raise BenchError(f"{' '.join(words)}: {done.stderr.strip()}")
    return done.stdout


def wait_until(what: str, is_done: Callable[[], bool], seconds: int = 120) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        if time.monotonic() > deadline:
            raise BenchError(f"timed out after {seconds} s waiting for {what}")
        time.sleep(0.1)


def packet_count(table: str, device: str) -> int:
    """The packets that a device has received and sent, from the text of /proc/net/dev."""
    for line in table.splitlines():
        name, _, counters = line.partition(":")
        if name.strip() == device:
            fields = counters.split()
            return int(fields[1]) + int(fields[9])
    raise BenchError(f"there is no device {device}")


@dataclass(frozen=True)
class Host:
    """A network namespace. A node also has a directory with the sockets of OVS and OVN."""

    namespace: str
    sockets: Path | None = None
    # Where OVS and OVN are installed, if the machine's are not used.
    installation: Path | None = None
    # A command in front of every other.
    wrapper: tuple[str, ...] = ()

    def entered(self) -> AbstractContextManager[None]:
        return system.network(f"/run/netns/{self.namespace}")

    def run(self, *words: str, stdin: str = "") -> str:
        env = dict(os.environ)
        if self.sockets:
            env |= dict.fromkeys(("OVS_RUNDIR", "OVN_RUNDIR", "OVS_LOGDIR"), str(self.sockets))
        if self.installation:
            own = shutil.which(words[0], path=f"{self.installation}/bin:{self.installation}/sbin")
            words = own or words[0], *words[1:]
        with self.entered():
            return run(*self.wrapper, *words, stdin=stdin, env=env)

    def ip(self, *words: str) -> Any:
        return json.loads(self.run("ip", "-json", *words))

    def open(self, family: int, kind: int, protocol: int = 0) -> socket.socket:
        with self.entered():
            return socket.socket(family, kind, protocol)

    def packets(self, device: str) -> int:
        with self.entered():
            return packet_count(Path("/proc/thread-self/net/dev").read_text(), device)


@dataclass(frozen=True)
class Pod:
    node: Host
    host: Host
    address: str

    def open(self, kind: int) -> socket.socket:
        """A socket on a free port of the pod's address."""
        opened = self.host.open(socket.AF_INET, kind)
        opened.bind((self.address, 0))
        return opened


Pods = tuple[Pod, Pod]
