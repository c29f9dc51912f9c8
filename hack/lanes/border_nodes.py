"""Follows the guide for border nodes in a lab with four nodes, of which n1 and n2 peer.

The switch drops all frames from n3 and n4 to the router, so their replies must pass a border node.
"""

import argparse
import json
import os
import re
import secrets
import signal
import sys
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from itertools import pairwise, product

from machinelab import cluster, host

from . import router
from .lab import Lab
from .policies import NETWORK_POLICY
from .population import REMOTE, document, plain_pod
from .probe import PORTS, SMALL
from .site import assign

GUIDE = "docs/border-nodes.md"
NODES = ("n1", "n2", "n3", "n4")
# The router and the nodes choose a path by the addresses.
CLIENTS = [(f"203.0.113.{n}", f"2001:db8:77::{n}") for n in (11, 12, 13)]
LONGEST_OUTAGE = 2.0
PATIENCE = 180
OPTIONS = {
    "no-overlay": ("--settings=cni-routed",),
    # The userspace datapath has tunnels only with an uplink.
    "geneve": ("--pod-network", "--gateway-mode=local", "--transport=geneve"),
}


class Cluster(Lab):
    def __init__(self, transport: str) -> None:
        super().__init__("--settings=cni-routed")
        self.options = OPTIONS[transport]
        self.name += "b"
        self.command[-1] = self.name
        self.directory = self.directory.with_name(self.name)
        self.probes = str(self.directory / "probes")
        self.segment = {**self.segment}
        self.segment |= {f"n{n}": (f"172.30.0.{n}", f"fd00:30::{n}") for n in (3, 4)}
        self.pods: dict[str, list[str]] = {}
        self.ranges: list[str] = []

    def start(self) -> None:
        options = ["--no-prove", "--nodes=4", "--families=dual", "--wait=400", *self.options]
        host.run(*self.command, "up", *options)
        os.mkdir(self.probes)
        self.shell("outside", "".join(assign(pair, "lo") for pair in (REMOTE, *CLIENTS)))
        self._start_probe("outside", "outside", *REMOTE)
        self.apply([document("Namespace", "shop"), document("ServiceAccount", "shop/default")])
        self.add_pods([plain_pod(f"shop/{node}", node) for node in NODES])
        for pod in self.get("pods -n shop"):
            networks = json.loads(pod["metadata"]["annotations"]["k8s.ovn.org/pod-networks"])
            addresses = networks["default"]["ip_addresses"]
            self.pods[pod["spec"]["nodeName"]] = [own.partition("/")[0] for own in addresses]
        text = (self.directory / "underlay/cm-a/config/noverlay.conf").read_text()
        subnets = re.findall(r"^cluster-subnets *= *(.*)", text, re.MULTILINE)[-1]
        self.ranges = [entry.strip(' "').rpartition("/")[0] for entry in subnets.split(",")]
        router.start(self)
        for node in NODES:
            self.shell(node, "ip route flush exact 0.0.0.0/0; ip -6 route flush exact ::/0")
        # The probe would use the router's address on the segment.
        rules = "".join(
            f"{ip} daddr {prefix} meta l4proto {{ tcp, udp }} snat {ip} to {client};"
            for ip, prefix, client in zip(("ip", "ip6"), self.ranges, REMOTE, strict=True)
        )
        chain = f"chain c {{ type nat hook postrouting priority 100; {rules} }}"
        self.shell("outside", f"nft 'table inet client {{ {chain}; }}'")
        self.shell("underlay", "nft -f -", _filter("inner", ["n3", "n4"], ["outside"]))

    def ask(self, node: str, protocol: str, timeout: int) -> list[str]:
        """The answers of a node's pod to the client, in both families."""
        run = secrets.token_hex(4)
        requests = [(run, ip, PORTS[0], protocol, SMALL, timeout) for ip in self.pods[node]]
        calls = json.dumps({"outside": ("ask", requests)})
        answers = json.loads(self.shell("outside", self.probe_command("outside"), calls))
        return [" ".join(answer.split()[:2]) for answer in answers["outside"]]

    def reaches(self, after: str, nodes: Sequence[str] = NODES) -> None:
        def attempt() -> None:
            for node, protocol in product(nodes, ("TCP", "UDP")):
                answers = self.ask(node, protocol, 3)
                expected = [f"shop.{node} {client}" for client in REMOTE]
                host.require(answers == expected, f"{protocol} to {node} gave {answers}")

        host.until(f"all pods after {after}", attempt, PATIENCE)
        host.say(f"ok: the pods of {', '.join(nodes)} see the client's addresses after {after}")

    def converges(self, after: str) -> None:
        router.expect(self, self.ranges, ["n1", "n2"], PATIENCE)
        for prefix in self.ranges:
            host.until(f"two paths to {prefix}", partial(self.has_both_paths, prefix), PATIENCE)
        self.reaches(after)

    def has_both_paths(self, prefix: str) -> None:
        """In both directions."""
        family = "-6" if ":" in prefix else "-4"
        client = REMOTE[":" in prefix]
        for place, words in (("outside", f"show {prefix}"), ("n3", f"get fibmatch {client}")):
            text = self.shell(place, f"ip {family} route {words}")
            host.require(text.count("nexthop") == 2, f"{place} has {text}")

    def reports(self, text: str) -> None:
        def attempt() -> None:
            shown = json.dumps(self.noverlay("status")["verdict"])
            host.require(text in shown, shown)

        host.until(f"status to report {text}", attempt, PATIENCE)


def _filter(name: str, senders: Sequence[str], receivers: Sequence[str]) -> str:
    def ports(places: Sequence[str]) -> str:
        return ", ".join(f"up{place[1]}" if place in NODES else "up0" for place in places)

    rule = f"iifname {{ {ports(senders)} }} oifname {{ {ports(receivers)} }} drop"
    return f"table bridge {name} {{ chain c {{ type filter hook forward priority 0; {rule}; }}; }}"


@contextmanager
def _cut_from_n1(site: Cluster, places: Sequence[str]) -> Iterator[None]:
    site.shell("underlay", "nft -f -", _filter("cut", places, ["n1"]))
    yield
    site.shell("underlay", "nft delete table bridge cut")


def follow_guide(site: Cluster) -> None:
    lines = [line[3:] for line in cluster.commands(GUIDE, "Advertise the range")]
    site.kubectl(lines[0].removeprefix("kubectl "))
    objects = [line for line in lines if line][2:-1]
    site.kubectl("apply -f -", "\n".join(objects))
    router.configure(site, f"permit {site.ranges[1]}\n", PATIENCE)


def policies(site: Cluster) -> None:
    for allowed, is_open in ((CLIENTS[0], False), (REMOTE, True)):
        peers = [{"ipBlock": {"cidr": f"{ip}/{128 if ':' in ip else 32}"}} for ip in allowed]
        spec = {"podSelector": {}, "ingress": [{"from": peers}]}
        site.apply([document(NETWORK_POLICY, "shop/clients", spec=spec)])

        def is_closed() -> None:
            answers = [answer for node in NODES for answer in site.ask(node, "TCP", 1)]
            host.require(set(answers) == {"ETIMEDOUT"}, f"the client got {answers}")

        if is_open:
            site.reaches("a policy admitted the client")
        else:
            host.until("the policy", is_closed, PATIENCE)
    site.kubectl("delete networkpolicy -n shop clients")


def isolation(site: Cluster) -> None:
    """n1 keeps the router, but loses the other nodes."""
    with _cut_from_n1(site, NODES[1:]):
        router.expect(site, site.ranges, ["n2"], PATIENCE)
        site.reports("BorderRangeWithdrawn")
        site.reaches("n1 lost the other nodes")
    site.converges("n1 regained the other nodes")


def lost_uplink(site: Cluster) -> None:
    with _cut_from_n1(site, ["outside"]):
        router.expect(site, site.ranges, ["n2"], PATIENCE)
        site.reaches("n1 lost the router")
    site.converges("n1 regained the router")


def _longest_gap(site: Cluster, seconds: int, ends: tuple[str, str]) -> float:
    command = f"ping -n -D -i 0.1 -w {seconds} -I {' '.join(ends)} || true; date +[%s.%N]"
    output = site.shell("outside", f"date +[%s.%N]; {command}")
    times = re.findall(r"^\[([\d.]+)\](?:$| \d+ bytes)", output, re.MULTILINE)
    return max(float(later) - float(earlier) for earlier, later in pairwise(times))


@contextmanager
def outage(site: Cluster, what: str, seconds: int, limit: float) -> Iterator[None]:
    pods = [site.pods[node] for node in NODES[1:]]
    pairs = [ends for own in product(CLIENTS, pods) for ends in zip(*own, strict=True)]
    with ThreadPoolExecutor(len(pairs)) as pool:
        gaps = pool.map(partial(_longest_gap, site, seconds), pairs)
        time.sleep(8)
        yield
        longest = max(gaps)
    host.require(longest <= limit, f"{what} cost {longest:.2f} s")
    host.say(f"ok: {what} cost {len(pairs)} pings at most {longest:.2f} s")


def power_loss(site: Cluster) -> None:
    with outage(site, "the power loss of n1", 20, LONGEST_OUTAGE):
        site.shell("underlay", "ip link set up1 nomaster")
    site.set_power("n1", is_on=False)
    site.reaches("n1 lost power", NODES[1:])
    site.set_power("n1", is_on=True)
    site.converges("n1 returned")


def agent_restart(site: Cluster) -> None:
    show = partial(router.vtysh, site, f"show bgp ipv4 unicast {site.ranges[0]} json")
    before = json.loads(show())["version"]
    site.kill_agent("n1")
    time.sleep(20)
    host.require(json.loads(show())["version"] == before, "the range changed after a restart")


def run(site: Cluster) -> None:
    site.start()
    follow_guide(site)
    site.converges("the installation")
    site.reports('"state": "Healthy"')
    answer = json.dumps(site.noverlay(f"why {REMOTE[0]} shop/n3"))
    host.require("n3 is behind the border nodes n1, n2" in answer, answer)
    site.check_idle()
    for step in (policies, agent_restart, isolation, lost_uplink, power_loss):
        step(site)
    site.kubectl("delete routeadvertisements border")

    def is_clean() -> None:
        left = site.shell("n1", "ip route show table all proto 79")
        host.require(not left, left)

    host.until("the rollback", is_clean, PATIENCE)
    router.expect(site, site.ranges, [], PATIENCE)


def main() -> None:
    parser = argparse.ArgumentParser(prog="hack/border-nodes", description=__doc__)
    parser.add_argument("transport", choices=OPTIONS)
    parser.add_argument("--keep", action="store_true", help="leave the lab running")
    arguments = parser.parse_args()
    host.PROGRAM = "border-nodes"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    site = Cluster(arguments.transport)
    try:
        run(site)
        host.say(f"{arguments.transport} passed")
    except host.Failure as error:
        sys.exit(f"border-nodes: {error}")
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        if not arguments.keep:
            site.down(has_failed=False)


if __name__ == "__main__":
    main()
