"""The oracle's view of a cluster: its API objects, and the machines around it. No I/O.

From noverlay's own output, it reads only the addresses that pods and nodes were given.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from ipaddress import ip_address, ip_network
from typing import Any, NamedTuple

Object = dict[str, Any]
# An IPv4 and an IPv6 address.
Pair = tuple[str, ...]
DEFAULT = "default network"
EVPN = "EVPN network"
NO_OVERLAY, TENANT, LAYER2 = "cluster network", "tenant network", "Layer 2 network"


@dataclass(eq=False)
class End:
    """A pod, a node's host, or the external machine."""

    name: str
    # By role. Every end has the role "primary".
    addresses: dict[str, Pair]
    node: str = ""
    namespace: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    is_limited: bool = False
    # By protocol and container port.
    host_ports: Mapping[tuple[str, int], int] = field(default_factory=dict)

    @property
    def is_host(self) -> bool:
        return self.name == self.node


class Network(NamedTuple):
    name: str
    kind: str
    has_snat: bool


class Frontend(NamedTuple):
    kind: str
    addresses: Pair
    # The node that receives it from outside.
    node: str


@dataclass
class Surroundings:
    """What an administrator knows beyond the API objects."""

    outside: dict[str, Pair]
    second_addresses: dict[str, Pair]
    # `[no-overlay] outbound-snat`.
    has_snat: bool = True
    # A rollback in adopt mode removes the fabric, and with it the guard.
    has_fabric: bool = True
    # The networks to which the external machine has routes.
    routed: tuple[str, ...] = ()


@cache
def contains(cidr: str, address: str) -> bool:
    return ip_address(address) in ip_network(cidr)


def selects(selector: Object, labels: Mapping[str, str]) -> bool:
    def holds(term: Object) -> bool:
        value = labels.get(term["key"])
        found = value in term["values"] if "values" in term else value is not None
        return found == (term["operator"] in ("In", "Exists"))

    equal = selector.get("matchLabels", {}).items() <= labels.items()
    return bool(equal) and all(map(holds, selector.get("matchExpressions", [])))


def _annotation(item: Object, key: str) -> Object:
    text = item["metadata"].get("annotations", {}).get(key, "")
    return dict(json.loads(text)) if text.startswith("{") else {}


class World:
    def __init__(self, objects: Iterable[Object], surroundings: Surroundings) -> None:
        self.surroundings = surroundings
        self.objects: dict[str, list[Object]] = defaultdict(list)
        for item in objects:
            self.objects[item["kind"]].append(item)
        namespaces = [item["metadata"] for item in self.objects["Namespace"]]
        self.labels = {item["name"]: item["labels"] for item in namespaces}
        self.networks = {name: self._network(name) for name in self.labels}
        self.has_evpn = any(network.kind == EVPN for network in self.networks.values())
        self.hosts = [self._host(node) for node in self.objects["Node"]]
        self.pods = [self._pod(pod) for pod in self.objects["Pod"]]
        self.outside = End("outside", surroundings.outside)
        self.ends = {end.name: end for end in (*self.pods, *self.hosts, self.outside)}
        self.services = {
            "{namespace}/{name}".format(**item["metadata"]): item
            for item in self.objects["Service"]
        }

    def within(self, kind: str, namespace: str) -> list[Object]:
        return [item for item in self.objects[kind] if item["metadata"]["namespace"] == namespace]

    def _network(self, namespace: str) -> Network:
        for item in self.within("UserDefinedNetwork", namespace):
            return Network(f"{namespace}_{item['metadata']['name']}", TENANT, True)
        for item in self.objects["ClusterUserDefinedNetwork"]:
            if selects(item["spec"]["namespaceSelector"], self.labels[namespace]):
                spec = item["spec"]["network"]
                options = _annotation(item, "noverlay.io/no-overlay") or spec.get("noOverlay", {})
                kind = LAYER2 if spec["topology"] == "Layer2" else NO_OVERLAY
                kind = EVPN if "evpn" in spec else kind
                name = f"cluster_udn_{item['metadata']['name']}"
                return Network(name, kind, options.get("outboundSNAT") != "Disabled")
        return Network("default", DEFAULT, self.surroundings.has_snat)

    def _host(self, node: Object) -> End:
        name = node["metadata"]["name"]
        own = [a["address"] for a in node["status"]["addresses"] if a["type"] == "InternalIP"]
        addresses = {"primary": tuple(own), "second": self.surroundings.second_addresses[name]}
        for network, subnets in _annotation(node, "k8s.ovn.org/node-subnets").items():
            addresses[f"management:{network}"] = tuple(str(ip_network(s)[2]) for s in subnets)
        return End(name, addresses, name, labels=node["metadata"]["labels"])

    def _pod(self, pod: Object) -> End:
        data = pod["metadata"]
        addresses = {
            entry["role"]: tuple(a.partition("/")[0] for a in entry["ip_addresses"])
            for entry in _annotation(pod, "k8s.ovn.org/pod-networks").values()
        }
        name, node = "{namespace}.{name}".format(**data), pod["spec"]["nodeName"]
        is_limited = "kubernetes.io/ingress-bandwidth" in data.get("annotations", {})
        containers = pod["spec"].get("containers", ())
        ports = [port for item in containers for port in item["ports"] if "hostPort" in port]
        mapped = {(port["protocol"], port["containerPort"]): port["hostPort"] for port in ports}
        return End(name, addresses, node, data["namespace"], data["labels"], is_limited, mapped)

    def frontends(self, service: Object) -> dict[str, Frontend]:
        """The external machine routes load-balancer IPs to n1, and external IPs to n2."""
        ingress = service["status"]["loadBalancer"]["ingress"]
        found = [
            Frontend("ClusterIP", service["spec"]["clusterIPs"], ""),
            Frontend("LoadBalancer", tuple(entry["ip"] for entry in ingress), "n1"),
            Frontend("ExternalIP", service["spec"]["externalIPs"], "n2"),
        ]
        return {frontend.kind: frontend for frontend in found} | {
            f"NodePort:{host.name}:{role}": Frontend("NodePort", host.addresses[role], host.name)
            for host in self.hosts
            for role in ("primary", "second")
        }

    def endpoint(self, service: Object) -> tuple[End, str] | None:
        """A Service's only endpoint, and the role of its address."""
        name, namespace = service["metadata"]["name"], service["metadata"]["namespace"]
        if selector := service["spec"].get("selector"):
            pods = (pod for pod in self.pods if pod.namespace == namespace)
            chosen = (pod for pod in pods if selects({"matchLabels": selector}, pod.labels))
            return next(((pod, "primary") for pod in chosen), None)
        return next(
            (end, role)
            for item in self.within("EndpointSlice", namespace)
            if item["metadata"]["labels"]["kubernetes.io/service-name"] == name
            for end in self.ends.values()
            for role, pair in end.addresses.items()
            if item["endpoints"][0]["addresses"][0] in pair
        )
