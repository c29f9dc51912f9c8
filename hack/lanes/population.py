"""Generates a cluster's objects from a seed. No I/O.

Each namespace has a pod with every feature, one with none, and one with a random choice. Port 8080
is open. Fixed rules close 8081 to 8083, so that each kind of policy decides some connections with
any seed. Random rules in all tiers compete for 8084 and 8085.
"""

from collections.abc import Iterator, Sequence
from ipaddress import ip_network
from itertools import product
from random import Random

from .oracle import FABRIC_PORTS
from .policies import ADMIN, BASELINE, CLUSTER, FIREWALL, NETWORK_POLICY
from .probe import PORTS
from .resolver import ECHO_PORT
from .world import Object, Pair

Slot = tuple[str, int]
OVN, POLICY = "k8s.ovn.org/v1", "policy.networking.k8s.io"
VERSIONS = {
    CLUSTER: f"{POLICY}/v1alpha2",
    ADMIN: f"{POLICY}/v1alpha1",
    BASELINE: f"{POLICY}/v1alpha1",
    NETWORK_POLICY: "networking.k8s.io/v1",
    "FRRConfiguration": "frrk8s.metallb.io/v1beta1",
    "RouteAdvertisements": OVN,
    "EndpointSlice": "discovery.k8s.io/v1",
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
} | dict.fromkeys((FIREWALL, "EgressIP", "UserDefinedNetwork", "ClusterUserDefinedNetwork"), OVN)
# The release has no CRDs for these.
NEWER_KINDS = ("EgressQoS", "EgressService")
VERSIONS |= dict.fromkeys(NEWER_KINDS, OVN)
NODES = ("n1", "n2")
TRAITS = ("isolated", "administered", "steered", "limited")
EVERYWHERE = ("0.0.0.0/0", "::/0")
BALANCERS, EXTERNAL_IPS = (("198.19.1.0/24", "fd19:1::/64"), ("198.19.2.0/24", "fd19:2::/64"))
SECOND = {f"n{n}": (f"198.19.3.{n}", f"fd19:3::{n}") for n in (1, 2)}
# Behind the nodes' default router.
REMOTE = ("203.0.113.77", "2001:db8:77::1")
REMOTE_RANGES = ("203.0.113.0/24", "2001:db8:77::/64")
DNS_NAMES = ("*.lane.example", "fixed.example")


def document(kind: str, path: str, labels: Object | None = None, **fields: object) -> Object:
    namespace, _, name = path.rpartition("/")
    metadata = {"name": name, "labels": {"lane": "", **(labels or {})}}
    metadata |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata, **fields}


def named(*namespaces: str) -> Object:
    term = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": namespaces}
    return {"matchExpressions": [term]}


def having(label: str, operator: str = "Exists") -> Object:
    return {"matchExpressions": [{"key": label, "operator": operator}]}


def crd(kind: str) -> Object:
    plural = kind.lower()[:-1] + "ies"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": VERSIONS[kind].partition("/")[2], "served": True, "storage": True}
    versions = [version | {"subresources": {"status": {}}, "schema": schema}]
    short = "".join(filter(str.isupper, kind)).lower()
    names = {"kind": kind, "plural": plural, "shortNames": [short]}
    spec = {"group": POLICY, "scope": "Cluster", "names": names, "versions": versions}
    result = document("CustomResourceDefinition", f"{plural}.{POLICY}", spec=spec)
    result["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved"}
    return result


def egress_ip(name: str, addresses: Pair, namespaces: Sequence[str], pods: Object) -> Object:
    spec = {"egressIPs": addresses, "namespaceSelector": named(*namespaces), "podSelector": pods}
    return document("EgressIP", name, spec=spec)


def plain_pod(path: str, node: str, *labels: str) -> Object:
    """A pod without traits, for one step."""
    spec = {
        "nodeName": node,
        "automountServiceAccountToken": False,
        "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "lab", "image": "none", "ports": [{"containerPort": PORTS[0]}]}],
    }
    own = {"app": path.partition("/")[2]} | dict.fromkeys(labels, "")
    return document("Pod", path, own, spec=spec)


def slices(service: Object, addresses: Pair, **endpoint: object) -> Iterator[Object]:
    name, namespace = service["metadata"]["name"], service["metadata"]["namespace"]
    ports = [
        {"name": port["name"], "protocol": port["protocol"], "port": port["targetPort"]}
        for port in service["spec"]["ports"]
    ]
    for family, address in zip("46", addresses, strict=True):
        yield document(
            "EndpointSlice",
            f"{namespace}/{name}-{family}",
            {"kubernetes.io/service-name": name},
            addressType=f"IPv{family}",
            ports=ports,
            endpoints=[{"addresses": [address], "conditions": {"ready": True}, **endpoint}],
        )


def _firewall_names() -> Iterator[Object]:
    echo = [{"protocol": "TCP", "port": ECHO_PORT}]
    for action, name in ("Deny", "denied.lane.example"), *product(["Allow"], DNS_NAMES):
        yield {"type": action, "to": {"dnsName": name}, "ports": echo}
    dns = [{"protocol": protocol, "port": 53} for protocol in ("UDP", "TCP")]
    for cidr, (action, ports) in product(EVERYWHERE, (("Allow", dns), ("Deny", echo))):
        yield {"type": action, "to": {"cidrSelector": cidr}, "ports": ports}


def _cluster_names() -> Object:
    def rule(action: str, port: int, **to: object) -> Object:
        protocols = [{name: {"destinationPort": {"number": port}}} for name in ("udp", "tcp")]
        return {"action": action, "to": [to], "protocols": protocols}

    rules = [rule("Accept", ECHO_PORT, domainNames=DNS_NAMES)]
    rules += [rule("Accept", 53, networks=EVERYWHERE), rule("Deny", ECHO_PORT, networks=EVERYWHERE)]
    spec = {"tier": "Admin", "priority": 99, "subject": {"namespaces": named("open")}}
    return document(CLUSTER, "names", spec=spec | {"egress": rules})


class Population:
    has_dns_names = False

    def __init__(
        self, seed: int, is_kernel: bool, is_adopted: bool, has_evpn: bool = False
    ) -> None:
        protocols = ("TCP", "UDP", "SCTP") if is_kernel else ("TCP", "UDP")
        self.seed, self.protocols, self.is_adopted = seed, protocols, is_adopted
        self.namespaces = ["shop", "open"]
        self.namespaces += ["red", "tenant", "flat"] if is_kernel and not is_adopted else []
        self.has_evpn = has_evpn
        self.namespaces += ["evpn"] if has_evpn else []
        self.slots = [(protocol, PORTS[0]) for protocol in protocols]
        self.slots += [(protocols[(seed + port) % len(protocols)], port) for port in PORTS[1:]]
        # The firewalls' port needs a protocol that the external machine has.
        self.slots += [("UDP", 8083)] if ("SCTP", 8083) in self.slots else []

    def networks(self) -> Iterator[Object]:
        def layer3(number: int) -> Object:
            subnets = [{"cidr": f"10.1{number}.0.0/16"}, {"cidr": f"fd{number}::/48"}]
            return {"topology": "Layer3", "layer3": {"role": "Primary", "subnets": subnets}}

        options = {"outboundSNAT": "Enabled", "routing": "Managed"}
        layer2 = {"role": "Primary", "subnets": ["10.152.0.0/24", "fd52::/64"]}
        vrf = {"vtep": "fabric", "ipVRF": {"vni": 153}}
        specs = {
            "red": layer3(50) | {"transport": "NoOverlay", "noOverlay": options},
            "tenant": layer3(51),
            "evpn": layer3(53) | {"transport": "EVPN", "evpn": vrf},
            "flat": {"topology": "Layer2", "layer2": layer2},
        }
        for name in self.namespaces:
            labels = {"k8s.ovn.org/primary-user-defined-network": ""} if name in specs else {}
            yield document("Namespace", name, labels)
            yield document("ServiceAccount", f"{name}/default")
            if name == "tenant":
                yield document("UserDefinedNetwork", "tenant/net", spec=specs[name])
            elif name in specs:
                spec = {"namespaceSelector": named(name), "network": specs[name]}
                yield document("ClusterUserDefinedNetwork", name, {"fabric": name}, spec=spec)

    def pods(self, limits: Sequence[str] = ("ingress", "egress")) -> Iterator[Object]:
        random = Random(self.seed)
        for number, namespace in enumerate(self.namespaces, self.seed):
            for name, node, traits in (
                ("all", NODES[number % 2], TRAITS),
                ("none", NODES[1 - number % 2], ()),
                # n1 is busy with the control plane.
                ("some", "n2", random.sample(TRAITS, 2)),
            ):
                labels = {"app": name} | dict.fromkeys(traits, "")
                ports: list[Object] = [{"name": "web", "containerPort": 8080}]
                if (namespace, name) == ("shop", "all") and not self.is_adopted:
                    ports = [
                        {"protocol": protocol, "containerPort": port, "hostPort": port + 20000}
                        for protocol, port in self.slots
                        if protocol != "SCTP"
                    ]
                    ports[0]["name"] = "web"
                spec = {
                    "nodeName": node,
                    "automountServiceAccountToken": False,
                    "tolerations": [{"operator": "Exists"}],
                    "containers": [{"name": "lab", "image": "none", "ports": ports}],
                }
                pod = document("Pod", f"{namespace}/{name}", labels, spec=spec)
                keys = [f"kubernetes.io/{way}-bandwidth" for way in limits]
                pod["metadata"]["annotations"] = {k: "100M" for k in keys if "limited" in traits}
                yield pod

    def services(self, host: Pair) -> Iterator[Object]:
        """Each has every kind of frontend. `host` is the address of n2."""
        local = {"internalTrafficPolicy": "Local", "externalTrafficPolicy": "Local"}
        timeout = {"clientIP": {"timeoutSeconds": 600}}
        sticky = {"sessionAffinity": "ClientIP", "sessionAffinityConfig": timeout}
        specs: dict[str, Object] = {}
        for name in self.namespaces:
            specs[f"{name}/all"] = {"selector": {"app": "all"}} | (sticky if name == "open" else {})
            specs[f"{name}/local"] = {"selector": {"app": "all"}, **local}
        for name in self.namespaces[1:]:
            specs[f"{name}/local"] |= {"sessionAffinity": "ClientIP"}
        specs["shop/none"] = {"selector": {"app": "none"}, "externalTrafficPolicy": "Local"}
        specs["shop/some"] = {"selector": {"app": "some"}, "internalTrafficPolicy": "Local"}
        specs["open/empty"] = {"selector": {"app": "missing"}}
        both = {"sessionAffinity": "ClientIP", "externalTrafficPolicy": "Local"}
        specs |= {"open/host": {}, "shop/host": both, "open/remote": {}, "shop/remote": both}
        for number, (path, spec) in enumerate(specs.items(), 10):
            slots = [*self.slots, *(FABRIC_PORTS[:2] if path.endswith("host") else ())]
            spec["ports"] = [
                {"name": f"{p.lower()}-{n}", "protocol": p, "port": n + 10000, "targetPort": n}
                for p, n in slots
            ]
            spec |= {"type": "LoadBalancer", "ipFamilyPolicy": "RequireDualStack"}
            spec = spec | {"externalIPs": [str(ip_network(c)[number]) for c in EXTERNAL_IPS]}
            status = {"ingress": [{"ip": str(ip_network(cidr)[number])} for cidr in BALANCERS]}
            yield (service := document("Service", path, spec=spec, status={"loadBalancer": status}))
            if path.endswith("host"):
                yield from slices(service, host, nodeName="n2")
            elif path.endswith("remote"):
                yield from slices(service, REMOTE)

    def egress(self) -> Iterator[Object]:
        rules: list[Object] = [{"dscp": 46, "dstCIDR": cidr} for cidr in REMOTE_RANGES]
        rules += [{"dscp": n, "podSelector": having(trait)} for n, trait in enumerate(TRAITS, 10)]
        for name in self.namespaces:
            yield document("EgressQoS", f"{name}/default", spec={"egress": rules})
        # The external machine routes load-balancer IPs to n1.
        spec = {"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": "n1"}}}
        for path in "shop/some", *(["tenant/all"] if "tenant" in self.namespaces else []):
            yield document("EgressService", path, spec=spec)

    def policies(self, generation: int) -> Iterator[Object]:
        rules = _Rules(Random(f"{self.seed} {generation}"), self.slots, self.protocols)
        for name in self.namespaces:
            yield document(NETWORK_POLICY, f"{name}/lane", spec=rules.network_policy())
            if name != "open":
                firewall = rules.firewall(name == "shop")
                firewall["egress"][:0] = _firewall_names() if self.has_dns_names else ()
                yield document(FIREWALL, f"{name}/default", spec=firewall)
            elif self.has_dns_names:
                yield _cluster_names()
        pods = {"pods": {"namespaceSelector": {}, "podSelector": having("administered")}}
        guarded = {"namespaces": named(*(name for name in self.namespaces if name != "open"))}
        first, second = rules.random.sample(range(90), 2)
        for kind, name, port, spec in (
            (ADMIN, "admin", 8082, {"subject": pods, "priority": first}),
            (CLUSTER, "admin", 8083, {"subject": pods, "priority": second, "tier": "Admin"}),
            (CLUSTER, "baseline", 0, {"subject": guarded, "priority": 1, "tier": "Baseline"}),
            (BASELINE, "default", 8081, {"subject": guarded}),
        ):
            # OVN-Kubernetes has no ClusterNetworkPolicy.
            if kind != CLUSTER or not self.is_adopted:
                yield document(kind, name, spec=rules.administrator(kind, port) | spec)


class _Rules:
    def __init__(self, random: Random, slots: list[Slot], protocols: Sequence[str]) -> None:
        self.random, self.slots, self.protocols = random, slots, protocols

    def fixed(self, *ports: int) -> list[Object]:
        return [{"protocol": kind, "port": port} for kind, port in self.slots if port in ports]

    def drawn(self) -> list[Object]:
        """One port that carries traffic, and one whose protocol may differ."""
        other = {"protocol": self.random.choice(self.protocols), "port": 8085}
        return [*self.fixed(self.random.choice((8084, 8085))), other]

    def pods(self) -> Object:
        choice = self.random.choice
        selector = having(choice(TRAITS), choice(("Exists", "DoesNotExist")))
        namespaces = choice(({}, named("shop", "red", "flat"), named("open", "tenant", "evpn")))
        return {"namespaceSelector": namespaces, "podSelector": selector}

    def node(self) -> Object:
        return {"matchLabels": {"kubernetes.io/hostname": self.random.choice(NODES)}}

    def network_policy(self) -> Object:
        spec: Object = {"podSelector": having("isolated"), "policyTypes": ["Ingress", "Egress"]}
        span = [{"protocol": kind, "port": 8082, "endPort": 8083} for kind in self.protocols]
        pairs = zip(EVERYWHERE, REMOTE_RANGES, strict=True)
        blocks = [{"ipBlock": {"cidr": cidr, "except": [remote]}} for cidr, remote in pairs]
        for direction, peers in (("ingress", "from"), ("egress", "to")):
            spec[direction] = [
                {"ports": span + self.fixed(8080)},
                {"ports": self.fixed(8081), peers: [{"podSelector": having("limited")}]},
                {"ports": self.drawn(), peers: [self.pods()]},
                {"ports": self.drawn(), peers: self.random.sample(blocks, 1)},
            ]
        holes = zip(REMOTE_RANGES, map(ip_network, REMOTE), strict=True)
        spec["egress"][1]["to"] += [{"ipBlock": {"cidr": c, "except": [str(h)]}} for c, h in holes]
        spec["ingress"][0]["ports"][len(span)]["port"] = "web"
        return spec

    def firewall(self, denies_the_rest: bool) -> Object:
        def everywhere(action: str, **ports: object) -> list[Object]:
            return [{"type": action, "to": {"cidrSelector": c}, **ports} for c in EVERYWHERE]

        rules = [{"type": "Allow", "to": {"nodeSelector": self.node()}, "ports": self.fixed(8083)}]
        targets: list[Object] = [{"cidrSelector": cidr} for cidr in REMOTE_RANGES + EVERYWHERE]
        for to in self.random.sample([*targets, {"nodeSelector": self.node()}], 3):
            action = self.random.choice(("Allow", "Deny"))
            rules.append({"type": action, "to": to, "ports": self.drawn()})
        if denies_the_rest:
            rules += everywhere("Allow", ports=self.fixed(8080, 8081, 8082)) + everywhere("Deny")
        return {"egress": rules + everywhere("Deny", ports=self.fixed(8083))}

    def administrator(self, kind: str, closed: int) -> Object:
        spec: Object = {"ingress": [], "egress": []}

        def add(direction: str, action: str, peers: list[Object], ports: list[Object]) -> None:
            rule: Object = {"action": action, "from" if direction == "ingress" else "to": peers}
            if kind == CLUSTER:
                rule["protocols"] = [
                    {p["protocol"].lower(): {"destinationPort": {"number": p["port"]}}}
                    for p in ports
                ]
            else:
                rule["ports"] = [{"portNumber": port} for port in ports]
            spec[direction].append(rule)

        allow = "Accept" if kind == CLUSTER else "Allow"
        if closed:
            add("ingress", "Deny", [{"namespaces": {}}], self.fixed(closed))
            add("egress", "Deny", [{"namespaces": {}}, {"nodes": {}}], self.fixed(closed))
        # No policy may open these.
        add("egress", allow, [{"nodes": {}}], [{"protocol": p, "port": n} for p, n in FABRIC_PORTS])
        actions = (allow, "Deny") if kind == BASELINE else (allow, "Deny", "Pass")
        for direction, _ in product(spec, range(3)):
            peers: list[Object] = [{"pods": self.pods()}]
            if direction == "egress":
                peers += [{"nodes": self.node()}, {"networks": REMOTE_RANGES}]
            add(direction, self.random.choice(actions), self.random.sample(peers, 1), self.drawn())
        return spec
