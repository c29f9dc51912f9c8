"""The host's own nftables must stay usable, whatever noverlay and other programs have installed."""

import json
import shlex
from dataclasses import replace

from machinelab import host

from .checks import Checker
from .oracle import PASS
from .population import NODES
from .site import Site

OWN = "inet lane"
CHANGES = (
    f"add table {OWN}",
    f"add chain {OWN} spare",
    f"add set {OWN} blocked {{ typeof ip saddr; }}",
    f"add element {OWN} blocked {{ 192.0.2.200 }}",
    f"add rule {OWN} spare ip saddr @blocked drop",
)
# The lab's wiring is not part of a node.
WITHOUT_WIRING = "sed '/^table netdev lab /,/^}/d'"
LINK = shlex.quote("odd\\;name")
INJECTED = "/tmp/lane-injected"
# Programs that use netlink or JSON can choose such names. The last two chains drop BGP.
CHAINS = (
    ("10-base", "input"),
    ("site", "input"),
    ("site; add table inet marker", "input"),
    ("site rules", f"in$(touch {INJECTED})'; echo x"),
    ("counter", "drop"),
)


def oldest_nft_works(site: Site, node: str) -> None:
    nft = site.host_nft
    site.shell(node, "\n".join(f"{nft} '{change}'" for change in CHANGES))
    tables = set(site.shell(node, f"{nft} list tables").splitlines()) - {"table netdev lab"}
    for writer in {nft, "nft"}:
        saved = site.shell(node, f"{writer} list ruleset")
        # As at boot, none of the devices exist.
        boot = f"{WITHOUT_WIRING} | unshare --net sh -ec '{writer} -f -; {writer} list tables'"
        loaded = site.shell(node, boot, saved).splitlines()
        host.require(f"table {OWN}" in loaded, f"{node}: {writer} loaded only {loaded}")
    site.shell(node, f"{nft} delete table {OWN}")
    host.say(f"ok: the oldest nft lists, changes and restores {len(tables)} tables on {node}")


def _request(verb: str, objects: list[dict[str, object]]) -> str:
    return json.dumps({"nftables": [{verb: item} for item in objects]})


def _names_stay_data(check: Checker, node: str) -> None:
    site = check.site
    tables: list[dict[str, object]] = [{"table": {"family": "inet", "name": t}} for t, _ in CHAINS]
    hook = {"family": "inet", "type": "filter", "hook": "input", "prio": 10, "policy": "accept"}
    objects = tables.copy()
    objects += [{"chain": hook | {"table": table, "name": chain}} for table, chain in CHAINS]
    port = {"op": "==", "left": {"payload": {"protocol": "tcp", "field": "dport"}}, "right": 179}
    rule = {"family": "inet", "expr": [{"match": port}, {"drop": None}]}
    objects += [{"rule": rule | {"table": table, "chain": chain}} for table, chain in CHAINS[-2:]]
    site.shell(node, "nft --json -f -", _request("add", objects))
    site.shell(node, f"ip link add {LINK} type bridge")
    try:
        check.status("Degraded or Broken", "FirewallClosesPorts", "site rules", "counter", "odd")
        site.shell(node, f"ip link delete {LINK}")
        findings = site.noverlay("status")["verdict"]["findings"]
        (message,) = (f["message"] for f in findings if f["cause"] == "FirewallClosesPorts")
        site.shell(node, message.partition("run: ")[2])
        check.status("Healthy")
        site.shell(node, f"test ! -e {INJECTED}")
        host.require(
            "table inet marker" not in site.shell(node, "nft list tables").splitlines(),
            "a table's name was run as a command",
        )
    finally:
        site.shell(node, "nft --json -f -", _request("delete", tables))
    host.say("ok: tables and chains with any name are read, and the printed commands work")


def _node_ports_on_localhost(check: Checker) -> None:
    items = [
        replace(item, address="127.0.0.1")
        for item in check.candidates
        if (item.verdict, item.case.protocol, item.case.family) == (PASS, "TCP", 0)
        and item.case.entry == f"NodePort:{item.case.client}:primary"
    ]
    wrong = [text for _, text in check.mismatches(check.random.sample(items, 12))]
    host.require(not wrong, "\n  ".join(["connections to 127.0.0.1 are wrong:", *wrong]))
    host.say("ok: node ports answer on 127.0.0.1")


def host_tools(check: Checker) -> None:
    for node in NODES:
        oldest_nft_works(check.site, node)
    if not check.site.is_adopted:
        _node_ports_on_localhost(check)
        _names_stay_data(check, check.random.choice(NODES))
