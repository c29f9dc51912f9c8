"""EgressIP, with addresses on the nodes' segment and with advertised ones."""

import re
import time
from contextlib import ExitStack
from functools import cache, partial
from itertools import product

from . import metallb
from .lab import NODES, Lab, Object, underlay
from .sockets import LARGE, SILENCE, TIMEOUT, Pair, Peer, protocols, serve
from .transport import reports

LABEL = "k8s.ovn.org/egress-assignable"
PORT = 8090
ON_SEGMENT = underlay(210)
ROUTED = ("198.51.100.10", "2001:db8:3::10")
# Behind the router, as the Internet would be.
SERVER = ("198.51.100.77", "2001:db8:77::1")


@cache
def clients(lab: Lab) -> list[Peer]:
    """The selected pods."""
    lab.address(lab.outside, "lo", SERVER, subnet=False)
    serve(lab.peer("outside", SERVER), PORT, wildcard=False)
    return [lab.pod, lab.other_pod]


def _request(addresses: Pair) -> Object:
    apps = {"key": "app", "operator": "In", "values": ["on-n1", "on-n2", "fresh"]}
    return {
        "apiVersion": "k8s.ovn.org/v1",
        "kind": "EgressIP",
        "metadata": {"name": "out"},
        "spec": {
            "egressIPs": addresses,
            "namespaceSelector": {},
            "podSelector": {"matchExpressions": [apps]},
        },
    }


def _becomes(lab: Lab, pods: list[Peer], addresses: Pair, *earlier: str) -> None:
    """Waits until the server sees `addresses`. Until then, it may see only `earlier`."""
    seen: set[str] = set()

    def ask(pod: Peer, ip: str) -> str:
        answer = pod.ask(ip, PORT, timeout=0.3)
        seen.update(re.findall("^outside (.*)", answer))
        return answer

    for pod, (ip, source) in product(pods, zip(SERVER, addresses, strict=True)):
        lab.eventually(f"{pod.name} to {ip}", partial(ask, pod, ip), f"outside {source}")
    lab.check("other source addresses", seen - {*addresses, *earlier}, set())


def _leaves_as(lab: Lab, pod: Peer, addresses: Pair) -> None:
    for protocol, (ip, source) in product(protocols(), zip(SERVER, addresses, strict=True)):
        seen = pod.ask(ip, PORT, protocol, LARGE if protocol == "TCP" else 100)
        lab.check(f"{pod.name} to {ip}, {protocol}", seen, f"outside {source}")


def _assign_to_n2(lab: Lab, addresses: Pair) -> None:
    pods = clients(lab)
    lab.apply([_request(addresses)])
    for pod, ip in product(pods, SERVER):
        lab.eventually("unassigned", partial(pod.ask, ip, PORT, timeout=SILENCE), "timeout")
    why = partial(lab.noverlay, f"why default/on-n1 {SERVER[0]}")
    reports(lab, "EgressIpNotAssigned", f"no node has the label {LABEL}")
    lab.check("why names the cause", "EgressIpNotAssigned" in why(), True)
    lab.kubectl(f"label node n2 {LABEL}=")
    _becomes(lab, pods, addresses)
    lab.check("why names the exit", f"from n2 as {addresses[0]}" in why(), True)
    for pod in pods:
        _leaves_as(lab, pod, addresses)


def _fail_over(lab: Lab, addresses: Pair) -> None:
    """To its peers, a node without a link is one without power."""
    lab.kubectl(f"label node n1 {LABEL}=")
    lab.on("underlay", "ip link set up2 nomaster")
    began = time.monotonic()
    _becomes(lab, [pod for pod in clients(lab) if pod.node == "n1"], addresses)
    print(f"the addresses moved after {time.monotonic() - began:.1f} s", flush=True)
    lab.on("underlay", "ip link set up2 master br0")
    devices = partial(lab.on, "n2", "ip -brief link")
    lab.eventually("n2 has given up its devices", lambda: "ovn-k8s-eg" in devices(), False)
    _becomes(lab, clients(lab), addresses)


def _delete(lab: Lab, addresses: Pair) -> None:
    def leftovers(node: str) -> list[str]:
        script = """
            ip address; ip rule; ip -6 rule; nft list tables
            ovn-nbctl show -- list port_group -- list qos -- list logical_router_policy
        """
        pattern = "|".join([r"noverlay.egress|egress\d|ovn-k8s-eg|fwmark 0x20000", *addresses])
        return re.findall(pattern, lab.on(node, script))

    lab.kubectl("delete egressip out")
    lab.kubectl(f"label node n1 n2 {LABEL}-")
    _becomes(lab, [lab.pod], lab.host.addresses, *addresses)
    for node in NODES:
        lab.eventually(f"leftovers on {node}", partial(leftovers, node), [])


def egress_ip(lab: Lab) -> None:
    _assign_to_n2(lab, ON_SEGMENT)
    _leaves_as(lab, lab.add_pod("fresh", "n1"), ON_SEGMENT)
    with lab.reconfigured("n2", "", ""):
        _leaves_as(lab, lab.pod, ON_SEGMENT)
        lab.on("n2", "nft delete table inet noverlay-egress")
        # In local gateway mode, the host would give this pod the node's address.
        for ip in SERVER:
            lab.check("without rules", lab.other_pod.ask(ip, PORT, timeout=SILENCE), "timeout")
    _becomes(lab, clients(lab), ON_SEGMENT)
    _fail_over(lab, ON_SEGMENT)
    _delete(lab, ON_SEGMENT)


def egress_leftovers(lab: Lab) -> None:
    """A pod ends while the egress node's agent is down, and a UDP peer keeps its entries alive."""
    _assign_to_n2(lab, ON_SEGMENT)
    pods = [lab.pod, lab.add_pod("fresh", "n1")]
    with ExitStack() as stack:
        flows = []
        for ip in SERVER:
            peer = stack.enter_context(lab.outside.open("UDP", ip))
            peer.settimeout(TIMEOUT)
            peer.bind((ip, 5060))
            for pod in pods:
                client = stack.enter_context(pod.open("UDP", ip))
                client.sendto(b"x", (ip, 5060))
                flows.append((peer, peer.recvfrom(9)[1]))

        def tracked() -> list[bool]:
            for peer, to in flows:
                peer.sendto(b"x", to)
            shown = lab.on("n2", "for f in 4 6; do conntrack -L -f ipv$f -p udp --dport 5060; done")
            return [f"src={ip} " in shown for pod in pods for ip in pod.addresses]

        with lab.reconfigured("n2", "", ""):
            lab.check("entries of both pods", tracked(), [True] * 4)
            lab.call("pod", "remove", "fresh", "-n", "default")
            lab.check("entries without the node-agent", tracked(), [True] * 4)
        lab.eventually("entries of the remaining pod", tracked, [True, True, False, False])
    _delete(lab, ON_SEGMENT)


def _advertisement(lab: Lab) -> list[Object]:
    profile = {"name": "out", "transmitInterval": 300, "receiveInterval": 300}
    session = {"asn": 65000, "bfdProfile": "out", "connectTime": "2s"}
    router = {"asn": 64512, "neighbors": [{"address": a, **session} for a in lab.outside.addresses]}
    return [
        {
            "apiVersion": "frrk8s.metallb.io/v1beta1",
            "kind": "FRRConfiguration",
            "metadata": {"name": "out", "namespace": "frr-k8s-system", "labels": {"out": ""}},
            "spec": {"bgp": {"routers": [router], "bfdProfiles": [profile]}},
        },
        {
            "apiVersion": "k8s.ovn.org/v1",
            "kind": "RouteAdvertisements",
            "metadata": {"name": "out"},
            "spec": {
                "advertisements": ["EgressIP"],
                "nodeSelector": {},
                "frrConfigurationSelector": {"matchLabels": {"out": ""}},
                "networkSelectors": [{"networkSelectionType": "DefaultNetwork"}],
            },
        },
    ]


def egress_bgp(lab: Lab) -> None:
    with metallb.router(lab):
        lab.apply(_advertisement(lab))
        _assign_to_n2(lab, ROUTED)
        reports(lab, "Healthy")
        _fail_over(lab, ROUTED)
        _delete(lab, ROUTED)
        metallb.wait_for_next_hops(lab, ROUTED, 0)
        lab.kubectl("delete -n frr-k8s-system routeadvertisements/out frrconfiguration/out")


STEPS = {step.__name__: step for step in (egress_ip, egress_leftovers, egress_bgp)}
