"""A UDP peer that keeps sending to an EgressService must reach the pod that replaces the first."""

import json
import secrets
from functools import partial
from ipaddress import ip_network

from machinelab import host

from .checks import Checker
from .population import BALANCERS, REMOTE, document, plain_pod
from .probe import PORTS
from .site import Site
from .world import Object, World

NAMESPACE, SERVICE, SIP = "open", "phone", 5060
# The external machine routes load-balancer IPs to this node.
HOST = "n1"
ADDRESSES = tuple(str(ip_network(cidr)[99]) for cidr in BALANCERS)


def _service() -> Object:
    ports = [{"name": "sip", "protocol": "UDP", "port": SIP, "targetPort": PORTS[0]}]
    spec: Object = {"type": "LoadBalancer", "ipFamilyPolicy": "RequireDualStack"}
    spec |= {"selector": {SERVICE: ""}, "ports": ports}
    status = {"loadBalancer": {"ingress": [{"ip": address} for address in ADDRESSES]}}
    return document("Service", f"{NAMESPACE}/{SERVICE}", spec=spec, status=status)


def _old_pod_calls(site: Site, world: World) -> None:
    """The pod uses the Service's port, so the peer's datagrams are replies for the host."""
    old = world.ends[f"{NAMESPACE}.old"]
    site.call(world, "send", {old.name: [("", SIP, peer, SIP, "call") for peer in REMOTE]})
    for family, pod, address in zip("46", old.addresses["primary"], ADDRESSES, strict=True):
        shown = site.shell(HOST, f"conntrack -L -f ipv{family} -p udp --sport {SIP}")
        entries = [line for line in shown.splitlines() if f"src={pod} " in line]
        is_translated = any(f"dst={address} sport={SIP} dport={SIP}" in line for line in entries)
        host.require(is_translated, f"{HOST} does not translate {pod} to {address}: {shown}")


def _peer_sends(site: Site, world: World) -> str:
    """Returns the start of the datagrams' tokens."""
    run = secrets.token_hex(4)
    pairs = zip("46", REMOTE, ADDRESSES, strict=True)
    site.call(world, "send", {"outside": [(a, SIP, b, SIP, run + name) for name, a, b in pairs]})
    return run


def _new_pod_hears(site: Site, world: World) -> None:
    run, new = _peer_sends(site, world), f"{NAMESPACE}.new"
    tokens = {token for token, _ in site.call(world, "arrivals", {new: run})[new]}
    host.require(tokens == {f"{run}4", f"{run}6"}, f"{new} received only {tokens}")


def _why_agrees(site: Site) -> None:
    inbound = site.noverlay(f"why {REMOTE[0]} {ADDRESSES[0]} --port {SIP} --protocol UDP")
    shown = json.dumps(inbound)
    host.require(inbound["state"] != "Broken" and f"{NAMESPACE}/new" in shown, shown)
    shown = json.dumps(site.noverlay(f"why {NAMESPACE}/new {REMOTE[0]}"))
    host.require(f"from {HOST} as {ADDRESSES[0]}" in shown, shown)


def rollout(check: Checker) -> None:
    site, pods = check.site, ["new", "old"]
    site.kubectl(f"label node {HOST} node.kubernetes.io/exclude-from-external-load-balancers-")
    # On the host itself, the CNI plugin's DEL would delete the entries.
    site.add_pods([plain_pod(f"{NAMESPACE}/{name}", "n2", SERVICE) for name in pods])
    try:
        site.add_services([_service()])
        spec = {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": HOST}}}
        site.apply([document("EgressService", f"{NAMESPACE}/{SERVICE}", spec=spec)])
        world = site.world()
        host.until("the EgressService", partial(_old_pod_calls, site, world), check.patience)
        _peer_sends(site, world)
        site.remove_pod(NAMESPACE, pods.pop())
        # Each attempt refreshes the old pod's entries, so they cannot expire.
        host.until("the peer's datagrams", partial(_new_pod_hears, site, world), check.patience)
        _why_agrees(site)
    finally:
        site.kubectl(f"delete egressservice,service {SERVICE} -n {NAMESPACE} --ignore-not-found")
        owned = f"-l kubernetes.io/service-name={SERVICE} --ignore-not-found"
        site.kubectl(f"delete endpointslices -n {NAMESPACE} {owned}")
        for name in pods:
            site.remove_pod(NAMESPACE, name)
    host.say("ok: a UDP peer reached the new pod of an EgressService")
