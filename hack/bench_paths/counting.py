"""Runs a module in `hack/vm --icount`, with compiled traffic loops."""

import ctypes
import functools
import json
import os
import socket
import struct
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from bench_pods.system import BenchError

from .hosts import run

HERE = Path(__file__).parent
TIMEOUT = 3600


def in_machine(module: str, job: object) -> Any:
    """The module gets the job's file as its argument, and prints JSON."""
    hack = HERE.parent
    # Linux 6.1 tracks connections in all namespaces once Open vSwitch is loaded.
    kernel = os.environ.get("NOVERLAY_VM_KERNEL") or run(str(hack / "vm-kernel")).strip()
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "job.json"
        file.write_text(json.dumps(job))
        run("cc", "-O2", "-Wall", "-shared", "-fPIC", f"-o{directory}/loops.so", f"{HERE}/loops.c")
        command = ["env", f"NOVERLAY_VM_KERNEL={kernel}", str(hack / "vm")]
        command += ["--timeout", str(TIMEOUT), "--icount", "--debian"]
        command += ["python3", "-B", "-m", module, f"/run/machine{file}"]
        done = subprocess.run(command, cwd=hack, stdout=subprocess.PIPE, check=False)
    if done.returncode != 0:
        raise BenchError(f"hack/vm exited with status {done.returncode}")
    return json.loads(done.stdout)


@functools.cache
def _library() -> ctypes.CDLL:
    return ctypes.CDLL(str(Path(sys.argv[1]).with_name("loops.so")), use_errno=True)


def loop(name: str, *arguments: int | bytes) -> None:
    """In the machine, calls a function of loops.c."""
    if getattr(_library(), name)(*arguments) != 0:
        raise BenchError(f"{name}: {os.strerror(ctypes.get_errno())}")


def descriptor(opened: socket.socket) -> int:
    """Replaces Python's timeout with the kernel's."""
    opened.setblocking(True)
    for option in socket.SO_RCVTIMEO, socket.SO_SNDTIMEO:
        opened.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", 10, 0))
    return opened.fileno()


def socket_address(address: str, port: int) -> tuple[bytes, int]:
    """A `struct sockaddr` and its length."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    packed = socket.inet_pton(family, address)
    rest = bytes(4) + packed + bytes(4) if ":" in address else packed + bytes(8)
    whole = struct.pack("H", family) + struct.pack("!H", port) + rest
    return whole, len(whole)
