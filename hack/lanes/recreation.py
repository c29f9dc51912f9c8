"""Objects that are deleted and created again faster than ovn-northd sees it."""

import json
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from machinelab import host

from . import policies
from .checks import Checker
from .oracle import DROP
from .population import NEWER_KINDS, NODES
from .site import NETWORKS, Site
from .world import Object

TABLES = ("ACL", "Load_Balancer", "Logical_Router_Policy", "QoS", "Logical_Switch")
FETCH = "import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).read().decode())"
# The sets that ACLs name for their peers, and the groups that they apply to.
OWN_ROWS = "ovn-sbctl --bare --columns=name list {} | grep noverlay_np_"


def recomputes(site: Site) -> int:
    """How often the node-agents have had to repair the Southbound database."""

    def of(node: str) -> str:
        python = site.probe_command(node).split()[0]
        url = f"http://127.0.0.1:{site.metrics_port}/metrics"
        return site.shell(node, f"{python} -ISc '{FETCH}' {url}")

    pattern = r"^noverlay_ovn_recomputes_total (\d+)"
    return sum(int(n) for node in NODES for n in re.findall(pattern, of(node), re.MULTILINE))


def _sizes(site: Site) -> list[int]:
    commands = " ".join(f"-- --columns=_uuid list {table}" for table in TABLES)
    return [len(site.beside_ovn(node, f"ovn-nbctl --bare {commands}").split()) for node in NODES]


def _require_sizes(site: Site, before: Sequence[int], holds: Callable[[int, int], bool]) -> None:
    now = _sizes(site)
    host.require(all(map(holds, now, before)), f"the nodes have {now} rows, and had {before}")


@contextmanager
def _northd_stopped(site: Site) -> Iterator[None]:
    with ExitStack() as stack:
        for node in NODES:
            stack.enter_context(site.frozen(node, "ovn-northd"))
        yield
        # ovn-northd recomputes everything if increments overlap.
        for node in () if site.is_adopted else NODES:
            written, seen = site.beside_ovn(node, "ovn-nbctl get NB_Global . nb_cfg sb_cfg").split()
            host.require(int(written) - int(seen) <= 1, f"{node}: nb_cfg {written}, sb_cfg {seen}")


def _as_new(item: Object) -> Object:
    kept = ("name", "namespace", "labels", "annotations")
    metadata = {key: value for key, value in item["metadata"].items() if key in kept}
    return {key: value for key, value in item.items() if key != "status"} | {"metadata": metadata}


def _recreate(check: Checker, objects: Sequence[Object]) -> None:
    """Returns when both nodes have written the deletion, and then the creation."""
    site, before = check.site, _sizes(check.site)
    site.kubectl("delete -f -", "\n".join(map(json.dumps, objects)))
    host.until("the deletion", partial(_require_sizes, site, before, int.__lt__), check.patience)
    site.apply(map(_as_new, objects))
    if services := [item for item in objects if item["kind"] == "Service"]:
        site.add_services([_as_new(item) | {"status": item["status"]} for item in services])
    host.until("the creation", partial(_require_sizes, site, before, int.__eq__), check.patience)


def _own(site: Site, kinds: Sequence[str]) -> list[Object]:
    return site.get(f"{','.join(kind for kind in kinds if kind in site.kinds)} -A -l lane")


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
            _recreate(check, chosen)
    site.add_pods(pods)
    site.add_services([])


def recreate(check: Checker) -> None:
    site, repairs = check.site, recomputes(check.site)
    # ovn-northd sees only the final state, so no denied packet may ever arrive.
    with check.guarded("the recreation of all policies"):
        with _northd_stopped(site):
            _recreate(check, _own(site, policies.KINDS))
        denied = [item for item in check.sample() if item.verdict == DROP]
        check.packets("the recreation of all policies", denied)
    with _northd_stopped(site):
        _recreate(check, _own(site, ("Service", "EndpointSlice", "EgressIP", *NEWER_KINDS)))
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
    # Without this file, the node-agent does not find ovn-northd's control socket.
    site.beside_ovn(node, f"mv {pid_file} {pid_file}.away")
    try:
        _damage(site, node)
        check.status("Degraded or Broken", "RulesNotInstalled", "Address_Set noverlay_np_")
        answer = site.noverlay("why shop/none shop/all --port 8081")
        host.require("RulesNotInstalled" in json.dumps(answer), f"why reports {answer}")
    finally:
        site.beside_ovn(node, f"mv {pid_file}.away {pid_file}")
    check.status("Healthy")
    items = [item for item in check.sample() if item.reason.endswith(("ingress", "egress"))]
    check.packets("the loss of Southbound rows", items)
