"""noverlay's own images, from the checkout or from an earlier commit."""

import os
import shutil
import tempfile
from pathlib import Path

from . import host

PROGRAMS = "cluster-manager node-agent frr-agent noverlay node-setup noverlay-cni xtask"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or host.CACHE / "target").resolve()
BIN = Path(os.environ.get("NOVERLAY_BIN_DIR") or TARGET / "debug").resolve()


def _compile(source: Path, target: Path, *options: str) -> None:
    host.say(f"building the programs of {source}")
    # The same packages and features as in hack/lab, so that both share one build.
    packages = [f"--package={name}" for name in ("lab", *PROGRAMS.split())]
    cargo = ("env", f"--chdir={source}", "cargo", "build", "--locked", f"--target-dir={target}")
    host.run(*cargo, *packages, "--features=lab/shared-build", *options)


def _assemble(source: Path, programs: Path, work: Path, *settings: str) -> None:
    """Without symbols, a machine imports the images much faster."""
    work.mkdir()
    for name in PROGRAMS.split():
        host.run("strip", "-o", work / name, programs / name)
    settings += (f"NOVERLAY_BIN_DIR={work}", "NOVERLAY_PROFILE=dev")
    host.run("env", *settings, source / "hack/image", work)


def programs() -> Path:
    if not os.environ.get("NOVERLAY_BIN_DIR"):
        _compile(host.CHECKOUT, TARGET)
    return BIN


def current() -> Path:
    """The archive that the README imports."""
    programs()

    def build(directory: Path) -> None:
        for outdated in directory.parent.glob("images-*"):
            shutil.rmtree(outdated)
        _assemble(host.CHECKOUT, BIN, directory / "work")
        (directory / "work/images.tar").rename(directory / "images.tar")
        shutil.rmtree(directory / "work")

    inputs = [BIN / name for name in PROGRAMS.split()] + [
        host.CHECKOUT / "hack" / name for name in ("image", "debian", "debian.lock")
    ]
    debian = os.environ.get("NOVERLAY_DEBIAN") or "shipped"
    key = [debian, *(file.stat().st_mtime for file in inputs)]
    return host.cached("images", key, build) / "images.tar"


def _copy_libraries(destination: Path) -> None:
    def is_unneeded(directory: str, names: list[str]) -> list[str]:
        is_deps = directory.endswith("/deps")
        return [name for name in names if is_deps and Path(name).suffix in ("", ".o", ".dwo")]

    for name in (".fingerprint", "build", "deps"):
        if (built := TARGET / "debug" / name).exists():
            shutil.copytree(built, destination / name, symlinks=True, ignore=is_unneeded)


def released(commit: str) -> Path:
    """A directory with the commit's manifests, programs and images.tar."""
    debian = f"NOVERLAY_DEBIAN={12 if commit == 'a3b6421' else 13}"

    def build(directory: Path) -> None:
        programs()
        # Beside the checkout's build, the same Cargo configuration applies.
        with tempfile.TemporaryDirectory(prefix="release-", dir=TARGET.parent) as scratch:
            source, archive = Path(scratch), directory / "source.tar"
            host.run("git", "-C", host.CHECKOUT, "archive", "-o", archive, commit)
            # With new modification times, Cargo reuses only the copied third-party crates.
            host.run("tar", "--touch", "-C", source, "-xf", archive)
            archive.unlink()
            _copy_libraries(source / "target/debug")
            quick = [f"--config=profile.dev.{key}=false" for key in ("debug", "incremental")]
            _compile(source, source / "target", *quick)
            _assemble(host.CHECKOUT, source / "target/debug", source / "work", debian)
            for name in ("images.tar", *PROGRAMS.split()):
                shutil.move(source / "work" / name, directory)
            shutil.move(source / "manifests", directory)

    return host.cached("release", commit, build)
