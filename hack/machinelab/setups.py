"""The lab's addresses, and the ways in which a machine can configure its network. No I/O."""

from typing import NamedTuple

ROUTER = "192.0.2.1"
ROUTER_V6 = "2001:db8::1"
# Behind the router, so that only the default route leads to it.
REMOTE = "203.0.113.1"
DOMAIN = "lab.example"
REGISTRY = f"registry.{DOMAIN}"
LEASE_SECONDS = 120
VLAN = 100

MANAGERS = {"networkd": "systemd-networkd", "nm": "NetworkManager"}
# `vlan` has static addresses. `bridge` is DHCP on br-ex, in the host's own Open vSwitch.
SETUPS = [f"{m}-{kind}" for m in MANAGERS for kind in ("dhcp", "static", "vlan", "bridge")]
# Static addresses, with systemd-resolved as on Fedora and Ubuntu.
SETUPS.append("nm-resolved")
# An address on lo and a dummy interface, and no route. Only the scenario `bgp` can connect it.
BGP_ONLY = "networkd-bgp"


class Configuration(NamedTuple):
    units: list[str]
    # By path below /etc.
    files: dict[str, str]


def configuration(setup: str, address: str, address_v6: str, mac: str) -> Configuration:
    if setup == BGP_ONLY:
        return _unnumbered(address)
    manager, kind = setup.split("-")
    build = _networkd if manager == "networkd" else _network_manager
    units, files = build(kind, address, address_v6)
    if kind == "bridge":
        # As netplan does it. Debian's NetworkManager has no plugin for Open vSwitch.
        units += ["openvswitch-switch", "external-bridge"]
        files["systemd/system/external-bridge.service"] = (
            "[Unit]\nAfter=openvswitch-switch.service\nBefore=network-online.target\n"
            "[Service]\nType=oneshot\n"
            "ExecStart=ovs-vsctl --may-exist add-br br-ex -- --may-exist add-port br-ex nic0 "
            f"-- set bridge br-ex other_config:hwaddr={mac}\n"
            "ExecStart=ip link set nic0 up\nExecStart=ip link set br-ex up\n"
            "[Install]\nWantedBy=multi-user.target"
        )
    return Configuration(units, files)


def _unnumbered(address: str) -> Configuration:
    files = {
        "systemd/network/10-nic.network": "[Match]\nName=nic0\n[Network]\nIPv6AcceptRA=no",
        # kubeadm looks for an address only on the default route's interface and on lo.
        "systemd/network/10-lo.network": f"[Match]\nName=lo\n[Network]\nAddress={address}/32",
        "systemd/network/10-node.netdev": "[NetDev]\nName=node0\nKind=dummy",
        "systemd/network/10-node.network": f"[Match]\nName=node0\n[Network]\nAddress={address}/32",
        "systemd/resolved.conf": f"[Resolve]\nDNS={ROUTER}\nDomains={DOMAIN}",
    }
    return Configuration(["systemd-networkd", "systemd-resolved"], files)


def _networkd(kind: str, address: str, address_v6: str) -> Configuration:
    units = ["systemd-networkd", "systemd-resolved"]
    device = {"vlan": "vlan0", "bridge": "br-ex"}.get(kind, "nic0")
    ipv4 = f"Address={address}/24\nGateway={ROUTER}\nDNS={ROUTER}\nDomains={DOMAIN}"
    if kind in ("dhcp", "bridge"):
        ipv4 = "DHCP=ipv4\nUseDomains=yes"
    ipv6 = f"Address={address_v6}/64\nGateway={ROUTER_V6}\nIPv6AcceptRA=no"
    files = {"systemd/network/10-lan.network": f"[Match]\nName={device}\n[Network]\n{ipv4}\n{ipv6}"}
    port = "[Match]\nName=nic0\n[Link]\nRequiredForOnline=no\n[Network]\nLinkLocalAddressing=no\n"
    if kind == "vlan":
        files["systemd/network/10-nic.network"] = port + "VLAN=vlan0"
        files["systemd/network/10-lan.netdev"] = (
            f"[NetDev]\nName=vlan0\nKind=vlan\n[VLAN]\nId={VLAN}"
        )
    return Configuration(units, files)


def _network_manager(kind: str, address: str, address_v6: str) -> Configuration:
    ipv4 = f"method=manual\naddress1={address}/24,{ROUTER}\ndns={ROUTER}\ndns-search={DOMAIN}"
    if kind in ("dhcp", "bridge"):
        ipv4 = "method=auto\nmay-fail=false"
    ip = f"[ipv4]\n{ipv4}\n[ipv6]\nmethod=manual\naddress1={address_v6}/64,{ROUTER_V6}"
    type_, device = {"vlan": ("vlan", "vlan0"), "bridge": ("generic", "br-ex")}.get(
        kind, ("ethernet", "nic0")
    )
    profile = f"[connection]\nid=lan\ntype={type_}\ninterface-name={device}\n{ip}"
    if kind == "vlan":
        profile += f"\n[vlan]\nparent=nic0\nid={VLAN}"
    resolver = ["systemd-resolved"] if kind == "resolved" else []
    dns = "dns=systemd-resolved" if resolver else "systemd-resolved=false\nrc-manager=file"
    managed = f"[device]\nmatch-device=interface-name:{device}\nmanaged=true\nkeep-configuration=no"
    files = {
        "NetworkManager/conf.d/lab.conf": f"[main]\nno-auto-default=*\n{dns}",
        "NetworkManager/system-connections/lan.nmconnection": profile,
    }
    if kind == "bridge":
        files["NetworkManager/conf.d/bridge.conf"] = f"{managed}\n[keyfile]\nunmanaged-devices=nic0"
    return Configuration(["NetworkManager", *resolver], files)
