"""Samples the instruction pointer with a timer of the kernel."""

import bisect
import mmap
import os
import struct
from collections import Counter
from collections.abc import Callable
from pathlib import Path

from bench_pods.system import BenchError, libc

PERF_EVENT_OPEN, SOFTWARE, SAMPLE, DATA_HEAD = 298, 1, 9, 1024
# One period could resonate with the traffic loop.
PERIODS = 20_011, 21_247, 23_459, 26_693, 29_153


def _sample(work: Callable[[], object], period: int) -> Counter[int]:
    # struct perf_event_attr: the CPU clock, with only the instruction pointer in each sample.
    attributes = struct.pack("IIQQQ32x", SOFTWARE, 64, 0, period, 1)
    event = libc.syscall(PERF_EVENT_OPEN, attributes, -1, 0, -1, 0)
    if event < 0:
        raise BenchError("perf_event_open failed")
    with mmap.mmap(event, 257 * mmap.PAGESIZE) as ring:
        os.close(event)
        work()
        data = ring[mmap.PAGESIZE : mmap.PAGESIZE + struct.unpack_from("Q", ring, DATA_HEAD)[0]]
    addresses, offset = Counter[int](), 0
    while offset < len(data):
        kind, size, address = struct.unpack_from("I2xHQ", data, offset)
        addresses[address] += kind == SAMPLE
        offset += size
    return addresses


def shares(work: Callable[[], object]) -> dict[str, float]:
    """Each kernel function's share of the work. A module's name follows in brackets."""
    addresses = sum((_sample(work, period) for period in PERIODS), Counter[int]())
    # Each cluster loads its own modules and BPF programs.
    symbols = sorted(Path("/proc/kallsyms").read_text().splitlines())
    functions = Counter[str]()
    for address, hits in addresses.items():
        line = symbols[bisect.bisect(symbols, f"{address + 1:016x}") - 1]
        functions[" ".join(line.split()[2:]) if address >= 1 << 63 else "user space"] += hits
    total = functions.total()
    return {name: hits / total for name, hits in functions.most_common()}
