"""Known faults, selected by configuration. A lane fails if one of them no longer occurs."""

from collections.abc import Callable

from .oracle import DROP, PASS, Prediction
from .probe import LARGE
from .site import Site
from .world import World

Fault = Callable[[World, Prediction], bool]


def is_fragmented(_: World, item: Prediction) -> bool:
    return (item.verdict, item.case.protocol, item.case.size) == (PASS, "UDP", LARGE)


def _large_sctp(world: World, item: Prediction) -> bool:
    """Through a host's own node port, or over IPv6 with a node's address through another's."""
    case = item.case
    if (item.verdict, case.protocol, case.size) != (PASS, "SCTP", LARGE) or "/" not in case.target:
        return False
    own = world.networks.get(world.ends[case.client].namespace)
    is_from_node = case.family and own != world.networks[case.target.partition("/")[0]]
    return case.entry.startswith("NodePort:" if is_from_node else f"NodePort:{case.client}:")


def _second_address(_: World, item: Prediction) -> bool:
    return item.verdict != DROP and "." in item.case.client and item.case.entry.endswith("second")


def faults(site: Site) -> dict[str, Fault]:
    found: dict[str, Fault] = {}
    if site.is_kernel:
        found["SCTP does not adapt to a smaller path MTU behind a node port"] = _large_sctp
    else:
        found["the userspace datapath does not reassemble fragments"] = is_fragmented
    if site.is_adopted and site.is_shared:
        found["OVN-Kubernetes' shared gateway ignores the host's routes"] = _second_address
    return found


def unsupported_pairs(site: Site) -> set[tuple[str, str]]:
    return set() if site.is_kernel else {("UDP", "large packets")}
