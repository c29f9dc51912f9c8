"""Pods of every kind of network reach DNS and the API server's cluster IP, from every node."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from itertools import product

from machinelab import host

from .checks import TIMEOUT, Checker
from .host_tools import oldest_nft_works
from .oracle import DROP
from .policies import NETWORK_POLICY
from .population import NODES, document, named, plain_pod, slices
from .probe import PORTS, SMALL
from .site import Site

BRIDGED, RESOLVER = "plant", "open.none"
# A real server ends a connection that does not speak its protocol. That needs a reply too.
REJECTED = ("truncated", "ECONNRESET")
# An address, a port, a protocol, and the starts of the right answers.
Target = tuple[str, int, str, tuple[str, ...]]


@contextmanager
def _bridged_network(site: Site) -> Iterator[None]:
    """Its router has several ports on the pods' switch."""
    layer2 = {"role": "Primary", "subnets": ["10.154.0.0/24", "fd54::/64"]}
    network = {"topology": "Layer2", "layer2": layer2, "transport": "EVPN"}
    network["evpn"] = {"vtep": "fabric", "macVRF": {"vni": 154}}
    spec = {"namespaceSelector": named(BRIDGED), "network": network}
    site.apply(
        [
            document("Namespace", BRIDGED, {"k8s.ovn.org/primary-user-defined-network": ""}),
            document("ServiceAccount", f"{BRIDGED}/default"),
            document("ClusterUserDefinedNetwork", BRIDGED, {"fabric": "evpn"}, spec=spec),
        ]
    )
    site.kubectl(f"wait --for=condition=TransportAccepted cudn/{BRIDGED} --timeout=5m")
    site.add_pods([plain_pod(f"{BRIDGED}/{node}", node) for node in NODES])
    try:
        yield
        oldest_nft_works(site, NODES[0])
    finally:
        for node in NODES:
            site.remove_pod(BRIDGED, node)
        site.kubectl(f"delete cudn {BRIDGED}")


def _targets(check: Checker) -> list[Target]:
    site = check.site
    (api,) = site.get("services -n default --field-selector metadata.name=kubernetes")
    (dns,) = site.get("services -n kube-system --field-selector metadata.name=kube-dns")
    targets: list[Target] = [(api["spec"]["clusterIP"], 443, "TCP", REJECTED)]
    addresses, ports = dns["spec"]["clusterIPs"], dns["spec"]["ports"]
    if "selector" in dns["spec"]:
        return targets + [(address, 53, "TCP", REJECTED) for address in addresses]
    # A lab has no DNS server, so a probe becomes the Service's endpoint.
    for port in ports:
        port["targetPort"] = PORTS[0]
    pod = check.world.ends[RESOLVER]
    site.kubectl("delete endpointslices -n kube-system -l kubernetes.io/service-name=kube-dns")
    site.apply(slices(dns, pod.addresses["primary"], nodeName=pod.node))
    pairs = product(addresses, ports)
    return targets + [(to, port["port"], port["protocol"], (RESOLVER,)) for to, port in pairs]


def _connect(check: Checker, pods: list[str], targets: list[Target]) -> None:
    requests = [("default", to, port, kind, SMALL, TIMEOUT) for to, port, kind, _ in targets]
    found = check.site.call(check.site.world(), "ask", dict.fromkeys(pods, requests))
    wrong = [
        f"{pod} > {to} {kind}/{port}: {answer}"
        for pod in pods
        for (to, port, kind, right), answer in zip(targets, found[pod], strict=True)
        if not answer.startswith(right)
    ]
    host.require(not wrong, "\n  ".join(["connections failed:", *wrong]))


def _why(site: Site, question: tuple[str, Target]) -> None:
    pod, (to, port, kind, _) = question
    answer = site.noverlay(f"why {pod.replace('.', '/')} {to} --port {port} --protocol {kind}")
    host.require(answer["state"] != "Broken", answer["message"])


def _reach(check: Checker, extra: list[str]) -> None:
    # The firewall of `shop` denies these ports. `all` and `none` are on different nodes.
    site, namespaces = check.site, check.population.namespaces[1:]
    pods = [f"{name}.{app}" for name in namespaces for app in ("all", "none")] + extra
    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{}]}
    site.apply(document(NETWORK_POLICY, f"{name}/any-egress", spec=spec) for name in namespaces)
    try:
        targets = _targets(check)
        host.until("the default Services", partial(_connect, check, pods, targets), check.patience)
        _connect(check, pods, targets)
        host.each(partial(_why, site), product(pods[::2], targets[:2]), workers=2)
    finally:
        site.kubectl("delete networkpolicies -A --field-selector metadata.name=any-egress")
    host.say(f"ok: {len(pods)} pods reach DNS and the API server")


def default_services(check: Checker) -> None:
    if check.population.has_evpn:
        with _bridged_network(check.site):
            _reach(check, [f"{BRIDGED}.{node}" for node in NODES])
    else:
        _reach(check, [])
    # The later steps' guards expect the NetworkPolicies to isolate their pods again.
    denied = [item for item in check.sample() if item.verdict == DROP]
    check.packets("the step's policies were deleted", denied[:10])
