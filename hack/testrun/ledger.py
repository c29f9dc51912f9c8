"""The record of each shard's last pass (hack/shards.tsv), and the choice of shards to run."""

import fcntl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

from .tiers import Group, UsageError

FILE = "hack/shards.tsv"
HEADER = "# Written by hack/test: shard, last passing commit, seconds.\n"
# Path patterns miss some dependencies, so a pass expires after this many commits.
MAX_COMMITS = 100


class Entry(NamedTuple):
    commit: str
    seconds: int


@dataclass(frozen=True)
class History:
    """What happened since a shard last passed. `commits` is None if that is not known."""

    commits: int | None
    changed: Sequence[str]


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


def due(shards: Sequence[Group], histories: Mapping[str, History]) -> list[Group]:
    """The shards with changed paths, no pass or an old one, then the stalest of the others."""

    def is_affected(shard: Group) -> bool:
        changed, patterns = histories[shard.name].changed, shard.all_paths()
        return any(fnmatchcase(path, pattern) for path in changed for pattern in patterns)

    def staleness(shard: Group) -> float:
        commits = histories[shard.name].commits
        return float("inf") if commits is None else commits

    needed = [shard for shard in shards if is_affected(shard) or staleness(shard) > MAX_COMMITS]
    others = [shard for shard in shards if shard not in needed]
    return needed + ([max(others, key=staleness)] if others else [])
