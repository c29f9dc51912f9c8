"""Policies that share a large set of peers, and many pods that start together."""

import ipaddress

from bench_pods.clients import Api
from bench_pods.cluster import NAMESPACE, create_namespace
from bench_pods.services import PORT

from .node import Node, Sizes

FIRST_PEER = ipaddress.ip_address("10.60.0.1")
FEW_POLICIES = 10
SAMPLES = 5


def admit(api: Api, namespace: str, peer: object) -> None:
    rule = {"from": [peer], "ports": [{"port": PORT}]}
    body = {"metadata": {"name": "peers"}, "spec": {"podSelector": {}, "ingress": [rule]}}
    api.call("POST", f"/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies", body)


def _add_peer(api: Api, number: int) -> None:
    pods, address = f"/api/v1/namespaces/{NAMESPACE}/pods", str(FIRST_PEER + number)
    spec = {"nodeName": "other", "containers": [{"name": "main", "image": "none"}]}
    api.call("POST", pods, {"metadata": {"name": f"peer-{number}"}, "spec": spec})
    status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}
    api.call("PATCH", f"{pods}/peer-{number}/status", {"status": status})


def _log_allowed(api: Api, namespace: str) -> None:
    annotations = {"k8s.ovn.org/acl-logging": '{"allow": "notice"}'}
    api.call("PATCH", f"/api/v1/namespaces/{namespace}", {"metadata": {"annotations": annotations}})


def _add_and_delete(node: Node, event: str, namespace: str) -> None:
    with node.health(f"{event}, and its DEL"):
        with node.costs(event):
            (pod,) = node.start_pods([namespace])
        node.report(f"{event}: s until the plugin exits", pod.attached - pod.started)
        with node.costs(f"{event}, its DEL"):
            node.each([pod], lambda api, own: own.remove(api))


def shared_peers(node: Node, sizes: Sizes) -> None:
    """Each namespace has one pod, and a policy that admits the same remote pods."""
    teams = [f"team-{number}" for number in range(sizes.policies)]
    peer = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": NAMESPACE}}}
    node.each([*teams, "empty"], create_namespace)
    node.each(range(sizes.peers), _add_peer)
    node.start_pods(teams)
    node.finish()
    before = node.flows()
    node.each(teams[:FEW_POLICIES], lambda api, team: admit(api, team, peer))
    node.wait_for_row("Address_Set", "addresses", f'"{FIRST_PEER + sizes.peers - 1}"')
    node.report("flows for ten policies", node.flows() - before)
    node.each([*teams[FEW_POLICIES:], "empty"], lambda api, team: admit(api, team, peer))
    _add_and_delete(node, "ADD", teams[0])
    _add_and_delete(node, "ADD of a namespace's first pod", "empty")
    with node.costs("new remote pod", SAMPLES):
        for number in range(SAMPLES):
            node.each([sizes.peers + number], _add_peer)
            node.settle()
    node.report_size("all policies")
    with node.health("restart of ovn-controller"):
        node.restart("ovn-controller")
    # Rules that log are not shared, so this keeps OVN busy.
    with node.health("logs turned on"), node.costs("logs turned on"):
        node.each(teams, _log_allowed)


def pod_starts(node: Node, sizes: Sizes) -> None:
    """Each namespace has five pods, and a policy that admits them."""
    teams = [f"team-{number // 5}" for number in range(sizes.pods)]
    node.each(set(teams), create_namespace)
    node.each(set(teams), lambda api, team: admit(api, team, {"podSelector": {}}))
    with node.costs("all pod starts"):
        pods = node.start_pods(teams)
    node.report("s of the slowest ADD", max(pod.attached - pod.started for pod in pods))
    node.report_size("all pods")
