"""Known faults, selected by configuration. A lane fails if one of them no longer occurs."""

from collections.abc import Callable

from .oracle import PASS, Prediction
from .probe import LARGE
from .site import Site
from .world import World

Fault = Callable[[World, Prediction], bool]


def _fragments(_: World, item: Prediction) -> bool:
    return (item.verdict, item.case.protocol, item.case.size) == (PASS, "UDP", LARGE)


def _own_sctp_node_port(_: World, item: Prediction) -> bool:
    is_own = item.case.entry.startswith(f"NodePort:{item.case.client}:")
    return is_own and (item.verdict, item.case.protocol, item.case.size) == (PASS, "SCTP", LARGE)


def faults(site: Site) -> dict[str, Fault]:
    found: dict[str, Fault] = {}
    if site.is_kernel:
        found["Linux sizes SCTP chunks for the loopback route, before DNAT"] = _own_sctp_node_port
    elif site.has_features:
        found["the userspace datapath does not reassemble fragments"] = _fragments
    return found


def unsupported_pairs(site: Site) -> set[tuple[str, str]]:
    return set() if site.is_kernel else {("UDP", "large packets")}
