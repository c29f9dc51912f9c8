"""Administrator policies and EgressFirewalls. The policies' CRDs arrive while the daemons run."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial

from .features import direct, expect
from .lab import Lab, Object
from .objects import Endpoint, Service, create
from .sockets import SILENCE, TIMEOUT, Peer, serve

GROUP = "policy.networking.k8s.io"
CLUSTER, ADMIN = "ClusterNetworkPolicy", "AdminNetworkPolicy"
BASELINE = "BaselineAdminNetworkPolicy"
VERSIONS = {CLUSTER: "v1alpha2", ADMIN: "v1alpha1", BASELINE: "v1alpha1"}
GUARDED = {"matchExpressions": [{"key": "app", "operator": "In", "values": ["guarded", "late"]}]}
ALL_PODS: list[Object] = [{"namespaces": {}}]
EVERYWHERE = ["0.0.0.0/0", "::/0"]


def _object(version: str, kind: str, spec: Object) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": "default"}, "spec": spec}


def _crd(kind: str) -> Object:
    plural = kind.lower()[:-1] + "ies"
    version = {
        "name": VERSIONS[kind],
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "schema": {
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        },
    }
    names = {"kind": kind, "plural": plural}
    spec = {"group": GROUP, "scope": "Cluster", "names": names, "versions": [version]}
    annotations = {"api-approved.kubernetes.io": "unapproved"}
    crd = _object("apiextensions.k8s.io/v1", "CustomResourceDefinition", spec)
    return crd | {"metadata": {"name": f"{plural}.{GROUP}", "annotations": annotations}}


def _policy(lab: Lab, kind: str, **spec: object) -> None:
    subject = {"pods": {"namespaceSelector": {}, "podSelector": GUARDED}}
    lab.apply([_object(f"{GROUP}/{VERSIONS[kind]}", kind, {"subject": subject, **spec})])


def _network_policy(lab: Lab, **spec: object) -> None:
    lab.apply([_object("networking.k8s.io/v1", "NetworkPolicy", {"podSelector": GUARDED, **spec})])


def _await(lab: Lab, what: str, client: Peer, server: Peer, *, passes: bool) -> None:
    for ip in server.addresses:
        ask = partial(client.ask, ip, 8080, timeout=SILENCE)
        lab.eventually(f"{what}, {ip}", ask, server.name if passes else "timeout")


def _status(lab: Lab, kind: str, path: str, expected: str) -> None:
    read = partial(lab.kubectl, f"get {kind} default -o jsonpath={{.status.{path}}}")
    lab.eventually(f"the status of the {kind}", read, expected)


def admin_policies(lab: Lab) -> None:
    """Each change reverses the verdict of the previous one."""
    serve(pod := lab.add_pod("guarded", "n1"))
    create(lab, service := Service(80, [Endpoint(pod)]), other := Service(81, [Endpoint(lab.pod)]))
    lab.apply([_crd(kind) for kind in VERSIONS])
    lab.kubectl("wait --for=condition=Established crd --all")
    inbound = partial(_await, lab, client=lab.other_pod, server=pod)
    _policy(lab, BASELINE, ingress=[{"action": "Deny", "from": ALL_PODS}])
    inbound("the baseline denies", passes=False)
    expect(lab, pod, direct(lab.other_pod), lab.other_pod.name)
    _network_policy(lab, ingress=[{}])
    inbound("a NetworkPolicy overrides the baseline", passes=True)
    _policy(lab, ADMIN, priority=1000, ingress=[{"action": "Deny", "from": ALL_PODS}])
    inbound("Deny overrides a NetworkPolicy", passes=False)
    why = lab.noverlay("why default/on-n2 default/guarded --port 8080")
    lab.check(f"why names the rule: {why}", f"denied by {ADMIN}:default" in why, True)
    first = partial(_policy, lab, CLUSTER, tier="Admin", priority=0)
    first(ingress=[{"action": "Pass", "from": ALL_PODS}])
    inbound("Pass skips the Deny", passes=True)
    _established_connections_stay_blocked(lab, pod)
    for kind in VERSIONS:
        _status(lab, kind, "conditions[*].reason", "SetupSucceeded")

    first(ingress=[{"action": "Deny", "from": [{}]}], egress=[{"action": "Pass", "to": [{}]}])
    _await(lab, "an unknown peer denies everything", pod, lab.pod, passes=False)
    _status(lab, CLUSTER, "conditions[*].reason", "SetupFailed")
    expect(lab, pod, other.cluster_ip, "timeout")
    expect(lab, late := lab.add_pod("late", "n1"), direct(lab.pod), "timeout")
    serve(late)
    expect(lab, lab.host, direct(late), late.name)
    expect(lab, pod, service.cluster_ip, "timeout")
    expect(lab, lab.host, service.cluster_ip, pod.name)
    lab.kubectl(f"delete {','.join(VERSIONS)},NetworkPolicy default")
    inbound("the policies are deleted", passes=True)
    for tier in ("Admin", "Baseline"):
        _pass_unblocks_a_connection(lab, pod, tier)
    _unknown_peers_are_denied(lab, pod)
    lab.kubectl(f"delete {CLUSTER} default")


def _pass_unblocks_a_connection(lab: Lab, pod: Peer, tier: str) -> None:
    with _udp_connection(lab, pod) as (client, server):
        for action, count in (("Deny", 0), ("Pass", 6)):
            rule = {"action": action, "from": ALL_PODS}
            _policy(lab, CLUSTER, tier=tier, priority=0, ingress=[rule])
            _await(lab, f"{tier} {action}", lab.other_pod, pod, passes=count > 0)
            lab.wait_for_datapath()
            lab.check(f"requests after {tier} {action}", _delivered(client, server, count), count)
            lab.check(f"replies after {tier} {action}", _delivered(server, client, count), count)


def _unknown_peers_are_denied(lab: Lab, pod: Peer) -> None:
    selector = {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["on-n2"]}]}
    rule = {
        "action": "Deny",
        "from": [{"pods": {"namespaceSelector": {}, "podSelector": selector}}],
        "protocols": [{"tcp": {"destinationPort": {"number": 8080}}}],
    }
    serve(pod, 8081)
    _policy(lab, CLUSTER, tier="Admin", priority=0, ingress=[rule])
    _await(lab, "a known peer is denied", lab.pod, pod, passes=False)
    # A stopped node-agent stands in for a slow watch.
    lab.call("daemon", "end", "n1", "node-agent")
    new = lab.add_pod("unseen", "n2")
    expect(lab, new, direct(pod, 8081), pod.name)
    expect(lab, new, direct(pod), "timeout")
    lab.call("daemon", "start", "n1", "node-agent")

    def is_known() -> bool:
        return f'"{new.addresses[0]}"' in lab.on("n1", "ovn-nbctl list address_set")

    lab.eventually("n1 learns the new peer", is_known, True)
    lab.kubectl("delete pod unseen --force --grace-period=0")
    lab.eventually("n1 forgets the deleted peer", is_known, False)
    lab.wait_for_datapath()
    expect(lab, new, direct(pod, 8081), pod.name)
    expect(lab, new, direct(pod), "timeout")
    for client in (lab.other_pod, lab.host, lab.other_host):
        expect(lab, client, direct(pod), pod.name)


@contextmanager
def _udp_connection(lab: Lab, pod: Peer) -> Iterator[tuple[socket.socket, socket.socket]]:
    ip = pod.addresses[0]
    with pod.open("UDP", ip) as server, lab.other_pod.open("UDP", ip) as client:
        server.bind((ip, 8099))
        client.connect((ip, 8099))
        for end in (server, client):
            end.settimeout(TIMEOUT)
        client.send(b"open")
        server.connect(server.recvfrom(9)[1])
        server.send(b"open")
        client.recv(9)
        yield client, server


def _established_connections_stay_blocked(lab: Lab, pod: Peer) -> None:
    """In a tier without a matching ACL, OVN would let every second packet through."""
    with _udp_connection(lab, pod) as (client, server):
        _network_policy(lab, ingress=[])
        _await(lab, "a NetworkPolicy denies after Pass", lab.other_pod, pod, passes=False)
        lab.wait_for_datapath()
        lab.check("packets of a denied connection", _delivered(client, server), 0)


def _delivered(client: socket.socket, server: socket.socket, expected: int = 0) -> int:
    count = 0
    server.settimeout(TIMEOUT if expected else SILENCE / 4)
    for _ in range(6):
        client.send(b"x")
        with suppress(TimeoutError):
            count += len(server.recv(9))
    return count


def egress_firewall(lab: Lab) -> None:
    def firewall(*rules: Object) -> None:
        lab.apply([_object("k8s.ovn.org/v1", "EgressFirewall", {"egress": rules})])

    serve(server := lab.on_segment("filtered", 111))
    serve(server, 8081)
    outbound = partial(_await, lab, client=lab.other_pod, server=server)
    outbound("without a firewall", passes=True)
    deny = [{"type": "Deny", "to": {"cidrSelector": cidr}} for cidr in EVERYWHERE]
    firewall(*deny)
    outbound("the firewall denies", passes=False)
    _status(lab, "EgressFirewall", "status", "EgressFirewall Rules applied")
    expect(lab, lab.add_pod("walled", "n2"), direct(server), "timeout")
    expect(lab, lab.other_pod, direct(lab.host), "timeout")

    ports = [{"protocol": "TCP", "port": 8080}]
    nodes = {"type": "Allow", "to": {"nodeSelector": {"matchLabels": {"reachable": "yes"}}}}
    firewall(nodes, *deny)
    lab.kubectl("label node n1 reachable=yes")
    _await(lab, "a selected node is allowed", lab.other_pod, lab.host, passes=True)
    lab.kubectl("label node n1 reachable-")
    _await(lab, "the node lost its label", lab.other_pod, lab.host, passes=False)
    firewall(*({**rule, "type": "Allow", "ports": ports} for rule in deny), *deny)
    outbound("an earlier rule allows", passes=True)

    firewall({"type": "Deny", "to": {"dnsName": "a..example"}, "ports": ports})
    outbound("an invalid name denies every address", passes=False)
    expect(lab, lab.other_pod, direct(server, 8081), server.name)
    _status(lab, "EgressFirewall", "status", "EgressFirewall Rules not correctly applied")
    configuration = lab.directory / "n1/node-agent/config/noverlay.conf"
    status = lab.noverlay(f"status -o json --config {configuration}")
    lab.check("status has the cause", "PolicyFailsClosed" in status, True)
    lab.kubectl("delete EgressFirewall default")
    outbound("the firewall is deleted", passes=True)
