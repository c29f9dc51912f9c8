"""Changes a lab in local gateway mode into one that `hack/lab` cannot start."""

import subprocess
from contextlib import ExitStack
from itertools import product

from .lab import NODES, Lab
from .paths import turn_off
from .sockets import Peer

# Like noverlay's outbound SNAT.
MASQUERADE = """
add table inet pods
add chain inet pods out { type nat hook postrouting priority 110; }
add rule inet pods out iifname "pod*" ip daddr != 198.19.0.0/16 masquerade
add rule inet pods out iifname "pod*" ip6 daddr != fd19::/16 masquerade
"""


def remove_uplinks(lab: Lab) -> None:
    """Gives the NICs back to the hosts, as in the overlay `cni-routed`."""
    lab.has_uplink = False
    # BFD sessions would stay bound to the bridge, and reset BGP when they time out.
    daemons = list(product(NODES, ("bgpd", "bfdd")))
    for daemon in daemons:
        lab.call("daemon", "stop", *daemon)
    for host in (lab.host, lab.other_host):
        script = """
            ovs-vsctl del-port br-ex eth0
            ip address flush br-ex scope global
            nft delete chain netdev lab in-eth0 2>/dev/null || true
            sysctl -q net.ipv6.conf.eth0.disable_ipv6=0
        """
        with lab.reconfigured(host.name, "next-hop =", "allow-no-uplink = true\n# next-hop ="):
            lab.on(host.name, script)
            lab.address(host, "eth0", host.addresses)
    for daemon in daemons:
        lab.call("daemon", "start", *daemon)


def start_kube_proxy(lab: Lab, program: str, stack: ExitStack) -> Peer:
    """Replaces the Services with kube-proxy's, and the pods with routed veth pairs.

    Returns the second pod of the first node.
    """
    turn_off(lab)
    lab.is_userspace = False
    hosts = (lab.host, lab.other_host)
    pods = []
    for subnet, (host, other) in enumerate((hosts, hosts, hosts[::-1]), 10):
        pod = lab.behind(host, f"pod{subnet}", subnet, host.name)
        lab.route(other, pod.addresses, host.addresses)
        pods.append(pod)
    for host in hosts:
        lab.on(host.name, f"nft '{MASQUERADE}'")
        command = [
            *("ip", "netns", "exec", host.netns, program),
            f"--kubeconfig={lab.directory}/underlay/admin.kubeconfig",
            f"--hostname-override={host.name}",
            "--proxy-mode=nftables",
            "--cluster-cidr=198.19.0.0/16,fd19::/16",
            "--conntrack-max-per-core=0",
        ]
        log = stack.enter_context((lab.directory / host.name / "kube-proxy.log").open("w"))
        stack.callback(stack.enter_context(subprocess.Popen(command, stderr=log)).terminate)
    lab.pod, neighbor, lab.other_pod = pods
    return neighbor
