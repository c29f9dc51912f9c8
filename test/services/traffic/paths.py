"""Unusual packets and unusual hosts."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import product

from .features import direct, expect, sees
from .lab import NODES, Lab, underlay
from .objects import Endpoint, Service, create
from .sockets import LARGE, SILENCE, TIMEOUT, serve


def host_addresses(lab: Lab) -> None:
    """Pods reach addresses on lo, and link-local ones such as that of NodeLocal DNSCache."""
    cache = replace(lab.host, name="cache", addresses=("169.254.20.10", "fd20::10"))
    loopback = replace(lab.host, name="loopback", addresses=("198.18.0.1", "fd18::1"))
    lab.ip(lab.host, "link add nodelocaldns type bridge")
    for server, device in ((cache, "nodelocaldns"), (loopback, "lo")):
        lab.address(lab.host, device, server.addresses, subnet=False)
    lab.ip(lab.host, "link set nodelocaldns up")
    spec = {"externalIPs": loopback.addresses}
    create(lab, service := Service(50, [Endpoint(loopback, 53)], spec=spec))
    for server in (cache, loopback):
        serve(server, 53, wildcard=False)
        expect(lab, lab.pod, direct(server, 53), sees(server, lab.pod))
    for client in (lab.pod, lab.host):
        for to in (service.cluster_ip, direct(loopback, 53)):
            expect(lab, client, to, loopback.name)
    lab.ip(lab.host, "link del nodelocaldns")


def host_routes(lab: Lab) -> None:
    """Pods use a second NIC, and static routes through either NIC."""
    storage, router = lab.behind(lab.host, "storage", 1), lab.on_segment("gw", 120)
    servers = [storage]
    # The first pair of routes also covers the pods' subnets.
    for via, prefixes, own in (
        (storage, ("10.0.0.0/8", "fd00::/8"), ("10.9.9.9", "fd09::9")),
        (router, ("10.8.0.0/16", "fd08::/64"), ("10.8.8.8", "fd08::8")),
    ):
        serve(via)
        lab.address(via, "lo", own, subnet=False)
        lab.route(lab.host, prefixes, via.addresses)
        servers.append(replace(via, addresses=own))
    local = Service(51, [Endpoint(lab.pod)], external="Local")
    create(lab, local, external := Service(52, [Endpoint(storage)]))
    for server in servers:
        expect(lab, lab.pod, direct(server), server.name)
    expect(lab, lab.pod, direct(lab.other_pod), sees(lab.other_pod, lab.pod))
    second = replace(local.node_port, addresses=("198.19.1.1", "fd19:1::1"))
    for client, to in ((storage, second), (storage, local.balancer), (lab.outside, local.balancer)):
        expect(lab, client, to, sees(lab.pod, client))
    for client in (lab.pod, lab.host, lab.outside):
        expect(lab, client, external.node_port, storage.name)
    # A BGP route within the first pair keeps the replies on the uplink.
    learned = ("10.7.7.7", "fd07::7")
    lab.address(lab.outside, "lo", learned, subnet=False)
    for far, hop, ip in zip(learned, lab.outside.addresses, local.balancer.addresses, strict=True):
        lab.ip(lab.host, f"route add {far} via {hop} proto bgp metric 20")
        ask = partial(lab.outside.ask, ip, 80, source=far, timeout=SILENCE)
        lab.eventually(f"{far} to {ip}", ask, f"{lab.pod.name} {far}")
    lab.ip(lab.host, "link del storage")


def second_mac(lab: Lab) -> None:
    if lab.has_uplink:
        guest = lab.namespace("guest", underlay(121))
        lab.ip(lab.host, f"link add guest link br-ex netns {guest.netns} up type macvlan")
        lab.address(guest, "guest", guest.addresses)
        serve(guest)
        expect(lab, lab.outside, direct(guest), guest.name)


def no_loop(lab: Lab) -> None:
    """A packet that loops between the node and its router ends with an ICMP error."""
    create(lab, service := Service(53, [Endpoint(lab.pod)]))
    for to in (service.balancer, service.external_ip):
        for ip in to.addresses:
            output = lab.on("outside", f"ping -n -c 1 -t 6 -W {SILENCE} {ip} || true")
            lab.check(f"ping {ip}: {output}", "From" in output, False)


def one_way_udp(lab: Lab) -> None:
    """All datagrams have one source, also without a reply and for an unresolved neighbor."""
    servers = [lab.pod, lab.other_pod, lab.host, lab.other_host, lab.on_segment("fresh", 122)]
    services = [Service(n, [Endpoint(server, 9000)]) for n, server in enumerate(servers, 54)]
    create(lab, *services)
    for service, client, family in product(services, (lab.outside, lab.host), (0, 1)):
        server, ip = service.endpoints[0].peer, service.node_port.addresses[family]
        with server.open("UDP", ip) as sink, client.open("UDP", ip) as sender:
            sink.bind((server.addresses[family], 9000))
            sink.settimeout(TIMEOUT)
            sources = []
            with suppress(TimeoutError):
                for _ in range(5):
                    sender.sendto(b"?", (ip, service.node_port.port))
                    sources.append(sink.recvfrom(1)[1])
        what = f"{client.name} through {ip} to {server.name}: {sources}"
        lab.check(what, (len(sources), len(set(sources))), (5, 1))


def path_mtu(lab: Lab) -> None:
    """A router on the way to the client has a smaller MTU."""
    client = lab.behind(lab.outside, "vpn", 2)
    subnets = ("198.19.2.0/25", "fd19:2::/65")
    lab.ip(lab.outside, *(f"route add {to} dev vpn mtu lock 1300" for to in subnets))
    rows = product((lab.pod, lab.host), ("Cluster", "Local"))
    services = [Service(n, [Endpoint(to)], external=how) for n, (to, how) in enumerate(rows, 60)]
    create(lab, *services)
    # The userspace datapath of Open vSwitch 3.5.0 damages ICMPv6 errors when it translates them.
    for service, family in product(services, (0,) if lab.is_userspace else (0, 1)):
        server = service.endpoints[0].peer
        for to in service.exposed:
            if service.external == "Cluster" or to.node == server.node:
                lab.on(server.name, "ip route flush cache; ip -6 route flush cache")
                seen = client.ask(to.addresses[family], to.port, size=LARGE)
                lab.check(f"MTU 1300, {to.addresses[family]} {to.port}", seen, server.name)


def meters(lab: Lab) -> None:
    """Rejections pass through a meter."""

    def metered() -> int:
        words = lab.on("n1", "ovs-ofctl -O OpenFlow15 meter-stats br-int").split()
        return sum(int(word.split(":")[1]) for word in words if word.startswith("packet_in_count"))

    create(lab, service := Service(64, []))
    before = metered()
    lab.check(
        "rejections",
        {lab.pod.ask(service.cluster_ip.addresses[0], 80) for _ in range(50)},
        {"refused"},
    )
    lab.check("rejections are metered", metered() - before >= 50, True)


def deleted_router(lab: Lab) -> None:
    """The node-agent restores the gateway router, and ovn-northd keeps working."""
    lab.on("n1", "ovn-nbctl lr-del GR_n1")
    create(lab, service := Service(65, [Endpoint(lab.other_pod)]))
    expect(lab, lab.outside, service.node_port, lab.other_pod.name)


def vlan(lab: Lab) -> None:
    """The nodes move to a tagged VLAN and back. The outside host stays untagged."""
    if not lab.has_uplink:
        return
    create(lab, service := Service(66, [Endpoint(lab.pod)]))
    for tag, from_outside in (("100", "timeout"), ("[]", lab.pod.name)):
        for node in NODES:
            lab.on(node, f"ovs-vsctl set port br-ex 'tag={tag}'")
        for to in (service.node_port, service.other_node_port):
            ask = partial(lab.outside.ask, to.addresses[0], to.port, timeout=SILENCE)
            lab.eventually(f"tag {tag}: outside to {to.node}", ask, from_outside)
        for client, to in product((lab.other_pod, lab.other_host), service.exposed):
            for ip in to.addresses:
                ask = partial(client.ask, ip, to.port, size=LARGE)
                lab.eventually(f"tag {tag}: {client.name} to {ip}", ask, lab.pod.name)


def turn_off(lab: Lab) -> None:
    """Nothing of the Services remains. The `hostPort` guard for another proxy is no leftover."""
    script = """
        for table in Load_Balancer Load_Balancer_Group Copp Meter; do ovn-nbctl list $table; done
        ovn-nbctl find ACL 'external_ids:"noverlay.io/component"=services'
        ovs-ofctl --no-stats dump-flows br-ex table=8
        (nft list tables; ip rule; ip route) |
            grep -E 'noverlay-(services|host-ports)|^30:|^10.254' || true
    """
    for node in NODES:
        with lab.reconfigured(node, "services = true", "services = false"):
            pass
    lab.eventually("leftovers", lambda: "".join(lab.on(node, script) for node in NODES), "")
