"""With a local gateway, the host translates external frontends straight to endpoints."""

from dataclasses import replace
from functools import partial

from .features import expect, sees
from .lab import Lab
from .objects import Endpoint, Service, create
from .sockets import serve

JOIN = "100.64.0.0", "fd98::"
HIGH_PORT = 40000


def _stateless_clients(lab: Lab) -> bool:
    return "32768" in lab.on("n1", "ovn-nbctl --bare --columns=match find acl priority=0")


def _chooses(lab: Lab) -> bool:
    return "goto choose" in lab.on("n1", "nft list map inet noverlay-services choosers-v4")


def host_choice(lab: Lab) -> None:
    if lab.has_bypass or lab.is_overlay:
        return
    serve(second := replace(lab.pod, name="p8085"), 8085)
    endpoints = [Endpoint(lab.pod), Endpoint(second, 8085), Endpoint(lab.other_pod)]
    create(lab, service := Service(69, endpoints))
    for family, ip in enumerate(service.node_port.addresses):
        answers = {lab.outside.ask(ip, service.node_port.port) for _ in range(80)}
        local = {f"{peer.name} {JOIN[family]}" for peer in (lab.pod, second)}
        lab.check("all endpoints", answers, local | {sees(lab.other_pod, lab.host)[family]})

    # The host's own firewall may know only the path through the gateway router.
    chain = "chain forward { type filter hook forward priority 0; iifname eth0 oifname eth0 drop; }"
    lab.on("n1", f"nft 'table inet own {{ {chain}; }}'")
    lab.eventually("the host stops choosing", partial(_chooses, lab), False)
    lab.on("n1", "nft delete table inet own")
    lab.eventually("the host chooses again", partial(_chooses, lab), True)

    # The management port must track such a port again, because it balances this Service.
    lab.check("the stateless ACLs", _stateless_clients(lab), True)
    serve(high := replace(lab.pod, name="high"), HIGH_PORT)
    lab.kubectl(f"delete endpointslices -l kubernetes.io/service-name={service.name}")
    create(lab, Service(69, [Endpoint(high, HIGH_PORT)], external="Local"))
    expect(lab, lab.outside, service.node_port, sees(high, lab.outside))
    lab.kubectl(f"delete service {service.name}")
    lab.eventually("the stateless ACLs return", partial(_stateless_clients, lab), True)
