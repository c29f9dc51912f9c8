"""DNS names in EgressFirewalls and a ClusterNetworkPolicy. The rules stay for the later steps."""

import shlex
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from ipaddress import ip_address, ip_network
from itertools import cycle, islice, product

from machinelab import host

from . import resolver
from .checks import SILENCE, TIMEOUT, Checker
from .lab import Lab
from .policies import FIREWALL
from .population import NODES, REMOTE, document, slices
from .probe import SMALL, Lookup
from .resolver import ALIASES, CACHED, ECHO_PORT, FIXED, RANGES, UNRESOLVED
from .world import Object, Pair

PASSES, IS_DENIED = "echo server", "ETIMEDOUT"
ALLOWED = "www.lane.example"
# A firewall applies to the first, and the ClusterNetworkPolicy to the second.
WALLED, ADMINISTERED = "shop.none", "open.all"
NODE_LOCAL = "169.254.20.10"
RESOLVER_SET = "noverlay_np_dns_resolvers_ip4"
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
    ports += [{"name": "echo", "protocol": "TCP", "port": ECHO_PORT, "targetPort": ECHO_PORT}]
    spec = {"ports": ports, "ipFamilyPolicy": "RequireDualStack"}
    # As on RKE2, only its label shows that it belongs to the cluster's DNS.
    service = document("Service", "kube-system/resolver", spec=spec)
    service["metadata"]["labels"] = {"resolver": "", "k8s-app": "kube-dns"}
    site.apply([service, *slices(service, REMOTE)])
    # Release 0.3 ignores that label, so it needs the Service's name.
    resolvers = ["kube-system/resolver" if site.release else "kube-system/kube-dns", *REMOTE]
    site.configure(f"\n[pod-network]\ndns-resolvers = {','.join(resolvers)}\n")
    site.use_configuration()
    check.population.has_dns_names = True
    site.apply(check.population.policies(0))
    return tuple(site.get("services -n kube-system -l resolver")[0]["spec"]["clusterIPs"])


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


def _why(check: Checker, pod: str, name: str, address: str, expected: str) -> Object:
    ends = f"{pod.replace('.', '/')} {name}={address}"
    answer = check.site.noverlay(f"why {ends} --port {ECHO_PORT}")
    verdict = "Allowed" if expected == PASSES else "Denied"
    host.require(answer["connection"]["verdict"] == verdict, f"not {verdict}: {answer['message']}")
    return answer


def _name_of(address: str) -> str:
    return f"at-{ip_address(address).packed.hex()}.lane.example"


def _cached_aliases_count(check: Checker, service: Pair) -> None:
    """A client that has cached a CNAME record asks only for its target."""
    for label, result in (b"alias", PASSES), (b"denied", IS_DENIED):
        name = f"{label.decode()}.lane.example"
        lookups = _lookups(service, name)[:1] + _lookups(service, ALIASES[label])[7:]
        address = _expect(check, WALLED, lookups, result)[-1]
        notes = _why(check, WALLED, name, address, result)["notes"]
        # The machines have ovn-nbctl only in a container.
        if result == PASSES and isinstance(check.site, Lab):
            node = check.world.ends[WALLED].node
            commands = [note.split(f"run on {node}: ")[1] for note in notes if "run on" in note]
            addresses, names = (check.site.shell(node, command) for command in commands)
            is_listed = address in addresses and "*.lane.example in shop/" in names
            host.require(is_listed, f"{commands} do not show {address}: {addresses} {names}")


def _names_do_not_match_endpoints(check: Checker, service: Pair) -> None:
    name = _name_of(service[0])
    _expect(check, ADMINISTERED, _lookups(service, name)[:1], IS_DENIED)
    _why(check, ADMINISTERED, name, service[0], IS_DENIED)


def _a_node_local_cache_counts(check: Checker, service: Pair) -> None:
    """It also takes the Service's address, which must not become one of the node's."""
    site, node = check.site, check.world.ends[WALLED].node
    script = "ip link add cache up type veth peer cache-peer; ip link set cache-peer up\n"
    script += "".join(f"ip address add {own}/32 dev cache\n" for own in (service[0], NODE_LOCAL))
    server = shlex.join([sys.executable, "-IS", resolver.__file__, NODE_LOCAL])
    process = site.shell(node, f"{script}{server} >/dev/null 2>&1 </dev/null & echo $!")
    try:
        script = f"ovn-nbctl get Address_Set {RESOLVER_SET} addresses | grep {NODE_LOCAL}"
        host.until("the cache's address", partial(site.shell, node, script), check.patience)
        lookups = _lookups((NODE_LOCAL,), _name_of(_at(CACHED)[0]))[:1]
        host.until("the cache", partial(_expect, check, WALLED, lookups, PASSES), check.patience)
        annotations = site.kubectl(f"get node {node} -o jsonpath={{.metadata.annotations}}")
        host.require(service[0] not in annotations, f"{node} claims a cluster IP: {annotations}")
    finally:
        site.shell(node, f"kill {process.strip()}; ip link delete cache")
    # OVN processes the node's changed addresses first, and a DNS answer waits only so long for it.
    script = f"ovn-nbctl get Address_Set {RESOLVER_SET} addresses | grep -v {NODE_LOCAL}"
    host.until("the cache's removal", partial(site.shell, node, script), check.patience)
    site.shell(node, "ovn-nbctl --timeout=120 --wait=hv sync")


def _rename(check: Checker, names: dict[str, list[str]]) -> None:
    """Applies WALLED's firewall with other names in the place of some."""
    policies = check.population.policies(0)
    firewall = next(item for item in policies if item["kind"] == FIREWALL)
    rules = []
    for rule in firewall["spec"]["egress"]:
        new = names.get(rule["to"].get("dnsName", ""))
        rules += [rule | {"to": {"dnsName": name}} for name in new] if new else [rule]
    firewall["spec"]["egress"] = rules
    check.site.apply([firewall])


def _narrow(check: Checker, service: Pair, lasting: Sequence[str]) -> None:
    """No connection that both versions allow may notice, although no pod repeats its lookup."""
    narrow = [ALLOWED, "lasting-0.lane.example"]
    _rename(check, {"*.lane.example": narrow, "fixed.example": ["slow.example"]})
    # No rule has this name, so only the node's own lookups allow its address.
    lookups, end = _lookups(service, "fixed.test"), time.monotonic() + 2 * resolver.SLOW
    while time.monotonic() < end:
        _expect(check, WALLED, lookups, PASSES)
    removed = partial(_connect, check, WALLED, lasting[1:], IS_DENIED)
    host.until("the narrow firewall", removed, check.patience)
    _connect(check, WALLED, lasting[:1], PASSES)
    _why(check, WALLED, narrow[1], lasting[0], PASSES)


def _dns_works_without_the_agent(check: Checker, service: Pair) -> None:
    lookups, node = _lookups(service, ALLOWED)[::7], check.world.ends[WALLED].node
    with check.site.agent_frozen(node):
        missed = host.until("lookups", partial(_expect, check, WALLED, lookups, IS_DENIED), 30)
    # On the machines, the kubelet may have replaced the agent.
    if not check.site.is_kernel:
        host.until("the missed answers", partial(_connect, check, WALLED, missed[:1], PASSES), 30)
    attempt = partial(_expect, check, WALLED, lookups, PASSES)
    host.until("the node-agent", attempt, check.patience)


@contextmanager
def in_use(check: Checker) -> Iterator[Callable[[str], None]]:
    """Connections to an allowed name survive the block. Yields a check of the rules."""
    service = _prepare(check)
    check.status("Healthy")
    look_up = partial(_expect, check, WALLED, _lookups(service, ALLOWED)[:2], PASSES)
    is_denied = partial(_connect, check, WALLED, _at(UNRESOLVED), IS_DENIED)
    host.until("the rules", is_denied, check.patience)
    host.until("the first answers", look_up, check.patience)
    lasting = _expect(check, WALLED, _lookups(service, "lasting-0.lane.example")[:2], PASSES)

    def still_apply(event: str) -> None:
        _connect(check, WALLED, lasting, PASSES)
        is_denied()
        host.until("new answers", look_up, check.patience)
        host.say(f"ok: the addresses of earlier and new DNS answers pass after {event}")

    streams = [("", address, ECHO_PORT, "TCP", SMALL, TIMEOUT) for address in look_up()]
    check.site.call(check.world, "open_streams", {WALLED: streams})
    try:
        yield still_apply
    finally:
        ends = check.site.call(check.world, "close_streams", {WALLED: None})[WALLED]
    host.require(ends == [PASSES] * len(streams), f"connections to a DNS name broke: {ends}")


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
    host.say("ok: 200 first connections passed, and none was retransmitted after a timely answer")
    _only_trusted_answers_count(check, service)
    _cached_aliases_count(check, service)
    _names_do_not_match_endpoints(check, service)
    if isinstance(site, Lab):
        _a_node_local_cache_counts(check, service)
    lookups = [_lookups(service, f"lasting-{number}.lane.example")[0] for number in (0, 1)]
    lasting = _expect(check, WALLED, lookups, PASSES)
    _dns_works_without_the_agent(check, service)
    for pod, addresses in kept.items():
        host.until("the TTL", partial(_connect, check, pod, addresses, IS_DENIED), check.patience)
    site.restart(dict.fromkeys(NODES, ("noverlay",)))
    # status may still show the old agent's report. No lookup counts until the new agent runs.
    observed = partial(_expect, check, WALLED, _lookups(service, ALLOWED)[:1], PASSES)
    host.until("the new node-agent", observed, check.patience)
    check.status("Healthy")
    _connect(check, WALLED, kept[WALLED], IS_DENIED)
    _expect(check, WALLED, _lookups(service, ALIASES[b"alias"])[:1], PASSES)
    lasting += _expect(check, WALLED, _lookups(service, "lasting-2.lane.example")[:1], PASSES)
    _narrow(check, service, lasting)
    ends = site.call(check.world, "close_streams", dict.fromkeys(clients))
    host.require(all(own == [PASSES] * 2 for own in ends.values()), f"streams broke: {ends}")
    _rename(check, {})
    # The pod looked the last one up since the restart, so the node still has that answer.
    widened = partial(_connect, check, WALLED, lasting[::2], PASSES)
    host.until("the wide firewall", widened, check.patience)
    host.say("ok: no other address passed, and connections outlived the TTL, a restart and edits")
