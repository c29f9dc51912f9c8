"""Compares the rules that `noverlay flows` names with those of `noverlay why`."""

import json
from collections.abc import Sequence
from datetime import datetime
from functools import partial

from machinelab import host

from . import policies
from .checks import Checker
from .oracle import Prediction
from .population import NODES, REMOTE, document
from .probe import SMALL
from .site import Site
from .world import Object

ANNOTATION = "k8s.ovn.org/acl-logging"
OWNERS = f"namespaces,{policies.CLUSTER},{policies.ADMIN},{policies.BASELINE}"
# Below the rate limit's burst, even if one rule decides all of them.
BATCH = 10
# The records per second of all allowing rules of a namespace, and their burst.
NAMESPACE_RATE = 100


def _expected(site: Site, item: Prediction) -> list[Object]:
    """The checks that a policy decides, as far as the packet gets."""
    ends = f"{item.case.client.replace('.', '/')} {item.address}"
    answer = site.noverlay(f"why {ends} --port {item.port} --protocol {item.case.protocol}")
    found = []
    for check in answer["connection"]["flows"][0]["checks"]:
        found += [check] if "policies" in check else []
        if "cause" in check:
            break
    return found


def _agrees(flow: Object, check: Object) -> bool:
    namespace, slash, name = flow["policy"].rpartition("/")
    kind = "" if flow["kind"] == policies.NETWORK_POLICY else f"{flow['kind']}:"
    policy = f"{namespace}{slash}{kind}{name}"
    rule = "isolated" if flow["rule"] is None else f"{policy} ({flow['direction']}[{flow['rule']}])"
    is_same = (flow["verdict"] == "Denied") == ("cause" in check)
    return is_same and policy in check["policies"] and rule in check["evidence"]


def _compare(site: Site, expected: Sequence[tuple[Prediction, list[Object]]]) -> None:
    logged: dict[tuple[object, ...], list[Object]] = {}
    for flow in map(json.loads, site.flows().splitlines()):
        # A firewall's Allow is not the final verdict.
        if (flow["kind"], flow["verdict"]) != (policies.FIREWALL, "Allowed"):
            client, to = "{namespace}.{pod}".format(**flow["source"]), flow["destination"]
            key = client, to["address"], to["port"], flow["protocol"], f"{flow['direction']}-policy"
            logged.setdefault(key, []).append(flow)
    for item, checks in expected:
        for check in checks:
            key = item.case.client, item.address, item.port, item.case.protocol, check["name"]
            flows = logged.get(key, [])
            is_right = flows and all(_agrees(flow, check) for flow in flows)
            host.require(is_right, f"{item}; why reports {check}, and flows {flows}")


def _many_rules_log_no_more(check: Checker) -> None:
    site, name, ports = check.site, "open/many", range(20_000, 20_095)
    rules: list[Object] = [{"ports": [{"protocol": "UDP", "port": port}]} for port in ports]
    spec = {"podSelector": {"matchLabels": {"app": "none"}}, "policyTypes": ["Egress"]}
    # The last rule keeps the pod's streams open.
    rules += [{"ports": [{"protocol": "TCP"}]}]
    site.apply([document(policies.NETWORK_POLICY, name, spec=spec | {"egress": rules})])

    def logged(address: str, count: int) -> list[float]:
        requests = [("", address, port, "UDP", SMALL, 0.006) for port in [*ports] * 10][:count]
        site.call(check.world, "ask", {"open.none": requests})
        flows = map(json.loads, site.flows().splitlines())
        own = [f for f in flows if (f["policy"], f["destination"]["address"]) == (name, address)]
        host.require(own, f"{name} has logged nothing")
        return [datetime.fromisoformat(flow["time"]).timestamp() for flow in own]

    try:
        host.until("the rules", partial(logged, REMOTE[1], 1), check.patience)
        times = logged(REMOTE[0], 950)
    finally:
        site.kubectl("delete networkpolicy -n open many")
    seconds = max(times) - min(times)
    result = f"95 rules logged {len(times)} of 950 connections in {seconds:.1f} s"
    host.require(len(times) <= NAMESPACE_RATE * (2 + seconds), result)
    host.say(f"ok: {result}")


def flows(check: Checker) -> None:
    """Logging stays on for the later steps."""
    site = check.site
    value = json.dumps({"deny": "alert", "allow": "info"})
    site.kubectl(f"annotate --overwrite {OWNERS} -l lane '{ANNOTATION}={value}'")
    for node in NODES:
        script = "ovs-ofctl -O OpenFlow15 dump-flows br-int | grep -c 42.41.4e.50.3a"  # "BANP:"
        host.until("the logged rules", partial(site.shell, node, script), check.patience)
    items = [
        item
        for item in check.candidates
        if "." in item.case.client
        and item.case.client != item.server
        and (item.case.entry, item.case.size) == ("primary", SMALL)
        and item.reason != "isolation"
        and item.port >= 8080
    ]
    # Each answer of `why` takes seconds in a virtual machine.
    items = check.current(check.random.sample(items, 40 if site.is_kernel else 500))
    expected = list(zip(items, host.each(partial(_expected, site), items, workers=2), strict=True))
    for start in range(0, len(items), BATCH):
        wrong = check.mismatches(items[start : start + BATCH])
        host.require(not wrong, "\n".join(text for _, text in wrong))
    host.until("the records", partial(_compare, site, expected), check.patience)
    count = sum(len(checks) for _, checks in expected)
    host.require(count, "no policy decided a connection")
    host.say(f"ok: flows and why name the same {count} rules for {len(items)} connections")
    _many_rules_log_no_more(check)
