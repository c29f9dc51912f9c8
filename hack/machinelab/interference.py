"""Other software changes a node. noverlay repairs each change, or names it."""

import json
from collections.abc import Sequence

from . import checks, cluster, findings, host, scenarios, workload
from .cluster import get, kubectl
from .machine import Machine

Machines = Sequence[Machine]
LIST = "/etc/cni/net.d/10-noverlay.conflist"


def _restart(name: str) -> None:
    own = f"--field-selector=spec.nodeName=n2 -l app.kubernetes.io/name={name}"
    kubectl(f"delete pods -n noverlay-system {own}")


def _eventually(machine: Machine, script: str) -> None:
    host.until(script, lambda: machine.shell(script))


def _why_names(pod: str, cause: str) -> None:
    answer = checks.noverlay(f"why default/n1 default/{pod} -o json")
    host.require(cause in answer and '"Healthy"' not in answer, answer)


def shadowing_file(machines: Machines) -> None:
    node = machines[1]
    ipam = {"type": "host-local", "subnet": "10.85.0.0/16"}
    bridge = json.dumps({"cniVersion": "0.4.0", "name": "old", "type": "bridge", "ipam": ipam})
    node.shell("cp /usr/lib/cni/{bridge,host-local} /opt/cni/bin")
    node.shell("cat >/etc/cni/net.d/10-crio-bridge.conf", bridge)
    advice = findings.named(node, "CniConfigurationShadowed")
    _why_names("n2", "CniConfigurationShadowed")
    kubectl("""run old --image=nginx --overrides='{"spec": {"nodeName": "n2"}}'""")
    kubectl("wait pod old --for=condition=Ready --timeout=3m")
    findings.named(node, "PodsNotAttached", ": default/old (10.85.")
    findings.follow(node, advice)
    _why_names("old", "PodsNotAttached")
    metrics = "busybox wget -qO- http://127.0.0.1:9161/metrics"
    _eventually(node, f"{metrics} | grep 'host_fault.*PodsNotAttached.* 1'")
    kubectl("delete pod old --grace-period=1")


def stale_rules(machines: Machines) -> None:
    node = machines[1]
    for script in (
        "iptables-nft -t nat -N KUBE-SERVICES",
        "iptables-legacy -t nat -N KUBE-SERVICES",
        "nft 'table ip kube-proxy { chain services {}; }'",
    ):
        node.shell(script)
        findings.follow(node, findings.named(node, "KubeProxyRules", f"run: {script.split()[0]}"))


def forward_policies(machines: Machines) -> None:
    node = machines[1]
    node.shell("iptables-legacy -P FORWARD DROP")
    _eventually(node, "iptables-legacy -C FORWARD -j NOVERLAY-FORWARD")
    rules = "ct state vmap { established : accept }; meta l4proto { icmp, icmpv6 } accept"
    chain = f"type filter hook forward priority 0; policy drop; {rules}"
    node.shell(f"nft 'table inet own {{ chain routed {{ {chain}; }}; }}'")
    findings.follow(node, findings.named(node, "FirewallDropsPodTraffic", "inet own routed"))
    host.until("the packets", lambda: workload.check(machines))
    node.shell("nft delete table inet own")


def icmp_only_underlay(machines: Machines) -> None:
    subnet = workload.servers()["n2"].addresses[0].rpartition(".")[0] + ".0/24"
    chain = f"type filter hook forward priority 0; ip daddr {subnet} ip protocol != icmp drop"
    host.run(*host.IN_LAN, "nft", f"table bridge icmp-only {{ chain filtered {{ {chain}; }}; }}")
    findings.named(machines[1], "OnlyIcmpPasses", "of n1")
    host.run(*host.IN_LAN, "nft", "delete table bridge icmp-only")


def calico_condition(_: Machines) -> None:
    patch = {"status": {"conditions": [{"type": "NetworkUnavailable", "status": "True"}]}}
    kubectl(f"patch node n2 --subresource=status -p '{json.dumps(patch)}'")
    kubectl("wait node n2 --for=condition=NetworkUnavailable=False --timeout=3m")
    taint = "node.cloudprovider.kubernetes.io/uninitialized"
    kubectl(f"taint node n2 {taint}=true:NoSchedule")
    _restart("cluster-manager")
    kubectl("rollout status deployment/cluster-manager -n noverlay-system --timeout=3m")
    kubectl(f"taint node n2 {taint}-")


def stopped_switch(machines: Machines) -> None:
    """Without the kubelet and its supervisor, Open vSwitch stays down."""
    kubectl("label node n1 node.kubernetes.io/exclude-from-external-load-balancers-")
    machines[1].shell("systemctl stop kubelet; kill -KILL $(ps -o ppid= -C ovs-vswitchd)")
    kubectl("wait node n2 --for=condition=NetworkUnavailable --timeout=1m")
    machines[1].shell("systemctl start kubelet")
    kubectl("wait node n2 --for=condition=NetworkUnavailable=False --timeout=5m")


def changed_mac(machines: Machines) -> None:
    node = machines[1]
    original = node.shell(f"cp /usr/lib/cni/tuning /opt/cni/bin; cat {LIST}")
    chained = json.loads(original)
    chained["plugins"].append({"type": "tuning", "mac": "02:00:00:00:00:55"})
    node.shell(f"cat >{LIST}.new; mv {LIST}.new {LIST}", json.dumps(chained))
    kubectl("""run tuned --image=nginx --overrides='{"spec": {"nodeName": "n2"}}'""")
    findings.named(node, "PodMacChanged", "default/tuned (02:00:00:00:00:55")
    _why_names("tuned", "PodMacChanged")
    kubectl("delete pod tuned --grace-period=1")
    node.shell(f"cat >{LIST}.new; mv {LIST}.new {LIST}", original)


def truncated_results(machines: Machines) -> None:
    """A power cut leaves these files empty if their pods have just started."""
    machines[1].shell("truncate --size=0 /var/lib/cni/results/*; sync")
    machines[1].power_cut()
    checks.everything_works(machines, "a power cut that truncated the CNI results")


def host_settings(machines: Machines) -> None:
    node = machines[1]
    node.shell("sysctl net.ipv4.ip_forward=0 net.ipv4.conf.all.rp_filter=1")
    _eventually(node, "cd /proc/sys/net/ipv4; grep 1 ip_forward; grep 2 conf/all/rp_filter")
    # The state after a change of the node's address.
    node.shell("ovs-vsctl set open . external_ids:ovn-encap-ip=192.0.2.99")
    _eventually(node, f"ovs-vsctl get open . external_ids:ovn-encap-ip | grep {node.address}")
    node.shell("ctr -n k8s.io images ls | grep 'localhost/noverlay/frr:.*pinned=pinned'")


def full_conntrack_table(machines: Machines) -> None:
    """The kernel does not evict assured entries."""
    node, entry = machines[1], "-s 198.51.100.1 -d 198.51.100.2 -p udp --dport 1"
    node.shell(
        f"seq -f '-I {entry} -t 600 -u SEEN_REPLY,ASSURED --sport %g' 20000 | conntrack -R -"
    )
    limit = "/proc/sys/net/netfilter/nf_conntrack"
    node.shell(f"echo $(($(cat {limit}_count) + 500)) >{limit}_max")
    findings.named(node, "ConntrackTableFull")
    node.shell(f"echo 262144 >{limit}_max")


def damaged_files(machines: Machines) -> None:
    node, before = machines[1], workload.servers()
    chained = json.loads(node.shell(f"cat {LIST}"))
    chained["plugins"].append({"type": "tuning"})
    node.shell("cp /usr/lib/cni/tuning /opt/cni/bin; rm /opt/cni/bin/{loopback,portmap}")
    node.shell(f"cat >{LIST}.new; mv {LIST}.new {LIST}", json.dumps(chained))
    node.shell("dd if=/dev/zero of=/var/lib/noverlay/ovn/ovnnb_db.db bs=4k count=1 conv=notrunc")
    host.each(_restart, ("ovn", "node-agent"))
    checks.everything_works(machines, "the loss of a Northbound database and of two plugins")
    node.shell(f"grep tuning {LIST}; ls /var/lib/noverlay/ovn/ovnnb_db.db.damaged")
    host.require(workload.servers() == before, "a pod's address has changed")


def another_bgp_daemon(machines: Machines) -> None:
    node = machines[1]
    listen = "until socat TCP4-LISTEN:179,fork,reuseaddr /dev/null; do sleep 0.2; done"
    node.shell(f"systemd-run --unit=speaker sh -c '{listen}'")
    _restart("frr")
    findings.named(node, "BgpPortInUse")
    node.shell("systemctl stop speaker")
    _restart("frr")


def deleted_node(machines: Machines) -> None:
    """A new Node must not get the subnet, and pods outside their node's subnet are named."""
    key = "k8s.ovn.org/node-subnets"

    def subnets(name: str) -> str:
        annotations = get(f"node {name}")["metadata"].get("annotations", {})
        host.require(key in annotations, f"{name} has no subnet")
        return str(annotations[key])

    before = subnets("n2")
    # It would delete the node's pods after a minute.
    manifest = "/etc/kubernetes/manifests/kube-controller-manager.yaml"
    machines[0].shell(f"mv {manifest} controller.yaml")
    _eventually(machines[0], "! pgrep -f '^/real .*controller-manager.conf'")
    kubectl("delete node n2")
    kubectl("create -f -", stdin='{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}}')
    other = host.until("the new node's subnet", lambda: subnets("a"))
    machines[1].shell("systemctl restart kubelet")
    after = host.until("the old node's subnet", lambda: subnets("n2"))
    machines[0].shell(f"mv controller.yaml {manifest}")
    host.require(other != before == after, f"n2 had {before} and has {after}; a has {other}")
    kubectl("delete node a")
    kubectl(f"annotate --overwrite node n2 '{key}={other}'")
    findings.named(machines[1], "PodAddressesStale", "default/n2")
    _why_names("n2", "PodAddressesStale")
    kubectl(f"annotate --overwrite node n2 '{key}={before}'")


STEPS = (
    shadowing_file,
    stale_rules,
    forward_policies,
    icmp_only_underlay,
    calico_condition,
    stopped_switch,
    changed_mac,
    truncated_results,
    host_settings,
    full_conntrack_table,
    damaged_files,
    another_bgp_daemon,
    deleted_node,
)


def scenario(machines: Machines) -> None:
    cluster.upload(machines)
    scenarios.slow_down_bfd(machines, "cni-routed")
    cluster.follow(machines, cluster.quick_start(), {})
    workload.create(machines)
    checks.everything_works(machines, "the install")
    for step in STEPS:
        step(machines)
        findings.clear(machines)
        host.say(f"ok: {step.__name__}")
    checks.everything_works(machines, "all changes")
