"""A dual-stack cluster with mixed networks and unmanaged routing."""

import json
from collections.abc import Sequence
from functools import partial
from itertools import permutations

from . import (
    api_address,
    bgp,
    checks,
    egress,
    firewalls,
    flannel,
    host,
    interference,
    layouts,
    scenarios,
    workload,
)
from .cluster import ADMIN, kubectl
from .machine import Machine
from .setups import REMOTE, ROUTER, ROUTER_V6

Machines = Sequence[Machine]
ROUTED = ("default", "red")
NAMESPACES = (*ROUTED, "green", "blue")
REFLECTOR = f"""
router bgp 64512
 bgp router-id {ROUTER}
 neighbor nodes peer-group
 neighbor nodes remote-as internal
 neighbor nodes bfd
 bgp listen range 192.0.2.0/24 peer-group nodes
 bgp listen range 2001:db8::/64 peer-group nodes
 address-family ipv4 unicast
  neighbor nodes route-reflector-client
 address-family ipv6 unicast
  neighbor nodes activate
  neighbor nodes route-reflector-client
"""
ROUTING = f"""
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {{name: router, namespace: frr-k8s-system, labels: {{router: ""}}}}
spec:
  bgp:
    routers:
    - asn: 64512
      neighbors:
      - {{address: {ROUTER}, asn: 64512, connectTime: 2s}}
      - {{address: "{ROUTER_V6}", asn: 64512, connectTime: 2s}}
---
apiVersion: k8s.ovn.org/v1
kind: RouteAdvertisements
metadata: {{name: pods}}
spec:
  advertisements: [PodNetwork, EgressIP]
  frrConfigurationSelector: {{matchLabels: {{router: ""}}}}
  nodeSelector: {{}}
  networkSelectors:
  - networkSelectionType: DefaultNetwork
  - networkSelectionType: ClusterUserDefinedNetworks
    clusterUserDefinedNetworkSelector:
      networkSelector: {{matchLabels: {{k8s.ovn.org/metadata.name: red}}}}
"""
NETWORK = """
apiVersion: v1
kind: Namespace
metadata: {name: NAME, labels: {k8s.ovn.org/primary-user-defined-network: ""}}
---
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: NAME}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: NAME}}
  network: """


def _layer3(number: int) -> dict[str, object]:
    subnets = [{"cidr": f"10.1{number}.0.0/16"}, {"cidr": f"fd{number}::/48"}]
    return {"topology": "Layer3", "layer3": {"role": "Primary", "subnets": subnets}}


def networks_work(machines: Machines) -> None:
    options = {"outboundSNAT": "Enabled", "routing": "Unmanaged"}
    layer2 = {"role": "Primary", "subnets": ["10.152.0.0/24", "fd52::/64"]}
    for name, network in (
        ("red", _layer3(50) | {"transport": "NoOverlay", "noOverlay": options}),
        ("green", _layer3(51)),
        ("blue", {"topology": "Layer2", "layer2": layer2}),
    ):
        kubectl("apply -f -", stdin=NETWORK.replace("NAME", name) + json.dumps(network))
    for name in NAMESPACES:
        workload.create(machines, name)
    for name in NAMESPACES:
        host.until(f"network {name}", partial(workload.check, machines, name, name not in ROUTED))
        host.say(f"ok: pods, Services and node ports work on network {name}")
    for name, machine in ((name, machine) for name in NAMESPACES for machine in machines):
        script = f"wget -qO- -T 20 http://{machines[0].name}.{name}"
        kubectl(f"exec -n {name} {machine.name} -- sh -c '{script}'")
    host.until("the verdict", lambda: checks.is_healthy(machines))
    host.say("ok: pods of all networks resolve their Services")


def _remote_pods(namespace: str, result: str) -> dict[str, str]:
    return {f"http,{a},80": result for a in workload.servers(namespace)["n2"].addresses}


def are_isolated(machines: Machines) -> None:
    for source, target in permutations(NAMESPACES, 2):
        # An unadvertised network leaves with the node's address, and then counts as that host.
        if source in ROUTED or target not in ROUTED:
            workload.expect(machines[0], source, _remote_pods(target, "failed.*"))
    host.say("ok: the networks are isolated")


def only_overlays_need_geneve(machines: Machines) -> None:
    chain = "{ type filter hook input priority -300; udp dport 6081 drop; }"
    machines[1].shell("nft -f -", stdin=f"table inet lane {{ chain tunnels {chain}; }}\n")
    for name in NAMESPACES:
        result = workload.ANY_ADDRESS if name in ROUTED else "failed.*"
        workload.expect(machines[0], name, _remote_pods(name, result))
    machines[1].shell("nft delete table inet lane")
    host.say("ok: blocking Geneve stops only the overlay networks")


def disable_snat(machines: Machines) -> None:
    path = "manifests/overlays/cni"
    edit = f"sed -i '/^outbound-snat/s/enabled/disabled/' {path}/noverlay.conf"
    machines[0].shell(f"{ADMIN}; {edit}; kubectl apply -k {path}")
    options = json.dumps({"outboundSNAT": "Disabled", "routing": "Unmanaged"})
    kubectl(f"annotate cudn red 'noverlay.io/no-overlay={options}'")
    kubectl("rollout status daemonsets,deployments -n noverlay-system --timeout=10m")
    for name, machine in ((name, machine) for name in ROUTED for machine in machines):
        pod = workload.servers(name)[machine.name].addresses[0]
        leaves = partial(workload.expect, machine, name, {f"http,{REMOTE},80": pod})
        host.until(f"{pod} to keep its address", leaves)
        workload.expect(None, None, {f"http,{pod},80": ROUTER})
    host.until("the verdict", lambda: checks.is_healthy(machines))
    host.say("ok: without outbound SNAT, the router sees and reaches the pods' addresses")


def unmanaged(machines: Machines) -> None:
    bgp.start_frr(REFLECTOR)
    scenarios.install_for_e2e(machines, "cni", routing=ROUTING)
    networks_work(machines)
    are_isolated(machines)
    only_overlays_need_geneve(machines)
    disable_snat(machines)
    # BFD comes last, because a busy host pauses the machines for longer than its detection time.
    profile = "bfdProfiles: [{name: fast, transmitInterval: 1000, receiveInterval: 1000}]"
    with_bfd = ROUTING.replace("routers:", f"{profile}\n    routers:")
    kubectl("apply -f -", stdin=with_bfd.replace("2s}", "2s, bfdProfile: fast}"))
    egress.survives_power_loss(machines, "198.51.100.10", "2001:db8:3::10")


SCENARIOS = scenarios.SCENARIOS | {
    "unmanaged": (("networkd-static", "nm-static"), unmanaged),
    "api-address": (("networkd-static", "networkd-static"), api_address.scenario),
    "firewalls": (("networkd-dhcp", "nm-dhcp"), firewalls.scenario),
    "interference": (("networkd-static", "nm-static"), interference.scenario),
    "layouts": (("networkd-static", "networkd-static"), layouts.scenario),
    "flannel": (("networkd-static", "networkd-static"), flannel.scenario),
}
