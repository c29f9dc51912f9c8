"""The command line of hack/test."""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from . import checkout, cleanup, ledger, mirror, shards, tiers
from .processes import run
from .runner import WORKSPACE, Runner
from .tiers import Group, Tiers, UsageError

CHECKOUT = Path(__file__).resolve().parents[2]
GATE_SEED = "1"
NO_DOCTESTS = "^$|^running 0 tests|ok. 0 passed"

ABOUT = """\
Installs what the tests need and runs them. Without an option it runs the gate:
lints, unit tests, component tests on real servers, and three smoke labs.
A change needs the gate and --short. The last line is "N passed, N failed".
All but --quick and --list need root."""
ENVIRONMENT = """\
environment:
  NOVERLAY_CACHE       cache directory (default: $XDG_CACHE_HOME or ~/.cache, /noverlay)
  CARGO_TARGET_DIR     builds go to its subdirectory "test" (default: target in the cache)
  NOVERLAY_SEED        repeats --short or a shard with the seed that it printed
  NOVERLAY_DEBIAN      other versions for --short and for shards that name none
  NOVERLAY_KUBERNETES  the same; the gate, --all and --record ignore both"""


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="hack/test",
        description=ABOUT,
        epilog=ENVIRONMENT,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    tier = parser.add_mutually_exclusive_group()
    tier.add_argument("--quick", action="store_true", help="lints and unit tests only")
    tier.add_argument(
        "--short",
        action="store_true",
        help="one sampled lane, on the kernel datapath with the shipped versions",
    )
    tier.add_argument(
        "--long",
        nargs="*",
        metavar="SHARD",
        help="the named shards, or all (hours)",
    )
    tier.add_argument(
        "--lanes",
        nargs="*",
        metavar="LANE",
        help="every feature together against the oracle: the named lanes, or all",
    )
    tier.add_argument(
        "--all", action="store_true", help="for a release: the gate, --short and --long --record"
    )
    parser.add_argument(
        "--record",
        action="store_true",
        help=f"with --long or --lanes, for a release: record the passes in {ledger.FILE}",
    )
    parser.add_argument("--list", action="store_true", help="list the shards and run nothing")
    parser.add_argument("--json", action="store_true", help="with --list: the names as JSON")
    arguments = parser.parse_args()
    if arguments.json and not arguments.list:
        parser.error("--json needs --list")
    has_shards = arguments.all or arguments.long is not None or arguments.lanes is not None
    if arguments.record and not has_shards:
        parser.error("--record needs --long or --lanes")
    return arguments


def selection(
    arguments: argparse.Namespace, config: Tiers
) -> tuple[Sequence[Group], Sequence[Group]]:
    """The stages of the gate to run, and the groups that follow them."""
    if arguments.quick:
        return config.gate[:1], []
    if arguments.short:
        return [], [config.short]
    if arguments.long is not None:
        return [], [config.shard(name) for name in arguments.long] or config.shards
    if arguments.lanes is not None:
        return [], config.lanes(arguments.lanes)
    return config.gate, [config.short, *config.shards] if arguments.all else []


def print_shards(config: Tiers) -> None:
    entries = ledger.read(CHECKOUT)
    row = "{:<28}{:<12}{:>8}{:>9}  {}".format
    print(row("SHARD", "LAST PASS", "COMMITS", "MINUTES", "CONTENT"))
    for shard in config.shards:
        entry = entries.get(shard.name)
        commits = checkout.commits_since(CHECKOUT, entry.commit) if entry else None
        last, minutes = (entry.commit, f"{entry.seconds / 60:.1f}") if entry else ("never", "-")
        print(row(shard.name, last, "-" if commits is None else commits, minutes, shard.about))


def build_directory() -> Path:
    home = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    cache = Path(os.environ.get("NOVERLAY_CACHE") or Path(home, "noverlay"))
    return Path(os.environ.get("CARGO_TARGET_DIR") or cache / "target").resolve() / "test"


def configure_cargo(source: Path, scratch: Path) -> None:
    """Cargo reads the parent directory's configuration, so this covers every build in the copy."""
    directory = source.parent / ".cargo"
    directory.mkdir(exist_ok=True)
    draft = scratch / "config.toml"
    draft.write_text((source / "hack/testrun/profile.toml").read_text())
    draft.replace(directory / "config.toml")


def test_environment(build: Path) -> dict[str, str]:
    # UPDATE_GOLDEN would make tests write what they should compare.
    dropped = ["UPDATE_GOLDEN", "PYTHONPATH", "NOVERLAY_PROFILE", "NOVERLAY_BIN_DIR"]
    kept = {key: value for key, value in os.environ.items() if key not in dropped}
    base = kept | tiers.GATE_VERSIONS

    def tools(option: str) -> str:
        command = [str(CHECKOUT / "hack/tools"), option]
        return subprocess.check_output(command, env=base, text=True).strip()

    return base | {
        "CARGO_TARGET_DIR": str(build / "target"),
        "PATH": f"{tools('--print-path')}:{os.environ['PATH']}",
        "NOVERLAY_TOOLS_DIR": tools("--print-dir"),
        "NOVERLAY_SKIP_BUILD": "1",
        # A test that lacks its tools fails.
        "REQUIRE_TOOLS": "1",
        # Keeps the labs of simultaneous runs apart.
        "NOVERLAY_E2E_NAME": f"t{os.getpid() % 0x1000:03x}",
        "PYTHONDONTWRITEBYTECODE": "1",
        # kube-apiserver and kubectl need a quarter less CPU time, for a third more memory.
        "GOGC": "400",
    }


def run_tiers(
    runner: Runner,
    config: Tiers,
    stages: Sequence[Group],
    others: Sequence[Group],
    recording: shards.Recording | None,
) -> None:
    is_quick = len(stages) == 1
    if stages:
        runner.command("hack/verify.sh --no-doc" + ("" if is_quick else " --deny"))
        runner.command("hack/lint-scripts")
    has_tests = any(group.has_tests() for group in (*stages, *others))
    if (has_tests and not runner.build_tests()) or not (is_quick or runner.build_programs()):
        return
    members, problems = tiers.assign(config, runner.tests)
    runner.tally.failed += problems if has_tests else []
    if stages and not is_quick:
        runner.command(
            f"cargo test --quiet {WORKSPACE} --doc | {{ grep -vE '{NO_DOCTESTS}' || true; }}"
        )
    runner.environment |= shards.seed_variables(GATE_SEED)
    for stage in stages:
        if runner.prepare(stage):
            runner.group(stage, members[stage.name])
    shards.run(runner, others, members, recording)


def main() -> int:
    started = time.monotonic()
    arguments = parse_arguments()
    config = tiers.parse((CHECKOUT / "hack/tiers.toml").read_text())
    if arguments.list:
        if arguments.json:
            print(json.dumps([shard.name for shard in config.shards]))
        else:
            print_shards(config)
        return 0
    stages, others = selection(arguments, config)
    if arguments.long is not None:
        print("==> test: shards:", *(shard.name for shard in others), flush=True)
    option = "--for-quick" if arguments.quick else "--for-gate"
    # Only the gate needs Debian 13's root file system. Each other group installs its own.
    versions = tiers.GATE_VERSIONS | ({} if stages else {"NOVERLAY_DEBIAN": "host"})
    if run(["hack/tools", option], CHECKOUT, os.environ | versions) != 0:
        return 1
    build = build_directory()
    source, reports = build / "source", build / "reports"
    with (
        mirror.synchronized(CHECKOUT, source),
        tempfile.TemporaryDirectory(prefix="run-", dir=build) as scratch,
    ):
        reports.mkdir(exist_ok=True)
        configure_cargo(source, Path(scratch))
        runner = Runner(source, Path(scratch), reports, test_environment(build), started)
        recording = None
        if arguments.all or arguments.record:
            recording = shards.Recording(CHECKOUT, checkout.clean_commit(CHECKOUT))
        try:
            run_tiers(runner, config, stages, others, recording)
        finally:
            if not arguments.quick:
                cleanup.remove_leftovers(source, runner.environment)
    runner.step(f"done; output and duration of each test: {reports}")
    print(runner.tally.report())
    return 0 if runner.tally.is_success() else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main())
    except UsageError as error:
        print(f"hack/test: {error}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit(130)
