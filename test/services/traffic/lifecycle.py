"""Services whose endpoints, owners and rows change."""

import re
from functools import partial
from itertools import product

from .features import expect, http_get
from .lab import Lab
from .networks import becomes
from .objects import Endpoint, Service, create
from .sockets import SILENCE


def terminating_endpoints(lab: Lab) -> None:
    """A terminating endpoint serves only while none is ready."""
    ending = Endpoint(lab.pod, conditions={"ready": False, "serving": True, "terminating": True})
    for is_ready, server in ((True, lab.host), (False, lab.pod)):
        other = Endpoint(lab.host, conditions={"ready": is_ready, "serving": is_ready})
        create(lab, service := Service(70, [ending, other]))
        for client in (lab.other_pod, lab.other_host):
            becomes(lab, client, service.cluster_ip, server.name)
        for to in service.exposed:
            expect(lab, lab.outside, to, server.name)


def health_check_port(lab: Lab) -> None:
    spec = {"healthCheckNodePort": 30079}
    create(lab, Service(71, [Endpoint(lab.pod)], external="Local", spec=spec))
    for host, status, count in ((lab.host, "200", 1), (lab.other_host, "503", 0)):
        for ip in host.addresses:
            reply = http_get(lab, ip, 30079, "/healthz")
            lab.check(f"health of {ip}", reply, status)
            lab.check(reply, f'"localEndpoints":{count}' in reply, True)


def steady_udp(lab: Lab) -> None:
    """Clients that keep their source port follow the endpoints, despite their conntrack entries."""
    service = Service(72, [])
    paths = [*product((lab.other_pod, lab.other_host), [service.cluster_ip])]
    paths += product((lab.outside, lab.host), [service.node_port])
    clients = {
        f"{client.name} to {ip}": partial(client.ask, ip, to.port, "UDP", source_port=7777)
        for client, to in paths
        for ip in to.addresses
    }
    # These packets leave entries from before the Service exists.
    for ask in clients.values():
        ask(timeout=0.3)
    for server in (lab.pod, lab.other_pod):
        service.endpoints = [Endpoint(server)]
        create(lab, service)
        for what, ask in clients.items():
            lab.eventually(what, partial(ask, timeout=SILENCE), server.name)


def address_conflict(lab: Lab) -> None:
    """The newer Service gets an event, and the address when the older one is deleted."""
    owner = Service(73, [Endpoint(lab.other_pod)])
    rival = Service(74, [Endpoint(lab.pod)], spec={"externalIPs": owner.external_ip.addresses})
    create(lab, owner, rival)
    expect(lab, lab.other_pod, rival.cluster_ip, lab.pod.name)
    expect(lab, lab.outside, owner.external_ip, lab.other_pod.name)
    events = "get events --field-selector reason=AddressConflict -o jsonpath={..message}"
    text = f":80/TCP is ignored because Service default/{owner.name} uses it"
    lab.eventually("event", lambda: text in lab.kubectl(events), True)
    lab.kubectl(f"delete service {owner.name}")
    becomes(lab, lab.outside, owner.external_ip, lab.pod.name)


def restart_and_repair(lab: Lab) -> None:
    """A restart removes only the deleted Services, and edits of the rows are undone."""

    def state() -> set[str]:
        script = """
            ovn-nbctl --columns=_uuid,name,vips,options list Load_Balancer
            nft --handle list table inet noverlay-services
            ovs-ofctl --no-stats dump-flows br-ex table=8
        """
        return {part.strip() for part in re.split("[\n,{}]", lab.on("n1", script))}

    kept, brief = (Service(number, [Endpoint(lab.pod)]) for number in (75, 76))
    create(lab, kept)
    before = state()
    lab.apply(brief.documents())
    becomes(lab, lab.outside, brief.node_port, lab.pod.name)
    with lab.reconfigured("n1", "", ""):
        lab.kubectl(f"delete service {brief.name}")
        expect(lab, lab.outside, brief.node_port, lab.pod.name)
    lab.eventually("differences after the restart", lambda: state() ^ before, set())
    lab.on("n1", f"ovn-nbctl lb-del Service_default/{kept.name}_TCP_cluster")
    lab.on("n1", "ovn-nbctl --wait=hv clear Logical_Switch n1 load_balancer_group")
    hairpin = f"{lab.pod.name} 169.254.0.5", f"{lab.pod.name} fd69::5"
    becomes(lab, lab.pod, kept.cluster_ip, hairpin)
    lab.eventually("differences after the repair", lambda: state() ^ before, set())
