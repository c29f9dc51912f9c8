"""What happens to a populated cluster. After each event, the packets must agree with the oracle."""

import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from ipaddress import ip_network
from itertools import product

from machinelab import host

from . import evpn, known, policies
from .checks import Checker
from .connection_cache import fast_path
from .default_services import default_services
from .deny_rounds import deny_rounds
from .dns_names import dns_names
from .downgrade import downgrade
from .encryption import encryption
from .first_use import first_use
from .flows import flows
from .host_tools import host_tools
from .inbound import inbound
from .lab import Lab
from .mesh import mesh
from .oracle import PASS, SPEAKER_LABEL, Prediction
from .population import BALANCERS, NEWER_KINDS, NODES, Population, crd, document, egress_ip, having
from .probe import LARGE, SMALL, VXLAN
from .recreation import recreate, southbound
from .rollout import rollout
from .site import Site, routes

ASSIGNABLE = "k8s.ovn.org/egress-assignable"
# The table `lab` belongs to the userspace lab's wiring. A flush skips tables with an owner.
FLUSH = "nft list tables | grep -vE 'lab|dns|fast-path|owned{}' | sed 's/^/delete /' | nft -f -"
ANY_STATE = "Healthy, Degraded or Broken"


def populate(site: Site, population: Population, is_released: bool) -> None:
    if not site.has_features:
        site.start_probes([])
        site.add_routes()
        return
    kinds = (policies.CLUSTER, policies.ADMIN, policies.BASELINE)
    site.apply(map(crd, kinds[:1] if site.is_adopted else kinds))
    site.kubectl("wait --for=condition=Established crds --all --timeout=5m")
    if population.has_evpn:
        evpn.connect(site)
    site.apply([*population.networks(), *population.policies(0)])
    if population.has_evpn:
        evpn.start_router(site, 300)
    # OVN-Kubernetes gives a node only one address of an object.
    site.kubectl(f"label node n2 {'n1' if site.is_adopted else ''} {ASSIGNABLE}=")
    steered = [name for name in population.namespaces if name not in ("flat", "evpn")]
    site.apply([egress_ip("lane", site.segment["free"], steered, having("steered"))])
    # In the release, the first ARP request of a pod with an egress limit hangs ovs-vswitchd.
    site.start_probes(list(population.pods(["ingress"]) if is_released else population.pods()))
    site.add_routes()
    site.add_services(list(population.services(site.segment["n2"])))


@contextmanager
def _switch_rules(site: Site, name: str, rules: str) -> Iterator[None]:
    chain = f"chain forward {{ type filter hook forward priority 0; {rules} }}"
    site.shell("underlay", f"nft 'table bridge {name} {{ {chain}; }}'")
    try:
        yield
    finally:
        site.shell("underlay", f"nft delete table bridge {name}")


def _pod_subnets(check: Checker) -> Iterator[tuple[str, str, str]]:
    """The node, the nftables protocol and the prefix of each subnet of a no-overlay network."""
    for node in (item["metadata"] for item in check.world.objects["Node"]):
        subnets = json.loads(node["annotations"]["k8s.ovn.org/node-subnets"])
        for subnet in subnets["default"] + subnets.get("cluster_udn_red", []):
            yield node["name"], "ip6" if ":" in subnet else "ip", subnet


def _streams_use(check: Checker, path: str) -> None:
    """Waits until the switch sees TCP from every pod subnet, or from none."""
    rules = [f"{ip} saddr {to} meta l4proto tcp counter;" for _, ip, to in _pod_subnets(check)]

    def attempt() -> None:
        with _switch_rules(check.site, "wire", "".join(rules)):
            shown = check.site.shell("underlay", "sleep 3; nft list table bridge wire")
        paths = {"underlay" if int(n) else "tunnel" for n in re.findall(r"packets (\d+)", shown)}
        host.require(paths == {path}, shown)

    host.until(f"the streams to use the {path}", attempt, check.patience)


def _passwords(site: Site) -> set[bool]:
    return {
        "passwordSecret" in neighbor
        for item in site.get("frrconfigurations -A")
        for router in item["spec"].get("bgp", {}).get("routers", [])
        for neighbor in router.get("neighbors", [])
        if neighbor["address"] not in site.segment["outside"]
    }


def password(check: Checker) -> None:
    host.require(_passwords(check.site) == {True}, "a BGP session has no password")


def idle(check: Checker) -> None:
    if not isinstance(check.site, Lab):
        raise host.Failure("the step idle needs a lab, because kubelets write all the time")
    check.site.check_idle()


@contextmanager
def _shared_rules(check: Checker) -> Iterator[list[Prediction]]:
    """Doubles each NetworkPolicy, so that the upgrade must move its rules to shared port groups.

    Yields connections that only such a rule allows.
    """
    site = check.site
    if site.is_adopted:
        yield []
        return
    found = ((item["metadata"], item["spec"]) for item in site.get("networkpolicies -A -l lane"))
    site.apply(
        document("NetworkPolicy", f"{own['namespace']}/{own['name']}-twin", {"twin": ""}, spec=spec)
        for own, spec in found
    )
    ends, wanted = check.world.ends, (PASS, "TCP", SMALL, "primary")
    items = [
        item
        for item in check.candidates
        if (item.verdict, item.case.protocol, item.case.size, item.case.entry) == wanted
        and item.case.port in (8081, 8084, 8085)
        and "isolated" in ends[item.server].labels
        and ends[item.case.client].namespace == ends[item.server].namespace
        and item.case.client != item.server
    ]
    yield check.random.sample(items, min(len(items), 20))
    groups = [site.beside_ovn(node, "ovn-nbctl list Port_Group") for node in NODES]
    host.require(any("noverlay.io/shared-rule" in text for text in groups), "no rule is shared")
    site.kubectl("delete networkpolicies -A -l twin")


def upgrade(check: Checker) -> None:
    # The release may have faults that the upgrade repairs.
    check.status("Healthy or Degraded")
    before = _passwords(check.site)
    with (
        _shared_rules(check) as allowed,
        check.guarded("the upgrade", only_if_right=True),
        check.streaming("the upgrade", also=allowed),
    ):
        check.site.upgrade()
        check.status("Healthy")
    host.require(_passwords(check.site) == before, "the upgrade changed the BGP passwords")


def egress(check: Checker) -> None:
    """The EgressQoS objects and EgressServices stay for the later steps."""
    site = check.site
    site.kubectl("label node n1 node.kubernetes.io/exclude-from-external-load-balancers-")
    site.kinds += NEWER_KINDS
    site.apply(check.population.egress())
    small = [i for i in check.candidates if (i.case.port, i.case.size) == (8080, SMALL)]
    items = [item for item in check.current(small) if item.verdict == PASS]
    marked = [item for item in items if item.dscp or item.server == "outside"]
    inbound = [item for item in items if item.case.client == "outside"]
    check.packets("EgressQoS and EgressService", marked + inbound)
    host.require(len({item.dscp for item in marked}) > 3, "too few DSCP values were compared")
    hosts = site.kubectl("get nodes -l egress-service.k8s.ovn.org/shop-some -o name").split()
    host.require(hosts == ["node/n1"], f"the label is on {hosts}")
    statuses = {item["status"]["status"] for item in site.get("egressqoses -A")}
    host.require(statuses == {"EgressQoS Rules applied"}, str(statuses))
    shown = json.dumps(site.noverlay(f"why shop/some {site.surroundings.outside['remote'][0]}"))
    host.require("EgressService shop/some" in shown and "DSCP 46" in shown, shown)
    check.status("Healthy")


def flush(check: Checker) -> None:
    # In adopt mode, that table is OVN-Kubernetes' to restore.
    script = FLUSH.format("|inet ovn-kubernetes" if check.site.is_adopted else "")
    with check.guarded("a ruleset flush", unless=known.is_host_isolation):
        for node in NODES:
            check.site.shell(node, script)
        check.converges("a ruleset flush")


def _only_hosts_learned(site: Site, mtu: str) -> None:
    """An endpoint on a host applies a client's path MTU to the node that forwarded it."""

    def routes(selector: str) -> str:
        pairs = (NODES, NODES[::-1])
        lookups = [(node, f"ip route get {site.segment[peer][0]}") for node, peer in pairs]
        return "".join(site.shell(node, f"{lookup} {selector}") for node, lookup in lookups)

    hosts, tunnels = routes(""), routes("ipproto udp dport 6081")
    host.require(mtu in hosts, f"no host has sent full segments through another node: {hosts}")
    host.require("mtu" not in tunnels, f"a tunnel has a client's path MTU: {tunnels}")


def path_mtu(check: Checker) -> None:
    """The nodes themselves must report that a reply is too large for their route to the client."""
    site, wanted = check.site, (PASS, "outside", "TCP", LARGE)
    items = [
        item
        for item in check.candidates
        if (item.verdict, item.case.client, item.case.protocol, item.case.size) == wanted
    ]
    paths = list(product(NODES, site.segment["outside"]))
    for node, to in paths:
        device = json.loads(site.shell(node, f"ip -json route get {to}"))[0]["dev"]
        site.shell(node, f"ip route add {to} dev {device} mtu lock 1350")
    try:
        check.packets("the nodes' path MTU shrank", items)
        _only_hosts_learned(site, "mtu 1350")
    finally:
        for node, to in paths:
            site.shell(node, f"ip route delete {to}\nip route flush cache")


def _restart_daemons(check: Checker, then: Callable[[], None] = lambda: None) -> None:
    with check.guarded("the restarts"), check.streaming("the restarts"):
        for first, second in (NODES, NODES[::-1]):
            check.site.restart({first: ("noverlay",), second: ("frr", "ovn")})
        check.converges("the restarts")
        then()


def restarts(check: Checker) -> None:
    _restart_daemons(check, partial(_streams_use, check, "underlay"))


def new_policies(check: Checker) -> None:
    drawn = [item for item in check.candidates if item.case.port > 8083]
    fabric = [item for item in check.candidates if item.case.port == VXLAN]
    # The guards treat these addresses differently, because they are inside the pods' ranges.
    inside = [item for item in fabric if item.case.entry.startswith("management")]
    exempt = [item for item in inside if item.case.client == "open.none"]
    for generation, label in ((1, "=true"), (0, "-")):
        check.site.apply(check.population.policies(generation))
        check.site.kubectl(f"label namespace open {SPEAKER_LABEL}{label}")
        items = check.random.sample(drawn, 200) + check.random.sample(fabric, 50)
        check.packets("a change of all policies", items + exempt)


def mistakes(check: Checker) -> None:
    """Each EgressIP that cannot work is reported, and affects only its own pods."""
    site, nobody = check.site, having("missing")
    taken = {
        "mistyped-api": (site.api_server,),
        "mistyped-router": site.segment["outside"],
        "mistyped-service": tuple(str(ip_network(cidr)[10]) for cidr in BALANCERS),
    }
    objects = [egress_ip(name, addresses, ["open"], nobody) for name, addresses in taken.items()]
    # It lacks IPv6, selects a Layer 2 network, and has the status from another cluster.
    address, pods = site.segment["spare"][0], {"matchLabels": {"app": "none"}}
    objects.append(egress_ip("imported", (address,), ["open", "flat"], pods))
    objects[-1]["status"] = {"items": [{"egressIP": address, "node": "elsewhere"}]}
    site.apply(objects)
    try:
        check.converges("mistaken EgressIPs", ANY_STATE, *taken, "imported")
    finally:
        site.kubectl(f"delete egressip imported {' '.join(taken)}")
    check.converges("their deletion")


def fallback(check: Checker) -> None:
    """In build mode, the EgressIP has turned the fallback on."""
    subnets = list(_pod_subnets(check))
    rules = [f"{ip} {end} {to} drop;" for _, ip, to in subnets for end in ("saddr", "daddr")]
    with check.guarded("the fallback"), check.streaming("the fallback"):
        _streams_use(check, "underlay")
        with _switch_rules(check.site, "filter", "".join(rules)):
            check.converges("the switch began to drop pod addresses", "Degraded")
        _streams_use(check, "underlay")
        check.status("Healthy")


def _fallback_inside_wireguard(check: Checker) -> None:
    """The switch cannot see pod addresses, so the nodes drop them."""
    site = check.site
    drops = (f"{ip} {end} {to}" for _, ip, to in _pod_subnets(check) for end in ("saddr", "daddr"))
    rules = "".join(f'iifname "noverlay-wg*" {match} drop;' for match in drops)
    chain = f"chain first {{ type filter hook prerouting priority -500; {rules} }}"
    with check.guarded("the fallback"), check.streaming("the fallback"):
        try:
            for node in NODES:
                site.shell(node, f"nft 'table inet fault {{ {chain}; }}'")
            check.converges("the nodes began to drop pod addresses", "Degraded")
        finally:
            for node in NODES:
                site.shell(node, "nft delete table inet fault")
        check.status("Healthy")


def tunnels(check: Checker) -> None:
    """The tenant's network uses Geneve, so its pods lose each other."""
    if "tenant" not in check.population.namespaces:
        return
    with check.guarded("a loss of Geneve"):
        with _switch_rules(check.site, "blocked", "udp dport 6081 drop;"):
            check.status("Broken", "TunnelDown", "Geneve networks")
        check.status("Healthy")


def _change_red(check: Checker, value: str) -> None:
    if "red" in check.population.namespaces:
        check.site.kubectl(f"annotate --overwrite cudn red 'noverlay.io/no-overlay{value}'")


def transport(check: Checker) -> None:
    # The administrator's BGP objects stay while the network uses Geneve.
    advertisements = check.site.get("routeadvertisements")
    is_unmanaged = check.site.is_adopted and not any(
        item["metadata"]["name"].startswith("ovnk-managed-") for item in advertisements
    )
    geneve_cause = "AdvertisementIncomplete" if is_unmanaged else "AllNetworksUseGeneve"
    check.site.surroundings.has_fabric = not check.site.is_adopted
    with check.guarded("transport changes"), check.streaming("transport changes"):
        for name, red, path in (("geneve", "=disabled", "tunnel"), ("no-overlay", "-", "underlay")):
            _change_red(check, red)
            check.site.configure(f"[default]\ntransport = {name}\n")
            _streams_use(check, path)
            check.site.surroundings.has_fabric |= name == "no-overlay"
            # Without a no-overlay network, `status` does not report Healthy.
            is_unprobed = name == "geneve" and not check.population.has_evpn
            state = ("Unknown", geneve_cause) if is_unprobed else ()
            check.converges(f"the change to {name}", *state)


def reboot(check: Checker) -> None:
    """n2 has the EgressIP, and n1 takes it over."""
    site, ends = check.site, check.world.ends
    site.kubectl(f"label --overwrite node n1 {ASSIGNABLE}=")
    leaving = [
        item
        for item in check.candidates
        if (item.verdict, item.case.target, item.case.port) == (PASS, "outside", 8080)
        and ends[item.case.client].node == "n1"
    ]
    with check.guarded("a reboot"):
        site.set_power("n2", is_on=False)
        try:
            check.status("Degraded or Broken", "n2")
            check.packets("n2 lost power", leaving)
        finally:
            site.set_power("n2", is_on=True)
        check.converges("a reboot")


def no_snat(check: Checker) -> None:
    site = check.site
    for node, _, subnet in _pod_subnets(check):
        site.shell("outside", routes((subnet,), (site.segment[node][":" in subnet],)))
    site.surroundings.routed = () if site.is_adopted else ("default", "cluster_udn_red")
    with check.guarded("the change of SNAT"), check.streaming("the change of SNAT"):
        _change_red(check, '={"outboundSNAT":"Disabled","routing":"Managed"}')
        site.configure("[no-overlay]\noutbound-snat = disabled\n")
        site.surroundings.has_snat = False
        Checker(site, check.population, check.patience).converges("outbound SNAT was disabled")


EVENTS: dict[str, Callable[[Checker], None]] = {
    "password": password,
    "upgrade": upgrade,
    "downgrade": downgrade,
    "first-use": first_use,
    "table": Checker.table,
    "idle": idle,
    "fast-path": fast_path,
    "path-mtu": path_mtu,
    "why": partial(Checker.why, count=100),
    "default-services": default_services,
    "egress": egress,
    "rollout": rollout,
    "dns-names": dns_names,
    "flows": flows,
    "host-tools": host_tools,
    "mesh": mesh,
    "recreate": recreate,
    "southbound": southbound,
    "deny-rounds": deny_rounds,
    "flush": flush,
    "restarts": restarts,
    "policies": new_policies,
    "mistakes": mistakes,
    "fallback": fallback,
    "tunnels": tunnels,
    "transport": transport,
    "reboot": reboot,
    "encryption": partial(
        encryption, [flush, _restart_daemons, _fallback_inside_wireguard], reboot
    ),
    "inbound": inbound,
    "no-snat": no_snat,
}
