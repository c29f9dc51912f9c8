"""Load-balancer IPs that are advertised as MetalLB's speaker does it."""

import socket
import struct
import subprocess
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial
from itertools import product

from .lab import NODES, Lab, Object, run, underlay
from .objects import Endpoint, Frontend, Service, create
from .sockets import SILENCE, Pair, Peer, protocols

ROUTED = (("198.51.100.1", "2001:db8:3::1"), ("198.51.100.2", "2001:db8:3::2"))
ON_SEGMENT = (underlay(201), underlay(202))
ETH_P_ARP = 0x806
# The daemons get their own directories, and end with their PID namespace when the input closes.
ROUTER = """
for directory in /run /var/tmp /var/lib /etc/frr; do mount -t tmpfs none $directory; done
sysctl -q net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
install -d -o frr /run/frr /var/lib/frr
cat >/etc/frr/bgpd.conf <<END
router bgp 65000
 bgp router-id 172.30.0.100
 no bgp ebgp-requires-policy
$1
END
for name in zebra bfdd bgpd; do
    touch /etc/frr/$name.conf
    /usr/lib/frr/$name --daemon --vty_port 0 --config_file /etc/frr/$name.conf
done
cat
"""
NEIGHBORS = """
 neighbor nodes peer-group
 neighbor nodes remote-as 64512
 neighbor nodes bfd
 bgp listen range 172.30.0.0/24 peer-group nodes
 bgp listen range fd00:30::/64 peer-group nodes
 address-family ipv6 unicast
  neighbor nodes activate
"""


def router(lab: Lab) -> AbstractContextManager[None]:
    """Runs FRR on the outside host."""
    return frr(lab, lab.outside, NEIGHBORS)


@contextmanager
def frr(lab: Lab, peer: Peer, neighbors: str) -> Iterator[None]:
    inside = ["ip", "netns", "exec", peer.netns]
    words = [*inside, "unshare", "--pid", "--fork", "sh", "-ec", ROUTER, "router", neighbors]
    with subprocess.Popen(words, stdin=subprocess.PIPE):
        listeners = partial(run, *inside, "ss", "-Hltn", "sport = 179")
        lab.eventually("the router listens", lambda: listeners().count("LISTEN"), 2)
        yield


def services(lab: Lab, addresses: tuple[Pair, Pair]) -> tuple[Service, Service]:
    """One Service with a remote endpoint, and one that keeps the client's address."""
    both = (
        Service(80, [Endpoint(lab.other_pod)]),
        Service(81, [Endpoint(lab.pod)], external="Local"),
    )
    for service, own in zip(both, addresses, strict=True):
        service.balancer = Frontend("LoadBalancer", own, 80, "n1")
    return both


def check_traffic(lab: Lab, *all_services: Service) -> None:
    clients = (lab.outside, lab.pod, lab.other_pod, lab.host, lab.other_host)
    for service, family in product(all_services, (0, 1)):
        ip = service.balancer.addresses[family]
        for client, protocol in product(clients, protocols()):
            expected = service.endpoints[0].peer.name
            if client == lab.outside and service.external == "Local":
                expected += f" {client.addresses[family]}"
            lab.check(f"{client.name} to {ip}, {protocol}", client.ask(ip, 80, protocol), expected)
        output = lab.on("outside", f"ping -n -c 1 -t 6 -W {SILENCE} {ip} || true")
        lab.check(f"ping {ip} does not loop: {output}", "From" in output, False)


def wait_for_next_hops(lab: Lab, addresses: Pair, count: int) -> None:
    def next_hops(version: int, ip: str) -> int:
        return lab.on("outside", f"ip -{version} route show {ip}").count("via")

    for version, ip in zip((4, 6), addresses, strict=True):
        lab.eventually(f"next hops of {ip}", partial(next_hops, version, ip), count)


def _speaker_object(lab: Lab, node: str, *addresses: Pair) -> Object:
    v4, v6 = [f"{a[0]}/32" for a in addresses], [f"{a[1]}/128" for a in addresses]
    neighbors = [
        {
            "address": peer,
            "asn": 65000,
            "port": 179,
            "passwordSecret": {},
            "toAdvertise": {"allowed": {"prefixes": prefixes}},
            "toReceive": {"allowed": {}},
        }
        for peer, prefixes in zip(lab.outside.addresses, (v4, v6), strict=True)
    ]
    return {
        "apiVersion": "frrk8s.metallb.io/v1beta1",
        "kind": "FRRConfiguration",
        "metadata": {"name": f"metallb-{node}", "namespace": "frr-k8s-system"},
        "spec": {
            "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node}},
            "bgp": {"routers": [{"asn": 64512, "neighbors": neighbors, "prefixes": v4 + v6}]},
            "raw": {},
        },
    }


def metallb_bgp(lab: Lab) -> None:
    create(lab, *(both := services(lab, ROUTED)))
    with router(lab):
        lab.apply([_speaker_object(lab, "n1", *ROUTED), _speaker_object(lab, "n2", ROUTED[0])])
        wait_for_next_hops(lab, ROUTED[0], 2)
        wait_for_next_hops(lab, ROUTED[1], 1)
        check_traffic(lab, *both)
        lab.apply([_speaker_object(lab, node) for node in NODES])
        for addresses in ROUTED:
            wait_for_next_hops(lab, addresses, 0)
        lab.kubectl("delete frrconfigurations -n frr-k8s-system metallb-n1 metallb-n2")


def _answer_arp(host: Peer, device: str, ip: str) -> None:
    def answer() -> None:
        mac, wanted = link.getsockname()[4], socket.inet_aton(ip)
        # A later step may take the interface down.
        with link, suppress(OSError):
            while True:
                head, operation, sender, target = struct.unpack("!6sH10s6x4s", link.recv(28))
                if (operation, target) == (1, wanted):
                    reply = head + struct.pack("!H", 2) + mac + wanted + sender
                    link.sendto(reply, (device, ETH_P_ARP, 0, 0, sender[:6]))

    with host.entered():
        link = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
        link.bind((device, ETH_P_ARP))
    threading.Thread(target=answer, daemon=True).start()


def metallb_layer2(lab: Lab) -> None:
    """The host answers ARP and neighbor solicitations for addresses that it does not have."""
    create(lab, *(both := services(lab, ON_SEGMENT)))
    device = "br-ex" if lab.has_uplink else "eth0"
    lab.on("n1", f"sysctl -q net.ipv6.conf.{device}.proxy_ndp=1")
    for v4, v6 in ON_SEGMENT:
        _answer_arp(lab.host, device, v4)
        lab.ip(lab.host, f"neighbor replace proxy {v6} dev {device}")
    check_traffic(lab, *both)
