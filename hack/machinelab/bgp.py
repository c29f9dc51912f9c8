"""A machine that reaches everything only over unnumbered BGP, and the router's side of that."""

import json
from collections.abc import Sequence
from typing import Any

from . import checks, cluster, host, workload
from .cluster import kubectl
from .machine import Machine
from .setups import REMOTE, ROUTER

OVERLAY = "manifests/overlays/cni-routed"
BOOTSTRAP = host.CHECKOUT / OVERLAY / "bootstrap"
FILE = "/etc/noverlay/bootstrap.yaml"
# The router's daemons get their own directories. A busy host needs slow BFD timers.
ROUTER_SCRIPT = """
for directory in /run /var/tmp /var/lib /etc/frr; do mount -t tmpfs none $directory; done
install -d -o frr /run/frr /var/lib/frr
# The kernel deletes nexthop objects when a machine powers off, and zebra 8.4 does not notice.
echo no zebra nexthop kernel enable >/etc/frr/zebra.conf
cat >/etc/frr/bfdd.conf <<END
bfd
 profile slow
  receive-interval 5000
  transmit-interval 5000
END
cat >/etc/frr/bgpd.conf <<END
$1
END
for name in zebra bfdd bgpd; do
    touch /etc/frr/$name.conf
    /usr/lib/frr/$name --daemon --vty_port 0 --config_file /etc/frr/$name.conf
done
exec sleep infinity
"""
UNNUMBERED = f"""
router bgp 65000
 bgp router-id {ROUTER}
 no bgp ebgp-requires-policy
 neighbor n2 interface remote-as external
 neighbor n2 bfd profile slow
 neighbor 192.0.2.11 remote-as external
 address-family ipv4 unicast
  neighbor n2 default-originate
"""
UPLINK = """
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: uplinks}
spec:
  bgp:
    bfdProfiles:
    - name: uplink
    routers:
    - asn: 65011
      id: 198.18.0.12
      prefixes: [198.18.0.12/32]
      neighbors:
      - interface: nic0
        dynamicASN: external
        bfdProfile: uplink
        enableGracefulRestart: true
        toAdvertise: {allowed: {mode: all}}
        toReceive: {allowed: {mode: all}}
"""
OBJECTS = f"""
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {{name: n1, namespace: frr-k8s-system, labels: {{network: default}}}}
spec:
  nodeSelector: {{matchLabels: {{kubernetes.io/hostname: n1}}}}
  bgp: {{routers: [{{asn: 65010, neighbors: [{{address: {ROUTER}, asn: 65000}}]}}]}}
---
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {{name: n2, namespace: frr-k8s-system, labels: {{network: default}}}}
spec:
  nodeSelector: {{matchLabels: {{kubernetes.io/hostname: n2}}}}
  bgp:
    routers:
    - asn: 65011
      neighbors: [{{interface: nic0, dynamicASN: external, enableGracefulRestart: true}}]
---
apiVersion: k8s.ovn.org/v1
kind: RouteAdvertisements
metadata: {{name: default}}
spec:
  advertisements: [PodNetwork]
  frrConfigurationSelector: {{matchLabels: {{network: default}}}}
  networkSelectors: [{{networkSelectionType: DefaultNetwork}}]
  nodeSelector: {{}}
"""


def start_router() -> None:
    host.run(*host.IN_LAN, "ip", "link", "set", "n2", "nomaster")
    start_frr(UNNUMBERED)


def start_frr(bgpd: str) -> None:
    host.run(*host.IN_LAN, "sysctl", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
    host.start("frr", "unshare", "--mount", "sh", "-ec", ROUTER_SCRIPT, "router", bgpd)


def upload_service(node: Machine) -> None:
    for name in ("install.sh", "noverlay-frr.service"):
        node.upload(BOOTSTRAP / name, f"bootstrap/{name}")


def install_service(node: Machine) -> None:
    upload_service(node)
    node.shell(f"install -D /dev/stdin {FILE}", stdin=UPLINK)
    node.shell(f"sed -i 's/$/ --node-ip={node.address}/' /etc/default/kubelet")
    workload.expect(node, None, {f"http,{REMOTE},80": "failed.*unreachable"})
    host.say(node.shell("bootstrap/install.sh").strip())


def expect_owner(node: Machine, cgroup: str) -> None:
    owners = node.shell("ps -C bgpd -o cgroup:500=").split()
    host.require(len(owners) == 1 and cgroup in owners[0], f"bgpd runs in {owners}")


def service_replaces_pods(node: Machine) -> None:
    def advertises_only_its_address() -> None:
        expect_owner(node, "noverlay-frr.service")
        words = ("ip", "-json", "route", "show", "dev", node.name)
        routes: list[dict[str, Any]] = json.loads(host.run(*host.IN_LAN, *words))
        host.require([r["dst"] for r in routes] == [node.address], f"the router has {routes}")
        checks.hosts_work([node])

    # kubeadm stops the pods in any order. CNI DEL must meet its timeout even if OVN is first.
    northbound = 'labels."io.kubernetes.container.name"==northbound'
    node.shell(
        "systemctl stop kubelet; ctr -n k8s.io tasks ls -q >tasks; "
        f"ctr -n k8s.io containers ls -q '{northbound}' | grep -Fxf tasks"
        " | xargs -n1 ctr -n k8s.io tasks kill -s KILL"
    )
    output = node.shell("kubeadm reset --force 2>&1")
    host.require("Failed to remove containers" not in output, f"kubeadm reset printed {output}")
    host.until("the host's FRR", advertises_only_its_address)
    host.say(f"ok: without pods, {node.name} is reachable and advertises no pod subnet")


def long_connection_works(node: Machine, server: Machine) -> None:
    """It lasts for several leases of the connection cache, over an unnumbered next hop."""
    server.shell("systemd-run socat TCP4-LISTEN:7007,reuseaddr PIPE")
    host.until("the server", lambda: server.shell("ss -Hltn sport = 7007 | grep ."))
    client = f"{workload.in_pod()} socat -t5 - TCP4:{server.address}:7007"
    echoed = node.shell(f"for n in $(seq 60); do echo $n; sleep 0.1; done | {client}").split()
    host.require(len(echoed) == 60, f"the connection stalled after {len(echoed)} of 60 lines")


def join_and_reboot(machines: Sequence[Machine]) -> None:
    first, node = machines
    start_router()
    cluster.upload(machines)
    first.shell(f"sed -i 's/= managed/= unmanaged/' {OVERLAY}/noverlay.conf")
    lines = cluster.quick_start()
    init = next(n for n, line in enumerate(lines) if line.startswith("kubeadm init"))
    wait = next(n for n, line in enumerate(lines) if line.startswith("kubectl wait"))
    cluster.follow(machines, lines[:init], {})
    install_service(node)
    cluster.follow(machines, lines[init:wait], {})
    kubectl("wait --for=condition=Established crds --all --timeout=5m")
    kubectl("apply -f -", stdin=OBJECTS)
    cluster.follow(machines, lines[wait:], {})
    workload.create(machines)
    checks.everything_works(machines, "a join over BGP")
    expect_owner(node, "kubepods")
    long_connection_works(node, first)
    node.reboot()
    checks.everything_works(machines, "a reboot of the BGP node")
    expect_owner(node, "kubepods")
    service_replaces_pods(node)
