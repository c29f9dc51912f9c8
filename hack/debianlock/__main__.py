"""Updates the lock, or creates a root file system from it. hack/debian supplies the options."""

import argparse
import sys
from pathlib import Path

from . import Error, fetch, lock, resolve, root
from .programs import run


def update(options: argparse.Namespace) -> None:
    old = lock.parse(options.lock.read_text()) if options.lock.exists() else None
    archive = resolve.Archive(options.mirror, options.keyring, options.may_be_expired)
    new = resolve.resolve(archive, options.architectures, options.packages)
    if old and new.snapshot < old.snapshot:
        raise Error(
            f"{archive.address} has an index of {new.snapshot}, older than the lock's "
            f"{old.snapshot}. Use a newer mirror, or delete the lock to go back"
        )
    lock.check(new, options.packages, dict(options.branches))
    changes = lock.changes(old, new)
    # A new date alone would only make everyone create the root file system again.
    if not changes:
        print(f"{options.lock} is up to date with the index of {new.snapshot}")
        return
    draft = options.lock.with_suffix(".new")
    draft.write_text(lock.render(new))
    draft.replace(options.lock)
    print(*changes, f"updated {options.lock} to the index of {new.snapshot}", sep="\n")


def create_root(options: argparse.Namespace) -> None:
    locked = lock.parse(options.lock.read_text())
    lock.check(locked, options.packages, dict(options.branches))
    architecture = run("dpkg", "--print-architecture").strip()
    places = fetch.places(options.mirrors, options.snapshot_archive, locked.snapshot)
    files = fetch.fetch_all(locked.packages(architecture), options.cache.resolve(), places)
    root.create(options.directory, locked, architecture, files)


def parser() -> argparse.ArgumentParser:
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("--lock", type=Path, required=True)
    common.add_argument("--packages", nargs="+", required=True)
    common.add_argument("--branches", nargs="*", default=[], type=lambda pin: pin.split("="))
    top = argparse.ArgumentParser(prog="debianlock", description=__doc__)
    commands = top.add_subparsers(required=True)
    command = commands.add_parser("update", parents=[common])
    command.set_defaults(action=update)
    command.add_argument("--architectures", nargs="+", required=True)
    command.add_argument("--mirror", required=True)
    command.add_argument("--keyring", type=Path, required=True)
    command.add_argument("--may-be-expired", action="store_true")
    command = commands.add_parser("root", parents=[common])
    command.set_defaults(action=create_root)
    command.add_argument("--directory", type=Path, required=True)
    command.add_argument("--cache", type=Path, required=True)
    command.add_argument("--mirrors", nargs="*", default=[])
    command.add_argument("--snapshot-archive", required=True)
    return top


def main(arguments: list[str]) -> int:
    options = parser().parse_args(arguments)
    try:
        options.action(options)
    except (Error, OSError) as error:
        print(f"debian: {error}", file=sys.stderr)
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
