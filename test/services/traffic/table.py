"""Every combination of client, frontend, traffic policy, endpoint, protocol, size and family."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import product

from .lab import Lab
from .objects import Endpoint, Frontend, Service, create
from .sockets import LARGE, SMALL, Peer

POLICIES = ("Cluster", "Local")


@dataclass
class Case:
    service: Service
    frontend: Frontend
    client: Peer
    protocol: str
    size: int
    family: int
    is_kube_proxy: bool

    def __str__(self) -> str:
        service, frontend = self.service, self.frontend
        endpoint = service.endpoints[0].peer.name if service.endpoints else "none"
        return (
            f"client={self.client.name} {frontend.kind}@{frontend.node} endpoint={endpoint}"
            f" internal={service.internal} external={service.external} {self.protocol}"
            f" size={self.size} {frontend.addresses[self.family]} {frontend.port}"
        )

    def expected(self) -> str:
        """The result, with the client's address if the proxy promises to keep it."""
        service, frontend, client = self.service, self.frontend, self.client
        if frontend.kind == "ClusterIP":
            node, policy = client.node, service.internal
        elif client.node and (frontend.kind != "NodePort" or frontend.node == client.node):
            node, policy = client.node, "Cluster"
        else:
            node, policy = frontend.node, service.external
        usable = [to.peer for to in service.endpoints if policy != "Local" or to.peer.node == node]
        if not usable:
            return "refused"
        (server,) = usable
        is_between_pods = client != server and _is_pod(client) and _is_pod(server)
        if frontend.kind == "ClusterIP":
            is_kept = is_between_pods
        elif _is_pod(client):
            is_kept = is_between_pods and frontend.kind == "NodePort" and not self.is_kube_proxy
        else:
            is_kept = policy == "Local"
        if is_kept:
            return f"{server.name} {client.addresses[self.family]}"
        return server.name

    def is_possible(self, lab: Lab) -> bool:
        if not self.client.node and not self.frontend.node:
            return False
        # The userspace datapath does not reassemble fragments, so no load balancer matches them.
        is_unsupported = self.protocol == "UDP" and lab.is_userspace
        return self.size == SMALL or not (is_unsupported or self.expected() == "refused")

    def run(self) -> str:
        address = self.frontend.addresses[self.family]
        return self.client.ask(address, self.frontend.port, self.protocol, self.size)


def _is_pod(peer: Peer) -> bool:
    return peer.node not in (None, peer.name)


def check(lab: Lab, neighbor: Peer, external: Peer, *, is_kube_proxy: bool) -> None:
    """`neighbor` is a second pod on the first node, and `external` a server outside the cluster."""
    endpoints = [[Endpoint(lab.pod)], [Endpoint(lab.host)], [Endpoint(external)], []]
    rows = product(endpoints, POLICIES, POLICIES)
    services = [Service(number, *row) for number, row in enumerate(rows, 20)]
    create(lab, *services)
    clients = [lab.pod, neighbor, lab.other_pod, lab.host, lab.other_host, lab.outside]
    # TCP comes first, because it survives the resolution of next hops. The lanes cover SCTP.
    for protocol in ("TCP", "UDP"):
        cases = [
            Case(service, frontend, client, protocol, size, family, is_kube_proxy)
            for size, service, client, family in product((SMALL, LARGE), services, clients, (0, 1))
            for frontend in (service.cluster_ip, *service.exposed)
        ]
        cases = [case for case in cases if case.is_possible(lab)]
        with ThreadPoolExecutor(64 if is_kube_proxy else 8) as pool:
            for case, seen in zip(cases, pool.map(Case.run, cases), strict=True):
                lab.check(str(case), seen, case.expected())
        print(f"{protocol}: {len(cases)} cases", flush=True)
