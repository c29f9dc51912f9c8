"""Service features that the table does not cover."""

import json
from dataclasses import replace
from functools import partial
from itertools import product

from .lab import Lab, Object
from .objects import Endpoint, Frontend, Service, create
from .sockets import SILENCE, TIMEOUT, Pair, Peer, serve


def expect(lab: Lab, client: Peer, to: Frontend, expected: str | Pair) -> None:
    answers = (expected, expected) if isinstance(expected, str) else expected
    for ip, answer in zip(to.addresses, answers, strict=True):
        seen = client.ask(ip, to.port, timeout=SILENCE if answer == "timeout" else TIMEOUT)
        lab.check(f"{client.name} to {ip} {to.port}", seen, answer)


def direct(peer: Peer, port: int = 8080) -> Frontend:
    return Frontend("direct", peer.addresses, port, None)


def sees(server: Peer, client: Peer) -> Pair:
    return f"{server.name} {client.addresses[0]}", f"{server.name} {client.addresses[1]}"


def _servers(client: Peer, ip: str, port: int, count: int = 40, source: str = "") -> set[str]:
    seen: set[str] = set()
    while count and "timeout" not in seen:
        seen.add(client.ask(ip, port, source=source).split()[0])
        count -= 1
    return seen


def _cidrs(*peers: Peer) -> list[str]:
    return [f"{ip}/{128 if ':' in ip else 32}" for peer in peers for ip in peer.addresses]


def source_ranges(lab: Lab) -> None:
    groups = [lab.pod, lab.other_host], [lab.other_pod, lab.host, lab.outside]
    for admitted, dropped in (groups, groups[::-1]):
        spec = {"loadBalancerSourceRanges": _cidrs(*admitted)}
        create(lab, service := Service(40, [Endpoint(lab.pod)], spec=spec))
        for client in admitted:
            expect(lab, client, service.balancer, lab.pod.name)
        for client in dropped:
            expect(lab, client, service.balancer, "timeout")
            expect(lab, client, service.node_port, lab.pod.name)


def topology(lab: Lab) -> None:
    pods = {"a": lab.pod, "b": lab.other_pod}
    zones = [Endpoint(pod, hints={"forZones": [{"name": zone}]}) for zone, pod in pods.items()]
    nodes = [Endpoint(pod, hints={"forNodes": [{"name": pod.node}]}) for pod in pods.values()]
    create(lab, by_zone := Service(41, zones), by_node := Service(42, nodes))
    for zone, pod in pods.items():
        lab.kubectl(f"label --overwrite node n1 topology.kubernetes.io/zone={zone}")
        for client, ip in product((lab.pod, lab.host), by_zone.cluster_ip.addresses):
            lab.eventually(f"zone {zone}", partial(_servers, client, ip, 80, 12), {pod.name})
    for pod, ip in product(pods.values(), by_node.cluster_ip.addresses):
        lab.check("same node", _servers(pod, ip, 80, 12), {pod.name})


def affinity(lab: Lab) -> None:
    """Clients are spread and pinned, and only a new endpoint takes any from the others."""
    crowd = lab.on_segment("crowd", 130)
    sources = [(f"172.30.0.{n}", f"fd00:30::{n:x}") for n in range(131, 151)]
    for pair in sources:
        lab.address(crowd, "eth0", pair)
    endpoints = [Endpoint(replace(lab.pod, name=f"p{port}"), port) for port in (8083, 8082, 8081)]
    for to in endpoints:
        serve(to.peer, to.port)
    before: dict[tuple[str, str], set[str]] = {}
    for count in (2, 3):
        sticky = partial(Service, endpoints=endpoints[:count], spec={"sessionAffinity": "ClientIP"})
        create(lab, *(services := (sticky(43), sticky(44, external="Local"))))
        lab.on("n1", "nft list ruleset inet | unshare --net nft -f -")
        for service, family in product(services, (0, 1)):
            ip, port = service.node_port.addresses[family], service.node_port.port
            chosen = {own[family]: _servers(crowd, ip, port, 2, own[family]) for own in sources}
            lab.check(f"{ip} {port} spreads", len(set().union(*chosen.values())) > 1, True)
            for source, now in chosen.items():
                lab.check(f"{source} to {port} is pinned: {now}", len(now), 1)
                old = before.setdefault((service.name, source), now)
                lab.check(f"{source} to {port} moved", now - old - {"p8081"}, set())


def affinity_timeout(lab: Lab) -> None:
    """A client is pinned until the bridge forgets it."""
    serve(second := replace(lab.pod, name="p8084"), 8084)
    config = {"clientIP": {"timeoutSeconds": 600}}
    spec = {"sessionAffinity": "ClientIP", "sessionAffinityConfig": config}
    endpoints = [Endpoint(lab.other_pod), Endpoint(second, 8084)]
    create(lab, service := Service(68, endpoints, spec=spec))

    def after_expiry(ip: str) -> set[str]:
        lab.on("n1", "ovs-ofctl del-flows br-ex table=16; ovs-appctl revalidator/purge")
        seen = _servers(lab.outside, ip, 80, 6)
        lab.check(f"the client of {ip} is pinned: {seen}", len(seen), 1)
        return seen

    for ip, pod in product(service.balancer.addresses, (lab.other_pod, second)):
        lab.eventually(f"{ip} selects {pod.name}", partial(after_expiry, ip), {pod.name})
    learned = lab.on("n1", "ovs-ofctl dump-flows br-ex table=16")
    lab.check(learned, "idle_timeout=600" in learned, True)


def host_endpoints(lab: Lab) -> None:
    serve(second := replace(lab.host, name="second"), 8081)
    endpoints = [Endpoint(lab.host), Endpoint(second, 8081), Endpoint(lab.pod)]
    sticky = Service(46, endpoints, external="Local", spec={"sessionAffinity": "ClientIP"})
    spec = {"externalIPs": lab.host.addresses, "ports": [{"name": "tcp", "port": 51820}]}
    ephemeral = Service(67, [Endpoint(lab.pod)], external="Local", spec=spec)
    create(lab, service := Service(45, endpoints, external="Local"), sticky, ephemeral)
    expect(lab, lab.outside, direct(lab.host, 51820), sees(lab.pod, lab.outside))
    names = {to.peer.name for to in endpoints}
    for ip, client in zip(service.balancer.addresses, lab.outside.addresses, strict=True):
        seen = {lab.outside.ask(ip, 80) for _ in range(40)}
        lab.check(f"endpoints of {ip}", seen, {f"{name} {client}" for name in names})
    for ip in sticky.balancer.addresses:
        lab.check(f"endpoints of {ip}", len(_servers(lab.outside, ip, 80, 12) & names), 1)


def service_cidr(lab: Lab) -> None:
    ranges = {"cidrs": ["10.253.0.0/24", "fd97:253::/112"]}
    lab.apply([_networking("ServiceCIDR", ranges)])
    service = Service(47, [Endpoint(lab.other_pod)])
    service.cluster_ip = replace(service.cluster_ip, addresses=("10.253.0.9", "fd97:253::9"))
    create(lab, service)
    for client, to in product((lab.pod, lab.host), (service.cluster_ip, service.node_port)):
        expect(lab, client, to, lab.other_pod.name)


def reserved_ports(lab: Lab) -> None:
    serve(kubelet := replace(lab.host, name="kubelet"), 10250)
    spec = {"externalIPs": lab.host.addresses, "ports": [{"name": "tcp", "port": 10250}]}
    create(lab, Service(48, [Endpoint(lab.pod)], spec=spec))
    for client in (lab.outside, lab.host, lab.other_host, lab.other_pod):
        expect(lab, client, direct(kubelet, 10250), kubelet.name)
    events = "get events --field-selector reason=ReservedPort -o jsonpath={..message}"
    lab.eventually("event", lambda: "reserved for a kubelet" in lab.kubectl(events), True)


def http_get(lab: Lab, ip: str, port: int, path: str) -> str:
    """The reply to the outside host, from its status code on."""
    with lab.outside.open("TCP", ip) as client:
        client.settimeout(TIMEOUT)
        client.connect((ip, port))
        client.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return client.makefile().read().partition(" ")[2]


def node_health(lab: Lab) -> None:
    for suffix, expected in (("", "503"), ("-", "200")):
        lab.kubectl(f"taint node n1 ToBeDeletedByClusterAutoscaler:NoSchedule{suffix}")
        for ip in lab.host.addresses:
            lab.eventually("/livez", partial(http_get, lab, ip, 10256, "/livez"), "200")
            lab.eventually("/healthz", partial(http_get, lab, ip, 10256, "/healthz"), expected)


def policies(lab: Lab) -> None:
    """A pod's own node always reaches it, and nothing that the node forwards does."""
    serve(hook := lab.add_pod("hook", "n1"))
    create(lab, service := Service(49, [Endpoint(hook)], internal="Local"))
    rule = {"from": [{"ipBlock": {"cidr": cidr}} for cidr in _cidrs(lab.other_host)]}
    spec = {"podSelector": {"matchLabels": {"app": "hook"}}, "ingress": [rule]}
    lab.apply([_networking("NetworkPolicy", {**spec, "policyTypes": ["Ingress", "Egress"]})])
    ask = partial(lab.pod.ask, hook.addresses[0], 8080, timeout=SILENCE)
    lab.eventually("the policy applies", ask, "timeout")
    lab.wait_for_datapath()
    for to in (direct(hook), service.cluster_ip, service.node_port, service.balancer):
        expect(lab, lab.host, to, hook.name)
    expect(lab, lab.outside, service.node_port, "timeout")
    # Only the gateway router has this port, so a pod's packets pass through the host.
    expect(lab, lab.pod, replace(service.cluster_ip, port=32848), "timeout")
    if not lab.is_overlay:
        for to in (direct(hook), service.balancer):
            expect(lab, lab.other_host, to, sees(hook, lab.other_host))
    bundle = lab.directory / "underlay/why.tar.gz"
    lab.noverlay(f"bundle -o {bundle}")
    options = f"--from={bundle} --config={lab.directory}/underlay/cm-a/config/noverlay.conf"
    for client, verdict in (("default/on-n1", "Denied"), (lab.host.addresses[0], "Allowed")):
        why = lab.noverlay(f"why {client} default/hook --port 8080 {options} -o json")
        lab.check(f"why from a bundle: {why}", json.loads(why)["connection"]["verdict"], verdict)
    # Neighbor discovery and enforcement need neither cached neighbors nor the node-agent.
    with lab.reconfigured("n1", "", ""):
        lab.ip(hook, "neighbor flush all")
        expect(lab, lab.host, direct(hook), hook.name)
        expect(lab, lab.pod, direct(hook), "timeout")
    lab.kubectl("delete networkpolicy traffic")
    lab.eventually("the policy is deleted", ask, hook.name)


def _networking(kind: str, spec: Object) -> Object:
    metadata = {"name": "traffic"}
    return {"apiVersion": "networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec}
