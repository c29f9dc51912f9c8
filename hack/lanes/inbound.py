"""Routers reach pods through a border node, and Layer 2 pods by their host routes."""

import json
import re
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from machinelab import host

from . import cases, router
from .checks import Checker
from .oracle import Case
from .population import NODES, REMOTE, REMOTE_RANGES, document, named, plain_pod
from .site import Site
from .world import Object

ANNOTATION = "noverlay.io/advertise-pod-addresses"
SUBNETS = ["10.152.0.0/24", "fd52::/64"]
RED = ["10.150.0.0/16", "fd50::/48"]
# It leaves one address for pods.
SINGLE = {"subnets": ["10.159.0.0/28", "fd59::/64"]}
SINGLE["reservedSubnets"] = ["10.159.0.4/30", "10.159.0.8/29"]
SINGLE_ROUTES = ["10.159.0.3/32", "fd59::3/128"]
PING = "ping -n -q -s 1100 -c 1 -w 30"
COUNTER = """table inet inbound { chain c { type filter hook input priority 0;
    udp dport 6081 udp length 1150-1300 counter; }; }"""


def _objects(site: Site, name: str, nodes: Object, networks: list[str]) -> list[Object]:
    """The IPv4 session is the one that the EVPN network uses."""
    neighbors = [
        {"address": address, "asn": 65000, "connectTime": "2s", "enableGracefulRestart": True}
        | ({"toReceive": {"allowed": {"prefixes": [{"prefix": clients}]}}} if nodes else {})
        for address, clients in zip(site.segment["outside"], REMOTE_RANGES, strict=True)
    ]
    spec = {"nodeSelector": nodes, "bgp": {"routers": [{"asn": 64512, "neighbors": neighbors}]}}
    source = document("FRRConfiguration", f"frr-k8s-system/{name}", {"for": name}, spec=spec)
    term = {"key": "fabric", "operator": "In", "values": networks}
    cudns = {"networkSelectionType": "ClusterUserDefinedNetworks"}
    selector = {"networkSelector": {"matchExpressions": [term]}}
    selectors: list[Object] = [{**cudns, "clusterUserDefinedNetworkSelector": selector}]
    selectors += [{"networkSelectionType": "DefaultNetwork"}] if "default" in networks else []
    spec = {"nodeSelector": {}, "frrConfigurationSelector": {"matchLabels": {"for": name}}}
    own = {**spec, "advertisements": ["PodNetwork"], "networkSelectors": selectors}
    return [source, document("RouteAdvertisements", name, spec=own)]


def _from_outside(check: Checker, after: str, *networks: str) -> None:
    """Compares a sample of the external machine's connections to pods with the oracle."""
    site, before = check.site, check.site.surroundings
    site.surroundings = replace(before, routed=networks)
    try:
        own = Checker(site, check.population, check.patience)
        items = [
            item
            for item in own.candidates
            if (item.case.client, item.case.entry) == ("outside", "primary")
            and "." in item.case.target
            and own.world.networks[item.case.target.partition(".")[0]].name in networks
        ]
        host.require(items, f"no case reaches {networks}")
        own.packets(after, cases.cover(items, lambda item: [_key(item.case)], check.random))
    finally:
        site.surroundings = before


def _key(case: Case) -> tuple[str, str]:
    return case.target, f"{case.protocol} {case.family} {case.port} {case.size}"


def _ping(check: Checker, *namespaces: str) -> None:
    """Each pod without policies, from the router's segment and from behind it."""
    pods = [pod for pod in check.world.pods if pod.namespace in namespaces]
    pods = [pod for pod in pods if not {"isolated", "administered"} & set(pod.labels)]
    sources = zip(check.site.segment["outside"], REMOTE, strict=True)
    script = "".join(
        f"{PING} -I {source} {pod.addresses['primary'][family]}\n"
        for family, both in enumerate(sources)
        for source in both
        for pod in pods
    )
    check.site.shell("outside", script)


def _tunneled(site: Site, send: Callable[[], object]) -> int:
    """The number of pings that arrive at a node in Geneve."""
    for node in NODES:
        site.shell(node, "nft -f -", COUNTER)
    send()
    script = "nft list table inet inbound; nft delete table inet inbound"
    return sum(int(re.findall(r"packets (\d+)", site.shell(node, script))[0]) for node in NODES)


def _pod_routes(check: Checker) -> None:
    site, patience = check.site, check.patience
    pods = [pod for pod in check.world.pods if pod.namespace == "flat"]
    router.configure(site, "permit fd59::/64\n", patience)
    router.expect(site, SUBNETS, list(NODES), patience)
    ping = partial(_ping, check, "flat", "single")
    before = _tunneled(site, ping)
    site.kubectl(f"annotate routeadvertisements flat {ANNOTATION}=true")
    router.configure(site, "permit fd59::/64 ge 128", patience)
    for pod in pods:
        v4, v6 = pod.addresses["primary"]
        router.expect(site, [f"{v4}/32", f"{v6}/128"], [pod.node], patience)
    router.expect(site, SUBNETS, list(NODES), patience)
    script = "".join(
        f"{PING} -I {source} {address} || true\n".replace("-w 30", "-w 3")
        for pod in pods
        for source, address in zip(REMOTE, pod.addresses["primary"], strict=True)
    )
    after = _tunneled(site, lambda: (ping(), site.shell("outside", script)))
    host.require(not after, f"{after} inbound packets used Geneve")
    host.say(f"ok: no inbound packet uses Geneve; without host routes, {before} did")
    _from_outside(check, "host routes were added", "cluster_udn_flat")
    answer = json.dumps(site.noverlay(f"why {REMOTE[0]} flat/none"))
    host.require("a host route for the pod" in answer, answer)


def _reuse(check: Checker) -> None:
    """The old node's bgpd hangs, so the router keeps its route."""
    site = check.site
    loaded = partial(site.shell, "n2", "stat -c %Y $(find /run/noverlay-lab -name frr.conf)")
    site.add_pods([plain_pod("single/old", "n1")])
    router.expect(site, SINGLE_ROUTES, ["n1"], check.patience)
    before = loaded()
    with site.frozen("n1", "bgpd"):
        site.remove_pod("single", "old")

        def is_free() -> None:
            host.require("single/old" not in site.kubectl("get layer2ports"), "it is in use")

        host.until("the address", is_free, check.patience)
        site.add_pods([plain_pod("single/new", "n2")])
        deadline = time.monotonic() + 2
        while True:
            is_late = time.monotonic() > deadline
            found = [router.paths(site, prefix) for prefix in SINGLE_ROUTES]
            if found == [{"n1": False, "n2": True}] * 2:
                break
            host.require(not is_late, f"after 2 s, the router has the paths {found}")
        host.say(f"ok: the new route wins after {time.monotonic() - deadline + 2:.1f} s at most")
    host.require(loaded() == before, "a pod's start changed frr.conf")
    site.remove_pod("single", "new")
    router.expect(site, SINGLE_ROUTES, [], check.patience)


def _replies_pass_n1(site: Site) -> None:
    routes = [site.shell(node, f"ip route show {REMOTE_RANGES[0]}") for node in NODES]
    host.require(f"via {site.segment['n1'][0]} " in routes[1], f"the nodes have {routes}")


def _border(check: Checker) -> None:
    site, patience = check.site, check.patience
    nodes = {"matchLabels": {"kubernetes.io/hostname": "n1"}}
    objects = _objects(site, "border", nodes, ["default", "red"])
    objects[1]["metadata"]["annotations"] = {
        "noverlay.io/border-nodes": "kubernetes.io/hostname=n1"
    }
    site.apply(objects)
    router.configure(site, f"permit {RED[1]}\n", patience)
    for transport, value in (("no-overlay", ""), ("Geneve", "=disabled")):
        if value:
            site.kubectl(f"annotate cudn red noverlay.io/no-overlay{value}")

            def has_one_fabric() -> None:
                names = site.kubectl("get routeadvertisements -o name")
                host.require(names.count("ovnk-managed") == 1, names)

            host.until("the change to Geneve", has_one_fabric, patience)
        router.expect(site, RED, ["n1"], patience)
        host.until("the route for replies", partial(_replies_pass_n1, site), patience)
        _from_outside(check, f"n1 became the border of {transport}", "default", "cluster_udn_red")
        _ping(check, "red", "open", "shop")
        check.status("Healthy")
    site.kubectl("annotate cudn red noverlay.io/no-overlay-")


def inbound(check: Checker) -> None:
    site = check.site
    spec = {"topology": "Layer2", "layer2": {"role": "Primary", **SINGLE}}
    network = {"namespaceSelector": named("single"), "network": spec}
    site.apply(
        [
            document("Namespace", "single", {"k8s.ovn.org/primary-user-defined-network": ""}),
            document("ServiceAccount", "single/default"),
            document("ClusterUserDefinedNetwork", "single", {"fabric": "single"}, spec=network),
            *_objects(site, "flat", {}, ["flat", "single"]),
        ]
    )
    _pod_routes(check)
    _reuse(check)
    _border(check)
    site.kubectl("delete routeadvertisements flat border")
    site.kubectl("delete frrconfigurations -n frr-k8s-system flat border")
    check.converges("the rollback")
