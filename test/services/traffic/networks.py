"""What every primary user-defined network must offer its pods."""

from collections.abc import Sequence
from functools import partial
from itertools import permutations, product

from .features import direct, expect, sees
from .lab import NODES, Lab, Object
from .objects import Endpoint, Frontend, Service
from .sockets import LARGE, SILENCE, SMALL, Pair, Peer, protocols, serve

OVN = "k8s.ovn.org/v1"
# The name and node of each pod.
PODS = (("a", "n1"), ("b", "n2"), ("c", "n1"))


def document(version: str, kind: str, name: str, spec: Object, **metadata: object) -> Object:
    metadata = {"name": name, "labels": {"tenant": name}} | metadata
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def namespace(name: str) -> Object:
    labels = {"tenant": name, "k8s.ovn.org/primary-user-defined-network": ""}
    return document("v1", "Namespace", name, {}, labels=labels)


def layer3(*cidrs: str) -> Object:
    subnets = [{"cidr": cidr} for cidr in cidrs]
    return {"topology": "Layer3", "layer3": {"role": "Primary", "subnets": subnets}}


def cluster_network(name: str, network: Object) -> list[Object]:
    spec = {"namespaceSelector": {"matchLabels": {"tenant": name}}, "network": network}
    return [namespace(name), document(OVN, "ClusterUserDefinedNetwork", name, spec)]


def advertisement(name: str, routers: Pair, vrf: str = "") -> list[Object]:
    """Sessions with a router, and a RouteAdvertisements for the networks with this label."""
    selector = {"matchLabels": {"tenant": name}}
    session = {"asn": 65000, "connectTime": "2s", "toReceive": {"allowed": {"mode": "all"}}}
    router = {"asn": 64512, "vrf": vrf, "neighbors": [{"address": a, **session} for a in routers]}
    selection = {
        "networkSelectionType": "ClusterUserDefinedNetworks",
        "clusterUserDefinedNetworkSelector": {"networkSelector": selector},
    }
    spec = {
        "advertisements": ["PodNetwork"],
        "targetVRF": "auto" if vrf else "",
        "nodeSelector": {},
        "frrConfigurationSelector": selector,
        "networkSelectors": [selection],
    }
    version, bgp = "frrk8s.metallb.io/v1beta1", {"bgp": {"routers": [router]}}
    return [
        document(version, "FRRConfiguration", name, bgp, namespace="frr-k8s-system"),
        document(OVN, "RouteAdvertisements", name, spec),
    ]


def withdraw(lab: Lab, name: str) -> None:
    lab.kubectl(f"delete -n frr-k8s-system routeadvertisements/{name} frrconfiguration/{name}")


def has_reason(lab: Lab, target: str, condition: str, reason: str) -> None:
    path = f'{{.status.conditions[?(@.type=="{condition}")].reason}}'
    read = partial(lab.kubectl, f"get {target} -o jsonpath={path}")
    lab.eventually(f"{condition} of {target}", read, reason)


def is_built(lab: Lab, network: str, expected: bool = True) -> None:
    def exists(node: str) -> bool:
        return f"({network}_" in lab.on(node, "ovn-nbctl ls-list")

    for node in NODES:
        lab.eventually(f"{network} on {node}", partial(exists, node), expected)


def add_pods(lab: Lab, name: str) -> list[Peer]:
    pods = [lab.add_pod(app, node, name) for app, node in PODS]
    for pod in pods:
        serve(pod)
    return pods


def remove_pods(lab: Lab, name: str) -> None:
    for app, _ in PODS:
        lab.call("pod", "remove", app, "-n", name)


def becomes(lab: Lab, client: Peer, to: Frontend, expected: str | Pair) -> None:
    answers = (expected, expected) if isinstance(expected, str) else expected
    for ip, answer in zip(to.addresses, answers, strict=True):
        ask = partial(client.ask, ip, to.port, timeout=SILENCE)
        lab.eventually(f"{client.name} to {ip} {to.port}", ask, answer)


def are_connected(lab: Lab, pods: Sequence[Peer]) -> None:
    for client, server in permutations(pods, 2):
        becomes(lab, client, direct(server), sees(server, client))
        for protocol, ip in product(protocols(), server.addresses):
            seen = client.ask(ip, 8080, protocol, SMALL if lab.is_userspace else LARGE)
            lab.check(f"{client.name} to {ip}, {protocol}", seen, server.name)


def cannot_reach(lab: Lab, client: Peer, server: Peer) -> None:
    for ip in server.addresses:
        seen = client.ask(ip, 8080, timeout=SILENCE)
        lab.check(f"{client.name} reaches {server.name} at {ip}", server.name in seen, False)


def has_service(lab: Lab, pods: Sequence[Peer], number: int) -> Service:
    """The endpoint is the first pod."""
    name, app = pods[0].name.split(".")
    service = Service(number, [Endpoint(pods[0])])
    documents = service.documents()
    for endpoint in (e for one in documents for e in one.get("endpoints", [])):
        endpoint["targetRef"] = {"kind": "Pod", "namespace": name, "name": app}
    lab.apply(documents, f"--namespace={name}")
    becomes(lab, pods[0], service.cluster_ip, pods[0].name)
    for client in pods[1:]:
        becomes(lab, client, service.cluster_ip, sees(pods[0], client))
    lab.wait_for_datapath()
    return service


def has_node_ports(lab: Lab, clients: Sequence[Peer], service: Service) -> None:
    for client, to in product(clients, (service.node_port, service.other_node_port)):
        expect(lab, client, to, service.endpoints[0].peer.name)


def enforces_policies(lab: Lab, pods: Sequence[Peer], service: Service) -> None:
    server, remote, local = pods
    for allowed, denied in ((remote, local), (local, remote)):
        name, app = allowed.name.split(".")
        rule = {"from": [{"podSelector": {"matchLabels": {"app": app}}}]}
        spec = {"podSelector": {"matchLabels": {"app": "a"}}, "ingress": [rule]}
        lab.apply([document("networking.k8s.io/v1", "NetworkPolicy", "a", spec, namespace=name)])
        becomes(lab, denied, direct(server), "timeout")
        becomes(lab, allowed, service.cluster_ip, sees(server, allowed))
        expect(lab, denied, service.cluster_ip, "timeout")
        expect(lab, server, direct(denied), sees(denied, server))
    lab.kubectl(f"delete networkpolicy a -n {name}")
    becomes(lab, remote, direct(server), server.name)


def external_host(lab: Lab, name: str, addresses: Pair) -> Peer:
    """A server behind the nodes' default router."""
    lab.address(lab.outside, "lo", addresses, subnet=False)
    serve(server := Peer(name, lab.outside.netns, addresses), wildcard=False)
    return server


def learned(lab: Lab) -> str:
    """The BGP routes of the default router."""
    return lab.on("outside", "ip route show proto bgp; ip -6 route show proto bgp")
