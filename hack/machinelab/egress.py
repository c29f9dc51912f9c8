"""An egress node loses power while pods on the other node keep opening connections."""

import subprocess
import time
from collections.abc import Sequence
from functools import partial

from . import checks, host, workload
from .cluster import kubectl
from .machine import Machine
from .setups import REMOTE

LABEL = "k8s.ovn.org/egress-assignable"
NAMESPACES = ("default", "red", "green")
REQUEST = f"""
apiVersion: k8s.ovn.org/v1
kind: EgressIP
metadata: {{name: out}}
spec:
  egressIPs: [ADDRESS]
  namespaceSelector:
    matchExpressions:
    - {{key: kubernetes.io/metadata.name, operator: In, values: {list(NAMESPACES)}}}
"""
# Prints the source address that the server sees, or a dash.
CLIENT = f"""
import http.client, time
end = time.monotonic() + 120
while time.monotonic() < end:
    try:
        connection = http.client.HTTPConnection("{REMOTE}", timeout=0.3)
        connection.request("GET", "/")
        print(connection.getresponse().read().decode(), flush=True)
    except OSError:
        print("-", flush=True)
    time.sleep(0.1)
"""


def _all_leave_as(machines: Sequence[Machine], address: str) -> None:
    for machine in machines:
        for name in NAMESPACES:
            leaves = partial(workload.expect, machine, name, {f"http,{REMOTE},80": address})
            host.until(f"namespace {name} to use the EgressIP", leaves)


def _probes_do_not_loop(machine: Machine) -> None:
    """With tunnels, a router policy sends probe replies to the host, which must not return them."""
    worn = "icmp[icmptype] == icmp-echoreply and ip[8] == 200"
    seen = machine.shell(f"timeout 5 tcpdump -lni any -c 1 '{worn}' || [ $? = 124 ]")
    host.require(not seen.strip(), f"a probe reply is in a routing loop: {seen}")


def _cut_power(client: Machine, node: Machine, address: str) -> float:
    """Returns the seconds until a new connection succeeds."""
    words = [*client.ssh(), f"{workload.in_pod()} python3 -c '{CLIENT}'"]
    began, has_failed = 0.0, False
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as process:
        for seen in (line.decode().strip() for line in process.stdout or ()):
            host.require(seen in ("-", address), f"a connection came from {seen}")
            if began and seen == "-":
                has_failed = True
            elif has_failed:
                process.terminate()
                return time.monotonic() - began
            elif not began and seen == address:
                began = time.monotonic()
                host.kill(node.name)
    raise host.Failure("the address did not move")


def survives_power_loss(machines: Sequence[Machine], address: str, address_v6: str) -> None:
    first, second = machines
    # With a choice, addresses avoid the leader's node. Here the leader must make way.
    manager = "-l app.kubernetes.io/name=cluster-manager --field-selector=spec.nodeName=n2"
    kubectl(f"delete pods -n noverlay-system {manager}")
    kubectl(f"label node {second.name} {LABEL}=")
    kubectl("apply -f -", stdin=REQUEST.replace("ADDRESS", f'{address}, "{address_v6}"'))
    _all_leave_as(machines, address)
    kubectl(f"label node {first.name} {LABEL}=")
    host.until("the verdict", lambda: checks.is_healthy(machines))
    kubectl(f"wait egressip out --for=jsonpath={{.status.items[0].node}}={second.name} --timeout=0")
    _probes_do_not_loop(first)
    seconds = _cut_power(first, second, address)
    host.say(f"ok: {seconds:.1f} s after the power loss, new connections come from {address} again")
    _all_leave_as([first], address)
    second.boot_when_off()
    _all_leave_as(machines, address)
    host.until("the Layer 2 network", partial(workload.check, machines, "blue", tunneled=True))
    host.say("ok: all networks work after the node has returned")
