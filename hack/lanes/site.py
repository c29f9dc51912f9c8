"""What the lanes need from a cluster, whether it is a lab or a pair of machines."""

import json
import re
import shlex
import subprocess
import sys
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

from machinelab import host

from . import policies
from .population import BALANCERS, EXTERNAL_IPS, NODES, REMOTE, SECOND
from .world import Object, Pair, Surroundings, World

# The release from which lanes upgrade by default.
RELEASE = "5b75187"
PROBE = Path(__file__).with_name("probe.py")
FETCH = "import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).read().decode())"
KINDS = ("Pod", "Service", "EndpointSlice", "EgressIP", *policies.KINDS)
NETWORKS = ("UserDefinedNetwork", "ClusterUserDefinedNetwork")
# The concurrent clients of a node without hardware virtualization. More would queue upcalls until
# Open vSwitch drops them with "no recirculation data".
CLIENTS = 3
# ICMP errors are results here, so none may be suppressed.
NO_RATE_LIMIT = "sysctl -q net.ipv4.icmp_ratemask=0 net.ipv6.icmp.ratemask=0"


def routes(to: Pair, via: Pair) -> str:
    return "".join(f"ip route replace {a} via {b}\n" for a, b in zip(to, via, strict=True))


def assign(addresses: Pair, device: str) -> str:
    v4, v6 = addresses
    return f"ip address replace {v4} dev {device}; ip address replace {v6} dev {device} nodad\n"


class Site(ABC):
    # The kernel datapath, with VRFs, SCTP and fragments.
    is_kernel = False
    is_adopted = False
    # The commit of the release that runs. It is empty for the checkout.
    release = ""
    # The gateway mode.
    is_shared: bool
    # Whether Services, policies and EgressIPs have any effect. The simulator ignores them.
    has_features = True
    kinds: tuple[str, ...] = KINDS + NETWORKS
    # The addresses of n1, n2 and the router, and two pairs that are free for EgressIPs.
    segment: Mapping[str, Pair]
    api_server: str
    probes: str
    # The command for the oldest nft that a host may have.
    host_nft = "nft"
    # The switch's ports to the nodes.
    switch_ports = "up1", "up2"
    # That of the node-agent.
    metrics_port = 9161
    # Advice on how to remove the cluster.
    removal: str

    def __init__(self) -> None:
        outside = {"primary": self.segment["outside"], "remote": REMOTE}
        self.surroundings = Surroundings(outside, dict(SECOND))

    @abstractmethod
    def exists(self) -> bool: ...

    @abstractmethod
    def up(self) -> None: ...

    @abstractmethod
    def down(self, has_failed: bool) -> None: ...

    @abstractmethod
    def client(self, program: str, words: Sequence[str]) -> list[str]:
        """The command that runs kubectl or noverlay."""

    @abstractmethod
    def shell(self, place: str, script: str, stdin: str = "") -> str:
        """Runs a script on a node, on the router ("outside") or on the switch ("underlay")."""

    @abstractmethod
    def start_probes(self, pods: Sequence[Object]) -> None: ...

    @abstractmethod
    def add_pods(self, pods: Sequence[Object]) -> None:
        """Creates pods that run a probe."""

    @abstractmethod
    def remove_pod(self, namespace: str, name: str) -> None: ...

    @abstractmethod
    def configure(self, text: str) -> None:
        """Appends to noverlay.conf, in which the last value of a key wins."""

    @abstractmethod
    def use_configuration(self) -> None:
        """Makes the keys take effect that need a restart."""

    @abstractmethod
    def start_outside(self, name: str, command: str) -> None:
        """Starts a server on the router, which ends with the cluster."""

    @abstractmethod
    def frozen(self, node: str, daemon: str) -> AbstractContextManager[None]: ...

    @abstractmethod
    def beside_ovn(self, node: str, script: str) -> str:
        """Runs a script with OVN's commands, and with its run directory in `OVN_RUNDIR`."""

    def agent_frozen(self, node: str) -> AbstractContextManager[None]:
        return self.frozen(node, "node-agent")

    @abstractmethod
    def restart(self, components: Mapping[str, Sequence[str]]) -> None:
        """Restarts "noverlay", "frr" or "ovn", as listed for each node."""

    @abstractmethod
    def kill_agent(self, node: str) -> None:
        """Kills the node-agent, which then starts again."""

    @abstractmethod
    def replace(self) -> None:
        """Replaces the running version with that of `release`."""

    def upgrade(self) -> None:
        self.release = ""
        self.replace()

    def downgrade(self, release: str) -> None:
        self.release = release
        self.replace()

    @abstractmethod
    def set_power(self, node: str, is_on: bool) -> None: ...

    def kubectl(self, line: str, stdin: str = "") -> str:
        return host.run(*self.client("kubectl", shlex.split(line)), stdin=stdin, timeout=660)

    def get(self, line: str) -> list[Object]:
        return list(json.loads(self.kubectl(f"get {line} -o json"))["items"])

    def apply(self, objects: Iterable[Object], options: str = "") -> None:
        line = f"apply --server-side --field-manager=lane --validate=false {options} -f -"
        if text := "\n".join(map(json.dumps, objects)):
            self.kubectl(line, text)

    def noverlay(self, line: str) -> Object:
        words = self.client("noverlay", [*line.split(), "--output=json", "--request-timeout=1m"])
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        host.require(done.stdout, f"noverlay {line}: {done.stderr}")
        return dict(json.loads(done.stdout))

    def metric(self, node: str, name: str) -> int:
        """The value of one of the node-agent's metrics that has no labels."""
        python = self.probe_command(node).split()[0]
        url = f"http://127.0.0.1:{self.metrics_port}/metrics"
        text = self.shell(node, f"{python} -ISc '{FETCH}' {url}")
        return sum(map(int, re.findall(rf"^{name} (\d+)", text, re.MULTILINE)))

    def flows(self) -> str:
        """The policy logs, as JSON lines."""
        words = ["flows", "--output=json", "--since=1h", "--request-timeout=1m"]
        return host.run(*self.client("noverlay", words))

    def world(self) -> World:
        own = self.get(f"{','.join(self.kinds)} -A -l lane")
        return World(own + self.get("nodes,namespaces"), self.surroundings)

    def add_services(self, objects: Sequence[Object]) -> None:
        self.apply(objects)
        self.apply((item for item in objects if "status" in item), "--subresource=status")

    def add_routes(self) -> None:
        script = assign(REMOTE, "lo") + NO_RATE_LIMIT + "\n"
        for node, other, own in zip(NODES, NODES[::-1], (BALANCERS, EXTERNAL_IPS), strict=True):
            self.shell(other, routes(SECOND[node], self.segment[node]) + NO_RATE_LIMIT)
            script += routes(SECOND[node] + own, self.segment[node] * 2)
        self.shell("outside", script)

    def call(self, world: World, method: str, arguments: Mapping[str, object]) -> dict[str, Any]:
        """Calls a method of several probes at once."""

        def relay(node: str) -> Object:
            own = {to: (method, a) for to, a in arguments.items() if world.ends[to].node == node}
            script = self.probe_command(node or "outside")
            if self.is_kernel and method == "ask":
                script = f"AT_ONCE={CLIENTS} {script}"
            return dict(json.loads(self.shell(node or "outside", script, json.dumps(own))))

        results = host.each(relay, {world.ends[name].node for name in arguments})
        return {name: value for result in results for name, value in result.items()}

    def probe_command(self, place: str) -> str:
        return shlex.join([sys.executable, "-IS", str(PROBE), self.probes])
