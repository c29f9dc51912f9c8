"""The Services and NetworkPolicies of the recorded cluster."""

from typing import Any

from .cases import CLUSTER_IPS, NODE_PORTS, SERVER_PORT, in_family

Object = dict[str, Any]
PROTOCOLS = "TCP", "UDP"
OTHER_SERVICES, LARGE_ENDPOINTS = 55, 1000


def _service(name: str, cluster_ip: str, endpoints: list[str]) -> list[Object]:
    is_ipv6 = ":" in endpoints[0]
    ports = [{"name": protocol.lower(), "protocol": protocol} for protocol in PROTOCOLS]
    spec = {
        "type": "NodePort" if name in NODE_PORTS else "ClusterIP",
        "clusterIP": in_family(cluster_ip, is_ipv6),
        "ports": [{**port, "port": 80, "nodePort": NODE_PORTS.get(name)} for port in ports],
    }
    return [
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec},
        {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv6" if is_ipv6 else "IPv4",
            "ports": [{**port, "port": SERVER_PORT} for port in ports],
            "endpoints": [{"addresses": [address]} for address in endpoints],
        },
    ]


def services(addresses: dict[str, str]) -> list[Object]:
    found, is_ipv6 = [], ":" in addresses["far"]
    for index in range(OTHER_SERVICES):
        endpoints = [in_family(f"10.128.{node}.{100 + index}", is_ipv6) for node in range(2)]
        found += _service(f"other{index}", f"10.254.0.{100 + index}", endpoints)
    for pod in NODE_PORTS:
        found += _service(pod, CLUSTER_IPS[pod], [addresses[pod]])
    return found


def large_service() -> list[Object]:
    endpoints = [f"10.128.{10 + n // 100}.{10 + n % 100}" for n in range(LARGE_ENDPOINTS)]
    return _service("large", CLUSTER_IPS["large"], endpoints)


def policies() -> list[Object]:
    """The client may reach only the far pod's server, which accepts only the client."""
    ports = [{"protocol": protocol, "port": SERVER_PORT} for protocol in PROTOCOLS]

    def selector(pod: str) -> Object:
        return {"podSelector": {"matchLabels": {"app": pod}}}

    rules = {
        "client": {"egress": [{"to": [selector("far")], "ports": ports}]},
        "far": {"ingress": [{"from": [selector("client")], "ports": ports}]},
    }
    return [
        {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": {"name": pod},
            "spec": {**selector(pod), "policyTypes": ["Ingress", "Egress"], **rule},
        }
        for pod, rule in rules.items()
    ]
