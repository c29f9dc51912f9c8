"""The lock's content and file format. No I/O."""

import re
import tomllib
from dataclasses import asdict, dataclass
from datetime import UTC, datetime

from . import Error

UPDATE = "hack/debian --update-lock"
HEADER = f"""\
# The Debian packages that the images are copied from. Do not edit; run `{UPDATE}`.
# `snapshot` is the date of the signed index of Debian unstable that listed them.
"""
# As in the addresses of Debian's snapshot archive.
TIMESTAMP = "%Y%m%dT%H%M%SZ"
NAME = r"[a-z0-9][a-z0-9+.-]+"
VERSION = r"[0-9][A-Za-z0-9.+~:-]*"
# The values become parts of paths, addresses and command lines.
FIELDS = {
    "name": NAME,
    "version": VERSION,
    "source": NAME,
    "source_version": VERSION,
    "path": r"pool(/[a-z0-9][A-Za-z0-9.+~_-]*)+\.deb",
    "sha256": r"[0-9a-f]{64}",
}


@dataclass(frozen=True, order=True)
class Package:
    name: str
    version: str
    source: str
    source_version: str
    path: str
    sha256: str

    def __post_init__(self) -> None:
        for field, pattern in FIELDS.items():
            value = getattr(self, field)
            if not isinstance(value, str) or not re.fullmatch(pattern, value):
                raise Error(f"package {self.name}: {field} is {value!r}; allowed: {pattern}")

    def __str__(self) -> str:
        return f"{self.name} {self.version}"


@dataclass(frozen=True)
class Lock:
    snapshot: datetime
    architectures: dict[str, list[Package]]

    def packages(self, architecture: str) -> list[Package]:
        if architecture not in self.architectures:
            allowed = ", ".join(self.architectures)
            raise Error(f"the lock has no packages for {architecture}; allowed: {allowed}")
        return self.architectures[architecture]


def parse(text: str) -> Lock:
    try:
        tables = tomllib.loads(text)
        snapshot = datetime.strptime(tables.pop("snapshot"), TIMESTAMP).replace(tzinfo=UTC)
        architectures = {
            architecture: [Package(name=name, **fields) for name, fields in table.items()]
            for architecture, table in tables.items()
        }
    except (ValueError, KeyError, TypeError, AttributeError, Error) as error:
        raise Error(f"the lock is invalid: {error}; restore it with Git") from error
    return Lock(snapshot, architectures)


def render(lock: Lock) -> str:
    """One line for each package, so that a diff shows which ones changed."""
    lines = [f'{HEADER}snapshot = "{lock.snapshot:{TIMESTAMP}}"']
    for architecture, packages in sorted(lock.architectures.items()):
        lines.append(f"\n[{architecture}]")
        for package in sorted(packages):
            fields = [f'{key} = "{of}"' for key, of in asdict(package).items() if key != "name"]
            lines.append(f'"{package.name}" = {{ {", ".join(fields)} }}')
    return "\n".join(lines) + "\n"


def check(lock: Lock, wanted: list[str], branches: dict[str, str]) -> None:
    """Fails unless each architecture has the wanted packages, on the tested branches."""
    for architecture, packages in lock.architectures.items():
        versions = {package.name: package.version for package in packages}
        if missing := sorted({*wanted, *branches} - set(versions)):
            raise Error(f"the lock lacks {', '.join(missing)} for {architecture}; run `{UPDATE}`")
        for name, branch in branches.items():
            if not re.match(rf"(\d+:)?{re.escape(branch)}[.-]", versions[name]):
                raise Error(
                    f"{name} is {versions[name]} on {architecture}; allowed: {branch}.x. "
                    "Test the new branch and change hack/debian, or update the lock "
                    "with NOVERLAY_UNSTABLE_MIRROR set to an older snapshot"
                )


def changes(old: Lock | None, new: Lock) -> list[str]:
    """A line for each package that differs, with the architectures on which it does."""
    before = old.architectures if old else {}
    found: dict[str, list[str]] = {}
    for architecture in sorted({*before, *new.architectures}):
        was = {package.name: package for package in before.get(architecture, [])}
        now = {package.name: package for package in new.architectures.get(architecture, [])}
        for name in {*was, *now}:
            if name not in was:
                line = f"{name}: added {now[name].version}"
            elif name not in now:
                line = f"{name}: removed {was[name].version}"
            elif was[name].version != now[name].version:
                line = f"{name}: {was[name].version} -> {now[name].version}"
            elif was[name] != now[name]:
                line = f"{name}: another file for {now[name].version}"
            else:
                continue
            found.setdefault(line, []).append(architecture)
    return [f"{line} ({', '.join(where)})" for line, where in sorted(found.items())]
