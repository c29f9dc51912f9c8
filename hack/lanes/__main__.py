"""Installs one configuration, creates every feature, and compares the packets with an oracle.

cni-routed and cni run on kubeadm machines. adopt-shared and adopt-local run in a lab with the
OVN-Kubernetes simulator. lab is cni's configuration on the userspace datapath, for development.
With the prefix vm-, a lane runs in a lab on the kernel datapath, which needs only one core.
short is vm-cni-routed with the steps that every change needs, and one that the seed chooses.
"""

import argparse
import os
import secrets
import signal
import sys
from random import Random

from machinelab import host, images

from .checks import Checker
from .events import EVENTS, populate
from .lab import OLDEST_ROOT, RELEASE_DIR, Lab, oldest_root
from .machines import SETUPS, Machines
from .population import Population
from .site import RELEASE, Site

IN_VM = "NOVERLAY_LANE_IN_VM"
SHORT = "password first-use mesh idle egress dns-names host-tools recreate southbound"
SAMPLED = ("default-services", "rollout", "fast-path", "flows", "flush", "restarts", "policies")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="hack/lane", description=__doc__)
    add = parser.add_argument
    names = [*SETUPS, "adopt-shared", "adopt-local"]
    add("lane", choices=[*names, *(f"vm-{name}" for name in names), "lab", "short"])
    seed = os.environ.get("NOVERLAY_SEED") or secrets.randbelow(1_000_000)
    add("--seed", type=int, default=seed, help="default: NOVERLAY_SEED, or a random one")
    add("--only", nargs="+", choices=EVENTS, help="run these steps, in this order")
    first = f"install a release (default: {RELEASE}), and upgrade it first"
    add("--from-release", nargs="?", const=RELEASE, default="", metavar="COMMIT", help=first)
    add("--ovn-kubernetes", metavar="DIR", help="replace the simulator; see hack/lab help up")
    add("--unmanaged", action="store_true", help="adopt mode with the administrator's BGP objects")
    add("--patience", type=int, default=420, metavar="SECONDS", help="time to converge")
    add("--keep", action="store_true", help="leave the cluster running")
    add("--reuse", action="store_true", help="use and keep the cluster of --keep, with its seed")
    arguments = parser.parse_args()
    if arguments.lane == "short":
        arguments.lane = "vm-cni-routed"
        arguments.only = arguments.only or [*SHORT.split(), Random(arguments.seed).choice(SAMPLED)]
    if arguments.ovn_kubernetes and not arguments.lane.startswith("vm-adopt"):
        parser.error("--ovn-kubernetes needs vm-adopt-shared or vm-adopt-local")
    if arguments.unmanaged and "adopt" not in arguments.lane:
        parser.error("--unmanaged needs an adopt lane")
    return arguments


def site_of(arguments: argparse.Namespace) -> Site:
    if arguments.lane in SETUPS:
        return Machines(arguments.lane)
    name = arguments.lane.removeprefix("vm-")
    datapath = ["--datapath=kernel"] if name != arguments.lane else []
    if not name.startswith("adopt"):
        return Lab(f"--settings={'cni' if name == 'lab' else name}", *datapath)
    real = arguments.ovn_kubernetes and f"--ovn-kubernetes={arguments.ovn_kubernetes}"
    mode = f"--gateway-mode={name.removeprefix('adopt-')}"
    fast_path = [] if arguments.from_release else ["--fast-path"]
    routing = ["--routing=unmanaged"] if arguments.unmanaged else []
    return Lab(real or "--adopt", mode, *datapath, *fast_path, *routing)


def run(site: Site, arguments: argparse.Namespace) -> list[str]:
    """Returns the steps that failed."""
    is_routed = site.is_kernel and not (site.is_shared or site.is_adopted)
    # Only the default release predates EVPN.
    has_evpn = is_routed and arguments.from_release != RELEASE
    population = Population(arguments.seed, site.is_kernel, site.is_adopted, has_evpn)
    if not arguments.reuse:
        site.release = arguments.from_release
        site.up()
        populate(site, population, bool(site.release))
    check = Checker(site, population, arguments.patience)
    applies = {
        "password": not (arguments.from_release or site.is_adopted),
        "upgrade": bool(arguments.from_release),
        "downgrade": False,
        # It needs a cluster that has converged without the whole table.
        "first-use": False,
        "idle": isinstance(site, Lab) and site.has_features,
        "recreate": not site.is_adopted,
        "southbound": not site.is_adopted,
        "deny-rounds": False,
        "policies": site.has_features,
        "fast-path": site.is_kernel and not site.is_adopted,
        "path-mtu": is_routed,
        "encryption": is_routed,
        "mesh": is_routed,
        "inbound": has_evpn and isinstance(site, Lab),
        "dns-names": not site.is_adopted,
        "default-services": not site.is_adopted,
        "egress": not site.is_adopted,
        "rollout": not site.is_adopted,
        "flows": not site.is_adopted,
        "mistakes": not site.is_adopted,
    }
    is_new = not (arguments.reuse or arguments.from_release)
    if is_new and arguments.only and arguments.only[0] != "table":
        # A guard must not start before both nodes have programmed the new Services.
        check.packets("the installation", check.sample())
    failed = []
    for name in arguments.only or [name for name in EVENTS if applies.get(name, True)]:
        host.say(f"step {name}")
        try:
            EVENTS[name](check)
        except host.Failure as failure:
            host.say(f"FAILED {name}: {failure}")
            failed.append(name)
            if not arguments.only:
                break
    return failed


def enter_vm(arguments: argparse.Namespace) -> None:
    """Runs this command again in hack/vm, whose root file system is read-only."""
    is_plain = not (arguments.keep or arguments.reuse)
    host.require(is_plain, f"{arguments.lane} does not support --keep or --reuse")
    vm = str(host.CHECKOUT / "hack/vm")
    host.run(vm, "--prepare")
    words = [vm, "--timeout", "7200", "--memory", "5120", "--debian", f"{IN_VM}=1", "GOGC=400"]
    words += [f"NOVERLAY_BIN_DIR={images.programs()}", f"NOVERLAY_SEED={arguments.seed}"]
    words += [f"NOVERLAY_TOOLS_DIR={host.tools('--print-dir')}", "NOVERLAY_SLOWER=10"]
    words += [f"{OLDEST_ROOT}={oldest_root()}"]
    if arguments.from_release:
        words.append(f"{RELEASE_DIR}={images.released(arguments.from_release)}")
    os.execv(vm, [*words, str(host.CHECKOUT / "hack/lane"), *sys.argv[1:]])


def main() -> None:
    arguments = parse_arguments()
    host.require(os.geteuid() == 0, "must run as root")
    if arguments.lane.startswith("vm-") and IN_VM not in os.environ:
        enter_vm(arguments)
    site, title = site_of(arguments), f"{arguments.lane} --seed {arguments.seed}"
    host.require(site.exists() or not arguments.reuse, "--reuse needs a cluster from --keep")
    host.require(arguments.reuse or not site.exists(), f"a cluster is running; {site.removal}")
    host.say(title)
    failed = ["the setup"]
    try:
        failed = run(site, arguments)
    finally:
        # hack/test passes a signal on, so a second one can arrive during the cleanup.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        if arguments.keep or arguments.reuse:
            host.say(f"the cluster is still running; {site.removal}")
        else:
            site.down(bool(failed))
    host.require(not failed, f"{title} failed in {', '.join(failed)}")
    host.say(f"{title} passed")


if __name__ == "__main__":
    host.PROGRAM = "lane"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except host.Failure as error:
        sys.exit(f"lane: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
