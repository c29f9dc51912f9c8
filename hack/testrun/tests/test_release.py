"""hack/release --merge and hack/oci, on small parts for two architectures."""

import hashlib
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

HACK = Path(__file__).resolve().parents[2]
NAME = "org.opencontainers.image.ref.name"
RELEASE = "noverlay-v1.2.3"


def digest(content):
    return "sha256:" + hashlib.sha256(content).hexdigest()


def member(archive, name):
    with tarfile.open(archive) as tar:
        return tar.extractfile(name).read()


class Release(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.work / "top/hack").mkdir(parents=True)
        for script in ("release", "oci"):
            shutil.copy(HACK / script, self.work / "top/hack")
        (self.work / "top/Cargo.toml").write_text('version = "1.2.3"\n')
        git = "git -C top -c user.name=test -c user.email=test@example.com"
        self.shell(f"{git} init; {git} add .; {git} commit -m test; {git} tag v1.2.3")

    def shell(self, line, status=0):
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.work)}
        command = ["sh", "-ec", line]
        done = subprocess.run(
            command, cwd=self.work, env=environment, capture_output=True, text=True, check=False
        )
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr

    def part(self, architecture, names=("frr", "ovn")):
        layout = self.work / architecture / f"{RELEASE}-images"
        (layout / "blobs/sha256").mkdir(parents=True)
        (layout / "oci-layout").write_text("{}")
        descriptors = []
        for name in names:
            content = f"{name} {architecture}".encode()
            (layout / "blobs" / digest(content).replace(":", "/")).write_bytes(content)
            (layout.parent / f"{RELEASE}-{name}.spdx.json").write_bytes(content)
            descriptor = {"digest": digest(content), "platform": {"architecture": architecture}}
            descriptors.append(descriptor | {"annotations": {NAME: name}})
        (layout / "index.json").write_text(json.dumps({"manifests": descriptors}))
        sources = f"# Sources\nfrr 10.7\nonly-{architecture} 1\n"
        (layout.parent / f"{RELEASE}-sources.txt").write_text(sources)
        tree = f"{RELEASE}-linux-{architecture}"
        self.shell(
            f"cd {architecture}; mkdir {tree}; tar -czf {tree}.tar.gz {tree};"
            f"tar -cf {layout.name}.tar {layout.name}; sha256sum *.tar* *.json *.txt >SHA256SUMS"
        )

    def test_the_manifests_of_each_architecture_pin_an_index_of_both(self):
        self.part("amd64")
        self.part("arm64")
        self.shell("top/hack/release --merge ../all ../arm64 ../amd64")
        self.shell("cd all; sha256sum --check SHA256SUMS; tar -xf *-images.tar")
        layout = self.work / f"all/{RELEASE}-images"

        def blob(descriptor):
            content = (layout / "blobs" / descriptor["digest"].replace(":", "/")).read_bytes()
            self.assertEqual(digest(content), descriptor["digest"])
            return content

        _, ovn = json.loads((layout / "index.json").read_text())["manifests"]
        self.assertEqual((ovn["annotations"][NAME], ovn["size"]), ("ovn", len(blob(ovn))))
        variants = json.loads(blob(ovn))["manifests"]
        self.assertEqual([blob(variant) for variant in variants], [b"ovn amd64", b"ovn arm64"])
        for variant in variants:
            tree = f"{RELEASE}-linux-{variant['platform']['architecture']}"
            path = f"{tree}/manifests/components/images/kustomization.yaml"
            text = member(self.work / f"all/{tree}.tar.gz", path).decode()
            pinned = f"newName: localhost/noverlay/ovn, digest: '{ovn['digest']}'"
            self.assertIn(f"name: noverlay/ovn, {pinned}", text)
            self.assertIn(f"name: localhost/noverlay/ovn, {pinned}", text)
            self.assertEqual((self.work / f"all/{tree}-ovn.spdx.json").read_bytes(), blob(variant))

    def test_the_release_lists_the_sources_of_all_architectures_once(self):
        self.part("amd64")
        self.part("arm64")
        self.shell("top/hack/release --merge ../all ../arm64 ../amd64")
        self.assertEqual(
            (self.work / f"all/{RELEASE}-sources.txt").read_text(),
            "# Sources\nfrr 10.7\nonly-amd64 1\nonly-arm64 1\n",
        )
        self.assertIn("sources.txt", (self.work / "all/SHA256SUMS").read_text())

    def test_parts_that_do_not_fit_together_are_rejected(self):
        self.part("amd64")
        self.part("arm64", names=["frr"])
        for other, message in [
            ("arm64", "has no single-architecture image ovn"),
            ("amd64", "second layout for amd64"),
            ("top", "build every part from this commit"),
        ]:
            line = f"top/hack/release --merge ../all ../amd64 ../{other}"
            self.assertIn(message, self.shell(line, status=1))
            self.assertEqual(os.listdir(self.work / "all"), [])

    def test_the_archive_for_nodes_has_the_local_and_the_short_name(self):
        self.part("amd64", names=["frr"])
        self.shell("top/hack/release --merge ../all ../amd64")
        images = json.loads(member(self.work / "all/images.tar", "index.json"))["manifests"]
        self.assertEqual(
            [image["annotations"]["io.containerd.image.name"] for image in images],
            ["localhost/noverlay/frr:latest", "docker.io/noverlay/frr:latest"],
        )
