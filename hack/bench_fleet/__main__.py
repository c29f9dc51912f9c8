"""Parses the options, grows one lab through all sizes, and prints the table."""

import argparse
import resource
import signal
import sys

from bench_pods.system import BenchError

from . import lab
from .cases import Fleet


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="hack/bench fleet", formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument(
        "--nodes", type=int, nargs="+", default=[250, 1000], help="numbers of simulated Nodes"
    )
    parser.add_argument(
        "--agents", type=int, default=100, help="how many of them have simulated agents"
    )
    parser.add_argument("--seconds", type=int, default=70, help="length of the idle phase")
    options = parser.parse_args()
    options.nodes = sorted(set(options.nodes))
    if options.nodes[0] < 10 or options.nodes[-1] > 4000:
        parser.error("--nodes must be from 10 to 4000")
    if not 1 <= options.agents <= options.nodes[0]:
        parser.error(f"--agents must be from 1 to {options.nodes[0]}, the smallest of --nodes")
    if not 1 <= options.seconds <= 3600:
        parser.error("--seconds must be from 1 to 3600")
    return options


def main() -> None:
    options = parse()
    # Remove the lab on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    limit = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 1 << 17)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    try:
        with lab.running() as server:
            fleet = Fleet(server, options.agents, options.seconds)
            for size in options.nodes:
                fleet.measure(size)
    except (BenchError, OSError) as error:
        sys.exit(f"bench: {error}")
    for row, values in {"simulated Nodes": options.nodes, **fleet.rows}.items():
        print(f"{row:58}" + "".join(f"{round(value, 1):>10g}" for value in values))


main()
