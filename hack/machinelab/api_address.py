"""Two control-plane nodes share the API server's address, as docs/api-server-address.md says."""

import re
import time
from collections.abc import Sequence
from functools import partial
from itertools import permutations

from . import bgp, checks, cluster, host, scenarios
from .cluster import kubectl
from .machine import Machine
from .setups import ROUTER

ADDRESS = "198.18.1.1"
FAILOVER_SECONDS = 3
MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"
BGPD = f"""
router bgp 65000
 bgp router-id {ROUTER}
 no bgp ebgp-requires-policy
 neighbor nodes peer-group
 neighbor nodes remote-as external
 neighbor nodes bfd profile slow
 bgp listen range 192.0.2.0/24 peer-group nodes
"""


def _guide(heading: str) -> str:
    return "\n".join(cluster.commands("docs/api-server-address.md", heading))


def _next_hops() -> set[str]:
    return set(re.findall(r"via (\S+)", host.run(*host.IN_LAN, "ip", "route", "show", ADDRESS)))


def _is_served_by(machines: Sequence[Machine]) -> None:
    found = _next_hops()
    host.require(found == {m.address for m in machines}, f"the next hops are {found}")
    kubectl("get --raw /readyz --request-timeout=20s")


def _install(machines: Sequence[Machine]) -> None:
    first, second = machines
    bgp.start_frr(BGPD)
    scenarios.upload_for_e2e(machines, "cni-routed")
    cluster.follow(machines, [x for x in cluster.quick_start() if x.startswith("ctr")], {})
    for node in machines:
        bgp.upload_service(node)
        script = f"NODE_IP={node.address}; {_guide('Prepare each control-plane node')}"
        host.say(node.shell(script).strip())
    host.require(not _next_hops(), "the address is advertised without an API server")
    printed = first.shell(_guide("Create the cluster")).replace("\\\n", "")
    second.shell(re.findall(r"kubeadm join .*--control-plane.*", printed)[0])
    host.write(cluster.KUBECONFIG, first.shell("cat /etc/kubernetes/admin.conf"), 0o600)
    host.require(ADDRESS in cluster.KUBECONFIG.read_text(), "kubectl does not use the address")


def _works(machines: Sequence[Machine], after: str) -> None:
    host.until("both API servers", partial(_is_served_by, machines))
    for node in machines:
        host.until("FRR's pod", partial(bgp.expect_owner, node, "kubepods"))
    host.until("the pod network", partial(checks.is_healthy, machines))
    host.until("both API servers", partial(_is_served_by, machines))
    for node in machines:
        node.shell(_guide("Verify"))
    host.say(f"ok: both nodes serve {ADDRESS} after {after}")


def _fails_over(stopped: Machine, other: Machine) -> None:
    stopped.shell(f"pid=$(pidof kube-apiserver); mv {MANIFEST} .; kill -KILL $pid")
    began = time.monotonic()
    while stopped.address in _next_hops() and time.monotonic() < began + 60:
        time.sleep(0.05)
    took = time.monotonic() - began
    _is_served_by([other])
    stopped.shell(f"{cluster.ADMIN}; kubectl get --raw /readyz")
    host.require(took < FAILOVER_SECONDS, f"the failover took {took:.1f} s")
    host.say(f"ok: clients went to {other.name} {took:.1f} s after the other API server stopped")
    stopped.shell(f"mv kube-apiserver.yaml {MANIFEST}; sync")
    host.until("both API servers", partial(_is_served_by, [stopped, other]))


def scenario(machines: Sequence[Machine]) -> None:
    _install(machines)
    _works(machines, "the installation")
    for stopped, other in permutations(machines):
        _fails_over(stopped, other)
    for node in machines:
        host.kill(node.name)
    host.until("BFD", lambda: host.require(not _next_hops(), "the router has the route"), 30)
    host.each(Machine.boot_when_off, machines)
    _works(machines, "a power cut")
