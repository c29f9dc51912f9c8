"""Containers and bridge networks beside a lab's nodes. All containers run the test image."""

import fcntl
import json
import os
import select
import signal
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from ipaddress import ip_network
from pathlib import Path
from typing import Any

PRIMARY, SUBNET, ROUTER = "kind", "172.18.0.0/16", "172.18.0.100"
PATH = "PATH=/run/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Process 1 of a container. Its arguments are the image's directory and the host name.
INIT = """mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; mount -t tmpfs tmp "$0/tmp"
mount -t sysfs sys "$0/sys"; echo "$1" >/proc/sys/kernel/hostname; ip link set lo up
echo ready; exec sleep inf"""

Object = dict[str, Any]


def run(*words: object) -> str:
    return subprocess.check_output([str(word) for word in words], text=True)


def start_time(pid: int) -> str:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19]


class Containers:
    """The state is a file in the lab's directory, because each call of `docker` is a process."""

    def __init__(self, lab: Path) -> None:
        self.lab, self.directory = lab, lab / "suite"
        self.file, self.root = self.directory / "state.json", self.directory / "root"
        self.state = self._read()

    def _read(self) -> Object:
        if self.file.exists():
            return dict(json.loads(self.file.read_text()))
        primary = {"bridge": "br0", "subnet": SUBNET, "gateway": ROUTER}
        return {"serial": 0, "containers": {}, "networks": {PRIMARY: primary}}

    @contextmanager
    def changing(self) -> Iterator[None]:
        with (self.directory / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.state = self._read()
            try:
                yield
            finally:
                (self.directory / "new").write_text(json.dumps(self.state))
                (self.directory / "new").replace(self.file)

    def __getitem__(self, name: str) -> Object:
        container: Object = self.state["containers"][name]
        return container

    def nodes(self) -> list[str]:
        return [name for name in self.state["containers"] if self[name]["is_node"]]

    def _serial(self) -> int:
        self.state["serial"] += 1
        return int(self.state["serial"])

    def _add(self, name: str, pid: int, is_node: bool) -> None:
        container = {"pid": pid, "started": start_time(pid), "is_node": is_node, "links": {}}
        self.state["containers"][name] = container

    def _underlay(self, words: str) -> None:
        pid = json.loads((self.lab / "pids/underlay.kube-apiserver.json").read_text())["pid"]
        run("nsenter", "--net", "--target", pid, *words.split())

    def namespaces(self, name: str) -> list[str]:
        """Enters the network and PID namespaces, and keeps the caller's files."""
        pid = self[name]["pid"]
        if start_time(pid) != self[name]["started"]:
            raise ProcessLookupError(f"{name} has exited")
        return ["nsenter", f"--target={pid}", "--net", f"--pid=/proc/{pid}/ns/pid_for_children"]

    def enter(self, name: str) -> list[str]:
        root = [] if self[name]["is_node"] else ["chroot", str(self.root)]
        return [*self.namespaces(name), "--mount", "--uts", "env", "-i", PATH, *root]

    def configure(self, name: str, words: str) -> str:
        return run(*self.namespaces(name), *words.split())

    def _record_link(self, name: str, network: str, address: str) -> None:
        devices = json.loads(self.configure(name, "ip -j -4 address"))
        device = next(d["ifname"] for d in devices for a in d["addr_info"] if a["local"] == address)
        own = self.state["networks"][network]
        self[name]["links"][network] = {
            "Device": device,
            "IPAddress": address,
            "IPPrefixLen": ip_network(own["subnet"]).prefixlen,
            "Gateway": own["gateway"],
            "MacAddress": self.configure(name, f"ip -br link show {device}").split()[2],
        }

    def add_node(self, name: str, index: int) -> None:
        self._add(name, json.loads((self.lab / f"pids/{name}.init.json").read_text())["pid"], True)
        self._record_link(name, PRIMARY, str(ip_network(SUBNET)[index]))

    def create(self, name: str) -> None:
        unshare = ["unshare", "--net", "--mount", "--uts", "--pid", "--kill-child"]
        with self.log(name).open("w") as log:
            command = [*unshare, "sh", "-ec", INIT, str(self.root), name]
            init = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, process_group=0)
        self._add(name, init.pid, False)
        if not (init.stdout and init.stdout.readline()):
            raise OSError(f"cannot create {name}: {self.log(name).read_text()}")

    def log(self, name: str) -> Path:
        return self.directory / f"{name}.log"

    def spawn(self, name: str, command: Sequence[str]) -> None:
        """The command's input stays open, as with `docker run -i`."""
        reader, writer = os.pipe()
        with self.log(name).open("a") as log:
            subprocess.Popen(command, stdin=reader, stdout=log, stderr=log, pass_fds=[writer])
        os.close(reader)
        os.close(writer)

    def remove(self, name: str) -> None:
        container = self.state["containers"].pop(name)
        with suppress(FileNotFoundError, ProcessLookupError):
            handle = os.pidfd_open(container["pid"])
            if start_time(container["pid"]) == container["started"]:
                signal.pidfd_send_signal(handle, signal.SIGKILL)
                select.select([handle], [], [])
            os.close(handle)

    def create_network(self, name: str, subnet: str) -> None:
        bridge = f"net{self._serial()}"
        self._underlay(f"ip link add {bridge} up type bridge forward_delay 0")
        self.state["networks"][name] = {"bridge": bridge, "subnet": subnet, "gateway": ""}

    def remove_network(self, name: str) -> None:
        self._underlay(f"ip link delete {self.state['networks'].pop(name)['bridge']}")

    def members(self, network: str) -> dict[str, Object]:
        links = {name: self[name]["links"].get(network) for name in self.state["containers"]}
        return {name: link for name, link in links.items() if link}

    def connect(self, name: str, network: str, address: str | None = None) -> None:
        own = self.state["networks"][network]
        subnet, port = ip_network(own["subnet"]), f"port{self._serial()}"
        used = {link["IPAddress"] for link in self.members(network).values()}
        address = address or next(a for n in range(10, 99) if (a := str(subnet[n])) not in used)
        devices = {link["Device"] for link in self[name]["links"].values()}
        names = (f"eth{number}" for number in range(int(self[name]["is_node"]), 99))
        device = next(device for device in names if device not in devices)
        # A reused address keeps its MAC address, so the neighbors' caches stay valid.
        mac = "02:42:" + bytes(map(int, address.split("."))).hex(":")
        peer = f"peer {device} address {mac} netns {self[name]['pid']}"
        self._underlay(f"ip link add {port} up master {own['bridge']} type veth {peer}")
        # The userspace datapath needs complete checksums.
        self.configure(name, f"ethtool -K {device} tx off")
        self.configure(name, f"ip address add {address}/{subnet.prefixlen} dev {device}")
        self.configure(name, f"ip link set {device} up")
        if own["gateway"]:
            self.configure(name, f"ip route add default via {own['gateway']}")
        self._record_link(name, network, address)

    def disconnect(self, name: str, network: str) -> None:
        self.configure(name, f"ip link delete {self[name]['links'].pop(network)['Device']}")
