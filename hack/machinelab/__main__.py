"""The command line of hack/machines."""

import argparse
import os
import platform
import re
import shlex
import signal
import sys
from pathlib import Path

from . import checks, cluster, host, images, lanes, machine, scenarios
from .setups import SETUPS

ABOUT = """\
Runs two Debian 13 machines, n1 and n2, with systemd, containerd and kubeadm, in a closed
network. Uses KVM if it works, and otherwise User Mode Linux. Needs root and x86_64."""
ENVIRONMENT = """\
environment:
  NOVERLAY_CACHE       cache directory, also for the disks (default: ~/.cache/noverlay)
  NOVERLAY_MACHINES    a name for this pair of machines, to run several
  NOVERLAY_HYPERVISOR  uml or qemu
  NOVERLAY_KUBERNETES  newest (default), oldest or 1.34; the same for all commands
  NOVERLAY_DEBIAN      the packages in noverlay's images: shipped (default), 13 or 12
  NOVERLAY_BIN_DIR     directory with noverlay's programs; nothing is compiled"""
CLIENTS = ("kubectl", "noverlay")
NAMES = ("n1", "n2")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="hack/machines",
        description=ABOUT,
        epilog=ENVIRONMENT,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_subparsers(dest="command", required=True, metavar="COMMAND").add_parser
    up = add("up", help="boot the machines, follow the README's quick start, and check the result")
    up.add_argument("--overlay", choices=("cni-routed", "cni", "none"), default="cni-routed")
    for name, default in zip(NAMES, ("networkd-dhcp", "nm-dhcp"), strict=True):
        up.add_argument(f"--{name}", choices=SETUPS, default=default, help=f"default: {default}")
    up.add_argument("--for-e2e", action="store_true", help="dual stack, no taint and no workload")
    add("load-image", help="import an image archive").add_argument("archive", type=Path)
    add("check", help="check pods, DNS, Services and image pulls again")
    execute = add("exec", help="run a command, or a shell, on a machine")
    execute.add_argument("machine", choices=NAMES)
    execute.add_argument("words", nargs=argparse.REMAINDER)
    for name in CLIENTS:
        add(name, help=f"run {name} on the cluster")
    for name, text in (("reboot", "shut a machine down"), ("power-cut", "kill a machine")):
        add(name, help=f"{text}, and boot it again").add_argument("machine", choices=NAMES)
    add("down", help="stop the machines and delete their disks")
    test = add("test", help="run a scenario on new machines")
    test.add_argument("scenario", choices=lanes.SCENARIOS)
    test.add_argument("--keep", action="store_true", help="leave the machines running")
    add("prepare", help="only fill the caches").add_argument(
        "--release",
        nargs="?",
        const=scenarios.RELEASE,
        metavar="COMMIT",
        help="also build a release (default: the one that `test upgrade` installs)",
    )
    add("build-release", help="only build a release into the cache").add_argument("commit")
    # argparse would take a client's leading options for its own.
    return parser.parse_args(sys.argv[1:2] if set(sys.argv[1:2]) & set(CLIENTS) else None)


def run_scenario(name: str, keep: bool) -> None:
    setups, scenario = lanes.SCENARIOS[name]
    cluster.require_none()
    try:
        scenario(cluster.boot(setups, has_flannel=name == "flannel"))
        host.say(f"scenario {name} passed")
    except host.Failure:
        cluster.save_logs()
        raise
    finally:
        # hack/test passes a signal on, so a second one can arrive during the cleanup.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        if not keep:
            cluster.down()


def execute(words: list[str]) -> None:
    os.execvp(words[0], words)


def main() -> None:
    arguments = parse_arguments()
    host.require(os.geteuid() == 0, "must run as root")
    host.require(platform.machine() == "x86_64", "the host must be x86_64")
    problem = f"NOVERLAY_MACHINES is {host.NAME!r}; allowed: up to 20 letters, digits and hyphens"
    host.require(re.fullmatch("[A-Za-z0-9-]{1,20}", host.NAME), problem)
    match arguments.command:
        case "up":
            machines = cluster.boot([arguments.n1, arguments.n2])
            if arguments.for_e2e:
                scenarios.install_for_e2e(machines, arguments.overlay)
            elif arguments.overlay != "none":
                scenarios.install(machines, {"cni-routed": arguments.overlay})
        case "load-image":
            cluster.load_image(machine.load(), arguments.archive)
        case "check":
            checks.everything_works(machine.load(), "the last change")
        case "exec":
            target = machine.load()[NAMES.index(arguments.machine)]
            script = f"{cluster.ADMIN}; {shlex.join(arguments.words) or 'bash'}"
            execute([*target.ssh("-T" if arguments.words else "-t"), script])
        case "kubectl" | "noverlay":
            host.require(cluster.KUBECONFIG.exists(), "no cluster is running; run hack/machines up")
            execute([*cluster.client(arguments.command), *sys.argv[2:]])
        case "reboot":
            machine.load()[NAMES.index(arguments.machine)].reboot()
        case "power-cut":
            machine.load()[NAMES.index(arguments.machine)].power_cut()
        case "down":
            cluster.down()
        case "test":
            run_scenario(arguments.scenario, arguments.keep)
        case "prepare":
            cluster.prepare()
            images.current()
            if arguments.release:
                images.released(arguments.release)
        case "build-release":
            images.released(arguments.commit)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except host.Failure as failure:
        sys.exit(f"machines: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)
