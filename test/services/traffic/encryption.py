"""WireGuard on three nodes with an IPv6 underlay: python3 -m traffic.encryption PROGRAM NAME FILE.

FILE is the configuration that the lab gives to new nodes.
"""

import json
import re
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from itertools import permutations
from pathlib import Path

from . import streams
from .lab import Object, run, underlay
from .sockets import SILENCE, Peer

NODES = ("n1", "n2", "n3")
STATE = "noverlay.io/wireguard"
PATIENCE = 120
PROGRAM, NAME, SHIPPED = sys.argv[1:]
DIRECTORY = Path("/run/noverlay-lab", NAME)


def lab(line: str) -> str:
    return run(PROGRAM, "--name", NAME, *line.split())


def shell(place: str, script: str) -> str:
    return run(PROGRAM, "--name", NAME, "exec", place, "sh", "-ec", script)


def attempt(line: str) -> str:
    """The output of a command that may fail."""
    words = [PROGRAM, "--name", NAME, *line.split()]
    done = subprocess.run(words, text=True, capture_output=True, check=False)
    return done.stdout + done.stderr


def require(what: str, is_true: object, seen: object = "") -> None:
    if not is_true:
        sys.exit(f"FAILED: {what}: {seen}")
    print(f"ok: {what}", flush=True)


def wait_for(what: str, observe: Callable[[], str], pattern: str) -> None:
    deadline = time.monotonic() + PATIENCE
    while not (found := re.search(pattern, seen := observe())) and time.monotonic() < deadline:
        time.sleep(1)
    require(what, found, seen)


def status_shows(pattern: str) -> None:
    wait_for(f"status shows {pattern}", lambda: attempt("noverlay status -o wide"), pattern)


def peer(name: str, address: str) -> Peer:
    return Peer(name, f"nvl-{NAME}-{name}", (address, address))


def pod(node: str) -> Peer:
    record = json.loads((DIRECTORY / node / "pod.json").read_text())
    return peer(f"{node}-pod", record["addresses"][0]["address"])


def states() -> list[Object]:
    nodes = json.loads(lab("kubectl get nodes -o json"))["items"]
    return [json.loads(node["metadata"]["annotations"].get(STATE, "{}")) for node in nodes]


def keys() -> list[str]:
    return [key for state in states() for key in state.get("keys", {}).values()]


def configure(kind: str, *nodes: str) -> None:
    for node in nodes:
        lab(f"daemon end {node} node-agent")
        for path in Path(SHIPPED), DIRECTORY / node / "node-agent/config/noverlay.conf":
            path.write_text(f"{path.read_text()}\n[encryption]\ntype = {kind}\n")
        lab(f"daemon start {node} node-agent")


@contextmanager
def on_switch(name: str, *rules: str) -> Iterator[Callable[[], int]]:
    """Yields the sum of the rules' counters."""
    chain = f"chain forward {{ type filter hook forward priority 0; {'; '.join(rules)}; }}"
    shell("underlay", f"nft 'table bridge {name} {{ {chain}; }}'")
    listing = f"nft list table bridge {name}"
    yield lambda: sum(map(int, re.findall(r"packets (\d+)", shell("underlay", listing))))
    shell("underlay", f"nft delete table bridge {name}")


@contextmanager
def capture(event: str, is_clear: bool = False) -> Iterator[None]:
    pods = pod("n1").addresses[0].rsplit("::")[0].split(":")[:2]
    matches = [f"ip6 {end} {':'.join(pods)}::/32" for end in ("saddr", "daddr")]
    matches += ["udp dport 6081", *(f"tcp {end} {streams.PORT}" for end in ("sport", "dport"))]
    with on_switch("clear", *(f"{match} counter" for match in matches)) as count:
        yield
        seen = shell("underlay", "nft list table bridge clear")
        require(f"the capture during {event}", bool(count()) == is_clear, seen)


@contextmanager
def streaming(event: str) -> Iterator[None]:
    ends = list(permutations(map(pod, NODES), 2)) + [(HOSTS[0], pod("n3")), (pod("n2"), HOSTS[2])]
    opened = [streams.Stream(client, server.addresses[0], streams.PORT) for client, server in ends]
    yield
    results = {stream.name: stream.end() for stream in opened}
    require(f"all connections survive {event}", set(results.values()) == {"survived"}, results)


def arrives(source: str) -> bool:
    """Whether the external host's datagram with this source reaches the pod on n1."""
    target = pod("n1").addresses[0]
    shell("outside", f"ip route replace {target} via {underlay(1)[1]}")
    with pod("n1").open("UDP", target) as server, OUTSIDE.open("UDP", target) as client:
        server.bind((target, 7001))
        server.settimeout(SILENCE)
        client.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        client.bind((source, 0))
        for _ in range(3):
            client.sendto(b"x", (target, 7001))
        with suppress(TimeoutError):
            return bool(server.recv(1))
    return False


def rotate() -> None:
    old = keys()
    with ExitStack() as stack:
        pairs = []
        for port, (source, sink) in enumerate(permutations(map(pod, NODES), 2), 7100):
            target = sink.addresses[0]
            client, server = (
                stack.enter_context(end.open("UDP", target)) for end in (source, sink)
            )
            server.bind((target, port))
            # A lost datagram ends the test with a timeout.
            server.settimeout(10)
            client.connect((target, port))
            pairs.append((client, server))
        is_done = threading.Event()

        def send() -> int:
            count = 0
            while not is_done.wait(0.005):
                for client, server in pairs:
                    client.send(b"x")
                    count += len(server.recv(1))
            return count

        sender = stack.enter_context(ThreadPoolExecutor()).submit(send)
        stack.callback(is_done.set)
        lab("kubectl annotate node n3 noverlay.io/rotate-wireguard-keys=1")
        wait_for("only new keys", lambda: str([key in old for key in keys()]), r"^\[(False\W+){3}$")
        is_done.set()
        require(f"a rotation loses none of {(count := sender.result())} datagrams", count)
    status_shows("encryption: encrypted with WireGuard\n")


def join_and_leave() -> None:
    lab("node add n4")
    require("a new pod has a lower MTU", "mtu 1420" in (seen := shell("n4-pod", "ip -6 r")), seen)
    subnet = pod("n4").addresses[0]
    lab("node remove n4")
    wait_for(
        "no route to a deleted Node", lambda: attempt(f"exec n1 ip r get {subnet}"), "(?i)no r"
    )
    metrics = "python3 -c \"import urllib.request as r; print(r.urlopen('{}').read().decode())\""
    fetch = metrics.format("http://localhost:9101/metrics")
    wait_for("its key is removed", lambda: shell("n1", fetch), r"\nnoverlay_wireguard_peers 2\n")


def faults() -> None:
    pairs = permutations(("up1", "up2"))
    with on_switch("block", *(f"iifname {a} oifname {b} udp dport 6083 drop" for a, b in pairs)):
        status_shows("WireGuardPortBlocked.* from n1 to n2")
        shown = attempt(f"noverlay why {pod('n1').addresses[0]} {pod('n2').addresses[0]}")
        require("why names the port", "6083" in shown, shown)
    status_shows("^Healthy")
    lab("daemon freeze n2 node-agent")
    forged = json.dumps(states()[1] | {"keys": {"1": "A" * 42 + "E="}}, separators=(",", ":"))
    lab(f"kubectl annotate --overwrite node n2 {STATE}={forged}")
    # Only a node that has something to send repeats its handshake.
    ping = ["ip", "netns", "exec", pod("n2").netns, "ping", "-q", pod("n1").addresses[0]]
    with subprocess.Popen(ping) as sender:
        try:
            status_shows("WireGuardWrongKey.* from n1 to n2")
        finally:
            sender.kill()
    lab("daemon thaw n2 node-agent")
    status_shows("^Healthy")
    # The same happens to a node without the module.
    lab("daemon end n2 node-agent")
    shell("n2", "ip link delete noverlay-wg1")
    with HOSTS[1].open("UDP", "::") as squatter:
        squatter.bind(("::", 6083))
        lab("daemon start n2 node-agent")
        status_shows("WireGuardUnavailable.*another program uses UDP port 6083")
        seen = attempt("pod add n2 refused")
        require("such a node starts no pod", "cannot encrypt" in seen, seen)
    status_shows("^Healthy")


HOSTS = [peer(node, underlay(number)[1]) for number, node in enumerate(NODES, 1)]
OUTSIDE = peer("outside", underlay(100)[1])


def main() -> None:
    for end in *map(pod, NODES), HOSTS[2]:
        streams.serve(end)
    forged = pod("n2").addresses[0]
    require("a pod's address passes in clear text", arrives(forged))
    with streaming("turning encryption on"):
        with capture("the rollout", is_clear=True):
            configure("wireguard", "n1", "n2")
            status_shows("encryption: changing.*without it: n3")
        configure("wireguard", "n3")
        status_shows("encryption: encrypted with WireGuard\n")
        with capture("a rotation and a join"):
            rotate()
            join_and_leave()
    require("a pod's address is dropped in clear text", not arrives(forged))
    lab("daemon end n1 node-agent")
    shell("n1", "nft flush ruleset")
    require("that holds after a flush without the node-agent", not arrives(forged))
    with capture("a flush without the node-agent"):
        opened = streams.Stream(pod("n1"), forged, streams.PORT)
        require("pods still communicate", (seen := opened.end()) == "survived", seen)
    lab("daemon start n1 node-agent")
    status_shows("^Healthy")
    require("an external host reaches a pod", arrives(OUTSIDE.addresses[0]))
    shown = attempt(f"noverlay why {pod('n1').addresses[0]} {forged}")
    require("why knows of the encryption", "WireGuard encrypts" in shown, shown)
    with capture("faults"):
        faults()
    with streaming("turning encryption off"):
        configure("none", *NODES)
        wait_for("the annotations go", lambda: json.dumps(states()), r"^\[{}, {}, {}\]$")
    left = shell("n1", "ip link; ip -6 rule; ip -6 route show table all; nft list tables")
    remains = re.findall(r"noverlay-(?:wg|encryption|handshakes)|(?:table|lookup) [689]\b", left)
    require("nothing remains on a node", not remains, left)


if __name__ == "__main__":
    main()
