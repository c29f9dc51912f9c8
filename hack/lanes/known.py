"""Known faults, selected by configuration. A lane fails if one of them no longer occurs."""

from collections.abc import Callable

from .oracle import DROP, PASS, Prediction
from .population import NODES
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


def _is_for_peer_node_port(world: World, item: Prediction) -> bool:
    """A host's IPv4 fragments for a node port on another node's tunnel address. Hosts ignore the
    errors of their tunnel peers."""
    case = item.case
    if not (is_fragmented(world, item) and world.ends[case.client].is_host) or case.family:
        return False
    return case.entry in [f"NodePort:{node}:primary" for node in NODES if node != case.client]


def exceeds_narrow_tunnel(world: World, item: Prediction) -> bool:
    """The other node forwards the fragments to a tunnel with a smaller MTU than the network's."""
    if not _is_for_peer_node_port(world, item):
        return False
    server = world.ends[item.server]
    if not server.namespace or world.networks[server.namespace].kind in TUNNELED:
        return False
    return item.case.entry != f"NodePort:{server.node}:primary"


def _large_request(world: World, item: Prediction) -> bool:
    """The other node's gateway router rejects fragments above a tunneled network's MTU."""
    if not _is_for_peer_node_port(world, item):
        return False
    namespace = world.ends[item.server].namespace
    return bool(namespace) and world.networks[namespace].kind in TUNNELED


def _large_sctp(world: World, item: Prediction) -> bool:
    """From a host through a node port, or over IPv4 between a tunneled network and a host."""
    case, client = item.case, world.ends[item.case.client]
    if (item.verdict, case.protocol, case.size) != (PASS, "SCTP", LARGE):
        return False
    if client.is_host:
        return case.entry.startswith("NodePort")
    is_tunneled = world.networks[client.namespace].kind in TUNNELED
    return is_tunneled and not case.family and world.ends[item.server].is_host


def _large_reply(world: World, item: Prediction) -> bool:
    """UDP over IPv4, from another node's host to a tunneled network."""
    client = world.ends[item.case.client]
    if not (is_fragmented(world, item) and client.namespace) or item.case.family:
        return False
    server, is_tunneled = world.ends[item.server], world.networks[client.namespace].kind in TUNNELED
    return is_tunneled and server.is_host and server.node != client.node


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
        found["a host ignores the MTU that a gateway router reports"] = _large_reply
        found["a host's fragments for a node port exceed the network's MTU"] = _large_request
        found["a user-defined network loses the client off the bridge"] = _local_on_second_address
    if site.is_adopted and site.is_shared:
        found["OVN-Kubernetes' shared gateway ignores the host's routes"] = _second_address
    return found


def unsupported_pairs(site: Site) -> set[tuple[str, str]]:
    return set() if site.is_kernel else {("UDP", "large packets")}
