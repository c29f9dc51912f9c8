"""LoadBalancer Services that have every kind of frontend. A number determines all addresses."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from .lab import Lab, Object, underlay
from .sockets import KINDS, SILENCE, Pair, Peer

# The outside host routes these to the first and the second node.
LOAD_BALANCER_IPS = ("203.0.113.0/25", "2001:db8:1::/64")
EXTERNAL_IPS = ("203.0.113.128/25", "2001:db8:2::/64")


@dataclass(frozen=True)
class Frontend:
    kind: str
    addresses: Pair
    port: int
    # The node that receives it from outside.
    node: str | None


@dataclass
class Endpoint:
    peer: Peer
    port: int = 8080
    hints: Object | None = None
    conditions: Object = field(default_factory=dict)

    def fields(self) -> Object:
        return {"nodeName": self.peer.node, "hints": self.hints, "conditions": self.conditions}


@dataclass
class Service:
    number: int
    endpoints: Sequence[Endpoint]
    internal: str = "Cluster"
    external: str = "Cluster"
    spec: Object = field(default_factory=dict)

    def __post_init__(self) -> None:
        n = self.number
        self.name = f"traffic-{n}"
        # The API server allocates the lowest addresses and node ports last.
        self.cluster_ip = Frontend(
            "ClusterIP", (f"10.254.0.{100 + n}", f"fd97:254::{100 + n:x}"), 80, None
        )
        self.node_port = Frontend("NodePort", underlay(1), 30000 + n, "n1")
        self.other_node_port = Frontend("NodePort", underlay(2), 30000 + n, "n2")
        self.balancer = Frontend("LoadBalancer", (f"203.0.113.{n}", f"2001:db8:1::{n}"), 80, "n1")
        external = (f"203.0.113.{128 + n}", f"2001:db8:2::{n}")
        self.external_ip = Frontend("ExternalIP", external, 80, "n2")
        self.exposed = [self.node_port, self.other_node_port, self.balancer, self.external_ip]

    def document(self, **fields: Object) -> Object:
        return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": self.name}, **fields}

    def documents(self) -> list[Object]:
        spec = {
            "type": "LoadBalancer",
            "ipFamilyPolicy": "RequireDualStack",
            "clusterIP": self.cluster_ip.addresses[0],
            "clusterIPs": self.cluster_ip.addresses,
            "externalIPs": self.external_ip.addresses,
            "internalTrafficPolicy": self.internal,
            "externalTrafficPolicy": self.external,
            "ports": _ports(port=80, nodePort=self.node_port.port),
        }
        slices = [
            {
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": {
                    "name": f"{self.name}-{index}-{family.lower()}",
                    "labels": {"kubernetes.io/service-name": self.name},
                },
                "addressType": family,
                "ports": _ports(port=to.port),
                "endpoints": [{"addresses": [ip], **to.fields()}],
            }
            for index, to in enumerate(self.endpoints)
            for family, ip in zip(("IPv4", "IPv6"), to.peer.addresses, strict=True)
        ]
        return [*slices, self.document(spec=spec | self.spec)]

    def status(self) -> Object:
        ingress = [{"ip": ip} for ip in self.balancer.addresses]
        return self.document(status={"loadBalancer": {"ingress": ingress}})


def _ports(**fields: int) -> list[Object]:
    return [{"name": kind.lower(), "protocol": kind, **fields} for kind in KINDS]


def create(lab: Lab, *services: Service) -> None:
    """Creates or updates Services, and waits until both nodes have programmed them."""
    # The nodes see changes in order, so a Service that changes last shows that they are done.
    last = Service(19, [Endpoint(lab.pod)])
    port = 1000 + lab.checked
    # Each node gets addresses that are routed to itself, or the other node could answer for it.
    own = (last.balancer.addresses, last.external_ip.addresses)
    last.spec = {"ports": _ports(port=port), "externalIPs": [*own[0], *own[1]]}
    lab.apply([document for service in services for document in service.documents()])
    lab.apply([service.status() for service in services], "--subresource=status")
    lab.apply(last.documents())
    for host, addresses in zip((lab.host, lab.other_host), own, strict=True):
        for ip in addresses:
            ask = partial(host.ask, ip, port, timeout=SILENCE)
            lab.eventually(f"{host.name} programs the Services", ask, lab.pod.name)
    lab.wait_for_datapath()
