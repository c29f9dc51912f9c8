"""A running dual-stack lab with two nodes: its machines, its API server, and the results."""

import json
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .sockets import Pair, Peer

NODES = ("n1", "n2")
# How long a change may take to reach the datapath.
CHANGE = 90.0
Object = dict[str, Any]


def run(*words: str, stdin: str = "") -> str:
    return subprocess.run(words, input=stdin, text=True, stdout=subprocess.PIPE, check=True).stdout


def underlay(index: int) -> Pair:
    return f"172.30.0.{index}", f"fd00:30::{index:x}"


class Lab:
    def __init__(self, program: str, name: str) -> None:
        self.program, self.name = program, name
        self.directory = Path("/run/noverlay-lab", name)
        self.checked = self.failed = 0
        self.host, self.other_host = (self.peer(f"n{n}", underlay(n), f"n{n}") for n in (1, 2))
        self.outside = self.peer("outside", underlay(100))
        self.pod, self.other_pod = (self.add_pod(f"on-{node}", node) for node in NODES)
        self.is_userspace = "netdev" in self.on("n1", "ovs-vsctl get bridge br-int datapath_type")
        configuration = self.directory / "n1/node-agent/config/noverlay.conf"
        self.is_overlay = "transport = geneve" in configuration.read_text()
        self.has_bypass = not self.is_overlay and "mode = local" not in configuration.read_text()
        self.has_uplink = True
        self.created: list[str] = []

    def call(self, *words: str, stdin: str = "") -> str:
        return run(self.program, "--name", self.name, *words, stdin=stdin)

    def on(self, node: str, script: str) -> str:
        return self.call("exec", node, "sh", "-ec", script)

    def kubectl(self, command: str) -> str:
        return self.call("kubectl", *command.split())

    def noverlay(self, command: str) -> str:
        words = [self.program, "--name", self.name, "noverlay", *command.split()]
        return subprocess.run(words, text=True, stdout=subprocess.PIPE, check=False).stdout

    def apply(self, objects: Sequence[Object], *options: str) -> None:
        words = "kubectl apply --server-side --validate=false -f -"
        self.call(*words.split(), *options, stdin="\n".join(map(json.dumps, objects)))

    def peer(self, name: str, addresses: Pair, node: str | None = None) -> Peer:
        return Peer(name, f"nvl-{self.name}-{name}", addresses, node)

    def add_pod(self, app: str, node: str, namespace: str = "default") -> Peer:
        name = f"{namespace}.{app}"
        if not Path(f"/run/netns/nvl-{self.name}-{name}").exists():
            self.call("pod", "add", node, app, "-n", namespace, "-l", f"app={app}")
        device = "eth0" if namespace == "default" else "ovn-udn1"
        shown = self.on(name, f"ip -brief address show {device} scope global")
        v4, v6 = (word.split("/")[0] for word in shown.split()[2:])
        return self.peer(name, (v4, v6), node)

    def ip(self, peer: Peer, *commands: str) -> None:
        run("ip", "-n", peer.netns, "-batch", "-", stdin="\n".join(commands) + "\n")

    def address(self, peer: Peer, device: str, pair: Pair, *, subnet: bool = True) -> None:
        v4, v6 = (f"{pair[0]}/24", f"{pair[1]}/64") if subnet else pair
        self.ip(peer, f"addr replace {v4} dev {device}", f"addr replace {v6} dev {device} nodad")

    def route(self, peer: Peer, to: Pair, via: Pair) -> None:
        self.ip(peer, *(f"route replace {a} via {b}" for a, b in zip(to, via, strict=True)))

    def namespace(self, name: str, addresses: Pair, node: str | None = None) -> Peer:
        peer = self.peer(name, addresses, node)
        run("ip", "netns", "add", peer.netns)
        self.created.append(peer.netns)
        run("ip", "netns", "exec", peer.netns, "sysctl", "-q", "net.ipv6.conf.default.accept_dad=0")
        return peer

    def cable(self, peer: Peer, to: Peer) -> None:
        """Gives a new namespace its eth0. The other end has the namespace's name."""
        self.ip(to, f"link add name {peer.name} up type veth peer name eth0 netns {peer.netns}")
        self.ip(peer, "link set eth0 up", "link set lo up")
        self.address(peer, "eth0", peer.addresses)
        for netns, device in ((peer.netns, "eth0"), (to.netns, peer.name)):
            run("ip", "netns", "exec", netns, "ethtool", "-K", device, "tx", "off")

    def on_segment(self, name: str, index: int) -> Peer:
        """Adds a machine to the nodes' segment."""
        peer, switch = self.namespace(name, underlay(index)), self.peer("underlay", ("", ""))
        self.cable(peer, switch)
        self.ip(peer, f"link set eth0 address 02:00:00:00:00:{index:x}")
        self.ip(switch, f"link set dev {name} master br0")
        return peer

    def behind(self, router: Peer, name: str, subnet: int, node: str | None = None) -> Peer:
        """Adds a machine to a new subnet of `router`."""
        gateway, own = ((f"198.19.{subnet}.{n}", f"fd19:{subnet}::{n}") for n in (1, 9))
        peer = self.namespace(name, own, node)
        self.cable(peer, router)
        self.address(router, name, gateway)
        self.route(peer, ("0.0.0.0/0", "::/0"), gateway)
        return peer

    @contextmanager
    def reconfigured(self, node: str, old: str, new: str) -> Iterator[None]:
        """Restarts the node-agent with an edited configuration."""
        self.call("daemon", "end", node, "node-agent")
        file = self.directory / node / "node-agent/config/noverlay.conf"
        file.write_text(file.read_text().replace(old, new))
        yield
        self.call("daemon", "start", node, "node-agent")

    def wait_for_datapath(self) -> None:
        """ovn-northd may acknowledge a sync early, and a running revalidation may miss it."""
        sync = "ovn-nbctl --timeout=90 --wait=hv sync;"
        revalidate = "ovs-appctl -T 90 revalidator/wait;"
        for node in NODES:
            self.on(node, sync * 2 + revalidate * 2)

    def check(self, what: str, seen: object, expected: object) -> None:
        self.checked += 1
        if not matches(seen, expected):
            self.failed += 1
            print(f"FAILED {what}: {seen!r}, expected {expected!r}", flush=True)

    def eventually(self, what: str, observe: Callable[[], object], expected: object) -> None:
        """Waits for a change to take effect, and ends the run if it does not."""
        began = time.monotonic()
        history: list[tuple[float, object]] = []
        while not matches(seen := observe(), expected) and time.monotonic() < began + CHANGE:
            if not history or history[-1][1] != seen:
                history.append((time.monotonic() - began, seen))
            time.sleep(0.3)
        self.check(what, seen, expected)
        if not matches(seen, expected):
            for elapsed, value in history[-20:]:
                print(f"  from {elapsed:.0f} s: {value!r}")
            raise SystemExit("the remaining checks depend on this change")


def matches(seen: object, expected: object) -> bool:
    """A server's name alone matches any client address."""
    return seen == expected or isinstance(seen, str) and seen.startswith(f"{expected} ")
