"""DNS names in EgressFirewalls and a ClusterNetworkPolicy. The rules stay for the later steps."""

import shlex
import sys
from collections import Counter
from collections.abc import Sequence
from functools import partial
from ipaddress import ip_network
from itertools import cycle, islice, product

from machinelab import host

from . import resolver
from .checks import SILENCE, TIMEOUT, Checker
from .population import NODES, REMOTE, document, slices
from .probe import SMALL, Lookup
from .resolver import ECHO_PORT, FIXED, RANGES, UNRESOLVED
from .world import Pair

PASSES, IS_DENIED = "echo server", "ETIMEDOUT"
ALLOWED = "www.lane.example"
# A firewall applies to the first, and the ClusterNetworkPolicy to the second.
WALLED, ADMINISTERED = "shop.none", "open.all"
FORGE = """import socket, sys; from resolver import *
own = socket.socket(type=socket.SOCK_DGRAM); own.setsockopt(0, socket.IP_TRANSPARENT, 1)
own.bind((sys.argv[1], 53)); answer = respond(bytes(12) + b"\\1x\\4lane\\7example\\0\\0\\1\\0\\1")
own.sendto(answer[:-2] + UNRESOLVED.to_bytes(2), (sys.argv[2], 8080))"""


def _at(offset: int) -> Pair:
    return tuple(str(ip_network(cidr)[offset]) for cidr in RANGES)


def _prepare(check: Checker) -> Pair:
    """Returns the cluster IPs of a Service in front of the resolver."""
    site = check.site
    site.shell("outside", "\n".join(f"ip route replace local {cidr} dev lo" for cidr in RANGES))
    words = [sys.executable, "-IS", resolver.__file__, *REMOTE, *_at(FIXED)[:1]]
    site.start_outside("resolver", shlex.join(words))
    ports = [
        {"name": p.lower(), "protocol": p, "port": 53, "targetPort": 53} for p in ("UDP", "TCP")
    ]
    spec = {"ports": ports, "ipFamilyPolicy": "RequireDualStack"}
    service = document("Service", "open/resolver", spec=spec)
    service["metadata"]["labels"] = {"resolver": ""}
    site.apply([service, *slices(service, REMOTE)])
    site.configure(f"\n[pod-network]\ndns-resolvers = open/resolver,{','.join(REMOTE)}\n")
    site.use_configuration()
    check.population.has_dns_names = True
    site.apply(check.population.policies(0))
    return tuple(site.get("services -n open -l resolver")[0]["spec"]["clusterIPs"])


def _lookups(servers: Pair, name: str) -> list[Lookup]:
    return list(product(servers, ("UDP", "TCP"), [name], (False, True)))


def _expect(check: Checker, pod: str, lookups: Sequence[Lookup], expected: str) -> list[str]:
    """Connects once after each lookup. Returns the addresses."""
    argument = lookups, ECHO_PORT, TIMEOUT if expected == PASSES else SILENCE
    found = check.site.call(check.world, "look_up", {pod: argument})[pod]
    wrong = Counter(
        (at, got) for at, (_, got) in zip(lookups, found, strict=True) if got != expected
    )
    host.require(not wrong, f"{pod}: expected {expected} {len(lookups)} times; got {wrong}")
    return [address for address, _ in found]


def _connect(check: Checker, pod: str, addresses: Sequence[str], expected: str) -> None:
    timeout = TIMEOUT if expected == PASSES else SILENCE
    requests = [("", address, ECHO_PORT, "TCP", SMALL, timeout) for address in addresses]
    found = check.site.call(check.world, "ask", {pod: requests})[pod]
    host.require(set(found) == {expected}, f"{pod} > {addresses}: {found}, expected {expected}")


def _only_trusted_answers_count(check: Checker, service: Pair) -> None:
    pod = check.world.ends[WALLED]
    address, node = pod.addresses["primary"][0], check.site.segment[pod.node][0]
    forge = shlex.join([sys.executable, "-Bc", FORGE, service[0], address])
    script = f"ip route add {address} via {node}; {forge}; ip route delete {address}"
    check.site.shell("outside", f"cd {shlex.quote(str(host.CHECKOUT))}/hack/lanes; {script}")
    lookups = _lookups(_at(FIXED)[:1], ALLOWED)[::3]
    for name in "lane.example", "a.b.lane.example", "denied.lane.example":
        lookups += _lookups(service, name)[::7]
    _expect(check, WALLED, lookups, IS_DENIED)
    others = _expect(check, ADMINISTERED, _lookups(service, "a.b.lane.example")[:2], PASSES)
    _connect(check, WALLED, [*others, *_at(UNRESOLVED)], IS_DENIED)


def _dns_works_without_the_agent(check: Checker, service: Pair) -> None:
    lookups, node = _lookups(service, ALLOWED)[::7], check.world.ends[WALLED].node
    with check.site.agent_frozen(node):
        missed = host.until("lookups", partial(_expect, check, WALLED, lookups, IS_DENIED), 30)
    # On the machines, the kubelet may have replaced the agent.
    if not check.site.is_kernel:
        host.until("the missed answers", partial(_connect, check, WALLED, missed[:1], PASSES), 30)
    attempt = partial(_expect, check, WALLED, lookups, PASSES)
    host.until("the node-agent", attempt, check.patience)


def dns_names(check: Checker) -> None:
    site, service = check.site, _prepare(check)
    clients = dict.fromkeys((WALLED, ADMINISTERED), service)
    clients |= {f"{name}.none": REMOTE for name in check.population.namespaces[2:]}
    # Its VRF has no route to the resolver.
    clients.pop("evpn.none", None)
    check.status("Healthy")
    for pod, (offset, result) in product(clients, ((UNRESOLVED, IS_DENIED), (FIXED, PASSES))):
        host.until("the rules", partial(_connect, check, pod, _at(offset), result), check.patience)
    kept = {}
    for pod, servers in clients.items():
        kept[pod] = _expect(check, pod, _lookups(servers, ALLOWED)[:2], PASSES)
        streams = [("", address, ECHO_PORT, "TCP", SMALL, TIMEOUT) for address in kept[pod]]
        site.call(check.world, "open_streams", {pod: streams})
        lookups = list(islice(cycle(_lookups(servers, ALLOWED)), 200 // len(clients)))
        large = _lookups(servers, "many.lane.example")
        # The userspace datapath loses fragments.
        large = [item for item in large if item[3] and (site.is_kernel or item[1] == "TCP")]
        _expect(check, pod, lookups + large, PASSES)
    host.say("ok: 200 of 200 first connections passed without a retransmission")
    _only_trusted_answers_count(check, service)
    _dns_works_without_the_agent(check, service)
    for pod, addresses in kept.items():
        host.until("the TTL", partial(_connect, check, pod, addresses, IS_DENIED), check.patience)
    site.restart(dict.fromkeys(NODES, ("noverlay",)))
    check.status("Healthy")
    _connect(check, WALLED, kept[WALLED], IS_DENIED)
    ends = site.call(check.world, "close_streams", dict.fromkeys(clients))
    host.require(all(own == [PASSES] * 2 for own in ends.values()), f"streams broke: {ends}")
    host.say("ok: no other address passed, and connections outlived the TTL and a restart")
