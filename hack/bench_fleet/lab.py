"""A lab with the settings of cni-routed, one real route reflector and one real client."""

import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from bench_pods import system
from bench_pods.clients import Api
from bench_pods.system import BenchError

NAME = "fleet"
REFLECTOR, CLIENT = "n1", "n2"
SIMULATED = "198.18.0.0/15"
DIRECTORY = Path("/run/noverlay-lab") / NAME
HACK = Path(__file__).absolute().parent.parent
# The lab rewrites only keys at the start of a line, and the daemons combine both ranges.
SETTINGS = """
[default]
  cluster-subnets = 10.32.0.0/11/24
[bgp-managed]
topology = route-reflector
"""


def run(*words: str) -> None:
    command = [str(HACK / "lab"), "--name", NAME, *words]
    if subprocess.run(command, stdout=sys.stderr, check=False).returncode != 0:
        raise BenchError(f"hack/lab {' '.join(words)} failed")


def namespace(node: str) -> str:
    return f"/run/netns/nvl-{NAME}-{node}"


def output(node: str, *command: str) -> str:
    with system.network(namespace(node)):
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def pid(node: str, daemon: str) -> int:
    return int(json.loads((DIRECTORY / f"pids/{node}.{daemon}.json").read_text())["pid"])


def metric(node: str, daemon: str, name: str) -> float:
    """The sum of a metric's series."""
    port = {"node-agent": 9101, "frr-agent": 9102}[daemon]
    text = output(node, "curl", "-sSf", "--noproxy", "*", f"http://127.0.0.1:{port}/metrics")
    return sum(map(float, re.findall(rf"^{name}\b\S* (\S+)$", text, re.MULTILINE)))


def received_bytes(node: str) -> int:
    """The bytes that the API server has sent to a node, including IP headers."""
    counter = output(node, "nft", "list", "counter", "ip", "bench", "api")
    return int(counter.split("bytes")[1].split()[0])


class Server:
    """The lab's API server, as its administrator."""

    def __init__(self) -> None:
        config = json.loads((DIRECTORY / "underlay/admin.kubeconfig").read_text())
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        self.address = cluster["server"].removeprefix("https://")
        self.context = ssl.create_default_context(cafile=cluster["certificate-authority"])
        self.context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self.context.load_cert_chain(user["client-certificate"], user["client-key"])

    def connect(self) -> Api:
        with system.network(namespace("underlay")):
            return Api(self.address, self.context)

    def get(self, path: str) -> Any:
        with closing(self.connect()) as api:
            return api.call("GET", path)

    def count(self, path: str) -> int:
        page = self.get(f"{path}?limit=1")
        return len(page["items"]) + int(page["metadata"].get("remainingItemCount", 0))

    def address_of(self, node: str) -> str:
        addresses = self.get(f"/api/v1/nodes/{node}")["status"]["addresses"]
        return str(next(a["address"] for a in addresses if a["type"] == "InternalIP"))


@contextmanager
def large_settings() -> Iterator[None]:
    """Gives the labs that start meanwhile route reflectors, and subnets for thousands of Nodes."""
    with tempfile.TemporaryDirectory() as directory:
        overlays = (
            shutil.copytree(HACK.parent / "manifests", Path(directory) / "manifests") / "overlays"
        )
        with (overlays / "cni-routed/noverlay.conf").open("a") as file:
            file.write(SETTINGS)
        os.environ["NOVERLAY_MANIFESTS"] = str(overlays / "standalone")
        yield


@contextmanager
def running() -> Iterator[Server]:
    with large_settings():
        # As with kubeadm. The API server's bookmarks for idle kinds depend on it.
        os.environ.setdefault("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s")
        try:
            run("down")
            intervals = ["--bfd-interval", "5000", "--probe-interval", "2000"]
            run("up", "--nodes", "2", "--no-prove", "--settings", "cni-routed", *intervals)
            prepare()
            yield Server()
        finally:
            run("down")


def prepare() -> None:
    run("kubectl", "label", "node", REFLECTOR, "k8s.ovn.org/internal-bgp-role=route-reflector")
    for node in REFLECTOR, CLIENT:
        output(node, "ip", "route", "add", "blackhole", SIMULATED)
    # Room for the clients' TCP MD5 keys. Older kernels have only the host's setting.
    output(REFLECTOR, "sysctl", "-e", "net.core.optmem_max=2097152")
    rules = [
        "add table ip bench",
        "add counter ip bench api",
        "add chain ip bench input { type filter hook input priority 0; }",
        "add rule ip bench input tcp sport 6443 counter name api",
    ]
    output(CLIENT, "nft", ";".join(rules))
