"""Starts and stops the machines, and runs the manual's commands on them."""

import contextlib
import json
import os
import re
import shlex
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from . import disks, host, images, lan, machine, registry
from .machine import Machine
from .setups import BGP_ONLY, REGISTRY

KUBECONFIG = host.RUN / "kubeconfig"
ADMIN = "export KUBECONFIG=/etc/kubernetes/admin.conf"


def prepare() -> tuple[str, Path]:
    """Fills the caches. Returns the hypervisor and the directory with its kernel."""
    hypervisor = os.environ.get("NOVERLAY_HYPERVISOR") or ("qemu" if machine.has_kvm() else "uml")
    problem = f"NOVERLAY_HYPERVISOR is {hypervisor}; allowed: uml, qemu"
    host.require(hypervisor in ("uml", "qemu"), problem)
    host.say("installing the tools that are missing; the first build of Kubernetes takes long")
    host.run(*host.MACHINE_TOOLS, "--for-machines")
    host.tools("--cni-plugins")
    registry.build(disks.base(hypervisor))
    if hypervisor == "qemu":
        host.run(host.CHECKOUT / "hack/tools", "--install", "qemu-system-x86")
        return hypervisor, disks.base(hypervisor)
    host.say("using User Mode Linux; its first build takes about ten minutes")
    return hypervisor, Path(host.run(host.CHECKOUT / "hack/uml-kernel").strip())


def require_none() -> None:
    host.require(not lan.exists(), "machines are running; stop them with hack/machines down")


def boot(setups: Sequence[str], has_flannel: bool = False) -> list[Machine]:
    require_none()
    hypervisor, kernel = prepare()
    down()
    for directory in (host.STATE, host.RUN):
        directory.mkdir(mode=0o700, parents=True)
    machines = [Machine(n, setup, hypervisor, str(kernel)) for n, setup in enumerate(setups, 1)]
    machine.save(machines)
    lan.up(machines, registry.build(disks.base(hypervisor), has_flannel))
    host.each(disks.create, machines)
    host.each(Machine.boot, machines)
    host.until("containerd", lambda: _run_on(machines, "systemctl start containerd"), 120)
    online = [m for m in machines if m.setup != BGP_ONLY]
    host.until("the machines' network", lambda: _run_on(online, f"getent hosts {REGISTRY}"), 120)
    host.say("booted " + " and ".join(f"{m.name} ({m.setup})" for m in machines))
    return machines


def down() -> None:
    lan.down()
    for directory in (host.STATE, host.RUN):
        shutil.rmtree(directory, ignore_errors=True)


def save_logs() -> None:
    """Keeps each machine's network state, journal and pod logs for after its disk is gone."""
    script = "set +e; ip address; ip route; journalctl -n 2000; tail -n 300 /var/log/pods/*/*/*; :"
    with contextlib.suppress(host.Failure):
        for target in machine.load():
            file = host.STATE.with_name(f"failure-{host.NAME}-{target.name}.log")
            file.write_text(target.shell(script, timeout=60))
            host.say(f"saved {file}")


def upload(machines: Sequence[Machine], release: Path | None = None) -> None:
    """Copies the images and manifests of a release, or else of the checkout, to root's home."""
    archive = release / "images.tar" if release else images.current()
    host.each(lambda m: m.upload(archive, "images.tar"), machines)
    manifests = host.STATE / "manifests.tar"
    host.run("tar", "-C", release or host.CHECKOUT, "-cf", manifests, "manifests")
    machines[0].shell("rm -rf manifests; tar -x", stdin=manifests.read_bytes())


def load_image(machines: Sequence[Machine], archive: Path) -> None:
    host.require(archive.is_file(), f"{archive} is not a file")
    host.each(lambda m: m.upload(archive, "extra.tar"), machines)
    _run_on(machines, "ctr -n k8s.io images import extra.tar; rm extra.tar")


def commands(page: str, heading: str) -> list[str]:
    """The lines of a section's code blocks."""
    section = (host.CHECKOUT / page).read_text().partition(f"# {heading}\n")[2].partition("\n#")[0]
    lines = "".join(re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)).splitlines()
    host.require(lines, f"{page} has no commands under the heading {heading}")
    return lines


def quick_start() -> list[str]:
    return commands("README.md", "Start a new cluster")


def follow(machines: Sequence[Machine], lines: Sequence[str], edits: Mapping[str, str]) -> None:
    """Runs commands on the first machine, and does what their comments ask."""
    for line in lines:
        for old, new in edits.items():
            line = line.replace(old, new)
        host.say(f"$ {line}")
        _run_on(machines if "# on every node" in line else machines[:1], f"{ADMIN}; {line}")
        if "# then join the other nodes" in line:
            host.write(KUBECONFIG, machines[0].shell("cat /etc/kubernetes/admin.conf"), 0o600)
            _run_on(machines[1:], machines[0].shell("kubeadm token create --print-join-command"))


def _run_on(machines: Sequence[Machine], script: str) -> None:
    host.each(lambda m: m.shell(script), machines)


def client(name: str) -> list[str]:
    """kubectl or noverlay. They run on the host, where that is faster."""
    program = (host.machine_tools("--print-dir") if name == "kubectl" else images.BIN) / name
    settings = [f"KUBECONFIG={KUBECONFIG}", f"KUBECACHEDIR={host.RUN}/cache"]
    return [*host.IN_LAN, "env", "--ignore-environment", *settings, str(program)]


def kubectl(line: str, stdin: str = "") -> str:
    return host.run(*client("kubectl"), *shlex.split(line), stdin=stdin, timeout=660)


def get(line: str) -> Any:
    return json.loads(kubectl(f"get {line} --output=json --request-timeout=20s"))
