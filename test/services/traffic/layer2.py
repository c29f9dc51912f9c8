"""Pods on a Layer 2 network whose subnet has room for exactly four of them."""

import subprocess
from functools import partial
from itertools import product

from . import metallb, networks
from .features import direct, expect, sees
from .lab import Lab
from .networks import becomes
from .sockets import Peer, serve
from .transport import reports

SUBNETS = ("10.160.0.0/28", "fd60::/64")
RESERVED = ("10.160.0.8/29", "10.160.0.4/32")
LAYER2 = {"role": "Primary", "subnets": SUBNETS, "reservedSubnets": RESERVED}


def _claims(lab: Lab) -> int:
    return len(lab.kubectl("get layer2ports -o name").split())


def _addresses_are_unique_and_move(lab: Lab, pods: list[Peer]) -> None:
    serve(last := lab.add_pod("last", "n1", "flat"))
    given = sorted(pod.addresses[0] for pod in [*pods, last])
    lab.check("addresses", given, [f"10.160.0.{n}" for n in (3, 5, 6, 7)])
    becomes(lab, pods[1], direct(last), last.name)
    words = [lab.program, "--name", lab.name, "pod", "add", "n2", "fifth", "-n", "flat"]
    error = str(subprocess.run(words, text=True, capture_output=True, check=False))
    lab.check(f"a fifth pod: {error}", "all 4 pod addresses are in use" in error, True)
    for name in ("fifth", "last"):
        lab.call("pod", "remove", name, "-n", "flat")
    lab.eventually("the claim is released", partial(_claims, lab), 3)
    serve(moved := lab.add_pod("moved", "n2", "flat"))
    for pod in pods:
        becomes(lab, pod, direct(last), sees(moved, pod))
    lab.call("pod", "remove", "moved", "-n", "flat")


def _is_repaired(lab: Lab, pods: list[Peer]) -> None:
    with lab.reconfigured("n1", "", ""):
        expect(lab, pods[0], direct(pods[1]), pods[1].name)
        lab.kubectl("delete layer2ports --all --wait=false")
        lab.on("n1", "ovn-nbctl --wait=hv lsp-del flat.flat_flat_a")
    lab.eventually("the claims return", partial(_claims, lab), 3)
    networks.are_connected(lab, pods)


def _unsupported_fields_are_reported(lab: Lab) -> None:
    for fields, reason, text in (
        ({"role": "Secondary"}, "SecondaryNetworkNotSupported", "secondary networks"),
        ({"ipam": {"lifecycle": "Persistent"}}, "PersistentIPsNotSupported", "cannot migrate"),
    ):
        spec = {"role": "Primary", "subnets": SUBNETS, **fields}
        lab.apply(networks.cluster_network("vms", {"topology": "Layer2", "layer2": spec})[1:])
        networks.has_reason(lab, "cudn vms", "FeaturesSupported", reason)
        reports(lab, text)
        lab.kubectl("delete cudn vms")


def layer2_pods(lab: Lab) -> None:
    server = networks.external_host(lab, "server", ("198.51.100.79", "2001:db8:79::1"))
    _unsupported_fields_are_reported(lab)
    lab.apply(networks.cluster_network("flat", {"topology": "Layer2", "layer2": LAYER2}))
    networks.is_built(lab, "cluster_udn_flat")
    pods = networks.add_pods(lab, "flat")
    networks.are_connected(lab, pods)
    becomes(lab, pods[1], direct(server), sees(server, lab.other_host))
    service = networks.has_service(lab, pods, 84)
    _addresses_are_unique_and_move(lab, pods)
    _is_repaired(lab, pods)
    with metallb.router(lab):
        lab.apply(networks.advertisement("flat", lab.outside.addresses))
        for pod in pods:
            becomes(lab, pod, direct(server), sees(server, pod))
        # Every node advertises the whole subnet, so the router may choose the wrong one.
        for entry, pod in product((lab.host, lab.other_host), pods[:2]):
            lab.route(lab.outside, pod.addresses, entry.addresses)
            expect(lab, lab.outside, direct(pod), sees(pod, lab.outside))
            expect(lab, pod, direct(server), sees(server, pod))
            lab.ip(lab.outside, *(f"route del {ip}" for ip in pod.addresses))
        networks.has_node_ports(lab, [lab.outside, *pods], service)
        networks.cannot_reach(lab, lab.pod, pods[1])
        reports(lab, "Healthy")
        lab.check("why", "is an overlay" in lab.noverlay("why flat/a flat/b"), True)
        networks.withdraw(lab, "flat")
    networks.remove_pods(lab, "flat")
    lab.kubectl("delete cudn flat --wait=false")
    networks.is_built(lab, "cluster_udn_flat", expected=False)
    lab.eventually("claims of deleted pods", partial(_claims, lab), 0)
