"""The tests of `hack/machines test`."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

from . import bgp, checks, cluster, host, images, workload
from .cluster import kubectl
from .machine import Machine
from .setups import BGP_ONLY, DOMAIN, LEASE_SECONDS, MANAGERS, ROUTER

Machines = Sequence[Machine]
CNI = {"overlays/cni-routed": "overlays/cni"}
RELEASE = "a3b6421"
NIC_STATE = "ip -brief address show nic0; ip route show default; ip link show nic0"

NETWORK = """
apiVersion: v1
kind: Namespace
metadata: {name: red, labels: {k8s.ovn.org/primary-user-defined-network: ""}}
---
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: red}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: red}}
  network:
    topology: Layer3
    layer3: {role: Primary, subnets: [{cidr: 10.150.0.0/16, hostSubnet: 24}]}
    transport: NoOverlay
    noOverlay: {outboundSNAT: Enabled, routing: Managed}
"""


def install(machines: Machines, edits: Mapping[str, str]) -> None:
    cluster.upload(machines)
    cluster.follow(machines, cluster.quick_start(), edits)
    node = cluster.get(f"node {machines[0].name}")["status"]["nodeInfo"]
    host.say(f"Kubernetes {node['kubeletVersion']} with {node['containerRuntimeVersion']}")
    workload.create(machines)
    checks.everything_works(machines, "the install")
    checks.no_encapsulation(machines)
    checks.conntrack_is_sized(machines)


def wait_for_leases(machines: Machines) -> None:
    def changes(machine: Machine) -> str:
        monitor = f"timeout {2 * LEASE_SECONDS} ip -4 monitor address"
        return machine.shell(f"{monitor} || [ $? = 124 ]")

    leased = [m for m in machines if m.setup.endswith(("dhcp", "bridge"))]
    if not leased:
        return
    for seen in host.each(changes, machines):
        host.require("Deleted" not in seen, f"an idle machine lost an address:\n{seen}")
    for machine in leased:
        machine.shell(f"ip -o address show to {machine.address} | grep dynamic")
    checks.everything_works(machines, "two lease periods")


def restart_managers(machines: Machines) -> None:
    for machine in machines:
        manager = MANAGERS[machine.setup.partition("-")[0]]
        machine.shell(f"systemctl restart {manager}; systemctl try-restart systemd-resolved")
        # systemd-networkd does this too, but whether routes are lost depends on its timing.
        machine.shell("ip nexthop flush")
    checks.everything_works(machines, "a restart of the network managers")


def force_delete_switches(machines: Machines) -> None:
    selector = "-l app.kubernetes.io/name=openvswitch"
    kubectl(f"delete pods -n noverlay-system {selector} --force --grace-period=0 --wait=false")
    checks.everything_works(machines, "a forced deletion of the openvswitch pods")


def reboot(machines: Machines) -> None:
    for machine in machines:
        machine.reboot()
        checks.everything_works(machines, f"a reboot of {machine.name}")


def power_cut(machines: Machines) -> None:
    host.each(Machine.power_cut, machines)
    checks.everything_works(machines, "a power cut")


def hosts_recover(machines: Machines, after: str) -> None:
    host.until(f"the hosts to work after {after}", lambda: checks.hosts_work(machines), 90)
    host.say(f"ok: the machines are reachable and resolve names after {after}")


def reset(machines: Machines) -> None:
    host.each(lambda m: m.shell("kubeadm reset --force"), machines)
    for machine in (m for m in machines if not m.setup.endswith("bridge")):
        machine.shell("! pgrep -x ovs-vswitchd")
        # The kernel's cached flows would hide that the NIC is still in the bridge.
        machine.shell("ovs-dpctl del-flows")
    hosts_recover(machines, "kubeadm reset")


def uninstall(machines: Machines, overlay: str) -> None:
    lines = cluster.commands("docs/install-new-cluster.md", "Remove the pod network")
    cluster.follow(machines, lines, {"-k cluster": f"-k manifests/overlays/{overlay}"})
    hosts_recover(machines, "the uninstall")


def life_cycle(machines: Machines, edits: Mapping[str, str]) -> None:
    install(machines, edits)
    for event in (wait_for_leases, restart_managers, force_delete_switches, reboot, power_cut):
        event(machines)
    reset(machines)


def cni_refuses_dhcp(machines: Machines) -> None:
    def is_refused() -> None:
        verdict = checks.status()
        lines = [line for line in verdict.splitlines() if "NodeSetupFailed: " in line]
        named = [line for line in lines if "DHCP lease" in line and "cni-routed" in line]
        host.require(len(named) == len(machines), verdict)

    kubectl(f"apply -k '{host.CHECKOUT}/manifests/overlays/cni'")
    host.until("the refusal", is_refused)
    hosts_recover(machines, "the overlay cni refused DHCP")


def user_defined_network(machines: Machines) -> None:
    kubectl("apply -f -", stdin=NETWORK)
    workload.create(machines, "red")
    host.until("the user-defined network", lambda: workload.check(machines, "red"))
    for source, target in (("red", "default"), ("default", "red")):
        addresses = [server.addresses[0] for server in workload.servers(target).values()]
        workload.expect(machines[0], source, {f"http,{a},80": "failed.*" for a in addresses})
    host.say("ok: a user-defined network carries traffic and is isolated")


def prepare_dual_stack(machines: Machines) -> dict[str, str]:
    """Returns the edits that the quick start needs."""
    for m in machines:
        option = f"--node-ip={m.address},{m.address_v6}"
        m.shell(f"sed -i 's/$/ {option}/' /etc/default/kubelet")
        m.shell("sysctl -w net.ipv6.conf.default.forwarding=1")
    ranges = "--pod-network-cidr=10.32.0.0/16,fd32::/56 --service-cidr=10.33.0.0/16,fd33::/112"
    return {"kubeadm init": f"kubeadm init {ranges}"}


def slow_down_bfd(machines: Machines, overlay: str) -> None:
    """A busy host pauses the machines for longer than BFD's default detection time."""
    bfd = "[bgp-managed]\nbfd-interval = 5000\n"
    machines[0].shell(f"cat >>manifests/overlays/{overlay}/noverlay.conf", stdin=bfd)


def upload_for_e2e(machines: Machines, overlay: str, release: Path | None = None) -> None:
    cluster.upload(machines, release)
    slow_down_bfd(machines, overlay)
    ranges = "[kubernetes]\nuse-kubeadm-subnets = true\n"
    machines[0].shell("cat >>manifests/overlays/cni/noverlay.conf", stdin=ranges)
    # Tests saturate the one CPU. Late upcalls would start the fallback, which adds to the load.
    probes = "[no-overlay]\nprobe-interval = 5000\n"
    machines[0].shell(f"cat >>manifests/overlays/{overlay}/noverlay.conf", stdin=probes)
    # A pod can take half a minute to start.
    edits = "s/cpu: .*m,/cpu: 250m,/;/- --node=/{p;s/--node=.*/--successor-timeout=60/}"
    machines[0].shell(f"sed -i '{edits}' manifests/overlays/cni*/openvswitch.yaml")


def install_for_e2e(
    machines: Machines, overlay: str, routing: str = "", release: Path | None = None
) -> None:
    """A dual-stack cluster in which both nodes run pods. With `routing`, BGP is unmanaged."""
    edits = prepare_dual_stack(machines) | {"cni-routed": overlay}
    upload_for_e2e(machines, overlay, release)
    lines = [x for x in cluster.quick_start() if " web " not in x]
    wait = next(n for n, line in enumerate(lines) if line.startswith("kubectl wait"))
    if routing:
        machines[0].shell("sed -i 's/= managed/= unmanaged/' manifests/overlays/cni*/noverlay.conf")
    cluster.follow(machines, lines[:wait], edits)
    if routing:
        kubectl("wait --for=condition=Established crds --all --timeout=5m")
        kubectl("apply -f -", stdin=routing)
    cluster.follow(machines, lines[wait:], edits)
    kubectl("taint node n1 node-role.kubernetes.io/control-plane-")
    host.until("the pod network", lambda: checks.is_healthy(machines))


def dual_stack(machines: Machines) -> None:
    """Tries `cni` on DHCP nodes, and then follows its advice. kubeadm has its own ranges."""
    edits = prepare_dual_stack(machines)
    lines = cluster.quick_start()
    apply = next(n for n, line in enumerate(lines) if line.startswith("kubectl apply"))
    cluster.upload(machines)
    cluster.follow(machines, lines[:apply], edits)
    before = [m.shell(NIC_STATE) for m in machines]
    cni_refuses_dhcp(machines)
    uninstall(machines, "cni")
    cluster.follow(machines, lines[apply:], {})
    workload.create(machines)
    checks.everything_works(machines, "a dual-stack install")
    checks.conntrack_is_sized(machines)
    host.require([m.shell(NIC_STATE) for m in machines] == before, "a NIC has changed")
    for server in workload.servers().values():
        prefixes = [address[:5] for address in server.addresses]
        host.require(prefixes == ["10.32", "fd32:"], f"{server} is outside kubeadm's ranges")
    user_defined_network(machines)
    checks.eth0_admits_only_system_services(machines[1], "red")
    for namespace in ("default", "red"):
        checks.pods_follow_host_routes(machines[1], namespace)
    uninstall(machines, "cni-routed")


def upgrade(machines: Machines) -> None:
    def schemas() -> list[str]:
        script = (
            "for d in nb sb; do ovsdb-tool db-version /var/lib/noverlay/ovn/ovn${d}_db.db; done"
        )
        return [version for m in machines for version in m.shell(script).split()]

    def pods() -> str:
        fields = "{.items[*].status.podIP} {..containerID}"
        kubectl("wait --for=condition=Ready pods --all --timeout=5m")
        return kubectl(f"get pods -o jsonpath='{fields}'")

    # That release breaks the DNS servers of an interface, so it needs global ones.
    global_dns = "/etc/systemd/resolved.conf"
    restart = "systemctl restart systemd-resolved"
    for machine in machines:
        machine.shell(f"cat >{global_dns}; {restart}", f"[Resolve]\nDNS={ROUTER}\nDomains={DOMAIN}")
    lines = cluster.quick_start()
    cluster.upload(machines, images.released(RELEASE))
    cluster.follow(machines, lines, CNI)
    workload.create(machines)
    host.until("the old release", lambda: checks.daemons_are_ready(machines))
    old_pods, old_servers, old_schemas = pods(), workload.servers(), schemas()
    cluster.upload(machines)
    slow_down_bfd(machines, "cni")
    cluster.follow(machines, [x for x in lines if x.startswith(("ctr", "kubectl apply"))], CNI)
    kubectl("rollout status daemonsets,deployments -n noverlay-system --timeout=10m")
    checks.everything_works(machines, f"an upgrade from {RELEASE}")
    host.require((pods(), workload.servers()) == (old_pods, old_servers), "a pod has changed")
    host.require(set(schemas()).isdisjoint(old_schemas), "a database was not converted")
    host.say(f"ok: the pods kept their addresses; schemas {old_schemas} are now {schemas()}")
    machines[0].shell(f"rm {global_dns}; {restart}")
    checks.stream_loses_nothing(machines[1], machines[0])
    machines[1].shell(f"rm {global_dns}")
    machines[1].reboot()
    checks.everything_works(machines, "a reboot of the upgraded DHCP node")
    uninstall(machines, "cni")


SCENARIOS: dict[str, tuple[Sequence[str], Callable[[Machines], None]]] = {
    "routed": (("networkd-dhcp", "nm-dhcp"), partial(life_cycle, edits={})),
    "cni": (("nm-resolved", "networkd-vlan"), partial(life_cycle, edits=CNI)),
    "host-bridge": (("networkd-bridge", "nm-bridge"), partial(life_cycle, edits=CNI)),
    "dual-stack": (("nm-dhcp", "networkd-dhcp"), dual_stack),
    "bgp": (("networkd-static", BGP_ONLY), bgp.join_and_reboot),
    "upgrade": (("networkd-static", "networkd-dhcp"), upgrade),
}
