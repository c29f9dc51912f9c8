"""An FRR router on the outside host, which is the nodes' EVPN neighbor and a VTEP."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from .lab import Lab, run
from .sockets import Pair, Peer, serve

ADDRESS = "198.18.20.1"
# Each tenant's routed host has these addresses.
SERVER, GATEWAY = (("198.19.70.9", "fd19:70::9"), ("198.19.70.1", "fd19:70::1"))
DAEMONS = """
for directory in /run /var/tmp /var/lib /etc/frr; do mount -t tmpfs none $directory; done
install -d -o frr /run/frr /var/lib/frr
touch /etc/frr/vtysh.conf
for name in mgmtd zebra bgpd; do /usr/lib/frr/$name --daemon --vty_port 0 >/dev/null; done
echo started
cat
"""
BGP = f"""
router bgp 65000
 bgp router-id {ADDRESS}
 no bgp ebgp-requires-policy
 neighbor nodes peer-group
 neighbor nodes remote-as external
 neighbor 172.30.0.1 peer-group nodes
 neighbor 172.30.0.2 peer-group nodes
 address-family ipv4 unicast
  network {ADDRESS}/32
 address-family l2vpn evpn
  neighbor nodes activate
  advertise-all-vni
"""
IP_VRF = """
vrf v{0}
 vni {0}
exit-vrf
router bgp 65000 vrf v{0}
 bgp router-id {1}
 address-family ipv4 unicast
  redistribute connected
 address-family ipv6 unicast
  redistribute connected
 address-family l2vpn evpn
  advertise ipv4 unicast
  advertise ipv6 unicast
"""


class Vtep:
    def __init__(self, lab: Lab, pid: int) -> None:
        self.lab, self.pid = lab, pid

    def configure(self, text: str) -> None:
        run("nsenter", f"--target={self.pid}", "--mount", "vtysh", "-c", f"configure\n{text}")

    def _devices(self, vni: int, options: str = "") -> None:
        vxlan = f"type vxlan id {vni} local {ADDRESS} dstport 4789 nolearning"
        self.lab.ip(
            self.lab.outside,
            f"link add b{vni} up {options} type bridge mcast_snooping 0",
            f"link add x{vni} up mtu 1450 master b{vni} {vxlan}",
            f"link set x{vni} type bridge_slave learning off",
        )

    def _host(self, vni: int, addresses: Pair, parent: str) -> Peer:
        host = self.lab.namespace(f"host{vni}", addresses)
        self.lab.cable(host, self.lab.outside)
        self.lab.ip(self.lab.outside, f"link set {host.name} master {parent}")
        self.lab.ip(host, "link set eth0 mtu 1450")
        serve(host)
        return host

    def routed_host(self, vni: int) -> Peer:
        self.lab.ip(self.lab.outside, f"link add v{vni} up type vrf table {1000 + vni}")
        self.configure(IP_VRF.format(vni, ADDRESS))
        self._devices(vni, f"master v{vni}")
        host = self._host(vni, SERVER, f"v{vni}")
        self.lab.address(self.lab.outside, host.name, GATEWAY)
        self.lab.route(host, ("0.0.0.0/0", "::/0"), GATEWAY)
        return host

    def bridged_host(self, vni: int, addresses: Pair) -> Peer:
        self._devices(vni)
        return self._host(vni, addresses, f"b{vni}")


@contextmanager
def start(lab: Lab) -> Iterator[Vtep]:
    """The daemons end with their PID namespace, when the input closes."""
    lab.ip(lab.outside, f"address replace {ADDRESS} dev lo")
    words = ["ip", "netns", "exec", lab.outside.netns, "unshare", "--pid", "--fork"]
    words += ["sh", "-ec", DAEMONS]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as daemons:
        lab.check("the router", daemons.stdout and daemons.stdout.readline(), b"started\n")
        (vtep := Vtep(lab, daemons.pid)).configure(BGP)
        yield vtep
