"""Throughput and round trip of each path on the userspace datapath, in interleaved rounds."""

import os
import sys
from contextlib import ExitStack
from dataclasses import dataclass

from bench_pods.system import BenchError

from . import labs, traffic
from .paths import PodPath, verified
from .report import Goal, Metric, Report


@dataclass(frozen=True)
class Size:
    rounds: int
    seconds: float
    trips: int


FULL = Size(rounds=16, seconds=2, trips=500)
QUICK = Size(rounds=2, seconds=1, trips=200)


def schedule(paths: list[PodPath], rounds: int) -> list[PodPath]:
    """Each round has every path once, and starts one path later than the previous round."""
    count = len(paths)
    return [paths[(first + step) % count] for first in range(rounds) for step in range(count)]


def measure(setup: labs.Setup, size: Size) -> Report:
    throughput = Metric("TCP throughput", "Mbit/s", [Goal(PodPath.NATIVE, "at least", 0.9)])
    round_trip = Metric("Round trip", "us", [Goal(PodPath.NATIVE, "at most", 1.1)])
    fragments: dict[PodPath, int] = {}
    loads = []
    with ExitStack() as stack:
        adopted = stack.enter_context(labs.adopted(setup))
        lab_of = dict.fromkeys((PodPath.GENEVE, PodPath.HOST, PodPath.DIRECT), adopted)
        stack.enter_context(adopted.agents_paused())
        if setup.peer:
            lab_of[PodPath.NATIVE] = stack.enter_context(labs.native(setup))
        mtus = {traffic.pod_mtu(lab.pods) for lab in lab_of.values()}
        if len(mtus) > 1:
            raise BenchError(f"the labs have different pod MTUs: {sorted(mtus)}")
        for path in schedule(list(lab_of), size.rounds):
            lab = lab_of[path]
            if lab is adopted:
                lab.select(path)
            else:
                lab.flush_datapath()
            with verified(path, lab.pods):
                microseconds = traffic.round_trip(lab.pods, size.trips)
                rate = traffic.throughput(lab.pods, size.seconds)
            round_trip.add(path, microseconds)
            throughput.add(path, rate)
            loads.append(os.getloadavg()[0])
            print(f"bench: {path}: {rate:.0f} Mbit/s, {microseconds:.0f} us", file=sys.stderr)
            if path not in fragments:
                fragments[path] = traffic.fragmented_datagrams(lab.pods)
        described = f"{setup}, pod MTU {mtus.pop()}, {adopted.versions()}"
    notes = [
        f"Medians and ranges of {size.rounds} rounds; load {min(loads):.1f} to {max(loads):.1f}.",
        f"Each round gives each path {size.trips} UDP round trips and {size.seconds} s of TCP.",
        "The node-agents are paused, and their address sets select Geneve, host or direct path.",
        "Counters and a capture confirmed the path of every measurement, in both directions.",
    ]
    if setup.peer:
        notes.append("OVN-Kubernetes no-overlay runs in a second lab, with BGP routes from FRR.")
    return Report("userspace", described, [throughput, round_trip], fragments, notes)
