"""Instructions per packet of each path on the kernel datapath.

A whole lab is too slow in an emulated machine. So the labs run here, on the userspace datapath,
and only their forwarding state goes into the machine (`snapshot`, `guest`).
"""

import statistics
import subprocess

from bench_pods.system import BenchError

from . import counting, guest, labs, snapshot, traffic
from .paths import PodPath, verified
from .report import Goal, Metric, Report

FULL_CONNECTIONS, QUICK_CONNECTIONS = 9, 2
GOALS = (
    Goal(PodPath.GENEVE, "below", 1.0),
    Goal(PodPath.GENEVE, "at most", 0.8, PodPath.HOST),
    Goal(PodPath.NATIVE, "at most", 0.7, PodPath.BUILD_SHARED),
    Goal(PodPath.BUILD_GENEVE, "at most", 0.8, PodPath.BUILD_ROUTED),
)


def record_path(path: PodPath, lab: labs.Lab) -> list[snapshot.Node]:
    with verified(path, lab.pods):
        traffic.round_trip(lab.pods, 500)
    return [snapshot.take(pod) for pod in lab.pods]


def record(setup: labs.Setup, connections: int) -> tuple[guest.Job, str]:
    """The job for the virtual machine, and a description of the labs."""
    snapshots: dict[str, list[snapshot.Node]] = {}
    with labs.adopted(setup) as lab:
        described = f"{setup}, pod MTU {traffic.pod_mtu(lab.pods)}, {lab.versions()}"
        with lab.agents_paused():
            for path in PodPath.HOST, PodPath.DIRECT:
                lab.select(path)
                snapshots[path] = record_path(path, lab)
        # Tunnel packets cross the host, where noverlay's rules would add to their cost.
        lab.roll_back()
        snapshots[PodPath.GENEVE] = record_path(PodPath.GENEVE, lab)
    if setup.peer:
        with labs.native(setup) as lab:
            snapshots[PodPath.NATIVE] = record_path(PodPath.NATIVE, lab)
    for path in labs.BUILD_OPTIONS:
        with labs.built(setup, path) as lab:
            snapshots[path] = record_path(path, lab)
    snapshots[PodPath.LINUX] = [snapshot.plain_linux(1, 2), snapshot.plain_linux(2, 1)]
    installation = str(setup.installation) if setup.installation else None
    job = guest.Job(installation=installation, connections=connections, snapshots=snapshots)
    return job, described


def summarize(results: dict[str, guest.Result], described: str) -> Report:
    metrics, floors = [], []
    for protocol in guest.PROTOCOLS:
        samples = {PodPath(path): r["instructions"][protocol] for path, r in results.items()}
        metrics.append(Metric(protocol, "instructions per packet", GOALS, samples))
        floor = statistics.median(result["loopback"][protocol] for result in results.values())
        floors.append(f"{floor:,.0f} for {protocol}")
    fragments = {PodPath(path): result["fragments"] for path, result in results.items()}
    samples_per_path = len(metrics[0].samples[PodPath.DIRECT])
    notes = [
        f"Medians and ranges of {samples_per_path} connections.",
        f"Requests and replies alternate, and have {len(traffic.PAYLOAD)} bytes of payload.",
        "QEMU counts the instructions of both nodes and both pods, while ovs-vswitchd is stopped.",
        f"A packet over a pod's loopback device costs {' and '.join(floors)}.",
        "Flows, routes, ip rules and nftables rules come from labs on the userspace datapath.",
        "Geneve is the state after a rollback. Counters and a capture confirmed every path.",
    ]
    notes += [f"Per packet, {path}: {r['work']}." for path, r in results.items() if r["work"]]
    return Report("kernel", described, metrics, fragments, notes)


def measure(setup: labs.Setup, connections: int) -> Report:
    # Before the labs, which take minutes.
    if subprocess.run([labs.HACK / "vm", "--check"], check=False).returncode != 0:
        raise BenchError("there is no virtual machine; `hack/tools --for-tests` installs it")
    job, described = record(setup, connections)
    return summarize(counting.in_machine(guest.__name__, job), described)
