"""The FRR on a lab's external machine."""

import json
import shlex

from machinelab import bgp, host

from .population import REMOTE_RANGES
from .site import Site

# Enters the mount namespace of the only bgpd in this network namespace.
VTYSH = 'nsenter --mount --target "$(pgrep --ns $$ --nslist net -x bgpd)" vtysh'


def start(site: Site) -> None:
    text = f"router bgp 65000\n bgp router-id {site.segment['outside'][0]}"
    words = ["unshare", "--mount", "sh", "-ec", bgp.ROUTER_SCRIPT, "router", text]
    site.start_outside("frr", shlex.join(words))
    host.until("the router", lambda: vtysh(site, "show bgp summary"))


def vtysh(site: Site, *commands: str) -> str:
    return site.shell("outside", VTYSH + "".join(f" -c {shlex.quote(c)}" for c in commands))


def configure(site: Site, needed: str, patience: int) -> None:
    """Loads the output of `noverlay router-config` once it has this text, and adds the clients."""

    def output() -> str:
        words = ["router-config", "--format=frr", "--request-timeout=1m"]
        words.append(f"--router={','.join(site.segment['outside'])}")
        text = host.run(*site.client("noverlay", words))
        host.require(needed in text, f"{needed} is missing: {text}")
        return text

    text = host.until("the router's configuration", output, patience)
    text += "router bgp 65000\n no bgp network import-check\n"
    for version, prefix in zip((4, 6), REMOTE_RANGES, strict=True):
        text += f" address-family ipv{version} unicast\n  network {prefix}\n exit-address-family\n"
    vtysh(site, "configure terminal", text)


def paths(site: Site, prefix: str) -> dict[str, bool]:
    """The nodes that advertise exactly this prefix, and whether the router uses their paths."""
    answer = vtysh(site, f"show bgp ipv{6 if ':' in prefix else 4} unicast {prefix} json")
    nodes = {address: name for name, pair in site.segment.items() for address in pair}
    return {
        nodes[path["peer"]["peerId"]]: "multipath" in path or "overall" in path.get("bestpath", {})
        for path in json.loads(answer).get("paths", [])
    }


def expect(site: Site, prefixes: list[str], nodes: list[str], patience: int) -> None:
    """Waits until the router has a path through each of these nodes, and no other."""

    def attempt() -> None:
        for prefix in prefixes:
            found = paths(site, prefix)
            host.require(found == dict.fromkeys(nodes, True), f"{prefix} has the paths {found}")

    host.until(f"routes through {nodes}", attempt, patience)
