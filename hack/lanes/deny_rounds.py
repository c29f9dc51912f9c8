"""Deletes and creates a NetworkPolicy and an EgressFirewall many times under a busy ovn-northd."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from machinelab import host

from .checks import Checker
from .policies import FIREWALL, NETWORK_POLICY
from .population import REMOTE, document, plain_pod
from .probe import SMALL
from .recreation import recomputes
from .site import Site
from .world import Object, World

ROUNDS, SERVICES = 200, 500
NAMESPACE, NODE = "rounds", "n1"
CLIENT, SERVER = f"{NAMESPACE}.client", f"{NAMESPACE}.server"
# Each round opens one and closes the other, so that the previous rules cannot pass for the new.
PORTS = (8084, 8085)
# Each change of an option makes ovn-northd rebuild all logical flows, but not the port groups.
WORK = (
    "for n in $(seq 20); do ovn-nbctl set NB_Global . options:ignore_lsp_down={}; sleep .05; done"
)


def _policies(port: int) -> list[Object]:
    ports = [{"protocol": "TCP", "port": port}]
    spec = {"podSelector": {"matchLabels": {"app": "server"}}, "ingress": [{"ports": ports}]}
    to = {"to": {"cidrSelector": "0.0.0.0/0"}}
    rules = [{"type": "Allow", "ports": ports} | to, {"type": "Deny"} | to]
    return [
        document(NETWORK_POLICY, f"{NAMESPACE}/deny", spec=spec),
        document(FIREWALL, f"{NAMESPACE}/default", spec={"egress": rules}),
    ]


def _services() -> Iterator[Object]:
    for number in range(SERVICES):
        service = document("Service", f"{NAMESPACE}/s{number}", spec={"ports": [{"port": 80}]})
        service["metadata"]["labels"] = {}
        yield service


@contextmanager
def _busy_northd(site: Site) -> Iterator[None]:
    done = threading.Event()

    def work() -> None:
        while not done.is_set():
            site.beside_ovn(NODE, WORK.format("$([ $((n % 2)) = 0 ] && echo true || echo false)"))

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
        host.require(thread.is_alive(), "ovn-northd got no work")
    finally:
        done.set()
        thread.join()


def _is_enforced(site: Site, world: World, allowed: int) -> None:
    targets = (world.ends[SERVER].addresses["primary"][0], REMOTE[0])
    cases = [(address, port) for address in targets for port in PORTS]
    requests = [("round", address, port, "TCP", SMALL, 0.6) for address, port in cases]
    answers = site.call(world, "ask", {CLIENT: requests})[CLIENT]
    is_right = [" " in answer for answer in answers] == [port == allowed for _, port in cases]
    host.require(is_right, f"only port {allowed} is allowed; {cases} got {answers}")


def deny_rounds(check: Checker) -> None:
    site, pods = check.site, ("client", "server")
    site.apply([document("Namespace", NAMESPACE), document("ServiceAccount", "rounds/default")])
    site.add_pods([plain_pod(f"{NAMESPACE}/{name}", NODE) for name in pods])
    site.apply([*_services(), *_policies(PORTS[1])])
    world, repairs = site.world(), recomputes(site)
    with _busy_northd(site):
        for number in range(ROUNDS):
            port = PORTS[number % 2]
            objects = "\n".join(map(json.dumps, _policies(port)))
            site.kubectl("replace --force --validate=false -f -", objects)
            host.until(f"round {number + 1}", partial(_is_enforced, site, world, port), 30)
    host.require(recomputes(site) == repairs, "a node-agent had to repair the Southbound database")
    host.say(f"ok: both policies were enforced after each of {ROUNDS} recreations")
    for name in pods:
        site.remove_pod(NAMESPACE, name)
    site.kubectl(
        f"delete services,networkpolicies,egressfirewalls --all -n {NAMESPACE} --wait=false"
    )
