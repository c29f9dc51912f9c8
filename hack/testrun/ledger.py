"""The record of the shards' passes for a release (hack/shards.tsv)."""

import fcntl
from pathlib import Path
from typing import NamedTuple

from .tiers import UsageError

FILE = "hack/shards.tsv"
HEADER = "# Written by hack/test: shard, last passing commit, seconds.\n"


class Entry(NamedTuple):
    commit: str
    seconds: int


def parse(text: str) -> dict[str, Entry]:
    entries = {}
    for number, line in enumerate(text.splitlines(), 1):
        match line.split():
            case [] | ["#", *_]:
                pass
            case [name, commit, seconds] if seconds.isdecimal() and commit.isalnum():
                entries[name] = Entry(commit, int(seconds))
            case _:
                raise UsageError(f"{FILE}:{number}: expected SHARD COMMIT SECONDS, got {line!r}")
    return entries


def read(checkout: Path) -> dict[str, Entry]:
    path = checkout / FILE
    return parse(path.read_text()) if path.exists() else {}


def record(checkout: Path, shard: str, entry: Entry) -> None:
    """Replaces one shard's line. Another run may be recording its own at the same time."""
    with (checkout / FILE).open("a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        entries = parse(file.read()) | {shard: entry}
        lines = [f"{name}\t{e.commit}\t{e.seconds}\n" for name, e in sorted(entries.items())]
        file.truncate(0)
        file.write(HEADER + "".join(lines))
