"""Questions to Git about the checkout."""

import subprocess
from pathlib import Path

from . import ledger
from .tiers import UsageError


def git(checkout: Path, *arguments: str) -> str | None:
    """Git's output, or None if it fails."""
    command = ["git", "-c", f"safe.directory={checkout}", "-C", str(checkout), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stdout if done.returncode == 0 else None


def _paths(checkout: Path, *arguments: str) -> list[str]:
    output = git(checkout, *arguments)
    if output is None:
        raise UsageError(f"git {' '.join(arguments)} failed in {checkout}; run this in a Git clone")
    return [path for path in output.split("\0") if path]


def files(checkout: Path) -> list[str]:
    """Tracked files, and untracked ones that are not ignored."""
    paths = _paths(checkout, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    return [path for path in paths if (checkout / path).is_file()]


def changed_since(checkout: Path, commit: str) -> list[str]:
    """Paths that differ from a commit, committed or not, apart from the ledger."""
    paths = _paths(checkout, "diff", "-z", "--name-only", "--no-renames", commit, "--")
    paths += _paths(checkout, "ls-files", "-z", "--others", "--exclude-standard")
    return [path for path in paths if path != ledger.FILE]


def clean_commit(checkout: Path) -> str | None:
    """The commit that the checkout is identical to, if there is one."""
    head = git(checkout, "rev-parse", "--short=10", "HEAD")
    return head.strip() if head and not changed_since(checkout, "HEAD") else None


def commits_since(checkout: Path, commit: str) -> int | None:
    """None if this clone lacks the commit."""
    count = git(checkout, "rev-list", "--count", f"{commit}..HEAD", "--")
    return int(count) if count else None
