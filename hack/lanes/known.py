"""Known faults, selected by configuration. A lane fails if one of them no longer occurs."""

from collections.abc import Callable

from .oracle import DROP, PASS, Prediction
from .probe import LARGE
from .site import Site
from .world import DEFAULT, EVPN, LAYER2, NO_OVERLAY, TENANT, World

Fault = Callable[[World, Prediction], bool]
TUNNELED = (TENANT, LAYER2, EVPN)


def is_fragmented(_: World, item: Prediction) -> bool:
    return (item.verdict, item.case.protocol, item.case.size) == (PASS, "UDP", LARGE)


def is_host_isolation(world: World, item: Prediction) -> bool:
    """Only an nftables rule keeps a host from other nodes' pods of an advertised network."""
    if item.case.entry != "primary" or not world.ends[item.case.client].is_host:
        return False
    server = world.ends[item.server]
    is_remote = server.node != item.case.client
    return is_remote and world.networks[server.namespace or "default"].kind == NO_OVERLAY


def _large_sctp(world: World, item: Prediction) -> bool:
    """From a host through a node port, or over IPv4 between a tunneled network and a host."""
    case, client = item.case, world.ends[item.case.client]
    if (item.verdict, case.protocol, case.size) != (PASS, "SCTP", LARGE):
        return False
    if client.is_host:
        return case.entry.startswith("NodePort")
    is_tunneled = world.networks[client.namespace].kind in TUNNELED
    return is_tunneled and not case.family and world.ends[item.server].is_host


def _local_on_second_address(world: World, item: Prediction) -> bool:
    server = world.ends.get(item.server)
    is_user_defined = server and world.networks[server.namespace or "default"].kind != DEFAULT
    is_external = item.case.client == world.outside.name and item.case.entry.endswith("second")
    return bool(is_user_defined and is_external and item.sources)


def _second_address(_: World, item: Prediction) -> bool:
    return item.verdict != DROP and "." in item.case.client and item.case.entry.endswith("second")


def faults(site: Site) -> dict[str, Fault]:
    found: dict[str, Fault] = {}
    if site.is_kernel:
        found["a host's SCTP ignores the path MTU behind a node's address"] = _large_sctp
    else:
        found["the userspace datapath does not reassemble fragments"] = is_fragmented
    if site.is_kernel and site.is_shared and not site.is_adopted:
        found["a user-defined network loses the client off the bridge"] = _local_on_second_address
    if site.is_adopted and site.is_shared:
        found["OVN-Kubernetes' shared gateway ignores the host's routes"] = _second_address
    return found


def unsupported_pairs(site: Site) -> set[tuple[str, str]]:
    return set() if site.is_kernel else {("UDP", "large packets")}
