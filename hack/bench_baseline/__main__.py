"""Records the clusters, counts in a virtual machine, and prints the tables."""

import argparse
import os
import shutil
import signal
import sys

from bench_paths import counting
from bench_pods.system import BenchError

from . import guest, record, report


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="hack/bench dataplane baseline",
        description="Counts the instructions of cni, cni-routed and routed veths with kube-proxy.",
    )
    parser.add_argument(
        "--profile",
        metavar="TEXT",
        help="also profile the cases that contain TEXT, such as 'cni-routed, TCP packet'",
    )
    parser.add_argument(
        "--encryption",
        action="store_true",
        help="compare encrypted traffic with WireGuard on routed veth pairs instead",
    )
    options = parser.parse_args()
    # Remove the labs on SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    cache = f"{os.environ['CARGO_TARGET_DIR']}/debug/examples/attach"
    wg = f"{cache}-wg"
    try:
        if options.encryption:
            shutil.copy("/usr/bin/wg", wg)
        recording = record.encrypted_clusters if options.encryption else record.clusters
        clusters, versions = recording()
        job = guest.Job(clusters=clusters, profile=options.profile, cache=cache, wg=wg)
        print(report.text(counting.in_machine(guest.__name__, job), versions))
    except (BenchError, OSError) as error:
        sys.exit(f"bench: {error}")


main()
