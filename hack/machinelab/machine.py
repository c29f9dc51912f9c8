"""One machine: its power switch and its shell."""

import json
import os
import re
import shlex
import zlib
from dataclasses import asdict, dataclass
from pathlib import Path

from . import host
from .setups import BGP_ONLY

MEMORY_MIB = 3072
# With the default of 65530, a large process in User Mode Linux hangs without a message.
MAP_COUNT = 1048576


def has_kvm() -> bool:
    """Some hosts have a /dev/kvm without hardware support, on which a stock kernel hangs."""
    flags = Path("/proc/cpuinfo").read_text()
    return os.access("/dev/kvm", os.W_OK) and re.search(r"\b(vmx|svm)\b", flags) is not None


@dataclass(frozen=True)
class Machine:
    number: int
    setup: str
    # "uml" or "qemu", and the directory with its kernel.
    hypervisor: str
    kernel: str

    @property
    def name(self) -> str:
        return f"n{self.number}"

    @property
    def address(self) -> str:
        network = "198.18.0" if self.setup == BGP_ONLY else "192.0.2"
        return f"{network}.1{self.number}"

    @property
    def address_v6(self) -> str:
        return f"2001:db8::1{self.number}"

    @property
    def mac(self) -> str:
        return f"02:00:00:00:0{self.number}:0a"

    @property
    def console_mac(self) -> str:
        return f"02:00:00:00:0{self.number}:0c"

    @property
    def disk(self) -> Path:
        return host.STATE / f"{self.name}.img"

    def ssh(self, *options: str) -> list[str]:
        """Connects through the console NIC, which works whatever happens to the node's network."""
        return [*host.IN_LAN, "ssh", "-F", str(host.RUN / "ssh_config"), *options, self.name]

    def shell(self, script: str, stdin: str | bytes = b"", timeout: float = 600) -> str:
        return host.run(*self.ssh(), f"set -eo pipefail; {script}", stdin=stdin, timeout=timeout)

    def upload(self, file: Path, path: str) -> None:
        self.shell(f"install -D /dev/stdin {shlex.quote(path)}", stdin=file.read_bytes())

    def boot(self) -> None:
        host.start(self.name, *(self._uml() if self.hypervisor == "uml" else self._qemu()))
        host.until(f"{self.name} to boot", lambda: self.shell("true", timeout=30))

    def reboot(self) -> None:
        """User Mode Linux cannot reopen its NICs after its own reboot, so this powers it off."""
        self.shell("systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 poweroff")
        self.boot_when_off()

    def power_cut(self) -> None:
        host.kill(self.name)
        self.boot_when_off()

    def boot_when_off(self) -> None:
        def is_off() -> None:
            link = host.run(*host.IN_LAN, "ip", "link", "show", self.name)
            host.require("NO-CARRIER" in link and not host.is_running(self.name), "it is running")

        host.until(f"{self.name} to power off", is_off)
        (host.RUN / f"ssh-{self.name}").unlink(missing_ok=True)
        self.boot()

    def _nics(self) -> list[tuple[str, str]]:
        return [(self.name, self.mac), (f"{self.name}-console", self.console_mac)]

    def _uml(self) -> list[str]:
        limit = Path("/proc/sys/vm/max_map_count")
        if int(limit.read_text()) < MAP_COUNT:
            host.say(f"raising the host's vm.max_map_count to {MAP_COUNT}")
            limit.write_text(str(MAP_COUNT))
        # Each system call switches between two host processes, which is fastest on one core.
        cores = sorted(os.sched_getaffinity(0))
        core = cores[(self.number + zlib.crc32(host.NAME.encode())) % len(cores)]
        words = ["env", "TMPDIR=/dev/shm", "taskset", "-c", str(core), f"{self.kernel}/linux"]
        words += [f"ubd0={self.disk}", f"uml_dir={host.RUN}", f"mem={MEMORY_MIB}M", "seccomp=on"]
        words += ["root=/dev/ubda", "rw", "con=null", "con0=null,fd:1"]
        # The NIC stops for good after one failed allocation, and the default reserve is only 7 MB.
        words.append("sysctl.vm.min_free_kbytes=65536")
        for number, (tap, mac) in enumerate(self._nics()):
            words.append(f"vec{number}:transport=tap,ifname={tap},mac={mac},depth=128,gro=1")
        return words

    def _qemu(self) -> list[str]:
        processor = "-accel kvm -cpu host" if has_kvm() else "-accel tcg -cpu Westmere"
        words = f"""qemu-system-x86_64 -M q35 {processor} -smp 2 -m {MEMORY_MIB} -nodefaults
            -no-reboot -display none -serial stdio""".split()
        words += ["-kernel", f"{self.kernel}/vmlinuz", "-initrd", f"{self.kernel}/initrd.img"]
        words += ["-append", "root=/dev/vda rw console=ttyS0"]
        words += ["-drive", f"file={self.disk},format=raw,if=virtio,cache=unsafe"]
        for tap, mac in self._nics():
            words += ["-netdev", f"tap,id={tap},ifname={tap},script=no,downscript=no"]
            words += ["-device", f"virtio-net-pci,netdev={tap},mac={mac},romfile="]
        return words


def save(machines: list[Machine]) -> None:
    """Records the machines for later commands, with the SSH key that both sides use."""
    host.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", host.RUN / "key")
    host.write(host.RUN / "known_hosts", "* " + (host.RUN / "key.pub").read_text())
    config = f"""User root
        IdentityFile {host.RUN}/key
        IdentitiesOnly yes
        UserKnownHostsFile {host.RUN}/known_hosts
        BatchMode yes
        ConnectTimeout 20
        LogLevel ERROR
        ControlMaster auto
        ControlPath {host.RUN}/ssh-%n
        ControlPersist 600
        """
    hosts = "".join(f"Host {m.name}\nHostName 198.51.100.1{m.number}\n" for m in machines)
    host.write(host.RUN / "ssh_config", config + hosts)
    host.write(host.RUN / "machines.json", json.dumps([asdict(m) for m in machines]))


def load() -> list[Machine]:
    file = host.RUN / "machines.json"
    host.require(file.exists(), "no machines are running; start them with hack/machines up")
    return [Machine(**fields) for fields in json.loads(file.read_text())]
