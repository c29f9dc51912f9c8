"""Namespaced UserDefinedNetworks: what a tenant gets, and what only an administrator can add."""

from functools import partial

from . import metallb, networks
from .features import direct, expect, sees
from .lab import NODES, Lab, Object
from .networks import becomes, has_reason, layer3, learned
from .sockets import Peer
from .transport import reports

SUBNETS = ("10.170.0.0/16", "fd70::/48")
NO_OVERLAY = '{"outboundSNAT":"Disabled","routing":"Managed"}'
# These work on a ClusterUserDefinedNetwork or a namespace, and must not work here.
SELF_GRANTED = {
    "labels": {"tenant": "shop"},
    "annotations": {
        "noverlay.io/no-overlay": NO_OVERLAY,
        "noverlay.io/advertised-subnets": ",".join(SUBNETS),
    },
}


def _network(name: str, *cidrs: str) -> list[Object]:
    kind, spec = "UserDefinedNetwork", layer3(*cidrs)
    network = networks.document(networks.OVN, kind, "net", spec, namespace=name, **SELF_GRANTED)
    return [networks.namespace(name), network]


def _mistakes_affect_only_the_tenant(lab: Lab) -> None:
    for cidr, text in (("172.30.0.0/16", "address of node n1"), ("10.254.0.0/16", "Service CIDR")):
        lab.apply(_network("bad", cidr))
        has_reason(lab, "udn net -n bad", "NetworkCreated", "SubnetsInUse")
        reports(lab, "Healthy", "bad/net", text)
        lab.kubectl("delete udn net -n bad")
    objects = _network("bad", "10.171.0.0/30")
    objects[1]["spec"]["layer3"]["subnets"][0]["hostSubnet"] = 31
    lab.apply(objects)
    has_reason(lab, "udn net -n bad", "NetworkCreated", "NetworkNotSupported")
    lab.kubectl("delete udn net -n bad")


def _grant(lab: Lab, pods: list[Peer], server: Peer) -> None:
    annotate = "annotate --overwrite namespace shop noverlay.io/"
    reason = partial(has_reason, lab, "udn net -n shop")
    lab.kubectl(f"{annotate}advertised-subnets={SUBNETS[0]}")
    reason("AdvertisementAllowed", "SubnetsNotGranted")
    lab.check("routes without a grant", learned(lab), "")
    lab.kubectl(f"{annotate}advertised-subnets={','.join(SUBNETS)}")
    for pod in pods:
        becomes(lab, pod, direct(server), sees(server, pod))
        becomes(lab, lab.outside, direct(pod), sees(pod, lab.outside))
    lab.kubectl(f"{annotate}no-overlay={NO_OVERLAY}")
    reason("TransportAccepted", "NoOverlayTransportAccepted")
    for node in NODES:
        tunnels = "ovn-nbctl ls-list | grep shop_net_transit || true"
        lab.eventually("the tunnels are gone", partial(lab.on, node, tunnels), "")
    networks.are_connected(lab, pods)
    networks.cannot_reach(lab, lab.pod, pods[1])
    reports(lab, "Healthy", "shop/net")
    lab.check("why", lab.noverlay("why shop/a shop/b").split()[0], "Healthy:")
    lab.apply(_network("shop", *SUBNETS, "8.8.0.0/16"))
    reports(lab, "subnet 8.8.0.0/16 is outside")
    written = lab.kubectl("get frrconfigurations,net-attach-def -A -o json")
    lab.check("the added subnet is in use", "8.8.0.0" in written, False)
    lab.kubectl(f"{annotate}advertised-subnets- noverlay.io/no-overlay-")
    lab.eventually("routes after the revocation", partial(learned, lab), "")
    becomes(lab, pods[0], direct(server), sees(server, lab.host))
    networks.are_connected(lab, pods)


def tenant_networks(lab: Lab) -> None:
    server = networks.external_host(lab, "server", ("198.51.100.78", "2001:db8:78::1"))
    overlapped = networks.external_host(lab, "overlapped", ("10.170.0.99", "fd70::99"))
    _mistakes_affect_only_the_tenant(lab)
    with metallb.router(lab):
        lab.apply(networks.advertisement("shop", lab.outside.addresses))
        lab.apply(_network("shop", *SUBNETS) + _network("twin", *SUBNETS))
        for name in ("shop", "twin"):
            networks.is_built(lab, f"{name}_net")
        shop, twin = (networks.add_pods(lab, name) for name in ("shop", "twin"))
        for pods in (shop, twin):
            networks.are_connected(lab, pods)
            expect(lab, pods[0], direct(server), sees(server, lab.host))
        for client in (lab.pod, lab.host):
            expect(lab, client, direct(overlapped), sees(overlapped, lab.host))
        networks.has_node_ports(lab, [lab.outside], networks.has_service(lab, shop, 83))
        _grant(lab, shop, server)
        networks.are_connected(lab, twin)
        networks.withdraw(lab, "shop")
    lab.kubectl("delete udn --all -A --wait=false")
    reports(lab, "network in use by the following pods")
    for name in ("shop", "twin"):
        networks.remove_pods(lab, name)
    for name in ("shop", "twin"):
        networks.is_built(lab, f"{name}_net", expected=False)
    nodes = partial(lab.kubectl, "get nodes,udn -A -o json")
    lab.eventually("subnets of deleted networks", lambda: "10.170." in nodes(), False)
