"""The objects of a simulated cluster, each computed from its number."""

import ipaddress
import json
from typing import Any

from .services import FIRST_CLUSTER_IP, FIRST_ENDPOINT, PORT, endpoint_slice

NAMESPACES = 500
POLICIES = 2 * NAMESPACES
REPLICAS = 10
FIRST_POD = ipaddress.ip_address("10.16.0.0")
TIME = "2026-01-01T00:00:00Z"
# Fields that the node-agent skips. With them, a pod has about 8 KB.
ENVIRONMENT = [{"name": f"SETTING_{n}", "value": "v" * 60} for n in range(48)]
OWNED: object = {"f:name": {}, "f:value": {}}
FIELDS = {f'k:{{"name":"SETTING_{n}"}}': OWNED for n in range(48)}
MANAGERS = [{"manager": "bench", "time": TIME, "fieldsType": "FieldsV1", "fieldsV1": FIELDS}]
FILLERS = {'"ENVIRONMENT"': json.dumps(ENVIRONMENT), '"MANAGERS"': json.dumps(MANAGERS)}


def team(number: int) -> str:
    return f"team-{number % NAMESPACES:03}"


def encode(number: int, space: str | None, name: str, body: Any) -> str:
    identity = {"name": name, "uid": f"{number:036}", "resourceVersion": "1"}
    metadata = body.get("metadata", {}) | identity | ({"namespace": space} if space else {})
    return json.dumps(body | {"metadata": metadata | {"creationTimestamp": TIME}})


def namespace(number: int) -> str:
    return encode(number, None, team(number), {"metadata": {"labels": {"team": team(number)}}})


def pod(number: int, total: int) -> str:
    """Pods are sorted by namespace. Those from `total` on are in the first one."""
    address, app = str(FIRST_POD + number), f"service-{number // REPLICAS:06}"
    labels = {f"app.kubernetes.io/{key}": app for key in ("name", "instance", "part-of")}
    labels |= {"pod-template-hash": "7c9f8d6b54", "tier": f"tier-{number // REPLICAS % 3}"}
    ports = [{"name": "http", "containerPort": PORT, "protocol": "TCP"}]
    container = {"name": "main", "image": "none", "ports": ports, "env": "ENVIRONMENT"}
    kinds = "noverlay.io/Attached", "Initialized", "Ready", "ContainersReady", "PodScheduled"
    conditions = [{"type": kind, "status": "True", "lastTransitionTime": TIME} for kind in kinds]
    conditions[0]["message"] = f"network=default addresses={address}"
    body = {
        "metadata": {"labels": labels, "managedFields": "MANAGERS"},
        "spec": {"nodeName": f"other-{number % 5000}", "containers": [container]},
        "status": {"phase": "Running", "conditions": conditions, "podIPs": [{"ip": address}]},
    }
    space = team(min(number, total) * NAMESPACES // total)
    text = encode(number, space, f"{app}-7c9f8d6b54-{number:06}", body)
    for placeholder, filler in FILLERS.items():
        text = text.replace(placeholder, filler)
    return text


def policy(number: int) -> str:
    """Each namespace admits its own pods, and one tier of the next namespace.

    One more policy admits all pods of the cluster to the first namespace.
    """
    neighbor = {
        "namespaceSelector": {"matchLabels": {"team": team(number + 1)}},
        "podSelector": {"matchLabels": {"tier": "tier-0"}},
    }
    peers: list[object] = [{"podSelector": {}}, neighbor, {"namespaceSelector": {}}]
    rule = {"from": [peers[number // NAMESPACES]], "ports": [{"port": PORT}]}
    spec = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [rule]}
    return encode(number, team(number), f"policy-{number}", {"spec": spec})


def service(number: int) -> str:
    address = str(FIRST_CLUSTER_IP + number)
    ports = [{"name": "http", "port": PORT, "protocol": "TCP"}]
    spec = {"type": "ClusterIP", "clusterIP": address, "clusterIPs": [address], "ports": ports}
    return encode(number, team(number), f"service-{number}", {"spec": spec})


def endpoints(number: int) -> str:
    addresses = [str(FIRST_ENDPOINT + 2 * number + offset) for offset in (0, 1)]
    body = endpoint_slice(number, addresses, "other")
    return encode(number, team(number), f"service-{number}", body)
