"""How hack/tools selects a Kubernetes version."""

import os
import re
import subprocess
import unittest
from pathlib import Path

from testrun import tiers

HACK = Path(__file__).resolve().parents[2]
PINNED = re.findall(
    r"^kubernetes_(\w+)=(v(\d+\.\d+)\S+)$",
    (HACK / "tools.d/kubernetes.sh").read_text(),
    re.MULTILINE,
)


def print_dir(version, **variables):
    environment = {"PATH": os.environ["PATH"], "NOVERLAY_CACHE": "/cache"} | variables
    return subprocess.run(
        [HACK / "tools", "--print-dir"],
        env=environment | {"NOVERLAY_KUBERNETES": version},
        capture_output=True,
        text=True,
        check=False,
    )


class Versions(unittest.TestCase):
    def test_each_version_has_its_directory_and_a_module_that_requires_it(self):
        self.assertEqual([name for name, _, _ in PINNED], ["default", "oldest", "newest"])
        for name, version, minor in PINNED:
            directory = print_dir("" if name == "default" else name).stdout
            self.assertIn(f"/kubernetes-v{minor}-", directory)
            self.assertEqual(print_dir(minor).stdout, directory)
            module = HACK / "tools.d" / ("kubernetes" + ("" if name == "default" else f"-{minor}"))
            self.assertIn(f"k8s.io/kubernetes {version} ", (module / "go.mod").read_text())
            self.assertIn("agnhost:", (module / "images.txt").read_text())

    def test_prebuilt_programs_never_stand_in_for_another_version(self):
        self.assertEqual(print_dir("", KUBEBUILDER_ASSETS="/own").stdout, "/own\n")
        self.assertIn("/cache/", print_dir("newest", KUBEBUILDER_ASSETS="/own").stdout)

    def test_another_version_is_refused_with_the_allowed_ones(self):
        done = print_dir("1.20")
        self.assertEqual((done.returncode, done.stdout), (1, ""))
        self.assertIn("NOVERLAY_KUBERNETES is 1.20; allowed: 1.34, ", done.stderr)

    def test_every_shard_names_a_version_that_exists(self):
        shards = tiers.parse((HACK / "tiers.toml").read_text()).shards
        for version in {shard.kubernetes for shard in shards}:
            self.assertEqual(print_dir(version).returncode, 0, version)
