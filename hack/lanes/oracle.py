"""Predicts each connection's verdict and source address. It shares no code with the product."""

from dataclasses import dataclass, field
from typing import NamedTuple

from . import policies
from .policies import NETWORK_POLICY, Side
from .probe import LARGE, VXLAN
from .world import DEFAULT, EVPN, LAYER2, TENANT, End, Frontend, Object, World, contains, selects

PASS, DROP, REFUSE = "pass", "drop", "refuse"
# The specifications allow more than one result.
OPEN = "unspecified"
FABRIC_PORTS = (("TCP", 179), *(("UDP", port) for port in (3784, 3785, 4784, VXLAN, 6081)))
HOST_PORT = "hostPort"
NO_VRF_ROUTE = "no route in the VRF"
SPEAKER_LABEL = "noverlay.io/bgp-speaker"


class Case(NamedTuple):
    """A connection by names, so that it outlasts a change of addresses."""

    client: str
    # An end and the role of its address, or a Service and one of its frontends.
    target: str
    entry: str
    protocol: str
    # The port of the server.
    port: int
    family: int
    size: int


@dataclass
class Prediction:
    case: Case
    address: str
    port: int
    server: str = ""
    verdict: str = OPEN
    reason: str = ""
    # Empty if nothing promises a source address.
    sources: frozenset[str] = frozenset()
    # The end of the server's answer, if an EgressQoS specifies it.
    dscp: str = ""
    features: set[str] = field(default_factory=set)
    # See Side.terms.
    terms: set[str] = field(default_factory=set)

    def __str__(self) -> str:
        client, target, entry, protocol, port, _, size = self.case
        source = f" from {' or '.join(sorted(self.sources))}" if self.sources else ""
        return (
            f"{client} > {target} {entry} {protocol}/{port} ({self.address} {self.port}, {size} B)"
            f": expected {self.verdict}{source} {self.dscp}({self.reason})"
        )


def predict(world: World, case: Case) -> Prediction:
    client = world.ends[case.client]
    if service := world.services.get(case.target):
        result = _through_service(world, case, service)
    elif case.entry == HOST_PORT:
        server = world.ends[case.target]
        address = world.ends[server.node].addresses["primary"][case.family]
        result = Prediction(case, address, server.host_ports[case.protocol, case.port])
        # The portmap plugin serves all other clients, and does not survive a ruleset flush.
        if client.namespace and world.networks[client.namespace].kind == DEFAULT:
            _between(world, result, server, "primary", keeps_source=True)
    else:
        server = world.ends[case.target]
        result = Prediction(case, server.addresses[case.entry][case.family], case.port)
        _between(world, result, server, case.entry, keeps_source=True)
        if server.namespace and (outcome := _isolation(world, client, server, case)):
            result.verdict, result.reason = outcome
        if case.protocol == "UDP" and client.node != server.node:
            result.dscp = _dscp(world, client, server, result.address)
    # The external machine runs the host's kernel, which may lack SCTP.
    if case.protocol == "SCTP" and world.outside.name in (case.client, result.server):
        result.verdict = OPEN
    if result.verdict != PASS:
        result.sources = frozenset()
    result.features |= {case.protocol, ("IPv4", "IPv6")[case.family]}
    result.features |= {"large packets"} if case.size == LARGE else set()
    return result


def _dscp(world: World, client: End, server: End, address: str) -> str:
    objects = world.within("EgressQoS", client.namespace)
    if not objects or server.namespace and world.networks[server.namespace].kind == LAYER2:
        return ""
    for rule in objects[0]["spec"]["egress"]:
        is_selected = selects(rule.get("podSelector", {}), client.labels)
        if is_selected and contains(rule.get("dstCIDR", address), address):
            return f"dscp={rule['dscp']}"
    return "dscp=0"


def _isolation(world: World, client: End, server: End, case: Case) -> tuple[str, str] | None:
    network = world.networks[server.namespace]
    if case.entry != "primary":
        if client.name != server.node:
            return DROP, "locked eth0"
        return (PASS if case.protocol == "TCP" else OPEN), "kubelet"
    if client.namespace:
        own = world.networks[client.namespace]
        # Isolation covers advertised networks. To those, other pods are external clients.
        if own.kind in (TENANT, LAYER2) and network.name in world.surroundings.routed:
            return OPEN, "through the router"
        return None if own == network else (DROP, "isolation")
    if client.is_host:
        return None if network.kind == DEFAULT else (DROP, "isolation")
    return None if network.name in world.surroundings.routed else (OPEN, "no route")


def _through_service(world: World, case: Case, service: Object) -> Prediction:
    client, spec = world.ends[case.client], service["spec"]
    frontend = world.frontends(service)[case.entry]
    wanted = (case.protocol, case.port)
    port = next(p for p in spec["ports"] if (p["protocol"], p["targetPort"]) == wanted)
    number = port["nodePort" if frontend.kind == "NodePort" else "port"]
    result = Prediction(case, frontend.addresses[case.family], number, features={frontend.kind})
    if "Local" in (spec["internalTrafficPolicy"], spec["externalTrafficPolicy"]):
        result.features.add("Local policy")
    if spec["sessionAffinity"] == "ClientIP":
        result.features.add("affinity")
    is_internal, only_on = frontend.kind == "ClusterIP", _required_node(client, frontend, spec)
    network = world.networks[service["metadata"]["namespace"]]
    if endpoint := world.endpoint(service):
        # An address of the default VRF means nothing in an EVPN network's VRF.
        keeps_source = is_internal if client.node else bool(only_on) and network.kind != EVPN
        _between(world, result, *endpoint, keeps_source=keeps_source)
    is_foreign = world.networks[client.namespace or "default"] != network
    is_confined = world.networks[client.namespace or "default"].kind == EVPN
    if is_internal and not client.node or is_confined and is_foreign and not is_internal:
        result.verdict = OPEN
    elif is_internal and is_foreign:
        result.verdict, result.reason = DROP, "isolation"
    elif is_foreign and client.namespace and (not endpoint or endpoint[0].namespace):
        if (
            endpoint
            and not only_on
            and frontend.kind == "NodePort"
            and frontend.node != client.node
        ):
            _from_another_network(world, result, world.ends[frontend.node])
        else:
            result.verdict = OPEN
    elif not endpoint or only_on not in ("", endpoint[0].node):
        # Kubernetes lets the client's node resolve another node's port.
        if endpoint and client.node and not is_internal:
            result.verdict = DROP if result.verdict == DROP else OPEN
        else:
            is_filtered = client.namespace and case.port != 8080 or case.size == LARGE
            result.verdict, result.reason = DROP if is_filtered else REFUSE, "no endpoint"
    elif result.reason == "own node" and (is_foreign or case.entry.startswith("NodePort")):
        result.verdict = PASS if frontend.node == client.node and not is_foreign else OPEN
    return result


def _from_another_network(world: World, result: Prediction, node: End) -> None:
    """The pod leaves its network for the node, and enters the Service's as an external client."""
    case = result.case
    frontend = node, result.address, case.protocol, result.port
    if Side(world, "egress", world.ends[case.client], *frontend, set()).denied_by():
        result.verdict, result.reason = DROP, "denied frontend"
    else:
        result.verdict, result.sources = PASS if case.port == 8080 else OPEN, frozenset()


def _required_node(client: End, frontend: Frontend, spec: Object) -> str:
    """The node to whose endpoints a traffic policy restricts the client."""
    if frontend.kind == "ClusterIP":
        return client.node if spec["internalTrafficPolicy"] == "Local" else ""
    is_external = not client.node or frontend.kind == "NodePort" and frontend.node != client.node
    return frontend.node if is_external and spec["externalTrafficPolicy"] == "Local" else ""


def _between(world: World, result: Prediction, server: End, role: str, keeps_source: bool) -> None:
    """The verdict depends on the real ends, whichever address the client used."""
    case, client = result.case, world.ends[result.case.client]
    port, own = (case.protocol, case.port), client.addresses["primary"][case.family]
    address = server.addresses[role][case.family]
    egress = Side(world, "egress", client, server, address, *port, result.terms)
    ingress = Side(world, "ingress", server, client, own, *port, result.terms)
    result.server = server.name
    result.features |= _features(egress) | _features(ingress)
    result.verdict, result.reason = _verdict(egress, ingress)
    if keeps_source and client != server and not client.is_host and not server.is_host:
        result.sources = frozenset([own])
    elif not client.namespace and ingress._replace(address="").denied_by() != ingress.denied_by():
        result.verdict = OPEN
    if client.namespace and result.verdict == PASS and not server.namespace:
        _leave(world, result, server, role)


def _verdict(egress: Side, ingress: Side) -> tuple[str, str]:
    client, server = egress.pod, egress.peer
    if (egress.protocol, egress.port) in FABRIC_PORTS:
        is_speaker = egress.world.labels.get(client.namespace, {}).get(SPEAKER_LABEL) == "true"
        is_speaker &= not (egress.world.has_evpn and egress.port == VXLAN)
        # Of these ports, the probes answer only on VXLAN's.
        if not (is_speaker and egress.port == VXLAN):
            is_guarded = client.namespace and egress.world.surroundings.has_fabric
            return (DROP if is_guarded and not is_speaker else OPEN), "fabric port"
    for side in (egress, ingress):
        if kind := side.denied_by():
            if client.name == server.node:
                return PASS, "own node"
            # NetworkPolicy leaves a pod's traffic to itself and to its own node undefined.
            is_undefined = server == client and kind != policies.CLUSTER
            is_undefined |= server.name == client.node and kind == NETWORK_POLICY
            return OPEN if is_undefined else DROP, f"{kind} {side.direction}"
    return PASS, "allowed"


def _leave(world: World, result: Prediction, server: End, role: str) -> None:
    """An allowed connection from a pod to a host or to the external machine."""
    client, family = world.ends[result.case.client], result.case.family
    network, node = world.networks[client.namespace], world.ends[client.node]
    if network.kind == EVPN:
        # Its VRF has no default route.
        result.verdict, result.reason = OPEN if server.is_host else DROP, NO_VRF_ROUTE
    elif server.is_host:
        if role.startswith("management") and (network.kind, role) != (
            DEFAULT,
            "management:default",
        ):
            result.verdict = OPEN
        elif server != node and role == "primary" == result.case.entry:
            result.sources = frozenset([node.addresses["primary"][family]])
    elif request := egress_ip(world, client):
        result.sources = frozenset(a for a in request["egressIPs"] if (":" in a) == family)
        # A selected pod never falls back to its node's address.
        is_served = result.sources and network.kind != LAYER2
        result.verdict, result.reason = PASS if is_served else DROP, "EgressIP"
    elif network.has_snat or "/" not in result.case.target:
        visible = node if network.has_snat else client
        result.sources = frozenset([visible.addresses["primary"][family]])
    else:
        result.sources = frozenset()


def egress_ip(world: World, pod: End) -> Object:
    for item in world.within("EgressService", pod.namespace):
        service = world.services[f"{pod.namespace}/{item['metadata']['name']}"]
        if selects({"matchLabels": service["spec"]["selector"]}, pod.labels):
            return {"egressIPs": world.frontends(service)["LoadBalancer"].addresses}
    for spec in (item["spec"] for item in world.objects["EgressIP"]):
        is_selected = selects(spec["namespaceSelector"], world.labels[pod.namespace])
        if is_selected and selects(spec.get("podSelector", {}), pod.labels):
            return dict(spec)
    return {}


def _features(side: Side) -> set[str]:
    """The features that apply to one end."""
    world, end = side.world, side.pod
    if not end.namespace:
        role = "client" if side.direction == "egress" else "server"
        return {f"{'host' if end.node else 'external'} {role}"}
    found = {kind for kind in policies.KINDS if side.applicable(kind)}
    found |= {"EgressIP"} if egress_ip(world, end) else set()
    found |= {"bandwidth"} if end.is_limited else set()
    found |= {"fabric port"} if (side.protocol, side.port) in FABRIC_PORTS else set()
    return found | {world.networks[end.namespace].kind}
