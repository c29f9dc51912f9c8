"""Tests the Services of a lab from `hack/lab up --pod-network --nodes 2 --families dual`.

Run it in test/services, as `python3 -m traffic ../../hack/lab NAME`. It changes the lab for good.
"""

import argparse
import sys
from contextlib import ExitStack
from functools import partial

from . import admin, bypass, egress, features, lifecycle, metallb, paths, table, transport, variants
from .bridged import evpn_bridged
from .evpn import evpn, evpn_dual_homed
from .host_choice import host_choice
from .lab import Lab, run
from .layer2 import layer2_pods
from .objects import EXTERNAL_IPS, LOAD_BALANCER_IPS
from .sockets import SILENCE, serve
from .tenants import tenant_networks
from .vrf_lite import vrf_lite

STEPS = {
    step.__name__: step
    for step in (
        bypass.tracked_once,
        bypass.copied_routes,
        lifecycle.restart_and_repair,
        lifecycle.terminating_endpoints,
        lifecycle.health_check_port,
        lifecycle.steady_udp,
        lifecycle.address_conflict,
        paths.one_way_udp,
        paths.path_mtu,
        paths.no_loop,
        paths.second_mac,
        paths.meters,
        metallb.metallb_bgp,
        metallb.metallb_layer2,
        features.source_ranges,
        host_choice,
        features.topology,
        features.affinity,
        features.affinity_timeout,
        features.host_endpoints,
        features.service_cidr,
        features.reserved_ports,
        features.node_health,
        features.policies,
        admin.admin_policies,
        admin.egress_firewall,
        paths.host_addresses,
        paths.host_routes,
        paths.deleted_router,
        paths.vlan,
        paths.turn_off,
    )
}
ON_REQUEST = transport.STEPS | egress.STEPS
ON_REQUEST |= {step.__name__: step for step in (tenant_networks, layer2_pods, vrf_lite)}
ON_REQUEST |= {step.__name__: step for step in (evpn, evpn_bridged, evpn_dual_homed)}
# ICMP errors are results here, so none may be suppressed.
SETTINGS = """
    sysctl -q net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1
    sysctl -q net.ipv4.icmp_ratemask=0 net.ipv6.icmp.ratemask=0
"""


def prepare(lab: Lab) -> None:
    lab.route(lab.outside, LOAD_BALANCER_IPS, lab.host.addresses)
    lab.route(lab.outside, EXTERNAL_IPS, lab.other_host.addresses)
    lab.on("outside", SETTINGS)
    for host in (lab.host, lab.other_host):
        lab.on(host.name, SETTINGS)
        lab.route(host, ("0.0.0.0/0", "::/0"), lab.outside.addresses)
    for server in (lab.pod, lab.other_pod, lab.host):
        serve(server)
    for ip in lab.pod.addresses:
        ask = partial(lab.other_pod.ask, ip, 8080, timeout=SILENCE)
        lab.eventually("pods reach each other", ask, lab.pod.name)


def main(stack: ExitStack) -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="hack/lab, or the program that it runs")
    parser.add_argument("name", help="the lab's name")
    parser.add_argument("--only", nargs="+", choices=["table", *STEPS, *ON_REQUEST])
    parser.add_argument("--no-table", action="store_true", help="run only the other steps")
    parser.add_argument("--no-uplink", action="store_true", help="needs local gateway mode")
    parser.add_argument("--kube-proxy", help="a program to compare with; implies --no-uplink")
    options = parser.parse_args()
    lab = Lab(options.program, options.name)
    stack.callback(lambda: [run("ip", "netns", "del", netns) for netns in lab.created])
    if options.no_uplink or options.kube_proxy:
        variants.remove_uplinks(lab)
    if options.kube_proxy:
        neighbor = variants.start_kube_proxy(lab, options.kube_proxy, stack)
    else:
        neighbor = lab.add_pod("neighbor", "n1")
    # Dual-homed nodes share no segment with the external host.
    if options.only != [evpn_dual_homed.__name__]:
        prepare(lab)
    steps = [*STEPS] if options.no_table else ["table", *STEPS]
    for name in options.only or (["table"] if options.kube_proxy else steps):
        if name == "table":
            serve(external := lab.on_segment("server", 110))
            is_kube_proxy = bool(options.kube_proxy)
            table.check(lab, neighbor, external, is_kube_proxy=is_kube_proxy)
        else:
            (STEPS | ON_REQUEST)[name](lab)
        print(f"after {name}: {lab.failed} of {lab.checked} checks failed", flush=True)
    return lab.failed == 0


with ExitStack() as cleanup:
    sys.exit(0 if main(cleanup) else 1)
