"""Pods use node ports of other nodes for which their own node has no VIP yet."""

from machinelab import host

from . import cases
from .checks import Checker
from .oracle import Prediction
from .population import NODES
from .probe import SMALL

VIPS = "ovn-nbctl --bare --columns=vips list Load_Balancer"


def first_use(check: Checker) -> None:
    """Each connection gets one attempt, so a datagram is lost unless the node holds it."""
    site, ends = check.site, check.world.ends

    def is_for_other_node(item: Prediction) -> bool:
        kind, _, node = item.case.entry.partition(":")
        is_pod = "." in item.case.client
        return kind == "NodePort" and is_pod and not node.startswith(ends[item.case.client].node)

    def keys(item: Prediction) -> list[tuple[object, ...]]:
        case, namespace = item.case, ends[item.case.client].namespace
        return [(item.reason, case.protocol, case.family), (namespace, case.entry, item.verdict)]

    def count() -> list[int]:
        return [len(site.beside_ovn(node, VIPS).split()) for node in NODES]

    items = [x for x in check.candidates if x.case.size == SMALL and is_for_other_node(x)]
    items, before = check.current(cases.cover(items, keys, check.random)), count()
    wrong = [text for _, text in check.mismatches(items)]
    host.require(not wrong, "\n  ".join(["first connections are wrong:", *wrong]))
    added = [new - old for new, old in zip(count(), before, strict=True)]
    host.require(all(added), f"a node had all VIPs already: {added} were added")
    host.say(f"ok: {len(items)} first connections added {sum(added)} VIPs")
