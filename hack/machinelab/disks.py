"""Debian 13 disks, prepared as kubeadm's installation guide asks."""

import shutil
import uuid
from pathlib import Path

from . import host, setups
from .machine import Machine

GUEST = Path(__file__).with_name("guest")
PACKAGES = """systemd systemd-sysv systemd-resolved udev dbus kmod apparmor procps openssh-server
    containerd runc containernetworking-plugins iproute2 nftables iptables conntrack ethtool
    network-manager openvswitch-switch tcpdump iputils-ping socat python3
    busybox-static etcd-server nginx ufw firewalld"""


def base(hypervisor: str) -> Path:
    """The root file system that all machines start from, with no service enabled."""
    packages = PACKAGES.split() + (["linux-image-amd64"] if hypervisor == "qemu" else [])

    def build(root: Path) -> None:
        options = ["--variant=apt", f"--include={','.join(packages)}"]
        host.run("unshare", "--mount", "mmdebstrap", *options, "trixie", root)
        shutil.rmtree(root / "etc/systemd/system")

    return host.cached("root", packages, build)


def create(machine: Machine) -> None:
    root = host.STATE / f"{machine.name}.root"
    host.run("cp", "--archive", "--link", base(machine.hypervisor), root)
    host.run("cp", "--recursive", "--remove-destination", f"{GUEST}/.", root)
    kubelets = host.machine_tools("--print-kubelets-dir")
    kubectl = host.machine_tools("--print-dir") / "kubectl"
    for program in (kubelets / "kubeadm/kubeadm", kubelets / "bin/kubelet", kubectl):
        shutil.copy(program, root / "usr/bin")
    for directory in ("opt/cni/bin", "etc/kubernetes/manifests"):
        (root / directory).mkdir(parents=True)
    for plugin in ("loopback", "portmap"):
        shutil.copy(root / "usr/lib/cni" / plugin, root / "opt/cni/bin")
    if machine.hypervisor == "uml":
        shutil.copytree(Path(machine.kernel, "lib"), root / "usr/lib", dirs_exist_ok=True)
    else:
        (root / "usr/local/bin/kubeadm").unlink()
    _configure(machine, root)
    host.run("mke2fs", "-q", "-t", "ext4", "-N", "200000", "-d", root, machine.disk, "16G")
    shutil.rmtree(root)


def _configure(machine: Machine, root: Path) -> None:
    units, files = setups.configuration(
        machine.setup, machine.address, machine.address_v6, machine.mac
    )
    resolver = "/run/systemd/resolve" if "systemd-resolved" in units else "/etc"
    files |= {
        # kubeadm would give every node the first one's path.
        "default/kubelet": f"KUBELET_EXTRA_ARGS=--resolv-conf={resolver}/resolv.conf",
        "hostname": machine.name,
        # Without the host name, as on many cloud images. The kubelet then asks the resolver.
        "hosts": "127.0.0.1 localhost",
        "machine-id": uuid.uuid4().hex,
        "resolv.conf": "",
        "sysctl.d/kubernetes.conf": "net.ipv4.ip_forward = 1",
        "containerd/certs.d/_default/hosts.toml": f'[host."http://{setups.REGISTRY}"]',
    }
    for name, mac in (("nic0", machine.mac), ("console", machine.console_mac)):
        match = f"MACAddress={mac}\nOriginalName=vec* eth*"
        files[f"systemd/network/10-{name}.link"] = f"[Match]\n{match}\n[Link]\nName={name}"
    for path, text in files.items():
        host.write(root / "etc" / path, text + "\n", 0o600 if "nmconnection" in path else 0o644)
    for name in ("key", "key.pub"):
        shutil.copy(host.RUN / name, root / "etc/ssh")
    if "systemd-resolved" in units:
        (root / "etc/resolv.conf").unlink()
        (root / "etc/resolv.conf").symlink_to("/run/systemd/resolve/stub-resolv.conf")
    # Otherwise systemctl would also edit the shared SysV links.
    systemctl = ("env", "SYSTEMCTL_SKIP_SYSV=1", "chroot", root, "systemctl")
    host.run(*systemctl, "enable", "containerd", "kubelet", "console", *units)
    host.run(*systemctl, "mask", "getty.target")
