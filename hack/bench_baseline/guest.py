"""Counts each case in each recorded cluster. Runs in `hack/vm --icount`."""

import json
import os
import socket
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import TypedDict

from bench_paths import profiler, replay
from bench_paths.counting import descriptor, loop, socket_address
from bench_paths.guest import check_clock
from bench_paths.hosts import run
from bench_pods.system import BenchError

from . import cases, state, wireguard
from .cases import Case, Unit
from .rig import Rig

SAMPLES = 7
REPETITIONS = {Unit.PACKET: 150, Unit.WRITE: 60, Unit.CONNECTION: 30, Unit.QUERY: 160}
REPETITIONS[Unit.RENEWAL] = REPETITIONS[Unit.PACKET]
# The connections that a count of upcalls covers.
CONNECTIONS = 200


class Job(TypedDict):
    clusters: dict[str, state.Cluster]
    # The cases whose names contain this text are profiled.
    profile: str | None
    # The program that attaches the connection cache.
    cache: str
    # A copy of wg that is visible in the machine.
    wg: str


class Result(TypedDict):
    kernel: str
    instructions: dict[str, float]
    profiles: dict[str, dict[str, float]]
    # Upcalls and megaflows.
    datapath: dict[str, tuple[int, int]]


def listen(rig: Rig, host: str, kind: int) -> socket.socket:
    listener = rig.hosts[host].open(socket.AF_INET6 if rig.is_ipv6 else socket.AF_INET, kind)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind(("", cases.SERVER_PORT))
    if kind == socket.SOCK_STREAM:
        listener.listen()
    return listener


@contextmanager
def traffic(rig: Rig, case: Case) -> Iterator[Callable[[int], None]]:
    """Yields a function that repeats the case."""
    source, sink = rig.hosts[case.traffic.client], case.traffic.server
    if target := case.traffic.target:
        address, port = cases.in_family(target[0], rig.is_ipv6), target[1]
    else:
        address, port = rig.cluster["pods"][sink]["address"], cases.SERVER_PORT
    kind = socket.SOCK_DGRAM if case.unit == Unit.QUERY else socket.SOCK_STREAM
    with listen(rig, sink, kind) as listener, source.entered():
        listening = descriptor(listener)
        if case.unit in (Unit.CONNECTION, Unit.QUERY):
            yield partial(loop, "connections", kind, listening, *socket_address(address, port))
            return
        with socket.socket(listener.family) as client:
            client.settimeout(10)
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            client.connect((address, port))
            with listener.accept()[0] as server:
                name = "writes" if case.unit == Unit.WRITE else "exchanges"
                yield partial(loop, name, descriptor(client), descriptor(server))


@contextmanager
def warm(rig: Rig, case: Case) -> Iterator[Callable[[int], None]]:
    """ovs-vswitchd keeps running only for new connections, whose upcalls must count."""
    with traffic(rig, case) as repeat:
        for _ in range(6):
            repeat(5)
            time.sleep(0.003)
        with replay.stopped([] if case.unit in (Unit.CONNECTION, Unit.QUERY) else rig.daemons):
            time.sleep(0.01)
            yield repeat


def count(rig: Rig, case: Case) -> float:
    samples, repetitions = [], REPETITIONS[case.unit]
    for _ in range(SAMPLES):
        with warm(rig, case) as repeat:
            start = time.monotonic_ns()
            repeat(repetitions)
            samples.append((time.monotonic_ns() - start) / repetitions)
    return statistics.median(samples) / (2 if case.unit in (Unit.PACKET, Unit.RENEWAL) else 1)


def upcalls(rig: Rig, connect: Callable[[int], None], warm_up: int) -> tuple[int, int]:
    rig.purge()
    totals = []
    for numbers in range(warm_up), range(warm_up, warm_up + CONNECTIONS):
        with rig.hosts["client"].entered():
            for number in numbers:
                connect(number)
                time.sleep(0.0005)
        totals.append(rig.upcalls_and_megaflows())
    return totals[1][0] - totals[0][0], totals[1][1]


def datapath(rig: Rig) -> dict[str, tuple[int, int]]:
    def to_large_service(_: int) -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.sendto(b"x", (cases.CLUSTER_IPS["large"], 80))

    with listen(rig, cases.OUTSIDE, socket.SOCK_STREAM) as listener:

        def to_new_network(number: int) -> None:
            address = str(IPv4Network(cases.EXTERNAL)[number * 256 + 1 + number % 250])
            target = socket_address(address, cases.SERVER_PORT)
            loop("connections", listener.type, descriptor(listener), *target, 1)

        return {
            "each to another external /24": upcalls(rig, to_new_network, 20),
            "to a Service with 1,000 endpoints": upcalls(rig, to_large_service, 1500),
        }


def measure(name: str, rig: Rig, job: Job) -> Result:
    profile = job["profile"]
    chosen = cases.ENCRYPTION_CASES if cases.ENCRYPTED in job["clusters"] else cases.CASES
    result = Result(kernel=os.uname().release, instructions={}, profiles={}, datapath={})
    for case in sorted(chosen, key=lambda case: case.traffic.has_policies):
        if name == cases.PLAIN and case.traffic.target:
            continue
        if case.traffic.has_policies:
            result["datapath"] = datapath(rig) if name in (cases.SHARED, cases.ROUTED) else {}
            rig.add_policies()
        rig.purge()
        rig.set_lease(0 if case.unit == Unit.RENEWAL else 1)
        result["instructions"][str(case)] = value = count(rig, case)
        print(f"bench: {name}, {case}: {value:,.0f}", file=sys.stderr, flush=True)
        if profile and profile in f"{name}, {case}":
            with warm(rig, case) as repeat:
                work = partial(repeat, 4 * REPETITIONS[case.unit])
                result["profiles"][str(case)] = profiler.shares(work)
    return result


def main() -> None:
    job: Job = json.loads(Path(sys.argv[1]).read_text())
    results = {}
    try:
        check_clock()
        # As node-setup sizes it. A profile of new connections fills the default table.
        run("modprobe", "nf_conntrack", "hashsize=65536")
        Path("/proc/sys/net/netfilter/nf_conntrack_max").write_text("262144")
        for name, cluster in job["clusters"].items():
            if any(node["bridges"] for node in cluster["nodes"].values()):
                run("modprobe", "--all", "openvswitch", "nft_fwd_netdev")
            with ExitStack() as stack:
                rig = Rig(cluster, stack)
                if name in cases.WITH_WIREGUARD:
                    run("modprobe", "wireguard")
                    wireguard.connect(cluster, rig.hosts, job["wg"])
                if name in cases.CACHED:
                    rig.start_caches(job["cache"], stack)
                results[name] = measure(name, rig, job)
    except (BenchError, OSError) as error:
        sys.exit(f"bench: {error}")
    print(json.dumps(results))


if __name__ == "__main__":
    main()
