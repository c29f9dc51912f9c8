"""Records labs with Services and policies, and the rules that kube-proxy writes for them."""

import json
import subprocess
from contextlib import suppress

from bench_paths import labs, snapshot
from bench_paths.hosts import NODES, Host, run, wait_until
from bench_paths.paths import PodPath
from bench_pods.system import BenchError

from . import cases, objects, state, wireguard

LABS = {
    cases.SHARED: PodPath.BUILD_SHARED,
    cases.ROUTED: PodPath.BUILD_ROUTED,
    cases.IPV6: PodPath.BUILD_ROUTED,
}


def _nodes(lab: labs.Lab) -> dict[str, Host]:
    return {name: pod.node for name, pod in zip(NODES, lab.pods, strict=True)}


def _apply(lab: labs.Lab, items: list[objects.Object], table: str, text: str) -> None:
    """Waits until a Northbound table of each node has the text, and OVN has caught up."""
    command = str(labs.HACK / "lab"), "--name", lab.name, "kubectl", "create", "--validate=false"
    run(*command, "-f", "-", stdin="\n".join(map(json.dumps, items)))
    nodes = _nodes(lab).values()
    wait_until(table, lambda: all(text in node.run("ovn-nbctl", "list", table) for node in nodes))
    for node in nodes:
        node.run("ovn-nbctl", "--wait=hv", "--timeout=120", "sync")


def _add_pod(lab: labs.Lab, name: str, node: str, is_ipv6: bool) -> state.Pod:
    labs.lab(lab.name, "pod", "add", node, name, "-n", "default", "-l", f"app={name}")
    host = Host(f"nvl-{lab.name}-default.{name}")
    (link,) = host.ip("address", "show", "eth0")
    ports = {port["ifindex"]: port["ifname"] for port in _nodes(lab)[node].ip("link")}
    # The replay has no ovn-controller, so OVN must learn its neighbors now.
    for neighbor in cases.OUTSIDE_ADDRESS, *cases.NODE_ADDRESSES.values():
        host.run("ping", "-c1", "-w10", cases.in_family(neighbor, is_ipv6))
    return state.Pod(
        address=link["addr_info"][0]["local"],
        port=ports[link["link_index"]],
        network=snapshot.network(host, is_ipv6),
    )


def _meet_neighbors(lab: labs.Lab, pods: dict[str, state.Pod]) -> None:
    for name, pod in pods.items():
        host = Host(f"nvl-{lab.name}-default.{name}")
        for other in pods.values():
            host.run("ping", "-c1", "-w10", other["address"])
        pod["network"] = snapshot.network(host, is_ipv6=True)


def _kube_proxy(lab: labs.Lab) -> str:
    """Its rules are the same on both nodes, apart from the address for node ports."""
    node, rules = lab.pods[0].node, ""

    def is_written() -> bool:
        nonlocal rules
        with suppress(BenchError):
            rules = node.run("nft", "list table ip kube-proxy")
        return cases.CLUSTER_IPS["far"] in rules

    program = run(str(labs.HACK / "tools"), "--kube-proxy").strip() + "/kube-proxy"
    command = [*node.wrapper, program, f"--kubeconfig={lab.directory}/underlay/admin.kubeconfig"]
    command += ["--proxy-mode=nftables", f"--cluster-cidr={cases.POD_RANGE}"]
    # The table's size would apply to the whole host.
    command += ["--hostname-override=n1", "--conntrack-max-per-core=0", "--healthz-bind-address="]
    with node.entered():
        proxy = subprocess.Popen(command, stderr=subprocess.DEVNULL)
    try:
        wait_until("kube-proxy's rules", is_written)
    finally:
        proxy.kill()
        proxy.wait()
    return rules


def _cluster(lab: labs.Lab, is_ipv6: bool) -> state.Cluster:
    pods = {name: _add_pod(lab, name, node, is_ipv6) for name, node in cases.PODS.items()}
    if is_ipv6:
        _meet_neighbors(lab, pods)
    items = objects.services({name: pod["address"] for name, pod in pods.items()})
    items = items if is_ipv6 else objects.large_service() + items
    _apply(lab, items, "load_balancer", pods["near"]["address"] + ("]:" if is_ipv6 else ":"))
    nodes = {}
    for name, node in _nodes(lab).items():
        host = snapshot.network(node, is_ipv6)
        nodes[name] = state.Node(**snapshot.switch(node), host=host, policies="")
    _apply(lab, objects.policies(), "acl", str(cases.SERVER_PORT))
    for name, node in _nodes(lab).items():
        nodes[name]["policies"] = snapshot.bridge_state(node, "br-int")["flows"]
    outside = snapshot.network(Host(f"nvl-{lab.name}-outside"), is_ipv6)
    return state.Cluster(nodes=nodes, pods=pods, outside=outside)


def encrypted_clusters() -> tuple[dict[str, state.Cluster], str]:
    """Like `clusters`, for the cost of encryption."""
    with labs.built(labs.Setup(None, "shared", 1500), LABS[cases.ROUTED]) as lab:
        routed, versions = _cluster(lab, is_ipv6=False), lab.versions()
        labs.lab(lab.name, "kubectl", "delete", "service", "large")
        return {
            cases.ROUTED: routed,
            cases.PLAIN_WIREGUARD: state.routed_veths(routed, None),
            cases.WIREGUARD: state.routed_veths(routed, _kube_proxy(lab)),
            cases.ENCRYPTED: wireguard.record(lab, _nodes(lab), routed),
        }, versions


def clusters() -> tuple[dict[str, state.Cluster], str]:
    """Also returns the versions of OVN and Open vSwitch."""
    found = {}
    for name, path in LABS.items():
        families = f"--families={'ipv6' if name == cases.IPV6 else 'ipv4'}"
        with labs.built(labs.Setup(None, "shared", 1500), path, families) as lab:
            found[name], versions = _cluster(lab, name == cases.IPV6), lab.versions()
            if name == cases.ROUTED:
                labs.lab(lab.name, "kubectl", "delete", "service", "large")
                baseline = state.routed_veths(found[name], _kube_proxy(lab))
    others = {
        cases.PLAIN: state.routed_veths(baseline, None),
        cases.BASELINE: baseline,
        cases.FLOWTABLE: state.with_flowtable(baseline),
    }
    return others | found | {cases.UNCACHED: found[cases.ROUTED]}, versions
