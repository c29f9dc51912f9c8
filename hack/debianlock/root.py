"""Installs verified package files into a root file system, without any index of unstable."""

import hashlib
import tempfile
from email.utils import format_datetime
from pathlib import Path

from . import Error
from .lock import Lock, Package
from .programs import run
from .resolve import SUITE


def create(root: Path, lock: Lock, architecture: str, files: dict[Package, Path]) -> None:
    with tempfile.TemporaryDirectory(prefix="debianlock-") as directory:
        source = write_repository(Path(directory), lock, architecture, files)
        names = ",".join(package.name for package in files)
        options = ["--quiet", "--variant=apt", "--dpkgopt=force-unsafe-io", f"--include={names}"]
        run("unshare", "--mount", "mmdebstrap", *options, SUITE, root, source)
    # It names the temporary repository.
    (root / "etc/apt/sources.list").write_text("")
    verify(root, list(files))


def write_repository(
    directory: Path, lock: Lock, architecture: str, files: dict[Package, Path]
) -> str:
    """Creates a repository of only these files, and returns its line for sources.list."""
    # apt reads it as the user _apt, who may have no access to the cache.
    directory.chmod(0o755)
    records = []
    for package, file in files.items():
        content = file.read_bytes()
        (directory / file.name).write_bytes(content)
        records.append(
            f"{run('dpkg-deb', '--field', file).rstrip()}\n"
            f"Filename: {file.name}\nSize: {len(content)}\nSHA256: {package.sha256}\n\n"
        )
    index, name = "".join(records).encode(), f"main/binary-{architecture}/Packages"
    suite = directory / "dists" / SUITE
    (suite / name).parent.mkdir(parents=True)
    (suite / name).write_bytes(index)
    (suite / "Release").write_text(
        f"Suite: unstable\nCodename: {SUITE}\nDate: {format_datetime(lock.snapshot)}\n"
        f"Architectures: {architecture}\nComponents: main\n"
        f"SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} {name}\n"
    )
    return f"deb [trusted=yes check-date=no] copy://{directory} {SUITE} main"


def verify(root: Path, packages: list[Package]) -> None:
    """Fails unless exactly these packages are installed."""
    form = "--showformat=${Package} ${Version} ${db:Status-Status}\n"
    listed = run("dpkg-query", f"--admindir={root}/var/lib/dpkg", "--show", form).splitlines()
    found, wanted = set(listed), {f"{package} installed" for package in packages}
    if found != wanted:
        lines = [f"missing: {line}" for line in sorted(wanted - found)]
        lines += [f"unexpected: {line}" for line in sorted(found - wanted)]
        raise Error(f"{root} differs from the lock:\n  " + "\n  ".join(lines))
