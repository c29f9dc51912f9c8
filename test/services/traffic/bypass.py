"""Pod-to-pod traffic passes conntrack only at the pods."""

from functools import partial

from .lab import NODES, Lab
from .sockets import SILENCE, serve

PORT = 8093


def tracked_once(lab: Lab) -> None:
    """On the kernel datapath, the entries include those of the host."""
    serve(lab.other_pod, PORT)
    for ip in lab.other_pod.addresses:
        lab.check(f"pod to {ip}", lab.pod.ask(ip, PORT), lab.other_pod.name)
        for node in NODES:
            entries = lab.on(node, "ovs-appctl dpctl/dump-conntrack").splitlines()
            own = [e for e in entries if f"dst={ip}," in e and f"dport={PORT})" in e]
            lab.check(f"{node} tracks one connection in {own}", len(own), 1)


def copied_routes(lab: Lab) -> None:
    """The bypass router obeys an administrator's route, and gets its copies back."""
    if not lab.has_bypass:
        return
    routes = partial(lab.on, "n1", "ovn-nbctl lr-route-list noverlay_bypass")
    before, ip = routes(), lab.other_pod.addresses[0]
    for command, answer in (
        (f"lr-route-add GR_n1 {ip} discard", "timeout"),
        (f"lr-route-del GR_n1 {ip}", lab.other_pod.name),
        ("lr-route-del noverlay_bypass", lab.other_pod.name),
    ):
        lab.on("n1", f"ovn-nbctl --wait=hv {command}")
        lab.eventually(command, partial(lab.pod.ask, ip, 8080, timeout=SILENCE), answer)
    lab.eventually("the bypass router's routes", routes, before)
    lab.wait_for_datapath()
