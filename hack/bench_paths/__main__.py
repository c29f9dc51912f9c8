"""Parses the options, and compares the paths of adopt mode on one datapath."""

import argparse
import signal
import sys
from pathlib import Path

from bench_pods.system import BenchError, peer_directory

from . import kernel, userspace
from .labs import Setup

DATAPATHS, LINK_MTUS = ("userspace", "kernel"), ("1500", "9000")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="hack/bench dataplane --adopt",
        description="Compares Geneve, the host path and the direct path between two pods.",
    )
    parser.add_argument(
        "words",
        nargs="*",
        metavar="DATAPATH|MTU",
        help="userspace (default) for throughput and round trip, or kernel for instructions per "
        "packet, also of build mode and plain Linux; the link MTU, 1500 (default) or 9000",
    )
    parser.add_argument(
        "--ovn-kubernetes",
        type=peer_directory,
        metavar="DIR",
        help="run alongside real OVN-Kubernetes instead of the simulator, and also measure its own "
        "no-overlay mode (see hack/lab help up)",
    )
    parser.add_argument("--gateway-mode", choices=["shared", "local"], default="shared")
    parser.add_argument("--quick", action="store_true", help="take two samples per path")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write JSON Lines to FILE")
    options = parser.parse_intermixed_args()
    for word in options.words:
        if word not in DATAPATHS + LINK_MTUS:
            parser.error(f"unknown word {word}; allowed: {', '.join(DATAPATHS + LINK_MTUS)}")
    for alternatives in DATAPATHS, LINK_MTUS:
        if set(alternatives) <= set(options.words):
            parser.error(f"give only one of {' and '.join(alternatives)}")
    return options


def main() -> None:
    options = parse()
    # Remove the labs on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    link_mtu = 9000 if "9000" in options.words else 1500
    setup = Setup(options.ovn_kubernetes, options.gateway_mode, link_mtu)
    try:
        if "kernel" in options.words:
            connections = kernel.QUICK_CONNECTIONS if options.quick else kernel.FULL_CONNECTIONS
            report = kernel.measure(setup, connections)
        else:
            report = userspace.measure(setup, userspace.QUICK if options.quick else userspace.FULL)
        print(report.text(), end="")
        if options.json:
            options.json.write_text(report.json_lines())
    except (BenchError, OSError) as error:
        sys.exit(f"bench: {error}")


main()
