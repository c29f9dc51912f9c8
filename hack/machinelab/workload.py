"""A server pod on each machine, and the traffic between pods, hosts and the router."""

import ipaddress
import json
import re
import sys
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from . import host
from .cluster import get, kubectl
from .disks import GUEST
from .machine import Machine
from .setups import REMOTE

ANY_ADDRESS = "[0-9a-f.:]+"
FRAGMENTED = 4000
FITS_TUNNEL = 1300


class Server(NamedTuple):
    addresses: list[str]
    cluster_ips: list[str]
    node_port: int


def create(machines: Sequence[Machine], namespace: str = "default") -> None:
    # If a dual-stack SCTP socket has two IPv6 addresses, Linux leaves its private IPv4 addresses
    # out of associations with other IPv4 clients, and aborts them. So each family has a socket.
    script = f"""socat -lp {namespace}-pod SCTP4-LISTEN:80,fork,reuseaddr PIPE &
        socat SCTP6-LISTEN:80,fork,reuseaddr,ipv6only=1 PIPE &
        socat -T 2 UDP6-RECVFROM:80,fork PIPE & exec nginx"""
    container = {"name": "echo", "image": "nginx", "command": ["sh", "-c", script]}
    ports = [{"name": p.lower(), "protocol": p, "port": 80} for p in ("TCP", "UDP", "SCTP")]
    objects = []
    for machine in machines:
        labels = {"echo": machine.name}
        specs = {
            "Pod": {
                "nodeName": machine.name,
                "tolerations": [{"operator": "Exists"}],
                "terminationGracePeriodSeconds": 1,
                "containers": [container | {"imagePullPolicy": "IfNotPresent"}],
            },
            "Service": {
                "type": "NodePort",
                "ipFamilyPolicy": "PreferDualStack",
                "selector": labels,
                "ports": ports,
            },
        }
        head = {"apiVersion": "v1", "metadata": {"name": machine.name, "labels": labels}}
        objects += [json.dumps(head | {"kind": k, "spec": spec}) for k, spec in specs.items()]
    host.until("the namespace's account", lambda: get(f"-n {namespace} serviceaccount default"))
    kubectl(f"apply -n {namespace} -f -", stdin="\n".join(objects))


def servers(namespace: str = "default") -> dict[str, Server]:
    items = get(f"-n {namespace} pods,services -l echo")["items"]
    services = {o["metadata"]["name"]: o["spec"] for o in items if o["kind"] == "Service"}
    result = {}
    for pod in (o["metadata"] for o in items if o["kind"] == "Pod"):
        networks = json.loads(pod["annotations"].get("k8s.ovn.org/pod-networks", "{}")).values()
        primary = [a for n in networks if n["role"] == "primary" for a in n["ip_addresses"]]
        host.require(primary, f"pod {pod['name']} has no address")
        service = services[pod["name"]]
        addresses = [str(ipaddress.ip_interface(address).ip) for address in primary]
        node_port = service["ports"][0]["nodePort"]
        result[pod["name"]] = Server(addresses, service["clusterIPs"], node_port)
    return result


def in_pod(namespace: str = "default") -> str:
    """A prefix that runs a command in the network namespace of a machine's server pod."""
    return f'nsenter --net --target "$(pgrep -of "^socat -lp {namespace}-pod")"'


def expect(machine: Machine | None, namespace: str | None, cases: Mapping[str, str]) -> None:
    """Sends probes from a pod, a machine or the router, and matches each result with a pattern."""
    if machine:
        source = f"{machine.name}, namespace {namespace}" if namespace else machine.name
        output = machine.shell(f"{in_pod(namespace) if namespace else ''} probe {' '.join(cases)}")
    else:
        source = "the router"
        output = host.run(*host.IN_LAN, sys.executable, GUEST / "usr/local/bin/probe", *cases)
    wrong = [
        f"{request}: {result} (expected {pattern})"
        for (request, pattern), result in zip(cases.items(), output.splitlines(), strict=True)
        if not re.fullmatch(pattern, result)
    ]
    host.require(not wrong, "\n  ".join([f"from {source}:", *wrong]))


def _cases(address: str, port: int, source: str = ANY_ADDRESS) -> dict[str, str]:
    return {
        f"http,{address},{port}": source,
        f"sctp,{address},{port}": "100",
        f"udp,{address},{port},{FRAGMENTED}": str(FRAGMENTED),
    }


def check(machines: Sequence[Machine], namespace: str = "default", tunneled: bool = False) -> None:
    """TCP, SCTP and fragmented UDP from every pod and host to every pod and Service."""
    pods = servers(namespace)
    node_ports: dict[str, str] = {}
    for machine in machines:
        for server in pods.values():
            for address in (machine.address, machine.address_v6)[: len(server.addresses)]:
                node_ports |= _cases(address, server.node_port)

    def check_from(machine: Machine) -> None:
        own = pods[machine.name]
        from_pod = node_ports | {f"http,{REMOTE},80": machine.address}
        from_host = dict(node_ports)
        for other in (m for m in machines if tunneled and m != machine):
            # A host ignores another node's path MTU errors, which would break the pods' tunnels.
            large = f"udp,{other.address},", f"udp,{other.address_v6},"
            for request in (r for r in node_ports if r.startswith(large)):
                del from_host[request]
                from_host[f"{request.rpartition(',')[0]},{FITS_TUNNEL}"] = str(FITS_TUNNEL)
        for server in pods.values():
            for source, *targets in zip(
                own.addresses, server.addresses, server.cluster_ips, strict=False
            ):
                for target in targets:
                    from_pod |= _cases(target, 80, ANY_ADDRESS if server == own else source)
                    # Hosts are isolated from user-defined networks.
                    from_host |= _cases(target, 80) if namespace == "default" else {}
        expect(machine, None, from_host)
        expect(machine, namespace, from_pod)

    host.each(check_from, machines)
    expect(None, None, {r: p for r, p in node_ports.items() if not r.startswith("sctp")})
