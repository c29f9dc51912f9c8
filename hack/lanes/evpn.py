"""The fabric of the lanes' EVPN network. The router passes EVPN routes on, but is no VTEP."""

import shlex

from machinelab import bgp, cluster

from .population import NODES
from .probe import KERNEL_VXLAN
from .site import Site

GUIDE_ROUTER = "172.30.0.100"


def connect(site: Site) -> None:
    router, nodes = site.segment["outside"][0], [site.segment[node][0] for node in NODES]
    lines = ["router bgp 65000", f"bgp router-id {router}", "no bgp ebgp-requires-policy"]
    lines += [f"neighbor {node} remote-as external" for node in nodes]
    lines += ["address-family l2vpn evpn", *(f"neighbor {node} activate" for node in nodes)]
    words = ["unshare", "--mount", "sh", "-ec", bgp.ROUTER_SCRIPT, "router", "\n".join(lines)]
    site.start_outside("frr", shlex.join(words))
    for node in NODES:
        directory = shlex.split(site.probe_command(node))[-1]
        site.shell(node, f"install -D /dev/null {directory}/{KERNEL_VXLAN}; sync")
    guide = cluster.commands("docs/evpn.md", "Connect the nodes to the fabric")
    objects = "\n".join(guide[1 : guide.index("END")])
    site.kubectl("apply -f -", objects.replace(GUIDE_ROUTER, router))
