"""The closed network of the machines: a switch, and a router with DHCP, DNS and a registry."""

import contextlib
import os
import signal
import sys
from collections.abc import Sequence
from pathlib import Path

from . import host
from .machine import Machine
from .setups import DOMAIN, LEASE_SECONDS, REGISTRY, REMOTE, ROUTER, ROUTER_V6


def up(machines: Sequence[Machine], registry: Path) -> None:
    host.run("ip", "netns", "add", host.NAMESPACE)
    # A bridge without a fixed MAC address changes it with its ports.
    lines = [
        f"link add {name} address 02:00:00:00:00:0{number} up type bridge mcast_snooping 0"
        for number, name in enumerate(("lan", "trunk", "console"), 1)
    ]
    lines += [
        "link set lo up",
        f"address add {REMOTE}/32 dev lo",
        f"address add {ROUTER}/24 dev lan",
        f"address add {ROUTER_V6}/64 dev lan nodad",
        "address add 198.51.100.1/24 dev console",
    ]
    ports = {"tagged": "trunk", "untagged": "lan"}
    for machine in machines:
        ports[machine.name] = "trunk" if machine.setup.endswith("-vlan") else "lan"
        ports[f"{machine.name}-console"] = "console"
    for port, bridge in ports.items():
        lines += [
            f"tuntap add {port} mode tap",
            # The queue holds what arrives while the host does not schedule the machine.
            f"link set {port} master {bridge} txqueuelen 20000 up",
        ]
    settings = ("net.ipv4.ip_forward=0", "net.ipv6.conf.default.disable_ipv6=0")
    host.run(*host.IN_LAN, "sysctl", *settings)
    host.run(*host.IN_LAN, "sysctl", "--ignore", "net.bridge.bridge-nf-call-iptables=0")
    host.run(*host.IN_LAN, "ip", "-batch", "-", stdin="\n".join(lines))
    options = f"""--keep-in-foreground --conf-file=/dev/null --pid-file --log-facility=-
        --user=root --no-resolv --no-hosts --local=/#/ --interface=lan --bind-interfaces
        --dhcp-authoritative --leasefile-ro --dhcp-ignore-names --dhcp-ignore-clid
        --dhcp-range={ROUTER},static,{LEASE_SECONDS} --dhcp-option=option:domain-name,{DOMAIN}
        --host-record={REGISTRY},{REMOTE}"""
    reservations = [f"--dhcp-host={m.mac},{m.address}" for m in machines]
    host.start("dnsmasq", "dnsmasq", *options.split(), *reservations)
    host.start("router", sys.executable, "-B", "-m", "machinelab.router", registry)


def exists() -> bool:
    return Path("/run/netns", host.NAMESPACE).exists()


def down() -> None:
    """Also ends the machines, which run in the same namespace."""

    def kill_all() -> None:
        remaining = host.processes()
        for pid in remaining:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        host.require(not remaining, f"still running: {remaining}")

    if exists():
        host.until("the lab's processes to exit", kill_all, 60)
        host.run("ip", "netns", "delete", host.NAMESPACE)
