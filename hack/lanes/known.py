"""Known faults, selected by configuration. A lane fails if one of them no longer occurs."""

from collections.abc import Callable

from .oracle import DETOUR, DROP, PASS, Prediction
from .probe import LARGE
from .site import Site
from .world import World

Fault = Callable[[World, Prediction], bool]


def _fragments(_: World, item: Prediction) -> bool:
    return (item.verdict, item.case.protocol, item.case.size) == (PASS, "UDP", LARGE)


def _own_sctp_node_port(_: World, item: Prediction) -> bool:
    is_own = item.case.entry.startswith(f"NodePort:{item.case.client}:")
    return is_own and (item.verdict, item.case.protocol, item.case.size) == (PASS, "SCTP", LARGE)


def _second_address(_: World, item: Prediction) -> bool:
    return item.verdict != DROP and "." in item.case.client and item.case.entry.endswith("second")


def _detour(_: World, item: Prediction) -> bool:
    return item.reason == DETOUR


def faults(site: Site) -> dict[str, Fault]:
    found: dict[str, Fault] = {}
    if site.is_kernel:
        found["Linux sizes SCTP chunks for the loopback route, before DNAT"] = _own_sctp_node_port
        found["rules do not see the endpoint of another network's Service"] = _detour
    else:
        found["the userspace datapath does not reassemble fragments"] = _fragments
    if site.is_adopted and site.is_shared:
        found["OVN-Kubernetes' shared gateway ignores the host's routes"] = _second_address
    return found


def unsupported_pairs(site: Site) -> set[tuple[str, str]]:
    return set() if site.is_kernel else {("UDP", "large packets")}
