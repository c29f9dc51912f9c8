"""Removes what a test could not remove itself, because it was interrupted or timed out."""

import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

LABS = Path("/run/noverlay-lab")
NAMESPACES = Path("/run/netns")
# The fixtures name their namespaces after the test's process ID.
_FIXTURE = re.compile(r"nvl-(?:frr|ns|mid|far|pods|wire)-(\d+)-\d+")


def is_orphan(namespace: str) -> bool:
    match = _FIXTURE.fullmatch(namespace)
    return match is not None and not Path("/proc", match[1]).exists()


def remove_leftovers(source: Path, environment: Mapping[str, str]) -> None:
    for lab in LABS.glob(f"{environment['NOVERLAY_E2E_NAME']}x*"):
        command = ["hack/lab", "--name", lab.name, "down"]
        subprocess.run(command, cwd=source, env=environment, check=False)
    for namespace in NAMESPACES.glob("nvl-*"):
        if is_orphan(namespace.name):
            subprocess.run(["ip", "netns", "delete", namespace.name], check=False)
            for directory in Path("/tmp").glob(f"{namespace.name}-*"):
                shutil.rmtree(directory, ignore_errors=True)
