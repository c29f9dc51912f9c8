"""Parses the options, and runs each case in a lab of its own."""

import argparse
import dataclasses
import resource
import signal
import sys

from bench_pods.system import BenchError

from . import networks, node, policies, services
from .node import Sizes

CASES = {
    "shared-peers": policies.shared_peers,
    "pod-starts": policies.pod_starts,
    "node-ports": services.node_ports,
    "endpoints": services.endpoints,
    "join": networks.join,
}
QUICK = Sizes(policies=12, peers=500, pods=12, nodes=30, node_ports=26, services=100, networks=3)
# The cases that each size affects.
USERS = {
    "policies": "shared-peers",
    "peers": "shared-peers",
    "pods": "pod-starts",
    "nodes": "node-ports",
    "node_ports": "node-ports",
    "services": "endpoints",
    "networks": "join",
}


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="hack/bench load")
    parser.add_argument("--only", nargs="+", choices=CASES, help="run only these cases")
    parser.add_argument("--quick", action="store_true", help="use small sizes")
    parser.add_argument(
        "--doubling",
        action="store_true",
        help="also run each case with half of each of its sizes, and print the costs' ratios",
    )
    return parser.parse_args()


def measure(case: str, sizes: Sizes) -> node.Results:
    print(f"{case}, {sizes}", flush=True)
    with node.running() as running:
        CASES[case](running, sizes)
        return running.results


def compare(case: str, sizes: Sizes, full: node.Results) -> None:
    for size in (size for size, user in USERS.items() if user == case):
        half = measure(case, dataclasses.replace(sizes, **{size: getattr(sizes, size) // 2}))
        print(f"{case}, ratios for twice as many {size}")
        for name, value in full.items():
            if half.get(name):
                print(f"    {name:76}{value / half[name]:10.2f}", flush=True)


def main() -> None:
    options = parse()
    # Remove the lab on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    sizes = QUICK if options.quick else Sizes()
    try:
        for case in options.only or CASES:
            results = measure(case, sizes)
            if options.doubling:
                compare(case, sizes, results)
    except BenchError as error:
        sys.exit(f"bench: {error}")


main()
