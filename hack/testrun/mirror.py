"""Keeps a copy of the checkout in which only changed files get a new modification time.

Cargo decides by modification times, so it would rebuild every package in a fresh clone. The
copy also lets you edit the checkout while tests run. It needs a build directory of its own:
Cargo would take the results of another tree's newer build for those of the copy.
"""

import fcntl
import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from . import ledger
from .checkout import files as checkout_files
from .checkout import git


def _is_same(source: Path, copy: Path) -> bool:
    return (
        copy.is_file()
        and source.stat().st_mode & 0o111 == copy.stat().st_mode & 0o111
        and source.read_bytes() == copy.read_bytes()
    )


def differences(checkout: Path, mirror: Path, files: Sequence[str]) -> tuple[list[str], list[str]]:
    """The files to copy and the files to remove."""
    present = {str(path.relative_to(mirror)) for path in mirror.rglob("*") if path.is_file()}
    outdated = [path for path in files if not _is_same(checkout / path, mirror / path)]
    return outdated, sorted(present - {*files, ".git"})


def update(checkout: Path, mirror: Path, files: Sequence[str]) -> None:
    outdated, surplus = differences(checkout, mirror, files)
    for path in surplus:
        (mirror / path).unlink()
    # Tests take each directory of cases for a case, even an empty one.
    for directory, _, _ in os.walk(mirror, topdown=False):
        if directory != str(mirror) and not os.listdir(directory):
            os.rmdir(directory)
    for path in outdated:
        (mirror / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(checkout / path, mirror / path)


@contextmanager
def synchronized(checkout: Path, mirror: Path) -> Iterator[None]:
    """Updates the copy and keeps it unchanged. Runs of the same sources share it."""
    mirror.mkdir(parents=True, exist_ok=True)

    def files() -> list[str]:
        return [path for path in checkout_files(checkout) if path != ledger.FILE]

    with mirror.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        while any(differences(checkout, mirror, files())):
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                print(
                    f"==> test: another hack/test is using {mirror} with different sources; "
                    "waiting (set CARGO_TARGET_DIR to run both at once)",
                    flush=True,
                )
                fcntl.flock(lock, fcntl.LOCK_EX)
            update(checkout, mirror, files())
            fcntl.flock(lock, fcntl.LOCK_SH)
        # Images carry the commit, and hack/upgrade checks out older ones.
        repository = git(checkout, "rev-parse", "--absolute-git-dir")
        # Another run may be reading the file.
        draft = mirror.with_suffix(f".git-{os.getpid()}")
        draft.write_text(f"gitdir: {repository}")
        draft.replace(mirror / ".git")
        yield
