"""A bridged EVPN network's external hosts in policies and EgressQoS, and its hosts' next hops."""

import json
import socket
from contextlib import suppress
from functools import partial
from itertools import product

from . import admin, evpn, networks, vtep
from .features import direct, expect, sees
from .lab import NODES, Lab, Object
from .sockets import SILENCE, Peer, serve

NAME = "plant"
RESERVED, UNRESERVED = ("10.160.0.200", "fd60::200"), ("10.160.0.100", "fd60::100")
GATEWAY_MAC = "0a:58:0a:a0:00:01"


def _name(end: Peer, ip: str) -> str:
    return end.name.replace(".", "/") if end.node else ip


def _becomes(lab: Lab, client: Peer, server: Peer, verdict: str) -> None:
    """The packets and `why` must agree, in both families."""
    expected = sees(server, client) if verdict == "Allowed" else "timeout"
    networks.becomes(lab, client, direct(server), expected)
    for source, to in zip(client.addresses, server.addresses, strict=True):
        line = f"why {_name(client, source)} {_name(server, to)} --port 8080 -o json"
        lab.eventually(line, partial(_verdict, lab, line), verdict)


def _verdict(lab: Lab, line: str) -> str:
    configuration = lab.directory / "n1/node-agent/config/noverlay.conf"
    answer = json.loads(lab.noverlay(f"{line} --config {configuration}"))
    return str(answer["connection"]["verdict"])


def _egress(lab: Lab, kind: str, rules: list[Object]) -> None:
    spec = {"egress": rules}
    lab.apply([networks.document(networks.OVN, kind, "default", spec, namespace=NAME)])


def _firewall_filters_the_host(lab: Lab, pods: list[Peer], host: Peer) -> None:
    rules = [{"type": "Deny", "to": {"cidrSelector": cidr}} for cidr in admin.EVERYWHERE]
    _egress(lab, "EgressFirewall", rules)
    _becomes(lab, pods[0], host, "Denied")
    _becomes(lab, pods[0], pods[1], "Allowed")
    expect(lab, host, direct(pods[0]), pods[0].name)
    lab.kubectl(f"delete egressfirewall default -n {NAME}")
    _becomes(lab, pods[0], host, "Allowed")


def _deny_for_pods_spares_the_host(lab: Lab, pod: Peer, host: Peer, stranger: Peer) -> None:
    lab.apply([admin._crd(admin.CLUSTER)])
    lab.kubectl("wait --for=condition=Established crd --all")
    _becomes(lab, stranger, pod, "Allowed")
    sandbox = {"namespaces": {"matchLabels": {"tenant": "sandbox"}}}
    spec: Object = {"tier": "Admin", "priority": 0, "subject": {"namespaces": {}}}
    spec["ingress"] = [{"action": "Deny", "from": [sandbox]}]
    version = f"{admin.GROUP}/{admin.VERSIONS[admin.CLUSTER]}"
    lab.apply([networks.document(version, admin.CLUSTER, "sandbox", spec)])
    _becomes(lab, stranger, pod, "Denied")
    _becomes(lab, host, pod, "Allowed")


def _dscp(client: Peer, server: Peer, ip: str) -> int | None:
    """That of one datagram, or None if it is lost."""
    level, option = (socket.IPPROTO_IP, socket.IP_RECVTOS)
    if ":" in ip:
        level, option = (socket.IPPROTO_IPV6, socket.IPV6_RECVTCLASS)
    with server.open("UDP", ip) as receiver, client.open("UDP", ip) as sender:
        receiver.setsockopt(level, option, 1)
        receiver.settimeout(SILENCE)
        receiver.bind((ip, 8099))
        sender.sendto(b"x", (ip, 8099))
        with suppress(TimeoutError):
            ((_, _, tos),) = receiver.recvmsg(9, 64)[1]
            return max(tos) >> 2
    return None


def _qos_marks_only_packets_to_the_host(lab: Lab, pods: list[Peer], host: Peer) -> None:
    _egress(lab, "EgressQoS", [{"dscp": 46}])
    for server, expected in ((host, 46), (pods[1], 0)):
        for ip in server.addresses:
            lab.eventually(f"the DSCP to {ip}", partial(_dscp, pods[0], server, ip), expected)
            shown = lab.noverlay(f"why {NAME}/a {ip}")
            lab.check(f"why names a DSCP for {ip}", "DSCP 46" in shown, expected == 46)


def _next_hops_are_pinned_and_repaired(lab: Lab) -> None:
    def pinned(node: str) -> list[Object]:
        shown = json.loads(lab.on(node, "ip -json neighbor show nud permanent"))
        return [entry for entry in shown if entry.get("lladdr") == GATEWAY_MAC]

    def count(node: str) -> int:
        return len(pinned(node))

    # The gateway and the masquerade address, in both families.
    found = {node: pinned(node) for node in NODES}
    lab.check("next hops", [len(own) for own in found.values()], [4, 4])
    # The kernel forgets even permanent entries with their link.
    for device in {entry["dev"] for entry in found["n1"]}:
        lab.on("n1", f"ip link set {device} down")
    lab.eventually("repaired next hops", partial(count, "n1"), 4)


def _pods_reach_the_api_server(lab: Lab, pods: list[Peer]) -> None:
    """Its replies need the host's next hop."""
    ip = lab.kubectl("get service kubernetes -o jsonpath={.spec.clusterIP}")

    def connect(pod: Peer) -> int:
        with pod.open("TCP", ip) as client:
            client.settimeout(SILENCE)
            return client.connect_ex((ip, 443))

    for pod in pods:
        lab.eventually(f"{pod.name} to the API server", partial(connect, pod), 0)


def evpn_bridged(lab: Lab) -> None:
    with vtep.start(lab) as router:
        evpn._follow(lab, "Connect the nodes to the fabric")
        evpn._create(lab, NAME, evpn.LAYER2, macVRF=300)
        host = router.bridged_host(300, RESERVED)
        stranger = router._host(301, UNRESERVED, "b300")
        networks.is_built(lab, f"cluster_udn_{NAME}")
        pods = [lab.add_pod(app, node, NAME) for app, node in networks.PODS[:2]]
        for pod in pods:
            serve(pod)
        for pod, server in product(pods, (host, stranger)):
            networks.becomes(lab, pod, direct(server), server.name)
        _next_hops_are_pinned_and_repaired(lab)
        _pods_reach_the_api_server(lab, pods)
        _firewall_filters_the_host(lab, pods, host)
        _qos_marks_only_packets_to_the_host(lab, pods, host)
        _deny_for_pods_spares_the_host(lab, pods[0], host, stranger)
