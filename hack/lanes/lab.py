"""A lab in network namespaces, without kubelets."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from machinelab import host, images

from .population import EVERYWHERE, NODES, REMOTE, SECOND, document, slices
from .site import Site, assign, routes
from .world import Object, World

DAEMONS = {
    "noverlay": ("node-agent", "frr-agent"),
    "frr": ("zebra", "bgpd", "bfdd"),
    "ovn": ("ovsdb-ovnnb", "ovsdb-ovnsb", "ovn-northd", "ovn-controller"),
}
# Names the built release in hack/vm, where the cache cannot be locked.
RELEASE_DIR = "NOVERLAY_LANE_RELEASE"
OLDEST_ROOT = "NOVERLAY_LANE_OLDEST_ROOT"
COMMON = "--no-prove --nodes 2 --families dual --wait 400"


def oldest_root() -> str:
    """The root file system of the oldest supported Debian release."""
    command = ("env", "NOVERLAY_DEBIAN=12", host.CHECKOUT / "hack/debian", "--print-root")
    return os.environ.get(OLDEST_ROOT) or host.run(*command).strip()


class Lab(Site):
    api_server = "172.30.0.250"
    metrics_port = 9101

    def __init__(self, *options: str) -> None:
        # hack/test sets the variable, which keeps the labs of simultaneous runs apart.
        self.is_shared = "--settings=cni" in options or "--gateway-mode=shared" in options
        self.name = os.environ.get("NOVERLAY_E2E_NAME", "lane") + ("xs" if self.is_shared else "xl")
        self.options = options
        # The last process that was started in each place.
        self.started: dict[str, subprocess.Popen[bytes]] = {}
        numbers = {"n1": 1, "n2": 2, "outside": 100, "free": 210, "spare": 211}
        self.segment = {name: (f"172.30.0.{n}", f"fd00:30::{n:x}") for name, n in numbers.items()}
        self.directory = Path("/run/noverlay-lab", self.name)
        self.probes = str(self.directory / "probes")
        self.is_kernel = "--datapath=kernel" in options
        self.programs = Path(tempfile.gettempdir()) / f"lane-{self.name}"
        self.is_adopted = not options[0].startswith("--settings")
        self.has_features = "--adopt" not in options
        self.removal = f"remove it with hack/lab --name {self.name} down"
        # hack/vm has set the environment up, and would take seconds for each call of the script.
        self.command = [
            str(images.BIN / "lab" if self.is_kernel else host.CHECKOUT / "hack/lab"),
            "--name",
            self.name,
        ]
        self.host_nft = f"chroot {oldest_root()} nft"
        super().__init__()

    def exists(self) -> bool:
        return self.directory.exists()

    def _install(self, source: Path) -> None:
        self.programs.mkdir(exist_ok=True)
        for name in images.PROGRAMS.split():
            Path(shutil.copy(source / name, self.programs / "new")).replace(self.programs / name)

    def _install_version(self) -> Path:
        """Returns the directory that has the version's manifests."""
        current = images.programs()
        if not self.release:
            self._install(current)
            return host.CHECKOUT
        root = Path(os.environ.get(RELEASE_DIR) or images.released(self.release))
        self._install(root)
        return root

    def up(self) -> None:
        root = self._install_version()
        settings = [f"NOVERLAY_MANIFESTS={root}/manifests/overlays/standalone"]
        settings += [f"NOVERLAY_BIN_DIR={self.programs}", "NOVERLAY_SKIP_BUILD=1"]
        slow = [f"--{key}-interval={5000 if self.is_kernel else 2000}" for key in ("bfd", "probe")]
        host.run("env", *settings, *self.command, "up", *COMMON.split(), *slow, *self.options)

    def down(self, has_failed: bool) -> None:
        host.run(*self.command, "down")
        shutil.rmtree(self.programs, ignore_errors=True)

    def client(self, program: str, words: Sequence[str]) -> list[str]:
        return [*self.command, program, *words]

    def shell(self, place: str, script: str, stdin: str = "") -> str:
        return host.run(*self.command, "exec", place, "sh", "-ec", script, stdin=stdin)

    def _start_probe(self, place: str, *words: str) -> None:
        self._start(place, f"exec {self.probe_command(place)} {' '.join(words)}")

    def start_outside(self, name: str, command: str) -> None:
        self._start("outside", f"exec {command}")

    def _start(self, place: str, script: str) -> None:
        """`hack/lab down` ends it with its network namespace."""
        with (self.directory / "probes.log").open("a") as log:
            command = [*self.command, "exec", place, "sh", "-c", script]
            process = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)
        self.started[place] = process

    def start_probes(self, pods: Sequence[Object]) -> None:
        Path(self.probes).mkdir(exist_ok=True)
        # A shared gateway sends a user-defined network's traffic to the default router.
        self.shell("outside", "sysctl -q net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
        self._start_probe("outside", "outside", *self.segment["outside"], *REMOTE)
        for node in NODES:
            script = "ip link add second up type veth peer cable; ip link set cable up\n"
            script += assign(SECOND[node], "second") + routes(EVERYWHERE, self.segment["outside"])
            if self.is_kernel:  # As node-setup does.
                script += "sysctl -q net.ipv4.tcp_l3mdev_accept=1 net.ipv4.udp_l3mdev_accept=1"
            self.shell(node, script)
            self._start_probe(node, node, *self.segment[node])
            if not self.has_features:
                self._start_probe(f"{node}-pod", f"default.{node}")
                # As OVN-Kubernetes does.
                (v4, v6), (second_v4, second_v6) = self.segment[node], SECOND[node]
                cidrs = json.dumps([f"{v4}/24", f"{v6}/64", f"{second_v4}/32", f"{second_v6}/128"])
                self.kubectl(f"annotate --overwrite node {node} 'k8s.ovn.org/host-cidrs={cidrs}'")
        if pods:
            self.add_pods(pods)

    def add_pods(self, pods: Sequence[Object]) -> None:
        self.apply(pods)
        for pod in pods:
            name, namespace = pod["metadata"]["name"], pod["metadata"]["namespace"]
            host.run(*self.command, "pod", "add", pod["spec"]["nodeName"], name, "-n", namespace)
            self._start_probe(f"{namespace}.{name}", f"{namespace}.{name}")

    def remove_pod(self, namespace: str, name: str) -> None:
        probe = self.started.pop(f"{namespace}.{name}")
        os.killpg(probe.pid, signal.SIGKILL)
        probe.wait()
        host.run(*self.command, "pod", "remove", name, "-n", namespace)

    def flows(self) -> str:
        command = [*self.command, "noverlay", "flows", "--output=json", "--log-file"]
        logs = {node: self.directory / node / "ovn-controller.log" for node in NODES}
        return "".join(host.run(*command, log, f"--node={node}") for node, log in logs.items())

    def world(self) -> World:
        if self.has_features:
            return super().world()
        # The simulator's pods have no objects.
        objects = self.get("nodes,namespaces")
        for node in NODES:
            seat = json.loads((self.directory / node / "pod.json").read_text())["addresses"]
            networks = {
                "default": {"role": "primary", "ip_addresses": [a["address"] for a in seat]}
            }
            objects.append(pod := document("Pod", f"default/{node}", spec={"nodeName": node}))
            pod["metadata"]["annotations"] = {"k8s.ovn.org/pod-networks": json.dumps(networks)}
        return World(objects, self.surroundings)

    def add_services(self, objects: Sequence[Object]) -> None:
        """Also does the work of the EndpointSlice controller."""
        super().add_services(objects)
        world = self.world()
        made: list[Object] = []
        for service in world.services.values():
            if "selector" in service["spec"] and (endpoint := world.endpoint(service)):
                pod = endpoint[0]
                eth0 = pod.addresses.get("infrastructure-locked", pod.addresses["primary"])
                target = {"kind": "Pod", "namespace": pod.namespace, "name": pod.labels["app"]}
                made += slices(service, eth0, nodeName=pod.node, targetRef=target)
        self.apply(made)

    def configure(self, text: str) -> None:
        for file in self.directory.glob("*/*/config/noverlay.conf"):
            # In adopt mode, frr-agent stands in for frr-k8s, and has its own minimal file.
            if self.is_adopted and "frr-agent" in file.parts:
                continue
            file.with_suffix(".new").write_text(file.read_text() + text)
            file.with_suffix(".new").replace(file)
        self._publish_configuration()

    def _publish_configuration(self) -> None:
        """`noverlay` reads the only ConfigMap."""
        own = "-n noverlay-system"
        names = self.kubectl(f"get configmaps {own} -o name").split()
        self.kubectl(f"delete {own} {' '.join(n for n in names if '/noverlay-config' in n)}")
        file = self.directory / "underlay/cm-a/config/noverlay.conf"
        self.kubectl(f"create configmap {own} noverlay-config --from-file={file}")

    def use_configuration(self) -> None:
        self.restart(dict.fromkeys(NODES, ("noverlay",)))

    @contextmanager
    def frozen(self, node: str, daemon: str) -> Iterator[None]:
        self._daemons("freeze", node, [daemon])
        try:
            yield
        finally:
            self._daemons("thaw", node, [daemon])

    def beside_ovn(self, node: str, script: str) -> str:
        return self.shell(node, script)

    def check_idle(self) -> None:
        """Fails if the cluster writes anything but Leases, or FRR differs from its file."""
        host.run(*self.command, "prove", "--only", "steady-state")

    def _daemons(self, verb: str, place: str, names: Sequence[str]) -> None:
        for name in names:
            host.run(*self.command, "daemon", verb, place, name)

    def restart(self, components: Mapping[str, Sequence[str]]) -> None:
        places = {node: [n for c in own for n in DAEMONS[c]] for node, own in components.items()}
        places |= {"underlay": ["cm-a", "cm-b"]} if "noverlay" in components["n1"] else {}
        for place, names in places.items():
            self._daemons("stop", place, names)
            self._daemons("start", place, names)

    def kill_agent(self, node: str) -> None:
        self._daemons("stop", node, ["node-agent"])
        self._daemons("start", node, ["node-agent"])

    def replace(self) -> None:
        root = os.path.relpath(self._install_version() / "manifests", self.probes)
        components = [] if self.is_adopted else [f"{root}/components/pod-network"]
        for name in ("standalone", "with-ovn-kubernetes")[: 1 + self.is_adopted]:
            content = {"resources": [f"{root}/overlays/{name}"], "components": components}
            Path(self.probes, "kustomization.yaml").write_text(json.dumps(content))
            self.kubectl(f"apply --server-side --force-conflicts -k {self.probes}")
        self._publish_configuration()
        for node in NODES:
            self._daemons("renew", node, ["node-agent"])
        self.restart(dict.fromkeys(NODES, ("noverlay",)))
        # The changelog's last step: any new pod starts the plugin's restorer.
        for node in () if self.is_adopted else NODES:
            host.run(*self.command, "pod", "add", node, "upgraded")
            host.run(*self.command, "pod", "remove", "upgraded")

    def set_power(self, node: str, is_on: bool) -> None:
        """The node loses its link and its daemons, but its kernel and Open vSwitch keep running."""
        self.shell("underlay", f"ip link set up{node[1]} {'master br0' if is_on else 'nomaster'}")
        names = [name for group in reversed(DAEMONS.values()) for name in group]
        self._daemons("start" if is_on else "stop", node, names)
