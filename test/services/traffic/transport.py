"""The fallback tunnel and live changes, under traffic. A network named red changes too."""

import json
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache, partial

from . import streams
from .features import direct, expect, sees
from .lab import NODES, Lab, Object
from .objects import Endpoint, Service, create
from .sockets import LARGE, Peer

PODS = (("ip", "10.128.0.0/9"), ("ip6", "!= { fd00:30::/64, fe80::/10, ff00::/8, 2001:db8::/32 }"))
FILTER = [f"{ip} {end} {pods} drop" for ip, pods in PODS for end in ("saddr", "daddr")]
# The inner frame follows 24 bytes of UDP and Geneve. These match TCP in IPv4 and IPv6.
INNER_TCP = ("@th,288,16 0x0800 @th,376,8 6", "@th,288,16 0x86dd @th,352,8 6")
NATIVE = [f"{ip} saddr {pods} {ip} daddr {pods} tcp dport {streams.PORT}" for ip, pods in PODS]
FRR = ("zebra", "bgpd", "bfdd")
DEFAULT = "get net-attach-def -n ovn-kubernetes default -o jsonpath={.metadata.annotations}"


def set_rules(lab: Lab, table: str, rules: list[str]) -> None:
    """Replaces rules on both nodes' switch ports."""
    script = f"add table netdev {table}; delete table netdev {table}; table netdev {table} {{\n"
    for port in ("up1", "up2"):
        hook = f"type filter hook ingress device {port} priority 0"
        script += "\n".join([f"chain {port} {{", hook, *rules, "}\n"])
    lab.on("underlay", f"nft '{script}}}'")


def wire(lab: Lab) -> set[str]:
    """How the streams cross the switch: "underlay", "tunnel" or both."""
    rules = [f'{rule} counter comment "underlay"' for rule in NATIVE]
    rules += [f'udp dport 6081 {rule} counter comment "tunnel"' for rule in INNER_TCP]
    set_rules(lab, "wire", rules)
    counters = lab.on("underlay", "sleep 1; nft list table netdev wire")
    return set(re.findall(r'packets [1-9]\d* bytes \d+ comment "(\w+)"', counters))


def counted(lab: Lab) -> list[str]:
    """The counters of the table "filter" that have matched packets."""
    return re.findall(r"packets [1-9]\d*", lab.on("underlay", "nft list table netdev filter"))


def uses(lab: Lab, path: str) -> None:
    lab.eventually("the path of the streams", partial(wire, lab), {path})


@cache
def has_red(lab: Lab) -> bool:
    return "/red" in lab.kubectl("get clusteruserdefinednetworks -o name")


def _red_targets(lab: Lab) -> list[tuple[Peer, str, int]]:
    pods = [lab.add_pod(f"on-{node}", node, "red") for node in ("n1", "n2")]
    streams.serve(pods[0])
    service = Service(82, [Endpoint(pods[0], streams.PORT)])
    documents = service.documents()
    for document in documents:
        for endpoint in document.get("endpoints", []):
            endpoint["targetRef"] = {"kind": "Pod", "namespace": "red", "name": "on-n1"}
    lab.apply(documents, "--namespace=red")
    frontends = (direct(pods[0], streams.PORT), service.cluster_ip)
    return [(pods[1], ip, to.port) for to in frontends for ip in to.addresses]


@cache
def targets(lab: Lab) -> list[tuple[Peer, str, int]]:
    if lab.is_userspace:
        # Its conntrack damages ICMPv6 errors, so only IPv4 can discover the tunnel's MTU.
        for pod in (lab.pod, lab.other_pod):
            lab.on(pod.name, "sysctl -q net.ipv6.conf.eth0.mtu=1400")
    found = _red_targets(lab) if has_red(lab) else []
    for server in (lab.pod, lab.other_pod, lab.host, lab.outside):
        streams.serve(server)
    to_pod, to_host = (
        Service(n, [Endpoint(to, streams.PORT)]) for n, to in ((80, lab.pod), (83, lab.host))
    )
    create(lab, to_pod, to_host, Service(81, [Endpoint(lab.pod)]))
    pairs = [
        (lab.pod, direct(lab.other_pod, streams.PORT)),
        (lab.other_pod, to_pod.cluster_ip),
        (lab.other_pod, to_host.cluster_ip),
        (lab.pod, direct(lab.outside, streams.PORT)),
    ]
    return found + [(client, ip, to.port) for client, to in pairs for ip in to.addresses]


@contextmanager
def traffic(lab: Lab, change: str) -> Iterator[None]:
    """Pods' connections survive the block, and every kind of new connection works afterwards."""
    running = [streams.Stream(*target) for target in targets(lab)]
    began = time.monotonic()
    yield
    took = time.monotonic() - began
    for stream in running:
        lab.check(f"{change}: {stream.name}", stream.end(), "survived")
    pause = max(stream.pause for stream in running)
    print(f"{change}: took {took:.1f} s, longest pause {pause:.2f} s", flush=True)
    lab.wait_for_datapath()
    service = Service(81, [])
    expect(lab, lab.other_pod, direct(lab.pod), sees(lab.pod, lab.other_pod))
    for client, to in (
        (lab.other_host, direct(lab.pod)),
        (lab.other_host, service.cluster_ip),
        (lab.outside, service.other_node_port),
    ):
        for ip in to.addresses:
            seen = client.ask(ip, to.port, size=LARGE)
            lab.check(f"{change}: {client.name} to {ip}", seen, lab.pod.name)


def configure(lab: Lab, key: str, value: str, section: str = "no-overlay") -> None:
    """Changes a key in the file of every daemon, or adds it to the section."""
    for file in lab.directory.glob("*/*/config/noverlay.conf"):
        text, count = re.subn(f"(?m)^{key} = .*", f"{key} = {value}", file.read_text())
        file.with_suffix(".new").write_text(
            text if count else f"{text}[{section}]\n{key} = {value}\n"
        )
        file.with_suffix(".new").replace(file)


def annotation(lab: Lab, key: str) -> str:
    return str(json.loads(lab.kubectl(DEFAULT)).get(f"noverlay.io/{key}", ""))


def waits_for(lab: Lab, text: str) -> None:
    def obstacle() -> str:
        found = annotation(lab, "transport-change") or "no change is under way"
        return text if text in found else found

    lab.eventually("what the change waits for", obstacle, text)


def request(lab: Lab, routing: str | None) -> None:
    """None requests Geneve."""
    if routing:
        configure(lab, "outbound-snat", "enabled")
        configure(lab, "routing", routing)
    configure(lab, "transport", "no-overlay" if routing else "geneve")
    if has_red(lab):
        value = routing and f'{{"outboundSNAT":"Enabled","routing":"{routing.title()}"}}'
        key = f"noverlay.io/no-overlay={value or 'disabled'}"
        lab.kubectl(f"annotate --overwrite clusteruserdefinednetwork red {key}")


def completes(lab: Lab, word: str) -> None:
    def obstacle() -> str:
        if f'"{word}"' in annotation(lab, "configuration-in-force"):
            return ""
        return annotation(lab, "transport-change") or "no change is under way"

    lab.eventually(f"{word} is in force", obstacle, "")
    lab.eventually("the change ends", partial(annotation, lab, "transport-change"), "")
    if has_red(lab):
        lab.eventually(
            "red has changed",
            lambda: "TransportChanging" in lab.kubectl("get clusteruserdefinednetwork red -o json"),
            False,
        )
    uses(lab, "tunnel" if word == "geneve" else "underlay")


def reports(lab: Lab, *texts: str, command: str = "status") -> None:
    def missing() -> str:
        output = lab.noverlay(command)
        return "" if all(text in output for text in texts) else output or "no output"

    lab.eventually(f"{command} has {texts}", missing, "")


def has_no_tunnels(lab: Lab) -> None:
    listed = "ovn-nbctl ls-list; ovn-nbctl list address_set; ovs-vsctl show"
    lab.eventually(
        "leftovers", lambda: re.findall("transit|geneve|noverlay_routed", lab.on("n1", listed)), []
    )


def filtered(lab: Lab) -> None:
    """Leaves the filter in place, so that later steps use the tunnel."""
    configure(lab, "fallback", "geneve")
    lab.eventually("tunnels", lambda: "geneve" in lab.on("n1", "ovs-vsctl show"), True)
    with traffic(lab, "a filter appears"):
        uses(lab, "underlay")
        set_rules(lab, "filter", FILTER)
        began = time.monotonic()
        for ip in lab.pod.addresses:
            lab.eventually(
                "fallback", partial(lab.other_pod.ask, ip, 8080, timeout=0.3), lab.pod.name
            )
        print(f"new connections work after {time.monotonic() - began:.1f} s")
        uses(lab, "tunnel")
        reports(lab, "Degraded", "pods still reach each other")
    lab.is_overlay = True
    with traffic(lab, "a node-agent restarts"), lab.reconfigured("n1", "", ""):
        uses(lab, "tunnel")


def stop_frr(lab: Lab, node: str, daemons: tuple[str, ...] = FRR) -> None:
    """If zebra stops, it removes its routes from the kernel."""
    for daemon in reversed(daemons):
        lab.call("daemon", "end", node, daemon)


def start_frr(lab: Lab, node: str, daemons: tuple[str, ...] = FRR) -> None:
    for daemon in daemons:
        lab.call("daemon", "start", node, daemon)


def all_nodes_report(lab: Lab, field: str, value: int) -> None:
    shown = f"get noderoutes -o jsonpath={{.items[*].status.networks[0].{field}}}"
    lab.eventually(field, lambda: lab.kubectl(shown).split(), [str(value)] * len(NODES))


def retained(lab: Lab) -> None:
    """Follows `filtered` in shared gateway mode. Retained routes answer probes, but will expire."""
    with traffic(lab, "the filter is removed while FRR is down"):
        for node in NODES:
            stop_frr(lab, node)
        all_nodes_report(lab, "retained", 2)
        set_rules(lab, "filter", [f"{rule} counter" for rule in NATIVE])
        all_nodes_report(lab, "paths.failed", 0)
        uses(lab, "tunnel")
        lab.check("TCP on the retained routes", counted(lab), [])
        for node in NODES:
            start_frr(lab, node)
        uses(lab, "underlay")
        set_rules(lab, "filter", FILTER)
        uses(lab, "tunnel")


def stale(lab: Lab) -> None:
    """Follows `filtered`. zebra keeps the routes of a bgpd that has ended."""
    with traffic(lab, "the filter is removed while bgpd is down"):
        for node in NODES:
            lab.call("daemon", "stop", node, "bgpd")
        set_rules(lab, "filter", [f"{rule} counter" for rule in NATIVE])
        all_nodes_report(lab, "paths.failed", 0)
        configure(lab, "fallback", "none")
        waits_for(lab, "does not have its route")
        uses(lab, "tunnel")
        lab.check("TCP on the stale routes", counted(lab), [])
        all_nodes_report(lab, "inKernel", 2)
    with traffic(lab, "the tunnel fails while bgpd is down"):
        set_rules(lab, "filter", ["udp dport 6081 drop"])
        uses(lab, "underlay")
        set_rules(lab, "filter", [])
        # A change ends 10 s after all nodes have confirmed it.
        time.sleep(15)
        waits_for(lab, "does not have its route")
        configure(lab, "fallback", "geneve")
        for node in NODES:
            lab.call("daemon", "start", node, "bgpd")
        uses(lab, "underlay")
        set_rules(lab, "filter", FILTER)
        uses(lab, "tunnel")


def repaired(lab: Lab) -> None:
    """Follows `filtered`, and turns the fallback off."""
    with traffic(lab, "the fallback is turned off too early"):
        configure(lab, "fallback", "none")
        waits_for(lab, "does not answer through the underlay")
    with traffic(lab, "the filter is removed"):
        set_rules(lab, "filter", [])
        uses(lab, "underlay")
    with traffic(lab, "the tunnels are removed"):
        has_no_tunnels(lab)
        reports(lab, "Healthy")
    lab.is_overlay = False


def drain(lab: Lab) -> None:
    with traffic(lab, "drain"):
        lab.kubectl("cordon n1")
        lab.kubectl("annotate node n1 noverlay.io/drain=maintenance")
        reports(lab, "the node is drained")
        uses(lab, "tunnel")
        set_rules(lab, "filter", FILTER)
    with traffic(lab, "end of the drain"):
        lab.kubectl("uncordon n1")
        waits_for(lab, "does not answer through the underlay")
        set_rules(lab, "filter", [])
        completes(lab, "managed")
        has_no_tunnels(lab)


def to_geneve(lab: Lab) -> None:
    with traffic(lab, "to Geneve"):
        counters = [f"udp dport 6081 {tcp} counter" for tcp in INNER_TCP]
        set_rules(lab, "filter", [*counters, "udp dport 6081 drop"])
        request(lab, None)
        waits_for(lab, "UDP port 6081")
        uses(lab, "underlay")
        for manager in ("cm-a", "cm-b"):
            for verb in ("end", "start"):
                lab.call("daemon", verb, "underlay", manager)
        lab.check("TCP in the blocked tunnel", counted(lab), [])
        set_rules(lab, "filter", [])
        completes(lab, "geneve")
        lab.eventually("BGP routes", partial(lab.on, "n1", "ip route show proto bgp"), "")
        # frr-agent reports the result when its reload ends. The next change would wait for that.
        states = "get frrnodestates -o jsonpath={..runningConfig}"
        lab.eventually("BGP neighbors", lambda: lab.kubectl(states).count(" neighbor "), 0)


def to_no_overlay(lab: Lab) -> None:
    with traffic(lab, "to no-overlay"):
        request(lab, "managed")
        completes(lab, "managed")
        has_no_tunnels(lab)
        reports(lab, "Healthy")


def _own_routing(addresses: list[str]) -> list[Object]:
    """Its AS number conflicts with the managed fabric's."""
    session = {"asn": 64600, "connectTime": "2s", "toReceive": {"allowed": {"mode": "all"}}}
    router = {"asn": 64600, "neighbors": [{"address": ip, **session} for ip in addresses]}
    every = {
        "networkSelectionType": "ClusterUserDefinedNetworks",
        "clusterUserDefinedNetworkSelector": {"networkSelector": {}},
    }
    return [
        {
            "apiVersion": "frrk8s.metallb.io/v1beta1",
            "kind": "FRRConfiguration",
            "metadata": {"name": "own", "namespace": "frr-k8s-system", "labels": {"own": ""}},
            "spec": {"bgp": {"routers": [router]}},
        },
        {
            "apiVersion": "k8s.ovn.org/v1",
            "kind": "RouteAdvertisements",
            "metadata": {"name": "own"},
            "spec": {
                "advertisements": ["PodNetwork"],
                "nodeSelector": {},
                "frrConfigurationSelector": {"matchLabels": {"own": ""}},
                "networkSelectors": [{"networkSelectionType": "DefaultNetwork"}, every],
            },
        },
    ]


def renumbers(lab: Lab, asn: int, daemons: tuple[str, ...]) -> None:
    """Restarts these daemons if frr-agent asks for a restart, as an administrator would."""

    def has_asn(node: str) -> bool:
        sockets = lab.directory / node / "frr"
        if (sockets / "restart-requested").exists():
            stop_frr(lab, node, daemons)
            start_frr(lab, node, daemons)
            (sockets / "restart-requested").unlink()
        shown = lab.on(node, f"vtysh --vty_socket {sockets} -d bgpd -c 'show running-config'")
        return f"router bgp {asn}\n" in shown

    for node in ("n1", "n2"):
        lab.eventually(f"{node} has AS {asn}", partial(has_asn, node), True)


def routing(lab: Lab) -> None:
    # After FRR restarts with a new AS number, the change waits until the old routes expire.
    configure(lab, "stale-time", "20", "limits")
    with traffic(lab, "to unmanaged routing"):
        request(lab, "unmanaged")
        waits_for(lab, "no RouteAdvertisements")
        reports(lab, "TransportChanging")
        # The first attempt names a router that does not exist.
        lab.apply(_own_routing(["172.30.0.99"]))
        uses(lab, "tunnel")
        set_rules(lab, "filter", [f"{rule} counter" for rule in NATIVE])
        # If bgpd restarts, zebra keeps the old routes, and they still answer probes.
        renumbers(lab, 64600, ("bgpd",))
        waits_for(lab, "through the underlay")
        lab.check("TCP on the retained routes", counted(lab), [])
        set_rules(lab, "filter", [])
        lab.apply(_own_routing([*lab.host.addresses, *lab.other_host.addresses]))
        completes(lab, "unmanaged")
    with traffic(lab, "to managed routing"):
        request(lab, "managed")
        waits_for(lab, "delete RouteAdvertisements own")
        uses(lab, "tunnel")
        lab.kubectl("delete -n frr-k8s-system routeadvertisements/own frrconfiguration/own")
        renumbers(lab, 64512, FRR)
        completes(lab, "managed")
        reports(lab, "Healthy")
    configure(lab, "stale-time", "120", "limits")


STEPS = {
    step.__name__: step
    for step in (filtered, retained, stale, repaired, drain, to_geneve, to_no_overlay, routing)
}
