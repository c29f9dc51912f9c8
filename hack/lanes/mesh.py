"""Istio's ambient mode gives the kubelet's probes its own source addresses."""

import secrets
from collections.abc import Sequence
from functools import partial

from machinelab import host

from .checks import SILENCE, TIMEOUT, Checker
from .policies import NETWORK_POLICY
from .population import document, plain_pod
from .probe import PORTS, SMALL
from .site import Site, assign
from .world import Pair

NAMESPACE, NODE = "mesh", "n2"
POD = f"{NAMESPACE}.web"
SOURCES = ("169.254.7.127", "fd16:9254:7127:1337:ffff:ffff:ffff:ffff")


def _arrivals(site: Site, client: str, protocol: str, timeout: int) -> tuple[set[str], int]:
    """The sources that the pod saw in both families, and the number of replies."""
    world, run = site.world(), secrets.token_hex(4)
    addresses = enumerate(world.ends[POD].addresses["primary"])
    requests = [(f"{run}{n}", ip, PORTS[0], protocol, SMALL, timeout) for n, ip in addresses]
    answers = site.call(world, "ask", {client: requests})[client]
    seen = {source for _, source in site.call(world, "arrivals", {POD: run})[POD]}
    return seen - {"connected"}, sum(answer.startswith(POD) for answer in answers)


def _expect(site: Site, what: str, probes: Sequence[str], forged: Sequence[str]) -> None:
    got = _arrivals(site, NODE, "TCP", TIMEOUT if probes else SILENCE)
    host.require(got == (set(probes), len(probes)), f"{what}: the node's probes gave {got}")
    seen, _ = _arrivals(site, "outside", "UDP", SILENCE)
    host.require(seen == set(forged), f"{what}: the external machine arrived as {seen}")


def _imitate(site: Site, pod: Pair) -> None:
    """The node gets Istio's rule, and the external machine uses the same addresses."""
    rules = "".join(
        f"meta iif 0 meta l4proto tcp {ip} daddr {address} snat {ip} to {source};"
        for ip, address, source in zip(("ip", "ip6"), pod, SOURCES, strict=True)
    )
    chain = f"chain postrouting {{ type nat hook postrouting priority 100; {rules} }}"
    site.shell(NODE, f"nft 'table inet istio {{ {chain}; }}'")
    routes = zip(pod, site.segment[NODE], SOURCES, strict=True)
    script = "".join(f"ip route add {ip} via {hop} src {source}\n" for ip, hop, source in routes)
    site.shell("outside", assign(SOURCES, "lo") + script)


def mesh(check: Checker) -> None:
    site = check.site

    def reaches(what: str, probes: Sequence[str], forged: Sequence[str]) -> None:
        host.until(what, partial(_expect, site, what, probes, forged), check.patience)
        host.say(f"ok: {what}")

    site.apply([document("Namespace", NAMESPACE), document("ServiceAccount", "mesh/default")])
    site.add_pods([plain_pod(f"{NAMESPACE}/web", NODE)])
    host.until("the pod's address", partial(check.current, []), check.patience)
    addresses = check.world.ends[POD].addresses["primary"]
    try:
        _imitate(site, addresses)
        # The IPv4 address is in the masquerade subnet, which no other machine may use.
        reaches("without a policy, the probe addresses pass", SOURCES, SOURCES[1:])
        site.apply([document(NETWORK_POLICY, "mesh/deny", spec={"podSelector": {}})])
        reaches("a policy blocks them", (), ())
        site.configure(f"\n[pod-network]\nprobe-sources = {', '.join(SOURCES)}\n")
        site.use_configuration()
        reaches("with probe-sources, only the node's probes pass", SOURCES, ())
        with site.agent_frozen(NODE):
            site.shell(NODE, "nft delete table inet noverlay-mesh")
            # The node's own probes may pass, because a locked eth0 needs the same mark.
            seen, _ = _arrivals(site, "outside", "UDP", SILENCE)
            host.require(not seen, f"without the table, the external machine arrived as {seen}")
        reaches("the node-agent restores its table", SOURCES, ())
    finally:
        site.shell(NODE, "nft delete table inet istio")
        undo = [f"ip route delete {ip}" for ip in addresses]
        site.shell(
            "outside", "\n".join(undo + [f"ip address delete {ip} dev lo" for ip in SOURCES])
        )
        site.remove_pod(NAMESPACE, "web")
        site.kubectl(f"delete networkpolicies --all -n {NAMESPACE}")
    check.status("Healthy")
