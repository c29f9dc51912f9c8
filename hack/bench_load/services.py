"""Node ports on many Nodes, and endpoint changes among many Services beside kube-proxy."""

import ipaddress
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from bench_pods import services, system
from bench_pods.clients import Api
from bench_pods.cluster import DIRECTORY, LAB, NAMESPACE, NODE, create_namespace, wait_until
from bench_pods.services import FIRST_CLUSTER_IP, FIRST_ENDPOINT, PORT, SERVICES, SLICES

from .node import Node, Sizes, node_address
from .policies import admit

FIRST_NODE_PORT = 30_000
SERVICES_BESIDE_NODE_PORTS = 500
CHANGES, CHANGES_PER_SECOND = 100, 10
SAMPLES = 10
UNDERLAY = f"/run/netns/nvl-{LAB}-underlay"
# kube-proxy's own endpoints, in its network namespace.
SERVERS = [str(ipaddress.ip_address("10.61.0.1") + number) for number in range(2)]


def _set_endpoints(api: Api, number: int, addresses: list[str], node: str = "other") -> None:
    api.call("PUT", f"{SLICES}/service-{number}", services.endpoint_slice(number, addresses, node))


def _remote(number: int, count: int) -> list[str]:
    return [str(FIRST_ENDPOINT + 10 * number + offset) for offset in range(count)]


def _open_node_port(api: Api, number: int) -> None:
    ports = [{"name": "http", "port": PORT, "nodePort": FIRST_NODE_PORT + number}]
    spec = {"type": "NodePort", "ports": ports}
    api.call("PATCH", f"{SERVICES}/service-{number}", {"spec": spec})


def _connect(network: str, address: str, port: int, timeout: float) -> bool:
    with system.network(network), socket.socket() as client:
        client.settimeout(timeout)
        return client.connect_ex((address, port)) == 0


def _first_use(node: Node, number: int, stack: ExitStack) -> None:
    """A pod connects to the node port of other nodes, which the endpoint's policy must admit."""
    prober = services.Prober(node, stack)
    with node.api() as api:
        admit(api, NAMESPACE, {"podSelector": {}})
        _set_endpoints(api, number, [prober.servers[0][0]], NODE)
    node.finish()
    for use in "first", "second":
        waits = []
        for other in range(SAMPLES):
            target, started = (node_address(other), FIRST_NODE_PORT + number), time.monotonic()
            if not _connect(prober.client.network, *target, 30):
                raise system.BenchError(f"a pod cannot connect to {target}")
            waits.append(time.monotonic() - started)
            node.settle()
        node.report(f"{use} connection to another node's port: ms", 1000 * statistics.median(waits))


def node_ports(node: Node, sizes: Sizes) -> None:
    """Each Service has 3 to 10 endpoints."""
    count = min(SERVICES_BESIDE_NODE_PORTS, sizes.services)
    services.create(node, range(count))
    node.each(range(count), lambda api, n: _set_endpoints(api, n, _remote(n, 3 + n % 8)))
    node.each(range(sizes.node_ports), _open_node_port)
    node.each(["other"], create_namespace)
    node.each(["other"], lambda api, name: admit(api, name, {"podSelector": {}}))
    node.add_nodes(range(sizes.nodes // 10))
    node.report_size("a tenth of the Nodes")
    with node.health("the other Nodes join"):
        node.add_nodes(range(sizes.nodes // 10, sizes.nodes))
    with node.health("endpoint changes"), node.costs("endpoint change", CHANGES), node.api() as api:
        for change in range(CHANGES):
            number = change % sizes.node_ports
            _set_endpoints(api, number, _remote(number, 3 + (change + 1) % 8))
            time.sleep(1 / CHANGES_PER_SECOND)
    with ExitStack() as stack:
        _first_use(node, sizes.node_ports - 1, stack)
    node.report_size("all Nodes")
    with node.agent_frozen(), _kube_proxy(node) as pid:
        node.report("kube-proxy: peak MiB", system.memory_mib(pid, "VmHWM"))


def _time_change(api: Api, server: str) -> float:
    """Until kube-proxy sends the first Service's connections to `server`."""
    with system.network(UNDERLAY), socket.create_server((server, PORT)):
        started = time.monotonic()
        _set_endpoints(api, 0, [server])
        is_done = partial(_connect, UNDERLAY, str(FIRST_CLUSTER_IP), PORT, 0.05)
        wait_until("kube-proxy's rules", is_done, 0.005)
        return time.monotonic() - started


@contextmanager
def _kube_proxy(node: Node) -> Iterator[int]:
    """Runs kube-proxy with its defaults and nftables beside the API server, and waits for it."""
    tools = [str(Path(__file__).parent.parent / "tools"), "--kube-proxy"]
    program = subprocess.check_output(tools, text=True).strip() + "/kube-proxy"
    command = [program, f"--kubeconfig={DIRECTORY}/underlay/admin.kubeconfig"]
    # The size of the conntrack table would apply to the whole host.
    command += ["--conntrack-max-per-core=0"]
    command += ["--proxy-mode=nftables", f"--hostname-override={NODE}"]
    with system.network(UNDERLAY):
        for address in SERVERS:
            subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)
        route = ["ip", "route", "add", str(FIRST_CLUSTER_IP), "dev", "lo", "src", SERVERS[0]]
        subprocess.run(route, check=True)
        proxy = subprocess.Popen(command, stderr=subprocess.DEVNULL)
    try:
        with node.api() as api:
            _time_change(api, SERVERS[-1])
        yield proxy.pid
    finally:
        proxy.kill()
        proxy.wait()


def endpoints(node: Node, sizes: Sizes) -> None:
    with ExitStack() as stack:
        prober = services.Prober(node, stack)
        services.create(node, range(sizes.services))
        prober.through_api(2)
        with node.costs("endpoint change", SAMPLES):
            waits = [change.datapath for change in prober.through_api(SAMPLES)]
    node.report("endpoint change to packet: ms", 1000 * statistics.median(waits))
    node.report_size("all Services")
    with node.agent_frozen(), _kube_proxy(node) as pid, node.api() as api:
        before, waits = system.cpu_seconds(pid), []
        for sample in range(SAMPLES):
            # By default, kube-proxy syncs at most once per second.
            time.sleep(1.5)
            waits.append(_time_change(api, SERVERS[sample % 2]))
        node.report("kube-proxy: endpoint change to packet: ms", 1000 * statistics.median(waits))
        node.report("kube-proxy: CPU s, with nft", (system.cpu_seconds(pid) - before) / SAMPLES)
        node.report("kube-proxy: peak MiB", system.memory_mib(pid, "VmHWM"))
