"""Local gateway mode: two tenants with the same addresses, each with its own VLAN and router."""

from contextlib import ExitStack
from functools import partial

from . import metallb, networks
from .features import direct, expect, sees
from .lab import NODES, Lab
from .networks import becomes
from .sockets import Pair, Peer, serve
from .transport import reports

VLANS = {"left": 151, "right": 152}
NETWORK = networks.layer3("10.151.0.0/16", "fd51::/48") | {
    "transport": "NoOverlay",
    "noOverlay": {"outboundSNAT": "Disabled", "routing": "Unmanaged"},
}
SERVER = ("198.51.100.151", "2001:db8:151::1")
BGP = """
 neighbor nodes peer-group
 neighbor nodes remote-as 64512
 bgp listen range 10.231.0.0/24 peer-group nodes
 bgp listen range fd31::/64 peer-group nodes
 address-family ipv4 unicast
  neighbor nodes default-originate
 address-family ipv6 unicast
  neighbor nodes activate
  neighbor nodes default-originate
"""


def _on_vlan(index: int) -> Pair:
    return f"10.231.0.{index}", f"fd31::{index}"


def _add_trunk(lab: Lab, peer: Peer) -> None:
    switch, port = lab.peer("underlay", ("", "")), f"t-{peer.name}"
    lab.ip(switch, f"link add {port} up master trunks type veth peer trunk netns {peer.netns}")
    lab.ip(peer, "link set trunk up")


def _add_vlan(lab: Lab, peer: Peer, tag: int, index: int, options: str = "") -> None:
    lab.ip(peer, f"link add link trunk name vlan{tag} {options} up type vlan id {tag}")
    lab.address(peer, f"vlan{tag}", _on_vlan(index))


def _connect(lab: Lab, name: str, stack: ExitStack) -> Peer:
    """Returns the tenant's router, which is also its external server."""
    router = lab.namespace(name, SERVER)
    _add_trunk(lab, router)
    _add_vlan(lab, router, VLANS[name], 100)
    lab.ip(router, "link set lo up")
    lab.address(router, "lo", SERVER, subnet=False)
    serve(router, wildcard=False)
    stack.enter_context(metallb.frr(lab, router, BGP))
    lab.apply(networks.cluster_network(name, NETWORK))
    lab.apply(networks.advertisement(name, _on_vlan(100), vrf=name))
    networks.is_built(lab, f"cluster_udn_{name}")
    for index, host in enumerate((lab.host, lab.other_host), 1):
        find = partial(lab.on, host.name, f"ip -brief link show type vrf | grep ^{name} || true")
        lab.eventually("the VRF exists", find, name)
        _add_vlan(lab, host, VLANS[name], index, f"master {name}")
    return router


def vrf_lite(lab: Lab) -> None:
    lab.on("underlay", "ip link add trunks up type bridge")
    for host in (lab.host, lab.other_host):
        _add_trunk(lab, host)
    public = networks.external_host(lab, "public", SERVER)
    with ExitStack() as stack:
        routers = [_connect(lab, name, stack) for name in VLANS]
        left, right = (networks.add_pods(lab, name) for name in VLANS)
        lab.check("equal addresses", [p.addresses for p in left], [p.addresses for p in right])
        for number, router, pods in zip((85, 86), routers, (left, right), strict=True):
            networks.are_connected(lab, pods)
            for pod in pods:
                becomes(lab, pod, direct(router), sees(router, pod))
                expect(lab, router, direct(pod), pod.name)
            service = networks.has_service(lab, pods, number)
            networks.has_node_ports(lab, [lab.outside], service)
            networks.enforces_policies(lab, pods, service)
            networks.cannot_reach(lab, lab.pod, pods[0])
            networks.cannot_reach(lab, pods[0], lab.other_pod)
        expect(lab, lab.pod, direct(public), sees(public, lab.host))
        lab.check("routes in the main table", lab.on("n1", "ip route show root 10.151.0.0/16"), "")
        equal_connections_stay_apart(lab, left, right)
        reports(lab, "Healthy")
        lab.check("why", lab.noverlay("why left/a left/b").split()[0], "Healthy:")
        lab.on(NODES[0], f"ip link set vlan{VLANS['left']} down")
        reports(lab, "left", "BgpSession")
        for server in (left[1], right[1], public):
            networks.cannot_reach(lab, left[0], server)
        networks.are_connected(lab, right)
        for name in VLANS:
            networks.remove_pods(lab, name)
            networks.withdraw(lab, name)
            lab.kubectl(f"delete cudn {name}")


def equal_connections_stay_apart(lab: Lab, *tenants: list[Peer]) -> None:
    """Both tenants have a connection with the same addresses and ports at the same time."""
    for family, ip in enumerate(tenants[0][1].addresses):
        with ExitStack() as stack:
            streams = [stack.enter_context(pods[0].open("TCP", ip)) for pods in tenants]
            for stream in streams:
                stream.settimeout(10)
                stream.bind(("", 20000 + family))
                stream.connect((ip, 8080))
            for stream, pods in zip(streams, tenants, strict=True):
                stream.sendall(b"\n")
                seen = stream.recv(100).decode().strip()
                lab.check("equal connections", seen, sees(pods[1], pods[0])[family])
