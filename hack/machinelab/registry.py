"""The third-party images that the machines pull, assembled from Debian's and Kubernetes' programs.

A file in the result is named by its digest. A manifest also has the last part of its image's name.
"""

import hashlib
import io
import json
import re
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from . import host

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
# The contents of a layer by path: a file to copy, or text.
Files = Mapping[str, Path | str]

# kubeadm passes the options of etcd 3.6, and Debian has 3.5.
ETCD = """#!/bin/sh
exec /real $(echo "$@" |
    sed 's/--feature-gates=[^ ]*//; s/--watch-progress/--experimental-watch-progress/')
"""
# A single replica needs no election, and would exit if a busy host delayed its renewal.
CONTROLLER = '#!/bin/sh\nexec /real "$@" --leader-elect=false\n'
# The prebuilt CoreDNS predates the cache plugin's option `disable`.
COREDNS = """#!/bin/sh
sed '/disable /d' "$2" >/dev/shm/Corefile
exec /real -conf /dev/shm/Corefile
"""
NGINX = """daemon off; master_process off; user root; pid /tmp/pid; events {}
http { access_log off; server { listen 80; listen [::]:80; return 200 $remote_addr; } }
"""
# Like the real one, it reaps orphans and exits on SIGTERM.
PAUSE = "trap exit TERM INT; sleep inf & wait"
# Like Flannel's own plugin, it passes the node's subnet to the plugin `bridge`.
FLANNEL_PLUGIN = """#!/bin/sh
. /run/flannel/subnet.env
exec /opt/cni/bin/bridge <<END
{"cniVersion": "1.0.0", "name": "cbr0", "type": "bridge", "mtu": $FLANNEL_MTU, "hairpinMode": true,
"isDefaultGateway": true, "ipam": {"type": "host-local", "subnet": "${FLANNEL_SUBNET%.*}.0/24"}}
END
"""


def _flannel(root: Path) -> dict[str, tuple[Files, Sequence[str]]]:
    programs, multi = host.machine_tools("--flannel"), "usr/sbin/xtables-nft-multi"
    extensions = [str(path.relative_to(root)) for path in root.glob("usr/lib/*/xtables/*")]
    listed = host.run("chroot", root, "ldd", multi, *extensions)
    libraries = re.findall(r"/(\S+) \(0x", listed)
    tools: dict[str, Path | str] = {path: root / path for path in sorted(extensions + libraries)}
    for name in ("tables", "tables-save", "tables-restore"):
        tools |= dict.fromkeys((f"bin/ip{name}", f"bin/ip6{name}"), root / multi)
    daemon: dict[str, Path | str] = {
        "opt/bin/flanneld": programs / "flanneld",
        "opt/bin/install-conf": '#!/bin/sh\nexec cp "$@"\n',
    }
    return {
        "kube-proxy": (tools | {"usr/local/bin/kube-proxy": programs / "kube-proxy"}, []),
        "flannel": (tools | daemon, []),
        "flannel-cni-plugin": ({"flannel": FLANNEL_PLUGIN}, []),
    }


def _etcd(root: Path) -> Files:
    """The etcd of hack/tools, unless that is the host's older one."""
    program = host.machine_tools("--print-dir") / "etcd"
    if re.search(r"etcd Version: 3\.[45]\.", host.run(program, "--version")):
        return {"real": root / "usr/bin/etcd", "bin/etcd": ETCD}
    return {"bin/etcd": program}


def build(root: Path, has_flannel: bool = False) -> Path:
    """`root` is a Debian root file system with the programs."""
    programs = host.machine_tools("--print-kubelets-dir") / "bin"
    api_server = host.machine_tools("--print-dir") / "kube-apiserver"
    nginx: Files = {"bin/nginx": root / "usr/sbin/nginx", "etc/nginx/nginx.conf": NGINX}
    images: dict[str, tuple[Files, Sequence[str]]] = {
        "kube-apiserver": ({"bin/kube-apiserver": api_server}, []),
        "etcd": (_etcd(root), []),
        "coredns": ({"real": programs / "coredns", "bin/coredns": COREDNS}, ["coredns"]),
        "pause": ({}, ["sh", "-c", PAUSE]),
        "busybox": ({}, []),
        # kubeadm pulls it even if it skips the add-on.
        "kube-proxy": ({}, []),
        "nginx": ({**nginx, "var/lib/nginx/.keep": ""}, ["nginx"]),
    }
    for name in ("kube-controller-manager", "kube-scheduler"):
        images[name] = ({"real": programs / name, f"bin/{name}": CONTROLLER}, [])
    images |= _flannel(root) if has_flannel else {}

    def write(directory: Path) -> None:
        common = _common_layer(root)
        for name, (files, entrypoint) in images.items():
            layers = [common, _layer(files)] if files else [common]
            (directory / name).write_bytes(_image(directory, layers, entrypoint))

    return host.cached("registry", (images, Path(__file__).read_text()), write)


def _common_layer(root: Path) -> bytes:
    """busybox, socat, and the libraries of all programs."""
    files: dict[str, Path | str] = {
        "bin/busybox": root / "usr/bin/busybox",
        "bin/socat": root / "usr/bin/socat",
        "etc/passwd": "root:x:0:0::/:/bin/sh\n",
        "etc/group": "root:x:0:\n",
        "tmp/.keep": "",
    }
    listed = host.run("chroot", root, "ldd", "/usr/bin/socat", "/usr/sbin/nginx", "/usr/bin/etcd")
    libraries = re.findall(r"/(\S+) \(0x", listed)
    libraries += [
        f"lib/x86_64-linux-gnu/lib{n}" for n in ("pthread.so.0", "dl.so.2", "resolv.so.2")
    ]
    files |= {path: root / path for path in libraries}
    commands = host.run(root / "usr/bin/busybox", "--list").split()
    return _layer(files, [name for name in commands if name != "busybox"])


def _layer(files: Files, busybox_commands: Sequence[str] = ()) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for path, source in files.items():
            content = source.encode() if isinstance(source, str) else source.read_bytes()
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
        for name in busybox_commands:
            entry = tarfile.TarInfo(f"bin/{name}")
            entry.type, entry.linkname = tarfile.SYMTYPE, "busybox"
            tar.addfile(entry)
    return archive.getvalue()


def _image(directory: Path, layers: Sequence[bytes], entrypoint: Sequence[str]) -> bytes:
    def store(media_type: str, content: bytes) -> dict[str, object]:
        digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
        (directory / digest).write_bytes(content)
        return {"mediaType": media_type, "digest": digest, "size": len(content)}

    stored = [store("application/vnd.oci.image.layer.v1.tar", layer) for layer in layers]
    config = {
        "os": "linux",
        "architecture": "amd64",
        # Page faults are slow in User Mode Linux, so Go programs keep the memory that they free.
        "config": {"Env": ["PATH=/bin", "GODEBUG=madvdontneed=0"], "Entrypoint": entrypoint},
        "rootfs": {"type": "layers", "diff_ids": [layer["digest"] for layer in stored]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": store("application/vnd.oci.image.config.v1+json", json.dumps(config).encode()),
        "layers": stored,
    }
    content = json.dumps(manifest).encode()
    store(MANIFEST, content)
    return content
