"""The source packages of installed Debian packages, and their permanent addresses. No I/O."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import quote

from .licenses import Paragraph

ARCHIVE = "https://snapshot.debian.org"
# One line that sorts first, because hack/release merges these files with sort(1).
HEADER = "# Debian source package, version, and the address of its complete source code\n"


@dataclass(frozen=True, order=True)
class Source:
    name: str
    version: str

    @property
    def address(self) -> str:
        return f"{ARCHIVE}/package/{quote(self.name)}/{quote(self.version)}/"


def of_package(status: Paragraph) -> list[Source]:
    """The package's own source, then those whose code was compiled into it."""
    name, _, version = status.get("source", status["package"]).partition(" ")
    included = ",".join(status.get(key, "") for key in ("built-using", "static-built-using"))
    others = [Source(*found) for found in re.findall(r"([^\s,]+) \(= ([^)]+)\)", included)]
    return [Source(name, version.strip("()") or status["version"]), *others]


def listing(sources: Iterable[Source]) -> str:
    return HEADER + "".join(f"{of.name} {of.version} {of.address}\n" for of in sorted({*sources}))
