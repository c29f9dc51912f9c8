"""A lab with one node, whose pod network is either noverlay or OVN-Kubernetes."""

import json
import ssl
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import cached_property
from pathlib import Path
from typing import Any

from . import system
from .clients import Api, Ovsdb
from .system import BenchError

LAB = "pods"
NODE = "n1"
NAMESPACE = "bench"
DIRECTORY = Path("/run/noverlay-lab") / LAB
NODE_NETWORK = f"/run/netns/nvl-{LAB}-{NODE}"
OVN = ["ovsdb-ovnnb", "ovn-northd", "ovsdb-ovnsb", "ovn-controller", "ovsdb-conf", "ovs-vswitchd"]
# The node is idle if its daemons use less than this share of a core for this many seconds.
IDLE_SHARE, IDLE_WINDOW = 0.2, 0.05
PATIENCE = 600


def lab(*words: str, check: bool = True) -> None:
    command = [str(Path(__file__).parent.parent / "lab"), "--name", LAB, *words]
    if subprocess.run(command, stdout=sys.stderr, check=False).returncode != 0 and check:
        raise BenchError(f"hack/lab {' '.join(words)} failed")


def wait_until(what: str, is_done: Callable[[], bool], pause: float) -> None:
    deadline = time.monotonic() + PATIENCE
    while not is_done():
        if time.monotonic() > deadline:
            raise BenchError(f"timed out after {PATIENCE} s waiting for {what}")
        time.sleep(pause)


def read_json(path: str) -> Any:
    return json.loads((DIRECTORY / path).read_text())


def create_namespace(api: Api, name: str) -> None:
    api.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    accounts = f"/api/v1/namespaces/{name}/serviceaccounts"
    api.call("POST", accounts, {"metadata": {"name": "default"}})


class Cluster:
    """A running lab. `peer` is the directory of OVN-Kubernetes, if that runs the network."""

    def __init__(self, peer: Path | None) -> None:
        self.peer = peer
        self.agent = "ovnkube" if peer else "node-agent"
        records = {name: f"{NODE}.{name}" for name in OVN}
        records |= {"agent": f"{NODE}.{self.agent}", "kube-apiserver": "underlay.kube-apiserver"}
        self.pids = {name: read_json(f"pids/{file}.json")["pid"] for name, file in records.items()}
        # The lab's own pod.
        self.neighbor: str = read_json(f"{NODE}/pod.json")["addresses"][0]["address"]
        if peer:
            self.plugin = peer / "ovn-k8s-cni-overlay"
            self.config = read_json(f"{NODE}/ovnkube/etc/cni/net.d/10-ovn-kubernetes.conf")
        else:
            self.plugin = Path(read_json("lab.json")["places"]["daemons"]) / "noverlay-cni"
            socket = str(DIRECTORY / NODE / "noverlay/cni.sock")
            self.config = {"cniVersion": "1.0.0", "name": "noverlay", "type": "noverlay-cni"}
            self.config["socket"] = socket

    @cached_property
    def endpoint(self) -> tuple[str, ssl.SSLContext]:
        """The address and the credentials of the lab's API server."""
        config = read_json("underlay/admin.kubeconfig")
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        context = ssl.create_default_context(cafile=cluster["certificate-authority"])
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(user["client-certificate"], user["client-key"])
        return cluster["server"].removeprefix("https://"), context

    def api(self) -> closing[Api]:
        with system.network(f"/run/netns/nvl-{LAB}-underlay"):
            return closing(Api(*self.endpoint))

    def north(self) -> closing[Ovsdb]:
        return closing(Ovsdb(DIRECTORY / NODE / "ovs/ovnnb_db.sock", "OVN_Northbound"))

    def switch(self) -> closing[Ovsdb]:
        return closing(Ovsdb(DIRECTORY / NODE / "ovs/db.sock", "Open_vSwitch"))

    def cpu(self) -> dict[str, float]:
        return {name: system.cpu_seconds(pid) for name, pid in self.pids.items()}

    def settle(self) -> None:
        """Waits until the agent and OVN have finished their work."""
        # ovs-vswitchd also forwards packets and polls its ports, so it is never idle.
        pids = [pid for name, pid in self.pids.items() if name != "ovs-vswitchd"]

        def is_idle() -> bool:
            before = sum(map(system.cpu_seconds, pids))
            time.sleep(IDLE_WINDOW)
            used = sum(map(system.cpu_seconds, pids)) - before
            return used < IDLE_SHARE * IDLE_WINDOW and not any(map(system.is_runnable, pids))

        wait_until("the node to become idle", is_idle, 0)

    def wait_for_switch(self) -> None:
        """Waits until ovs-vswitchd has applied its configuration."""
        root = {"table": "Open_vSwitch", "where": []}
        increment = {"op": "mutate", **root, "mutations": [["next_cfg", "+=", 1]]}
        read = {"op": "select", **root, "columns": ["next_cfg", "cur_cfg"]}
        with self.switch() as switch:
            wanted = switch.transact(increment, read)[1]["rows"][0]["next_cfg"]
            wait_until(
                "ovs-vswitchd",
                lambda: switch.transact(read)[0]["rows"][0]["cur_cfg"] >= wanted,
                0.05,
            )

    @contextmanager
    def agent_frozen(self) -> Iterator[None]:
        lab("daemon", "freeze", NODE, self.agent)
        try:
            yield
        finally:
            lab("daemon", "thaw", NODE, self.agent)


@contextmanager
def running(peer: Path | None, ovn: Path | None) -> Iterator[Cluster]:
    """Starts a new lab, and removes it afterwards."""
    up = ["up", "--nodes", "1", "--no-prove"]
    try:
        lab("down")
        if peer:
            lab(*up, "--ovn-kubernetes", str(peer))
            # The lab starts noverlay in adopt mode. OVN-Kubernetes is measured without it.
            lab("transport", "geneve")
            for daemon in "node-agent", "frr-agent":
                lab("daemon", "end", NODE, daemon)
            for daemon in "cm-a", "cm-b":
                lab("daemon", "end", "underlay", daemon)
        else:
            lab(*up, "--pod-network", *(["--ovn", str(ovn)] if ovn else []))
        cluster = Cluster(peer)
        with cluster.api() as api:
            create_namespace(api, NAMESPACE)
        yield cluster
    finally:
        lab("down", check=False)
