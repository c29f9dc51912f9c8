"""The fabric of the lanes' EVPN network. The router passes EVPN routes on, but is no VTEP."""

import shlex

from machinelab import bgp, cluster, host

from .population import NODES
from .probe import KERNEL_VXLAN
from .site import Site

GUIDE_ROUTER = "172.30.0.100"


def connect(site: Site) -> None:
    router = site.segment["outside"][0]
    for node in NODES:
        directory = shlex.split(site.probe_command(node))[-1]
        site.shell(node, f"install -D /dev/null {directory}/{KERNEL_VXLAN}; sync")
    guide = cluster.commands("docs/evpn.md", "Connect the nodes to the fabric")
    objects = "\n".join(guide[1 : guide.index("END")])
    site.kubectl("apply -f -", objects.replace(GUIDE_ROUTER, router))


def start_router(site: Site, patience: int) -> None:
    """The router gets the output of `noverlay router-config`, which needs an EVPN network."""
    router, text = site.segment["outside"][0], ""

    def is_complete() -> None:
        nonlocal text
        words = ["router-config", "--format=frr", f"--router={router}", "--request-timeout=1m"]
        text = host.run(*site.client("noverlay", words))
        host.require(text.count("address-family l2vpn evpn") == len(NODES), text)
        host.require("198.18.10.0/24" in text, f"the VTEPs' range is missing: {text}")

    host.until("the router's configuration", is_complete, patience)
    words = ["unshare", "--mount", "sh", "-ec", bgp.ROUTER_SCRIPT, "router", text]
    site.start_outside("frr", shlex.join(words))
