"""Parses the options, and measures each pod network in a lab of its own."""

import argparse
import dataclasses
import resource
import signal
import sys
from pathlib import Path

from . import cluster, large
from .cases import Cases, Sizes
from .report import Report
from .system import BenchError, peer_directory

FULL = Sizes(pods=110, services=(500, 5000), samples=100)
QUICK = Sizes(pods=10, services=(20, 200), samples=10)


def sample_count(value: str) -> int:
    if not value.isdecimal() or not 2 <= int(value) <= 200:
        raise argparse.ArgumentTypeError(f"{value!r} is not a number from 2 to 200")
    return int(value)


def pod_count(value: str) -> int:
    if not value.isdecimal() or not 5000 <= int(value) <= 1_000_000:
        raise argparse.ArgumentTypeError(f"{value!r} is not a number from 5000 to 1000000")
    return int(value)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="hack/bench pods")
    parser.add_argument(
        "--ovn-kubernetes",
        type=peer_directory,
        metavar="DIR",
        help="also measure OVN-Kubernetes, and run both on the OVN in DIR (see hack/lab help up)",
    )
    parser.add_argument("--only", choices=["add", "services"], help="run only these cases")
    parser.add_argument("--quick", action="store_true", help="use 10 pods and 200 Services")
    parser.add_argument(
        "--samples",
        type=sample_count,
        metavar="N",
        help="single pods and endpoint changes per case (default: 100)",
    )
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write JSON Lines to FILE")
    parser.add_argument(
        "--cluster-pods",
        type=pod_count,
        metavar="N",
        help="instead, measure the node-agent with N/10 and N simulated pods on other nodes",
    )
    options = parser.parse_args()
    if options.cluster_pods and (options.ovn_kubernetes or options.only):
        parser.error("--cluster-pods cannot be combined with --ovn-kubernetes or --only")
    return options


def main() -> None:
    options = parse()
    # Remove the lab on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory: Path | None = options.ovn_kubernetes
    # Each starting pod needs about ten descriptors.
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    sizes = QUICK if options.quick else FULL
    sizes = dataclasses.replace(sizes, samples=options.samples or sizes.samples)
    report = Report()
    try:
        for peer in [None, directory] if directory else [None]:
            with cluster.running(peer, directory / "ovn" if directory else None) as running:
                if total := options.cluster_pods:
                    large.run(running, report, total, sizes.services[-1], sizes.samples)
                    continue
                cases = Cases(running, sizes, report)
                if options.only != "services":
                    cases.add()
                if options.only != "add":
                    cases.endpoints()
    except BenchError as error:
        sys.exit(f"bench: {error}")
    finally:
        report.print()
        if options.json:
            report.write_json(options.json)


main()
