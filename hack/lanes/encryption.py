"""WireGuard is turned on, used, rotated and turned off, while the switch looks for payloads."""

import copy
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import permutations, product

from machinelab import host

from .checks import Checker
from .machines import Machines
from .oracle import Prediction
from .population import NODES
from .site import Site

Event = Callable[[Checker], None]
GUIDE = "docs/encryption.md"
# Requests and replies are padded with spaces. A tunneled packet is in clear text whatever it has.
CLEAR = (f"@th,1120,64 0x{'20' * 8}", "udp dport 6081")


def _turn(check: Checker, kind: str, state: str, *headings: str) -> None:
    site = check.site

    def is_reached() -> None:
        seen = site.noverlay("status").get("encryption", {})
        host.require(seen.get("state", "") == state, f"the state is {seen}")

    with check.streaming(f"type = {kind}", is_external=True):
        if isinstance(site, Machines):
            for heading in headings:
                site.follow(GUIDE, heading)
            site.kubectl("rollout status daemonsets,deployments -n noverlay-system --timeout=10m")
        else:
            site.configure(f"\n[encryption]\ntype = {kind}\n")
            site.use_configuration()
        host.until(f"type = {kind}", is_reached, check.patience)


def _must_be_encrypted(check: Checker, item: Prediction) -> bool:
    """The others are external, use EVPN, or are between hosts."""
    ends = [check.world.ends.get(name) for name in (item.case.client, item.server)]
    known = [end for end in ends if end and end.node and end.namespace != "evpn"]
    if ends != known or all(end.is_host or "host" in end.name for end in known):
        return False
    return "." in item.case.client or not item.case.entry.startswith("hostPort")


def _is_guarded_at_boot(item: Prediction) -> bool:
    """Before its node-agent starts, n2 knows only the default network's addresses."""
    return (
        item.case.client != "n2" or item.case.entry == "primary" and item.server.startswith("open.")
    )


def _only(check: Checker, is_kept: Callable[[Prediction], bool]) -> Checker:
    narrow = copy.copy(check)
    narrow.candidates = list(filter(is_kept, check.candidates))
    return narrow


@contextmanager
def _capture(site: Site, event: str, is_clear: bool = False) -> Iterator[None]:
    pairs = product(CLEAR, permutations(site.switch_ports))
    rules = "".join(
        f"iifname {a} oifname {b} {match} counter {note};"
        for match, (a, b) in pairs
        for note in ("add @v4 { ip saddr . ip daddr }", "add @v6 { ip6 saddr . ip6 daddr }")
    )
    sets = "".join(
        f"set {name} {{ typeof {ip} saddr . {ip} daddr; flags dynamic; size 20; }};"
        for name, ip in (("v4", "ip"), ("v6", "ip6"))
    )
    chain = f"chain forward {{ type filter hook forward priority -1; {rules} }}"
    site.shell("underlay", f"nft 'table bridge clear {{ {sets} {chain}; }}'")
    try:
        yield
        shown = site.shell("underlay", "nft list table bridge clear")
    finally:
        site.shell("underlay", "nft delete table bridge clear")
    counts = [int(number) for number in re.findall(r"packets (\d+)", shown)]
    host.require(all(counts) if is_clear else not any(counts), f"during {event}: {shown}")
    host.say(f"ok: the switch saw {'' if is_clear else 'no '}clear text during {event}")


def _table(check: Checker, items: Sequence[Prediction]) -> None:
    secret = [item for item in items if _must_be_encrypted(check, item)]
    with _capture(check.site, "the table"):
        check.packets("encryption", secret)
    check.packets("encryption", [item for item in items if not _must_be_encrypted(check, item)])


def _rotation(check: Checker) -> None:
    site = check.site

    def keys() -> set[str]:
        notes = (node["metadata"]["annotations"] for node in site.get("nodes"))
        return set(re.findall(r"[\w+/]{43}=", "".join(n["noverlay.io/wireguard"] for n in notes)))

    def are_new() -> None:
        host.require(len(now := keys()) == len(NODES) and not now & old, f"the keys are {now}")

    old = keys()
    with check.streaming("a rotation"):
        if isinstance(site, Machines):
            site.follow(GUIDE, "Rotate the keys")
        else:
            site.kubectl("annotate --overwrite node n1 noverlay.io/rotate-wireguard-keys=1")
        host.until("new keys", are_new, check.patience)


def _damage(check: Checker) -> None:
    """Each layer alone must hold while the node-agent cannot repair the other."""
    site = check.site
    rules = "for f in -4 -6; do while ip $f rule delete pref 1990 2>/dev/null; do :; done; done"
    for damage in rules, "ip link delete noverlay-wg1", "nft delete table inet noverlay-encryption":
        # Datagrams need no handshake, so their payloads would show.
        items = check.current([item for item in check.sample() if item.case.protocol == "UDP"])
        with site.frozen("n1", "node-agent"):
            site.shell("n1", damage)
            check.mismatches(items[:24])
        check.status("Healthy")
        check.packets(damage, items)


def encryption(events: Sequence[Event], reboot: Event, check: Checker) -> None:
    """The events are other steps, which run while the traffic is encrypted."""
    site, narrow = check.site, _only(check, partial(_must_be_encrypted, check))
    with _capture(site, "a sample", is_clear=True):
        narrow.packets("nothing", narrow.sample())
    if isinstance(site, Machines):
        site.follow("docs/prepare.md", "Create the cluster directory")
    _turn(check, "wireguard", "Encrypted", "Turn it on", "Verify")
    check.table(partial(_table, check))
    for event in _rotation, _damage, *events:
        with _capture(site, event.__name__.strip("_")):
            event(narrow)
    if isinstance(site, Machines):
        site.follow(GUIDE, "Guard a host while it boots", "n2")
        site.shell("n2", "sync")
    with _capture(site, "a reboot"):
        reboot(_only(narrow, _is_guarded_at_boot))
    _turn(check, "none", "", "Roll back")
    check.converges("encryption was turned off")
