"""Known faults, selected by configuration. A lane fails if one of them no longer occurs."""

from collections.abc import Callable

from .oracle import DROP, PASS, Prediction
from .probe import LARGE
from .site import Site
from .world import LAYER2, TENANT, World

Fault = Callable[[World, Prediction], bool]


def is_fragmented(_: World, item: Prediction) -> bool:
    return (item.verdict, item.case.protocol, item.case.size) == (PASS, "UDP", LARGE)


def _large_sctp(world: World, item: Prediction) -> bool:
    """From a host through a node port, or over IPv4 between a tunneled network and a host."""
    case, client = item.case, world.ends[item.case.client]
    if (item.verdict, case.protocol, case.size) != (PASS, "SCTP", LARGE):
        return False
    if client.is_host:
        return case.entry.startswith("NodePort")
    is_tunneled = world.networks[client.namespace].kind in (TENANT, LAYER2)
    return is_tunneled and not case.family and world.ends[item.server].is_host


def _second_address(_: World, item: Prediction) -> bool:
    return item.verdict != DROP and "." in item.case.client and item.case.entry.endswith("second")


def faults(site: Site) -> dict[str, Fault]:
    found: dict[str, Fault] = {}
    if site.is_kernel:
        found["a host's SCTP ignores the path MTU behind a node's address"] = _large_sctp
    else:
        found["the userspace datapath does not reassemble fragments"] = is_fragmented
    if site.is_adopted and site.is_shared:
        found["OVN-Kubernetes' shared gateway ignores the host's routes"] = _second_address
    return found


def unsupported_pairs(site: Site) -> set[tuple[str, str]]:
    return set() if site.is_kernel else {("UDP", "large packets")}
