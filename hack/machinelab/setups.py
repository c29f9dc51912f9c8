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


class Configuration(NamedTuple):
    units: list[str]
    # By path below /etc.
    files: dict[str, str]


def configuration(setup: str, address: str, address_v6: str, mac: str) -> Configuration:
    manager, kind = setup.split("-")
    build = _networkd if manager == "networkd" else _network_manager
    units, files = build(kind, address, address_v6, mac)
    return Configuration(units + (["openvswitch-switch"] if kind == "bridge" else []), files)


def _networkd(kind: str, address: str, address_v6: str, mac: str) -> Configuration:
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
    if kind == "bridge":
        # As netplan does it.
        units.append("external-bridge")
        files["systemd/network/10-nic.network"] = port + "KeepMaster=yes"
        files["systemd/system/external-bridge.service"] = (
            "[Unit]\nAfter=openvswitch-switch.service\n[Service]\nType=oneshot\n"
            "ExecStart=ovs-vsctl --may-exist add-br br-ex -- --may-exist add-port br-ex nic0 "
            f"-- set bridge br-ex other_config:hwaddr={mac}\n[Install]\nWantedBy=multi-user.target"
        )
    return Configuration(units, files)


def _network_manager(kind: str, address: str, address_v6: str, mac: str) -> Configuration:
    ipv4 = f"method=manual\naddress1={address}/24,{ROUTER}\ndns={ROUTER}\ndns-search={DOMAIN}"
    if kind in ("dhcp", "bridge"):
        ipv4 = "method=auto\nmay-fail=false"
    ip = f"[ipv4]\n{ipv4}\n[ipv6]\nmethod=manual\naddress1={address_v6}/64,{ROUTER_V6}"
    profiles = [("ethernet", "nic0", ip)]
    if kind == "vlan":
        profiles = [("vlan", "vlan0", f"[vlan]\nparent=nic0\nid={VLAN}\n{ip}")]
    if kind == "bridge":
        internal = f"[ovs-interface]\ntype=internal\n[ethernet]\ncloned-mac-address={mac}\n{ip}"
        profiles = [
            ("ovs-bridge", "br-ex", ""),
            ("ovs-port", "nic0", "controller=br-ex\nport-type=ovs-bridge"),
            ("ovs-port", "br-ex", "controller=br-ex\nport-type=ovs-bridge"),
            ("ethernet", "nic0", "controller=nic0\nport-type=ovs-port"),
            ("ovs-interface", "br-ex", f"controller=br-ex\nport-type=ovs-port\n{internal}"),
        ]
    main = "[main]\nno-auto-default=*\nsystemd-resolved=false\nrc-manager=file"
    files = {"NetworkManager/conf.d/lab.conf": main}
    for type_, device, rest in profiles:
        files[f"NetworkManager/system-connections/{type_}-{device}.nmconnection"] = (
            f"[connection]\nid={type_}-{device}\ntype={type_}\ninterface-name={device}\n{rest}"
        )
    return Configuration(["NetworkManager"], files)
