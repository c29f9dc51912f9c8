"""Two kubeadm machines, installed as the README's quick start says."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import groupby
from pathlib import Path

from machinelab import checks, cluster, host, images, lan, machine, scenarios
from machinelab.setups import ROUTER, ROUTER_V6

from .population import NODES, REMOTE, SECOND
from .site import PROBE, Site, assign
from .world import Object

ON_GUEST = "python3 -IS /var/lib/lane/probe.py /var/lib/lane"
SETUPS = {"cni-routed": ("networkd-dhcp", "nm-dhcp"), "cni": ("networkd-static", "nm-static")}
PODS = {
    "noverlay": "cluster-manager,node-agent,frr-agent",
    "frr": "frr",
    "ovn": "ovn,openvswitch",
}
UNIT = """[Service]
ExecStartPre=sh -ec 'ip link add second up type dummy; {}'
ExecStart={}
[Install]
WantedBy=multi-user.target
"""


class Machines(Site):
    is_kernel = True
    api_server = "192.0.2.11"
    removal = "remove it with hack/machines down"
    probes = str(host.RUN)
    switch_ports = NODES

    def __init__(self, overlay: str) -> None:
        numbers = {"n1": 11, "n2": 12, "free": 210, "spare": 211}
        own = {name: (f"192.0.2.{n}", f"2001:db8::{n}") for name, n in numbers.items()}
        self.overlay, self.segment = overlay, own | {"outside": (ROUTER, ROUTER_V6)}
        self.directory = f"manifests/overlays/{overlay}"
        self.is_shared = overlay == "cni"
        # The additions to noverlay.conf, which an administrator keeps across an upgrade.
        self.settings = ""
        super().__init__()

    def exists(self) -> bool:
        return lan.exists()

    def _release(self) -> Path | None:
        return images.released(self.release) if self.release else None

    def up(self) -> None:
        release = self._release()
        scenarios.install_for_e2e(cluster.boot(SETUPS[self.overlay]), self.overlay, release=release)
        # Otherwise its neighbor advertisements lack the router flag, and the nodes forget every
        # path MTU behind it within 30 seconds.
        self.shell("outside", "sysctl -q net.ipv6.conf.all.forwarding=1")

    def down(self, has_failed: bool) -> None:
        if has_failed:
            cluster.save_logs()
        cluster.down()

    def client(self, program: str, words: Sequence[str]) -> list[str]:
        return [*cluster.client(program), *words]

    def shell(self, place: str, script: str, stdin: str = "") -> str:
        if place in NODES:
            return machine.load()[NODES.index(place)].shell(script, stdin)
        return host.run(*host.IN_LAN, "sh", "-ec", script, stdin=stdin)

    def probe_command(self, place: str) -> str:
        return ON_GUEST if place in NODES else super().probe_command(place)

    def start_probes(self, pods: Sequence[Object]) -> None:
        addresses = " ".join((*self.segment["outside"], *REMOTE))
        host.start("probe", "sh", "-c", f"exec {self.probe_command('outside')} outside {addresses}")
        for node in NODES:
            self.shell(node, "install -D /dev/stdin /var/lib/lane/probe.py", PROBE.read_text())
            command = f"{ON_GUEST} {node} {' '.join(self.segment[node])}"
            unit = UNIT.format(assign(SECOND[node], "second").strip(), command)
            self.shell(
                node, "cat >/etc/systemd/system/lane.service; systemctl enable --now lane", unit
            )
        self.add_pods(pods)

    def add_pods(self, pods: Sequence[Object]) -> None:
        for pod in pods:
            # The images have no Python, so the pods use their node's.
            command = "chroot /host /usr/bin/{} {namespace}.{name}".format(
                ON_GUEST, **pod["metadata"]
            )
            pod["spec"]["containers"][0] |= {
                "image": "busybox:1",
                "command": command.split(),
                "volumeMounts": [{"name": "host", "mountPath": "/host"}],
                # User Mode Linux lacks an IPv6 module that portmap needs for host ports.
                "ports": [{"name": "web", "containerPort": 8080}],
            }
            pod["spec"]["volumes"] = [{"name": "host", "hostPath": {"path": "/"}}]
        # On a slow host, more ADDs at once would time out and repeat.
        for _, group in groupby(pods, lambda pod: pod["metadata"]["namespace"]):
            self.apply(group)
            self.kubectl("wait --for=condition=Ready pods -A -l lane --timeout=10m")

    def remove_pod(self, namespace: str, name: str) -> None:
        self.kubectl(f"delete pod {name} -n {namespace} --grace-period=1")

    def configure(self, text: str) -> None:
        self.settings += text
        self.shell("n1", f"cat >>{self.directory}/noverlay.conf", text)
        self._roll_out()

    def use_configuration(self) -> None:
        """The rollout of `configure` has restarted the daemons."""

    def follow(self, page: str, heading: str, node: str = "n1") -> None:
        """Runs a section of the manual. A transcript's commands must print its other lines."""
        first = machine.load()[NODES.index(node)]
        ranges = {"10.244.0.0/16": "10.32.0.0/16", "fd00:10:244::/48": "fd32::/56"}
        lines = cluster.commands(page, heading)
        for example, own in ranges.items():
            lines = [line.replace(example, own) for line in lines]
        first.upload(images.BIN / "noverlay", "/usr/local/bin/noverlay")
        typed = [line.removeprefix("$ ") for line in lines if line.startswith("$ ")]
        host.say(f"following {page}: {heading}")
        printed = first.shell("\n".join([cluster.ADMIN, *(typed or lines)]), timeout=1200)
        for line in (line for line in lines if typed and not line.startswith("$ ")):
            host.require(line in printed, f"{heading} printed {printed}")

    def start_outside(self, name: str, command: str) -> None:
        host.start(name, "sh", "-c", f"exec {command}")

    @contextmanager
    def frozen(self, node: str, daemon: str) -> Iterator[None]:
        pid = self.shell(node, f"pidof {daemon}").strip()
        self.shell(node, f"kill -STOP {pid}")
        try:
            yield
        finally:
            # Its liveness probe may have replaced it.
            self.shell(node, f"kill -CONT {pid} || true")

    def beside_ovn(self, node: str, script: str) -> str:
        """The image has no shell, so only OVN's commands run in its file system."""
        enter = 'nsenter --target "$(pidof ovn-controller)" --mount --root'
        script = re.sub(r"\bovn-(nb|sb|app)ctl\b", rf"{enter} \g<0>", script)
        return self.shell(node, f"OVN_RUNDIR=/run/ovn; {script}")

    def _roll_out(self) -> None:
        self.shell("n1", f"{cluster.ADMIN}; kubectl apply -k {self.directory}")
        self.kubectl("rollout status daemonsets,deployments -n noverlay-system --timeout=10m")

    def restart(self, components: Mapping[str, Sequence[str]]) -> None:
        for node, names in components.items():
            selector = f"app.kubernetes.io/name in ({','.join(PODS[name] for name in names)})"
            own = f"--field-selector=spec.nodeName={node} -l '{selector}'"
            deleted = self.kubectl(f"delete pods -n noverlay-system {own} -o name --wait=false")
            host.require(deleted, f"{node} has no pod with {selector}")
        # On n1, OVN shares one emulated CPU with the control plane, and gets a small part of it.
        host.until("the new pods", lambda: checks.daemons_are_ready(machine.load()), 900)
        for node in (node for node, names in components.items() if "ovn" in names):
            newest = "$(ls -dt /var/log/pods/*_openvswitch-* | sed -n 1p)"
            log = self.shell(node, f"grep -h node-setup: {newest}/*/*.log")
            host.require("restored the flows of br-int" in log, f"{node} lost its flows: {log}")

    def kill_agent(self, node: str) -> None:
        self.shell(node, 'kill -KILL "$(pidof node-agent)"')

    def replace(self) -> None:
        machines = machine.load()
        scenarios.upload_for_e2e(machines, self.overlay, self._release())
        self.shell("n1", f"cat >>{self.directory}/noverlay.conf", self.settings)
        cluster.follow(machines, [x for x in cluster.quick_start() if x.startswith("ctr")], {})
        # The images may have the release's tags, so the pods need another reason to restart.
        stamp = 'echo "commonAnnotations: {lane: upgrade-$(date +%s)}"'
        self.shell("n1", f"{stamp} >>{self.directory}/kustomization.yaml")
        host.until("the rollout", self._roll_out)
        # The changelog's last step: any new pod starts the plugin's restorer.
        for node in NODES:
            spec = json.dumps({"spec": {"nodeName": node}})
            options = f"--image=busybox:1 --restart=Never --overrides='{spec}'"
            self.kubectl(f"run upgraded-{node} {options} --command -- true")
        self.kubectl("wait --for=jsonpath={.status.phase}=Succeeded pods -l run --timeout=5m")
        self.kubectl("delete pods -l run --wait=false")

    def set_power(self, node: str, is_on: bool) -> None:
        if is_on:
            machine.load()[NODES.index(node)].boot_when_off()
            host.until("the node's network", self.add_routes)
        else:
            self.shell(node, "sync /var/lib/lane/*.json /var/lib/lane/*.log")
            host.kill(node)
