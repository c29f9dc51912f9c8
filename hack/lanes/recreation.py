"""Objects that are deleted and created again faster than ovn-northd sees it."""

import json
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from machinelab import host

from . import cases, policies
from .checks import Checker
from .oracle import DROP, Prediction
from .population import NEWER_KINDS, NODES
from .site import NETWORKS, Site
from .world import Object

# Their new rows wait until ovn-northd has processed the deletion, or it would crash.
HELD_BACK = ("Load_Balancer", "Logical_Switch")
# The sets that ACLs name for their peers, and the groups that they apply to.
OWN_ROWS = "ovn-sbctl --bare --columns=name list {} | grep noverlay_np_"


def recomputes(site: Site) -> int:
    """How often the node-agents have had to repair the Southbound database."""
    return sum(site.metric(node, "noverlay_ovn_recomputes_total") for node in NODES)


def _sizes(site: Site, table: str) -> list[int]:
    command = f"ovn-nbctl --bare --columns=_uuid list {table}"
    return [len(site.beside_ovn(node, command).split()) for node in NODES]


def _counters(site: Site, node: str) -> tuple[int, int]:
    written, seen = site.beside_ovn(node, "ovn-nbctl get NB_Global . nb_cfg sb_cfg").split()
    return int(written), int(seen)


@contextmanager
def _northd_stopped(site: Site) -> Iterator[None]:
    with ExitStack() as stack:
        for node in NODES:
            stack.enter_context(site.frozen(node, "ovn-northd"))
        yield
        # ovn-northd recomputes everything if increments overlap.
        for node in () if site.is_adopted else NODES:
            written, seen = _counters(site, node)
            host.require(written - seen <= 1, f"{node}: nb_cfg {written}, sb_cfg {seen}")


def _installed(check: Checker, node: str) -> None:
    """Waits until the node's flows follow its Northbound database."""

    def is_acknowledged() -> None:
        written, seen = _counters(check.site, node)
        host.require(seen >= written, f"{node}: nb_cfg {written}, sb_cfg {seen}")

    # An overlapping increment would cause a recompute, which repairs what the step looks for.
    host.until("ovn-northd", is_acknowledged, check.patience)
    check.site.beside_ovn(node, f"ovn-nbctl --timeout={check.patience} --wait=hv sync")


def _as_new(item: Object) -> Object:
    kept = ("name", "namespace", "labels", "annotations")
    metadata = {key: value for key, value in item["metadata"].items() if key in kept}
    return {key: value for key, value in item.items() if key != "status"} | {"metadata": metadata}


def _recreate(check: Checker, objects: Sequence[Object], table: str) -> None:
    """Waits for both nodes' rows in `table` after the deletion, and after the creation."""
    site, before = check.site, _sizes(check.site, table)

    def compare(holds: Callable[[int, int], bool]) -> None:
        now = _sizes(site, table)
        host.require(all(map(holds, now, before)), f"{table} has {now} rows, and had {before}")

    site.kubectl("delete -f -", "\n".join(map(json.dumps, objects)))
    host.until("the deletion", partial(compare, int.__lt__), check.patience)
    site.apply(map(_as_new, objects))
    if services := [item for item in objects if item["kind"] == "Service"]:
        site.add_services([_as_new(item) | {"status": item["status"]} for item in services])
    if table in HELD_BACK:
        # The time in which a node-agent that does not hold these rows back would write them.
        time.sleep(5)
    else:
        host.until("the creation", partial(compare, int.__eq__), check.patience)


def _own(site: Site, kinds: Sequence[str]) -> list[Object]:
    """Without the EndpointSlices of Kubernetes' controller, which copies the Services' labels."""
    found = site.get(f"{','.join(kind for kind in kinds if kind in site.kinds)} -A -l lane")
    return [item for item in found if not item["metadata"].get("ownerReferences")]


def _network_and_pods(check: Checker) -> None:
    """A network can be deleted only without pods, and a pod starts only while ovn-northd runs."""
    site, names = check.site, set(check.population.namespaces) & {"tenant", "flat"}
    pods = [
        pod
        for pod in check.population.pods()
        if pod["metadata"]["namespace"] in names or pod["metadata"]["name"] == "all"
    ]
    with _northd_stopped(site):
        for pod in pods:
            site.remove_pod(pod["metadata"]["namespace"], pod["metadata"]["name"])
        networks = _own(site, NETWORKS)
        if chosen := [n for n in networks if n["metadata"]["name"] in ("net", "flat")]:
            _recreate(check, chosen, "Logical_Switch")
    site.add_pods(pods)
    site.add_services([])


def _decided_by_policies(check: Checker) -> list[Prediction]:
    """One denied connection for each pod, direction and kind of policy."""

    def keys(item: Prediction) -> list[tuple[str, str]]:
        return [(item.reason, item.server if "ingress" in item.reason else item.case.client)]

    denied = [item for item in check.candidates if item.reason.endswith((" ingress", " egress"))]
    return cases.cover([item for item in denied if item.verdict == DROP], keys, check.random)


def recreate(check: Checker) -> None:
    site, repairs = check.site, recomputes(check.site)
    everything = _own(site, policies.KINDS)
    # ovn-northd reads at most 50 updates per iteration, so only a few are sure to share one.
    few = [item for item in everything if item["metadata"].get("namespace") == "shop"]
    for objects in few, everything:
        with _northd_stopped(site):
            _recreate(check, objects, "ACL")
        # Until then, the flows from before the deletion would give the expected answers.
        host.each(partial(_installed, check), NODES)
        check.packets("the recreation of policies", _decided_by_policies(check))
    with _northd_stopped(site):
        _recreate(check, _own(site, ("EgressIP", *NEWER_KINDS)), "Logical_Router_Policy")
        _recreate(check, _own(site, ("Service", "EndpointSlice")), "Load_Balancer")
    check.status("Healthy")
    host.require(recomputes(site) == repairs, "a node-agent had to repair the Southbound database")
    _network_and_pods(check)
    check.converges("the recreation of Services, egress objects, networks and pods")


def _damage(site: Site, node: str) -> None:
    """Deletes the policies' Southbound port groups, and empties their address sets."""
    groups = site.beside_ovn(node, OWN_ROWS.format("Port_Group")).split()
    sets = site.beside_ovn(node, OWN_ROWS.format("Address_Set")).split()
    commands = [f"-- destroy Port_Group {name}" for name in groups]
    commands += [f"-- clear Address_Set {name} addresses" for name in sets]
    site.beside_ovn(node, f"ovn-sbctl {' '.join(commands)}")


def southbound(check: Checker) -> None:
    """A node-agent repairs rows that OVN has lost, and reports them if it cannot."""
    site, pid_file = check.site, '"$OVN_RUNDIR/ovn-northd.pid"'
    node = check.world.ends["shop.all"].node
    verdicts: set[str] = set()

    def why_names_the_cause() -> None:
        answer = site.noverlay("why shop/none shop/all --port 8081")
        # The client's node is intact, and its egress rules may deny the connection.
        for flow in answer["connection"]["flows"]:
            verdicts.update(c["verdict"] for c in flow["checks"] if c["name"] == "ingress-policy")
        host.require("RulesNotInstalled" in json.dumps(answer), f"why reports {answer}")

    # Without this file, the node-agent does not find ovn-northd's control socket.
    site.beside_ovn(node, f"mv {pid_file} {pid_file}.away")
    try:
        _damage(site, node)
        check.status("Degraded or Broken", "RulesNotInstalled", "Address_Set noverlay_np_")
        # While OVN removes the lost rows' flows, the node reports that lag in place of the rows.
        host.until("why to report RulesNotInstalled", why_names_the_cause, check.patience)
        host.require(verdicts == {"Unknown"}, f"why reported {verdicts} for the missing rules")
    finally:
        site.beside_ovn(node, f"mv {pid_file}.away {pid_file}")
    check.status("Healthy")
    check.packets("the loss of Southbound rows", _decided_by_policies(check))
