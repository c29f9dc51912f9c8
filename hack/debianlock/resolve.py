"""Asks apt which packages a root file system of today's unstable has. Installs nothing."""

import re
import tempfile
from dataclasses import dataclass
from datetime import UTC, datetime
from email import message_from_string
from email.utils import parsedate_to_datetime
from pathlib import Path

from . import Error
from .lock import Lock, Package
from .programs import apt_address, run

SUITE = "sid"


@dataclass(frozen=True)
class Archive:
    address: str
    keyring: Path
    # Unstable's index expires after a week, also in a snapshot.
    may_be_expired: bool


def resolve(archive: Archive, architectures: list[str], wanted: list[str]) -> Lock:
    dates, found = set(), {}
    for architecture in architectures:
        with tempfile.TemporaryDirectory(prefix="debianlock-") as directory:
            apt = _Apt(Path(directory), archive, architecture)
            dates.add(apt.update())
            found[architecture] = apt.select(wanted)
    if len(dates) != 1:
        raise Error(f"{archive.address} changed while it was read; try again")
    return Lock(dates.pop(), found)


class _Apt:
    """apt with no installed package, and none of the host's sources, pins, keys or hooks."""

    def __init__(self, directory: Path, archive: Archive, architecture: str) -> None:
        self.lists = directory / "var/lib/apt/lists"
        self.config = directory / "apt.conf"
        # apt downloads as the user _apt.
        directory.chmod(0o755)
        for name in ("etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/cache/apt", self.lists):
            (directory / name).mkdir(parents=True)
        (directory / "status").touch()
        (directory / "etc/apt/sources.list").write_text(
            f"deb [signed-by={archive.keyring}] {apt_address(archive.address)} {SUITE} main\n"
        )
        options = {
            "Dir": directory,
            "Dir::State::status": directory / "status",
            "APT::Architecture": architecture,
            "APT::Architectures": architecture,
            "APT::Install-Recommends": "false",
            "Acquire::Languages": "none",
            "Acquire::Check-Valid-Until": "false" if archive.may_be_expired else "true",
        }
        proxies = run("apt-config", "dump", "--no-empty", "Acquire::http", "Acquire::https")
        self.config.write_text(proxies + "".join(f'{key} "{of}";\n' for key, of in options.items()))

    def _run(self, *words: str) -> str:
        return run(*words, APT_CONFIG=str(self.config))

    def update(self) -> datetime:
        """Downloads the index, verifies its signature, and returns its date."""
        self._run("apt-get", "--quiet", "--error-on=any", "update")
        text = "".join(file.read_text() for file in self.lists.glob("*Release"))
        if not (date := re.search(r"^Date: (.+)$", text, re.MULTILINE)):
            raise Error(f"the index of {SUITE} has no date")
        return parsedate_to_datetime(date[1]).astimezone(UTC)

    def select(self, wanted: list[str]) -> list[Package]:
        """The same selection as mmdebstrap's variant `apt`."""
        plan = self._run("apt-get", "--simulate", "install", "?essential", "apt", *wanted)
        chosen = re.findall(r"^Inst (\S+) \((\S+) ", plan, re.MULTILINE)
        records = self._run("apt-cache", "show", *(f"{name}={of}" for name, of in chosen))
        return sorted({read_record(record) for record in records.strip().split("\n\n")})


def read_record(text: str) -> Package:
    """Reads a paragraph of an index. `Source` omits the parts that equal the package's own."""
    record = message_from_string(text)
    name, version = record.get("Package", ""), record.get("Version", "")
    source, _, source_version = record.get("Source", name).partition(" ")
    return Package(
        name=name,
        version=version,
        source=source,
        source_version=source_version.strip("()") or version,
        path=record.get("Filename", ""),
        sha256=record.get("SHA256", ""),
    )
