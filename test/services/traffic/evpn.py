"""EVPN networks beside an external VTEP, set up with the commands of docs/evpn.md."""

import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import product
from pathlib import Path
from subprocess import CalledProcessError

from . import networks, vtep
from .features import direct
from .lab import NODES, Lab, Object, run
from .objects import Endpoint, Service, create
from .sockets import SILENCE, Peer
from .transport import reports, set_rules
from .vrf_lite import equal_connections_stay_apart
from .vtep import Vtep

GUIDE = Path(__file__).parents[3] / "docs/evpn.md"
LAYER3 = networks.layer3("10.151.0.0/16", "fd51::/48")
SUBNETS = {"subnets": ["10.160.0.0/24", "fd60::/64"], "role": "Primary"}
RESERVED = {"reservedSubnets": ["10.160.0.200/32", "fd60::200/128"]}
LAYER2 = {"topology": "Layer2", "layer2": SUBNETS | RESERVED}
VXLAN = 4789
# FRR's pod sets this.
PLAIN_ROUTES = "configure\nno zebra nexthop kernel enable"
BGP_STATE = ("running-config", "bgp l2vpn evpn vni", "bgp vrf all ipv4", "bgp l2vpn evpn")


def _follow(lab: Lab, heading: str) -> None:
    script = re.findall(f"(?s)# {heading}\n.*?```sh\n(.*?)```", GUIDE.read_text())[0]
    run("sh", "-ec", f'kubectl() {{ {lab.program} --name {lab.name} kubectl "$@"; }}\n{script}')


def _create(lab: Lab, name: str, network: Object, **vnis: int) -> None:
    options = {"vtep": "fabric"} | {key: {"vni": vni} for key, vni in vnis.items()}
    objects = networks.cluster_network(name, network | {"transport": "EVPN", "evpn": options})
    objects[1]["metadata"]["labels"]["fabric"] = "evpn"
    lab.apply(objects)


def _pods(lab: Lab, name: str, *hosts: Peer) -> list[Peer]:
    networks.is_built(lab, f"cluster_udn_{name}")
    pods = networks.add_pods(lab, name)
    networks.are_connected(lab, pods)
    for pod, host in product(pods[:2], hosts):
        networks.are_connected(lab, [pod, host])
    return pods


def _has_features(lab: Lab, pods: list[Peer], number: int) -> None:
    service = networks.has_service(lab, pods, number)
    networks.has_node_ports(lab, [lab.outside, *pods], service)
    networks.enforces_policies(lab, pods, service)
    networks.cannot_reach(lab, lab.pod, pods[0])
    networks.cannot_reach(lab, pods[0], lab.other_pod)
    reports(lab, "Healthy")
    ends = " ".join(pod.name.replace(".", "/") for pod in pods[:2])
    lab.check("why", lab.noverlay(f"why {ends}"), "Healthy:")


def _pods_cannot_send_vxlan(lab: Lab, *pods: Peer) -> None:
    """Only the host's datagram arrives. Its VNI is unused, so that it can be counted."""
    hosts = (lab.host, lab.other_host, lab.outside)
    rule = f"type filter hook input priority 9; udp dport {VXLAN} @th,96,24 9 counter;"
    targets = [("198.18.10.1", VXLAN), ("198.18.10.2", VXLAN), (vtep.ADDRESS, VXLAN)]
    for number, host in enumerate(hosts, 90):
        lab.on(host.name, f"nft 'table inet seen {{ chain input {{ {rule} }}; }}'")
        create(lab, service := Service(number, [Endpoint(host, VXLAN)]))
        frontends = (direct(host, VXLAN), service.cluster_ip, service.other_node_port)
        targets += [(to.addresses[0], to.port) for to in frontends]
    attempts = [*product(pods, [*targets, (vtep.GATEWAY[0], VXLAN)]), (lab.host, targets[2])]
    for (client, target), size in product(attempts, (100, 3000)):
        with client.open("UDP", target[0]) as sender:
            sender.sendto(bytes.fromhex("0800000000000900").ljust(size), target)
    for port, expected in ((VXLAN, "timeout"), (VXLAN + 1, lab.host.name)):
        seen = lab.other_pod.ask(lab.host.addresses[0], 8080, "UDP", source_port=port)
        lab.check(f"a reply to port {port}", seen, expected)
    shown = "".join(lab.on(host.name, "nft list table inet seen") for host in hosts)
    lab.check("VXLAN at the VTEPs", re.findall(r"packets (\d+)", shown), ["0", "0", "2"])


@contextmanager
def _loses_nothing(lab: Lab, what: str, client: Peer, *servers: Peer) -> Iterator[None]:
    """UDP, so that no retransmission hides a loss."""
    is_done = threading.Event()

    def send(ip: str) -> None:
        sent = received = 0
        with client.open("UDP", ip) as stream:
            stream.settimeout(5 * SILENCE)
            while not is_done.wait(0.2):
                sent += stream.sendto(b"\n", (ip, 8080))
                with suppress(TimeoutError):
                    received += bool(stream.recv(100))
        print(f"{what}: {ip} answered {received} of {sent} datagrams", flush=True)
        lab.check(f"{what}: answers from {ip}", received, sent)

    threads = [threading.Thread(target=send, args=[ip]) for s in servers for ip in s.addresses]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        is_done.set()
        for thread in threads:
            thread.join()


def _vtysh(lab: Lab, node: str, daemon: str, command: str) -> str:
    return lab.on(node, f"vtysh --vty_socket {lab.directory}/{node}/frr -d {daemon} -c '{command}'")


@contextmanager
def _shows_frr_on_failure(lab: Lab) -> Iterator[None]:
    commands = [("zebra", "show evpn vni detail"), ("zebra", "show vrf")]
    commands += [("bgpd", f"show {what}") for what in BGP_STATE]
    try:
        yield
    except SystemExit:
        for node in NODES:
            for daemon, command in commands:
                with suppress(CalledProcessError):
                    print(f"{node}: {command}\n{_vtysh(lab, node, daemon, command)}")
            print(lab.on(node, "ip -brief link; ip route show table all proto static"))
            for log in sorted((lab.directory / node).glob("**/*-agent.log")):
                print(log, *log.read_text().splitlines()[-40:], sep="\n")
        print(lab.noverlay("status"), flush=True)
        raise


def _churn(lab: Lab, router: Vtep) -> None:
    def advertised() -> int:
        return lab.on("outside", "ip route show vrf v202 proto bgp").count("via")

    def is_configured() -> bool:
        daemons = product(NODES, ("zebra", "bgpd"))
        shown = "".join(_vtysh(lab, *daemon, "show running-config") for daemon in daemons)
        return "vni 202" in shown or "64512 vrf brief" in shown

    router.routed_host(202)
    before = run("pidof", "zebra", "bgpd", "mgmtd", "bfdd")
    for _ in range(20):
        _create(lab, "brief", LAYER3, ipVRF=202)
        lab.eventually("the new network's routes", advertised, 2)
        lab.kubectl("delete cudn brief")
        lab.eventually("the deleted network's routes", advertised, 0)
    lab.eventually("FRR has the deleted network", is_configured, False)
    lab.check("FRR's processes", run("pidof", "zebra", "bgpd", "mgmtd", "bfdd"), before)


def _restart_frr(lab: Lab) -> None:
    """As in FRR's pod, bgpd ends first, and all daemons follow."""

    def is_restarting() -> bool:
        return "198.19.70.0" not in _vtysh(lab, "n1", "bgpd", "show bgp vrf all ipv4 unicast")

    for daemon in ("bgpd", "bfdd", "staticd", "zebra", "mgmtd"):
        lab.call("daemon", "stop", "n1", daemon)
    for daemon in ("mgmtd", "zebra", "staticd", "bgpd", "bfdd"):
        lab.call("daemon", "start", "n1", daemon)
        if daemon == "zebra":
            _vtysh(lab, "n1", daemon, PLAIN_ROUTES)
    lab.eventually("bgpd is restarting", is_restarting, False)
    reports(lab, "Healthy")


def _faults_are_named(lab: Lab, router: Vtep) -> None:
    def is_named(cause: str, ends: str) -> None:
        reports(lab, cause)
        reports(lab, cause, command=f"why {ends} -o json")

    target, family = "route-target export 65000:9", "neighbor nodes activate"
    for vrf, wrong, right, cause in (
        ("vrf v200", target, f"no {target}", "RouteTargetMismatch"),
        ("", f"no {family}", family, "EvpnFamilyMissing"),
    ):
        context = f"router bgp 65000 {vrf}\naddress-family l2vpn evpn\n"
        router.configure(context + wrong)
        is_named(cause, f"left/a {vtep.SERVER[0]}")
        router.configure(context + right)
    for rule, cause in (
        ("ip daddr 198.18.10.0/24", "VtepUnreachable"),
        ("ip daddr 198.18.10.0/24 ip length > 1400", "VtepMtuTooSmall"),
        (f"udp dport {VXLAN}", "VxlanLost"),
    ):
        set_rules(lab, "filter", [f"{rule} drop"])
        is_named(cause, "flat/a flat/b")
    set_rules(lab, "filter", [])
    reports(lab, "Healthy")


def _guide_networks_work(lab: Lab, router: Vtep) -> None:
    for name, kind, host in (
        ("depot", "routed", router.routed_host(170)),
        ("plant", "bridged", router.bridged_host(171, ("10.171.0.200", "fd71::1"))),
    ):
        _follow(lab, f"Create a {kind} network")
        networks.is_built(lab, f"cluster_udn_{name}")
        lab.call("pod", "add", "n1", "a", "-n", name)
        ask = partial(lab.peer(f"{name}.a", ("", "")).ask, host.addresses[0], 8080, timeout=SILENCE)
        lab.eventually(f"the {kind} host", ask, host.name)
        lab.call("pod", "remove", "a", "-n", name)
    reports(lab, "Healthy")


def _is_rolled_back(lab: Lab) -> None:
    def leftovers() -> list[str]:
        shown = lab.on("n1", "ip link; nft list tables; ovs-vsctl show")
        shown += _vtysh(lab, "n1", "bgpd", "show running-config")
        return re.findall(r"ovn-k8s-[ilv]\w+|.*evpn", shown)

    _follow(lab, "Roll back")
    lab.eventually("leftovers", leftovers, [])
    reports(lab, "Healthy")


def evpn_dual_homed(lab: Lab) -> None:
    """Needs a lab with `--dual-homed`."""
    for leaf in ("leaf1a", "leaf1b"):
        family = "address-family l2vpn evpn\nneighbor NODES activate"
        _vtysh(lab, leaf, "bgpd", f"configure\nrouter bgp\n{family}")
    _follow(lab, "Connect the nodes to the fabric")
    lab.kubectl("delete -n frr-k8s-system frrconfiguration/evpn")
    lab.kubectl("label -n frr-k8s-system frrconfiguration/dual-homed fabric=evpn")
    _create(lab, "left", LAYER3, ipVRF=200)
    _create(lab, "flat", LAYER2, macVRF=300)
    tenants = [_pods(lab, "left"), _pods(lab, "flat")]
    for number, pods in enumerate(tenants, 87):
        networks.enforces_policies(lab, pods, networks.has_service(lab, pods, number))
    reports(lab, "Healthy")
    for ports in ("up1 swp1", "up1b swp1b"):
        lab.on("underlay", f"for port in {ports}; do ip link set $port down; done")
        for pods in tenants:
            networks.are_connected(lab, pods[:2])
        lab.on("underlay", f"for port in {ports}; do ip link set $port up; done")
        reports(lab, "Healthy")


def evpn(lab: Lab) -> None:
    _vtysh(lab, "n1", "zebra", PLAIN_ROUTES)
    with vtep.start(lab) as router:
        _follow(lab, "Connect the nodes to the fabric")
        _create(lab, "left", LAYER3, ipVRF=200)
        _create(lab, "right", LAYER3, ipVRF=201)
        _create(lab, "flat", LAYER2, macVRF=300, ipVRF=301)
        left = _pods(lab, "left", server := router.routed_host(200))
        right = _pods(lab, "right", router.routed_host(201))
        lab.check("equal addresses", [p.addresses for p in left], [p.addresses for p in right])
        equal_connections_stay_apart(lab, left, right)
        neighbor = router.bridged_host(300, ("10.160.0.200", "fd60::200"))
        flat = _pods(lab, "flat", neighbor, router.routed_host(301))
        _has_features(lab, left, 87)
        _has_features(lab, flat, 88)
        _pods_cannot_send_vxlan(lab, lab.pod, left[0], flat[0])
        _faults_are_named(lab, router)
        networks.remove_pods(lab, "right")
        lab.kubectl("delete cudn right")
        with (
            _loses_nothing(lab, "a restart of FRR", lab.pod, lab.other_pod),
            _loses_nothing(lab, "a restart of FRR", *left[:2], server),
            _loses_nothing(lab, "a restart of FRR", *flat[:2], neighbor),
        ):
            _restart_frr(lab)
        for pods in ([*left[:2], server], [*flat[:2], neighbor]):
            networks.are_connected(lab, pods)
        networks.remove_pods(lab, "flat")
        lab.kubectl("delete cudn flat")
        with _shows_frr_on_failure(lab), _loses_nothing(lab, "20 networks", *left[:2], server):
            _churn(lab, router)
        networks.remove_pods(lab, "left")
        lab.kubectl("delete cudn left")
        _guide_networks_work(lab, router)
        _is_rolled_back(lab)
