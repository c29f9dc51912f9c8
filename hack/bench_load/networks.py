"""A Node joins a cluster with many Geneve networks."""

import json

from bench_pods.clients import Api
from bench_pods.cluster import wait_until

from .node import Node, Sizes, add_node

NODES = 100


def _add_network(api: Api, number: int) -> None:
    name = f"tenant-{number}"
    labels = {"k8s.ovn.org/primary-user-defined-network": ""}
    api.call("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
    layer3 = {"role": "Primary", "subnets": [{"cidr": "10.170.0.0/16"}]}
    body = {
        "apiVersion": "k8s.ovn.org/v1",
        "kind": "UserDefinedNetwork",
        "metadata": {"name": "net"},
        "spec": {"topology": "Layer3", "layer3": layer3},
    }
    api.call("POST", f"/apis/k8s.ovn.org/v1/namespaces/{name}/userdefinednetworks", body)


def join(node: Node, sizes: Sizes) -> None:
    def wait_for_ports(number: int) -> None:
        def exist() -> bool:
            names = json.dumps(node.rows("Logical_Switch_Port", "name"))
            return names.count(f'sim-{number:04}"') >= sizes.networks

        wait_until("the new Node's ports", exist, 1)

    nodes = min(NODES, sizes.nodes)
    node.add_nodes(range(nodes))
    node.each(range(sizes.networks), _add_network)
    wait_for_ports(nodes - 1)
    with node.health("join"), node.costs("join"):
        node.each([nodes], add_node)
        wait_for_ports(nodes)
    node.report_size("all networks")
