"""Open connections survive whatever starts or ends the connection cache."""

from functools import partial

from machinelab import host

from .checks import Checker
from .population import NODES
from .site import Site

# OVN takes bit 0 of a ct mark for a denial.
MARK = "ct state new ct mark 0 ct mark set 1"
FIREWALL = f"table inet own {{ chain forward {{ type filter hook forward priority 0; {MARK}; }}; }}"
LIBERAL = "cat /proc/sys/net/netfilter/nf_conntrack_tcp_be_liberal"


def _is_used(site: Site, wanted: bool) -> None:
    for node in NODES:
        (shown,) = site.noverlay(f"status {node}")["nodes"]
        for key in ["connectionCache"] + ([] if site.is_shared else ["fastPath"]):
            host.require(shown.get(key, {}).get("inUse") == wanted, f"{key}: {shown}")
        value = site.shell(node, LIBERAL).strip()
        host.require(value == str(int(wanted)), f"be_liberal is {value} on {node}")


def fast_path(check: Checker) -> None:
    """A host firewall turns the cache off for a while, and then the node-agents are killed."""
    site = check.site
    with check.streaming("changes of the fast path", is_external=True):
        for command in "list tables", FIREWALL, "delete table inet own":
            for node in NODES:
                site.shell(node, f"nft '{command}'")
            is_right = partial(_is_used, site, command != FIREWALL)
            host.until("the fast path", is_right, check.patience)
            if command == FIREWALL:
                outbound = [item for item in check.sample() if item.server == "outside"]
                check.packets("a firewall that marks connections", outbound)
        check.streams_are_cached()
        for node in NODES:
            site.kill_agent(node)
        check.status("Healthy")
