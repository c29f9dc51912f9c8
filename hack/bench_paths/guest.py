"""Counts the instructions per packet of each recorded path. Runs in `hack/vm --icount`.

There, one instruction advances the clock by one nanosecond. The kernel forwards a packet within
the sender's system call, so the only CPU never idles and elapsed time is the instruction count.
"""

import ctypes
import json
import mmap
import re
import sys
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from typing import TypedDict

from bench_pods.system import BenchError

from . import counting, profiler, replay, snapshot, traffic
from .hosts import run
from .paths import PodPath, verified

PROTOCOLS = {"UDP": traffic.udp, "TCP": traffic.tcp}
WARM_UP, FEW, MANY = 20, 100, 600
# dec rdi; jnz -5; ret
TWO_INSTRUCTION_LOOP = bytes.fromhex("48ffcf 75fb c3")
# Open vSwitch 3.1 starts no upcall handlers if the machine has been up for less than this.
MINIMUM_UPTIME = 10


class Job(TypedDict):
    installation: str | None
    connections: int
    snapshots: dict[str, list[snapshot.Node]]


class Result(TypedDict):
    # For each protocol, the instructions per packet of each connection.
    instructions: dict[str, list[float]]
    # The same within one pod.
    loopback: dict[str, float]
    fragments: int
    # What Open vSwitch does for each packet.
    work: str


def slope(work: Callable[[int], object], few: int, many: int) -> float:
    """Nanoseconds per repetition. The difference between two counts removes fixed costs."""
    start = time.monotonic_ns()
    work(few)
    middle = time.monotonic_ns()
    work(many)
    return (time.monotonic_ns() - middle - (middle - start)) / (many - few)


def check_clock() -> None:
    protection = mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC
    with mmap.mmap(-1, mmap.PAGESIZE, mmap.MAP_PRIVATE, protection) as code:
        code.write(TWO_INSTRUCTION_LOOP)
        address = ctypes.addressof(ctypes.c_char.from_buffer(code))
        loop = ctypes.CFUNCTYPE(None, ctypes.c_uint64)(address)
        counted = slope(loop, 10_000_000, 60_000_000)
    if abs(counted / 2 - 1) > 0.01:
        raise BenchError(f"the clock counted {counted:.3f} for a loop of 2 instructions")


def per_packet(connection: traffic.Connection, nodes: replay.Replay) -> float:
    for _ in range(WARM_UP):
        connection.exchange(1)
        # Lets ovs-vswitchd install the flows.
        time.sleep(0.005)
    with replay.stopped(nodes.daemons):
        # Lets the daemons' threads stop.
        time.sleep(0.01)
        ends = counting.descriptor(connection.client), counting.descriptor(connection.server)
        return slope(lambda count: counting.loop("exchanges", *ends, count), FEW, MANY) / 2


def datapath_work(nodes: replay.Replay) -> str:
    """Counts the flows, and their conntrack actions, that the packets of a connection match."""

    def totals() -> tuple[int, int]:
        flows = "".join(pod.node.run("ovs-dpctl", "dump-flows") for pod in nodes.pods)
        used = [(int(n), actions) for n, actions in re.findall(r"packets:(\d+)(.*)", flows)]
        return sum(n for n, _ in used), sum(n * len(re.findall(r"\bct\b", a)) for n, a in used)

    with traffic.udp(nodes.pods) as connection:
        per_packet(connection, nodes)
        with replay.stopped(nodes.daemons):
            before = totals()
            connection.exchange(FEW)
            flows, tracked = ((b - a) / (2 * FEW) for a, b in zip(before, totals(), strict=True))
    return f"{flows:.1f} datapath lookups and {tracked:.1f} conntrack actions"


def profile(nodes: replay.Replay) -> str:
    """The shares of a UDP packet for each kernel module, and for the most expensive functions."""
    with traffic.udp(nodes.pods) as connection:
        per_packet(connection, nodes)
        ends = counting.descriptor(connection.client), counting.descriptor(connection.server)
        with replay.stopped(nodes.daemons):
            shares = profiler.shares(lambda: counting.loop("exchanges", *ends, MANY))
    modules: dict[str, float] = defaultdict(float)
    for function, share in shares.items():
        module = re.search(r"\[(.*)\]", function)
        modules[module[1] if module else "the rest"] += share
    parts = sorted(modules.items()) + list(shares.items())[:5]
    return ", ".join(f"{name} {share:.0%}" for name, share in parts)


def measure(path: PodPath, nodes: replay.Replay, connections: int) -> Result:
    pods = nodes.pods
    traffic.wait_for_pods(pods)
    result = Result(instructions={}, loopback={}, fragments=0, work="")
    for name, connect in PROTOCOLS.items():
        for _ in range(connections):
            with verified(path, pods), connect(pods) as connection:
                result["instructions"].setdefault(name, []).append(per_packet(connection, nodes))
        with connect((pods[0], pods[0])) as connection:
            result["loopback"][name] = per_packet(connection, nodes)
    if nodes.daemons:
        result["work"] = datapath_work(nodes)
    if path == PodPath.HOST:
        result["work"] += f"; profile: {profile(nodes)}"
    result["fragments"] = traffic.fragmented_datagrams(pods)
    return result


def main() -> None:
    job: Job = json.loads(Path(sys.argv[1]).read_text())
    installation = Path(job["installation"]) if job["installation"] else None
    results = {}
    try:
        check_clock()
        run("modprobe", "--all", "openvswitch", "vport-geneve", "veth", "nft_fwd_netdev")
        time.sleep(max(0, MINIMUM_UPTIME - time.monotonic()))
        for path, states in job["snapshots"].items():
            with replay.running(states, installation) as nodes:
                results[path] = measure(PodPath(path), nodes, job["connections"])
            print(f"bench: {path}: measured", file=sys.stderr, flush=True)
    except (BenchError, OSError) as error:
        sys.exit(f"bench: {error}")
    print(json.dumps(results))


if __name__ == "__main__":
    main()
