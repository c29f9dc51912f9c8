"""Moves a cluster with Flannel and kube-proxy to noverlay, by the commands of the guide."""

import json
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from . import checks, cluster, findings, host, scenarios, workload
from .cluster import get, kubectl
from .machine import Machine

Machines = Sequence[Machine]
NODE_PORT = 30080
# A replica outlives its endpoint, as it must for a rolling update.
REPLICAS = f"""
apiVersion: apps/v1
kind: DaemonSet
metadata: {{name: replica}}
spec:
  selector: {{matchLabels: {{app: replica}}}}
  template:
    metadata: {{labels: {{app: replica}}}}
    spec:
      containers:
      - name: web
        image: nginx:1
        command: [sh, -c, "socat -lp replica-pod TCP-LISTEN:81 PIPE & exec nginx"]
        readinessProbe: {{tcpSocket: {{port: 80}}, timeoutSeconds: 10}}
        lifecycle: {{preStop: {{sleep: {{seconds: 15}}}}}}
---
apiVersion: v1
kind: Service
metadata: {{name: replica}}
spec: {{type: NodePort, selector: {{app: replica}}, ports: [{{port: 80, nodePort: {NODE_PORT}}}]}}
"""


def _guide(machines: Machines, heading: str, node: str = "NODE") -> None:
    cluster.follow(machines, cluster.commands("docs/migrate-cni.md", heading), {"NODE": node})


def _requests(*targets: str) -> dict[str, str]:
    return {f"http,{target}": workload.ANY_ADDRESS for target in targets}


def _are_connected(machines: Machines, *ranges: str) -> None:
    """Each node's replica is in its range, and reaches the other replica and the Service."""
    kubectl("rollout status daemonset/replica --timeout=5m")
    kubectl("rollout status deployment/coredns -n kube-system --timeout=5m")
    pods = get("pods -l app=replica --sort-by=.spec.nodeName")["items"]
    addresses = [pod["status"].get("podIP", "") for pod in pods]
    host.require([a[:6] for a in addresses] == list(ranges), f"the replicas have {addresses}")
    for machine, pod in zip(machines, pods, strict=True):
        workload.expect(machine, "replica", _requests(*(f"{a},80" for a in addresses)))
        script = "for n in $(seq 8); do wget -qO- -T 20 http://replica; done"
        kubectl(f"exec {pod['metadata']['name']} -- sh -ec '{script}'")
    host.say(f"ok: {' and '.join(addresses)} reach each other, DNS and their Service")


@contextmanager
def _answering(machines: Machines, client: Machine) -> Iterator[None]:
    """No request may fail, from a pod to the cluster IP or from outside to the node ports."""
    stop, service = threading.Event(), get("service replica")["spec"]["clusterIP"]

    def ask() -> int:
        count = 0
        while not stop.wait(1):
            workload.expect(client, "replica", _requests(f"{service},80"))
            workload.expect(None, None, _requests(*(f"{m.address},{NODE_PORT}" for m in machines)))
            count += 1 + len(machines)
        return count

    with ThreadPoolExecutor() as pool:
        result = pool.submit(ask)
        try:
            yield
        finally:
            stop.set()
        host.say(f"ok: the Service answered all {result.result()} requests")


def install_flannel(machines: Machines) -> None:
    cluster.upload(machines)
    scenarios.slow_down_bfd(machines, "cni-routed")
    host.each(lambda m: m.shell("cp /usr/lib/cni/{bridge,host-local} /opt/cni/bin"), machines)
    lines = [x for x in cluster.quick_start() if not x.startswith(("kubectl a", "kubectl w"))]
    edits = {"--skip-phases=addon/kube-proxy": "--pod-network-cidr=10.244.0.0/16"}
    cluster.follow(machines, lines, edits)
    # Without a request, it gets no CPU time on a busy machine, and keeps removed endpoints.
    kubectl("set resources -n kube-system daemonset/kube-proxy --requests=cpu=100m")
    kubectl("taint node n1 node-role.kubernetes.io/control-plane-")
    kubectl(f"apply -f {host.machine_tools('--flannel')}/kube-flannel.yml")
    kubectl("wait --for=condition=Ready nodes --all --timeout=5m")
    kubectl("apply -f -", stdin=REPLICAS)
    host.until("Flannel", lambda: _are_connected(machines, "10.244", "10.244"))


def install_noverlay(machines: Machines) -> None:
    def only_the_migration_is_reported() -> None:
        found = findings.current()
        host.require([f["cause"] for f in found] == ["MigrationInProgress"], str(found))

    with _answering(machines, machines[1]):
        _guide(machines, "Install noverlay")
        host.until("noverlay", only_the_migration_is_reported)
        _are_connected(machines, "10.244", "10.244")


def foreign_policy_holds_a_node(machines: Machines) -> None:
    group, kind, plural = "crd.projectcalico.org", "GlobalNetworkPolicy", "globalnetworkpolicies"
    schema = {"openAPIV3Schema": {"type": "object"}}
    version = {"name": "v1", "served": True, "storage": True, "schema": schema}
    names = {"kind": kind, "plural": plural}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "scope": "Cluster", "names": names, "versions": [version]},
    }
    kubectl("create -f -", stdin=json.dumps(definition))
    kubectl(f"wait --for=condition=Established crd/{plural}.{group}")
    policy = {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": "deny"}}
    kubectl("create -f -", stdin=json.dumps(policy))
    kubectl("label node n2 noverlay.io/migrated=true")
    findings.named(
        machines[1], "ForeignPolicies", f"does not move: noverlay does not enforce {kind}"
    )
    machines[1].shell("grep -x false /run/noverlay/migrated")
    kubectl("label node n2 noverlay.io/migrated-")
    kubectl(f"delete crd {plural}.{group}")


def move_nodes(machines: Machines) -> None:
    for heading, index, ranges in (
        ("Move a node", 1, ("10.244", "10.245")),
        ("Move a node back", 1, ("10.244", "10.244")),
        ("Move a node", 0, ("10.245", "10.244")),
        ("Move a node", 1, ("10.245", "10.245")),
    ):
        with _answering(machines, machines[1 - index]):
            _guide(machines, heading, machines[index].name)
            _are_connected(machines, *ranges)
            findings.named(None, "MigrationInProgress", f"{ranges.count('10.245')} of 2 nodes")


def finish(machines: Machines) -> None:
    with _answering(machines, machines[1]):
        _guide(machines, "Remove the old network")
        for machine in machines:
            for text in ("the host has another", "kube-proxy's rules"):
                advice = findings.named(None, "MigrationInProgress", f"{machine.name}: {text}")
                findings.follow(machine, advice)
        _guide(machines, "Finish")
        findings.clear(machines)
    workload.create(machines)
    checks.everything_works(machines, "the migration")


def scenario(machines: Machines) -> None:
    for step in (
        install_flannel,
        install_noverlay,
        foreign_policy_holds_a_node,
        move_nodes,
        finish,
    ):
        step(machines)
