"""The simulated Nodes and pods."""

import hashlib
import ipaddress
import json
import time
from typing import Any

from .lab import SIMULATED

# A kubelet reports up to 50.
IMAGES = 35


def name(number: int) -> str:
    return f"sim-{number:04}"


def conditions() -> list[dict[str, str]]:
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    return [
        {
            "type": kind,
            "status": str(kind == "Ready"),
            "reason": "Simulated",
            "message": "the benchmark reports for this kubelet",
            "lastHeartbeatTime": now,
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }
        for kind in ("MemoryPressure", "DiskPressure", "PIDPressure", "Ready")
    ]


def image(number: int) -> Any:
    repository = f"registry.example/team/application-{number}"
    digest = hashlib.sha256(repository.encode()).hexdigest()
    return {"names": [f"{repository}@sha256:{digest}", f"{repository}:v1.2.3"], "sizeBytes": 10**8}


def node(number: int) -> Any:
    address = str(ipaddress.ip_network(SIMULATED)[number + 1])
    resources = {"cpu": "32", "memory": "128Gi", "pods": "110", "ephemeral-storage": "500Gi"}
    return {
        "metadata": {
            "name": name(number),
            "labels": {"kubernetes.io/hostname": name(number), "kubernetes.io/os": "linux"},
            "annotations": {"k8s.ovn.org/host-cidrs": json.dumps([f"{address}/32"])},
        },
        "status": {
            "addresses": [{"type": "InternalIP", "address": address}],
            "capacity": resources,
            "allocatable": resources,
            "conditions": conditions(),
            "images": [image(index) for index in range(IMAGES)],
        },
    }


def pod(number: int) -> Any:
    spec = {"nodeName": name(number), "containers": [{"name": "app", "image": "none"}]}
    return {"metadata": {"name": f"app-{number}"}, "spec": spec}
