"""Namespaces of threads, the CPU time and memory of processes, and the peer's directory."""

import argparse
import ctypes
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

CLONE_FS = 0x200
CLONE_NEWNS = 0x20000
CLONE_NEWNET = 0x40000000
OWN_NETWORK = "/proc/thread-self/ns/net"

libc = ctypes.CDLL(None, use_errno=True)


class BenchError(Exception):
    """The measurement cannot continue."""


def peer_directory(value: str) -> Path:
    directory = Path(value).absolute()
    for part in "ovnkube", "ovn-k8s-cni-overlay", "crds", "ovn":
        if not (directory / part).exists():
            raise argparse.ArgumentTypeError(f"{directory} does not contain {part}")
    return directory


def check(result: int, call: str) -> None:
    if result != 0:
        raise BenchError(f"{call}: {os.strerror(ctypes.get_errno())}")


def setns(path: str, kind: int) -> None:
    with open(path, "rb") as file:
        check(libc.setns(file.fileno(), kind), f"setns {path}")


@contextmanager
def network(path: str) -> Iterator[None]:
    """Enters a network namespace. Sockets and processes created meanwhile stay in it."""
    with open(OWN_NETWORK, "rb") as previous:
        setns(path, CLONE_NEWNET)
        try:
            yield
        finally:
            check(libc.setns(previous.fileno(), CLONE_NEWNET), "setns")


def new_network() -> int:
    """Creates a network namespace that lasts until the returned descriptor is closed."""
    with network(OWN_NETWORK):
        check(libc.unshare(CLONE_NEWNET), "unshare")
        return os.open(OWN_NETWORK, os.O_RDONLY)


def enter_mounts(pid: int) -> None:
    """Moves this thread into the mount namespace of a process, for the rest of its life."""
    check(libc.unshare(CLONE_FS), "unshare")
    setns(f"/proc/{pid}/ns/mnt", CLONE_NEWNS)


def cpu_seconds(pid: int) -> float:
    """The CPU time of a process and of the children that it has waited for."""
    clock = ctypes.c_int()
    if libc.clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise BenchError(f"process {pid} has exited")
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    children = (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")
    return time.clock_gettime(clock.value) + children


def age(pid: int) -> float:
    """The seconds since a process started."""
    ticks = int(Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[19])
    return time.clock_gettime(time.CLOCK_BOOTTIME) - ticks / os.sysconf("SC_CLK_TCK")


def is_runnable(pid: int) -> bool:
    """Whether a thread of the process is running or waiting for a CPU."""
    for stat in Path(f"/proc/{pid}/task").glob("*/stat"):
        with suppress(FileNotFoundError, ProcessLookupError):
            if stat.read_text().rsplit(")", 1)[1].split()[0] == "R":
                return True
    return False


def memory_mib(pid: int, field: str) -> float:
    """A field of /proc/PID/status, such as VmRSS."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) / 1024 for line in lines if line.startswith(f"{field}:"))
