"""The command line of hack/test."""

import argparse
import json
import os
import secrets
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from . import checkout, cleanup, ledger, mirror, tiers
from .processes import each, run
from .results import Tally
from .runner import WORKSPACE, Runner
from .tiers import Group, Test, Tiers, UsageError

CHECKOUT = Path(__file__).resolve().parents[2]
GATE_SEED = "1"
NO_DOCTESTS = "^$|^running 0 tests|ok. 0 passed"
SHARD_BUDGET_SECONDS = 20 * 60

ABOUT = """\
Installs what the tests need and runs them. Without an option it runs the gate:
lints, unit tests, component tests on real servers, and three smoke labs.
The last line is "N passed, N failed". All but --quick and --list need root."""
ENVIRONMENT = """\
environment:
  NOVERLAY_CACHE    cache directory (default: $XDG_CACHE_HOME or ~/.cache, /noverlay)
  CARGO_TARGET_DIR  builds go to its subdirectory "test" (default: target in the cache)
  NOVERLAY_SEED     repeats a shard with the seed that it printed"""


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
        "--long",
        nargs="*",
        metavar="SHARD",
        help="the named shards; without names, those that --list shows as due",
    )
    tier.add_argument(
        "--lanes",
        nargs="*",
        metavar="LANE",
        help="every feature together against the oracle: the named lanes, or all",
    )
    tier.add_argument("--all", action="store_true", help="the gate and every shard (hours)")
    parser.add_argument("--list", action="store_true", help="list the shards and run nothing")
    parser.add_argument("--json", action="store_true", help="with --list: the names as JSON")
    arguments = parser.parse_args()
    if arguments.json and not arguments.list:
        parser.error("--json needs --list")
    return arguments


def shard_histories(config: Tiers) -> dict[str, ledger.History]:
    names = [shard.name for shard in config.shards]
    return checkout.histories(CHECKOUT, names, ledger.read(CHECKOUT))


def print_shards(config: Tiers) -> None:
    entries, histories = ledger.read(CHECKOUT), shard_histories(config)
    due = ledger.due(config.shards, histories)
    row = "{:<24}{:<12}{:>8}{:>9}  {:<5}{}".format
    print(row("SHARD", "LAST PASS", "COMMITS", "MINUTES", "DUE", "CONTENT"))
    for shard in config.shards:
        entry, commits = entries.get(shard.name), histories[shard.name].commits
        last, minutes = (entry.commit, f"{entry.seconds / 60:.1f}") if entry else ("never", "-")
        age = "-" if commits is None else commits
        print(row(shard.name, last, age, minutes, "yes" if shard in due else "", shard.about))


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
    def tools(option: str) -> str:
        return subprocess.check_output([CHECKOUT / "hack/tools", option], text=True).strip()

    # UPDATE_GOLDEN would make tests write what they should compare.
    dropped = ["UPDATE_GOLDEN", "PYTHONPATH"]
    dropped += ["NOVERLAY_PROFILE", "NOVERLAY_BIN_DIR", "NOVERLAY_DEBIAN"]
    return {key: value for key, value in os.environ.items() if key not in dropped} | {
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


def set_seed(runner: Runner, seed: str) -> None:
    runner.environment |= {"NOVERLAY_SEED": seed, "PROPTEST_RNG_SEED": seed, "FUZZ_SEED": seed}


def run_shard(runner: Runner, shard: Group, tests: Sequence[Test], commit: str | None) -> None:
    seed = os.environ.get("NOVERLAY_SEED") or str(1 + secrets.randbelow(1_000_000))
    set_seed(runner, seed)
    repeat = f"NOVERLAY_SEED={seed} hack/test --long {shard.name}"
    runner.step(repeat)
    started = time.monotonic()
    passed = runner.group(shard, tests)
    seconds = round(time.monotonic() - started)
    if seconds > SHARD_BUDGET_SECONDS and not shard.name.startswith(tiers.LANE):
        runner.step(f"{shard.name} took longer than 20 minutes; split it if the machine was idle")
    if not passed:
        runner.step(f"{shard.name} FAILED after {seconds} s; to repeat it: {repeat}")
    elif commit is None:
        runner.step(f"{shard.name} passed in {seconds} s; not recorded: uncommitted changes")
    else:
        ledger.record(CHECKOUT, shard.name, ledger.Entry(commit, seconds))
        runner.step(f"{shard.name} passed in {seconds} s; recorded in {ledger.FILE}")


def run_shards(
    runner: Runner, shards: Sequence[Group], members: Mapping[str, list[Test]], commit: str | None
) -> None:
    def run_forked(shard: Group) -> Tally:
        forked = runner.fork()
        run_shard(forked, shard, members[shard.name], commit)
        return forked.tally

    paired = [shard for shard in shards if shard.one_core and runner.prepare(shard)]
    # Each virtual machine takes several GB, so there are at most two.
    for tally in each(run_forked, paired, min(2, len(os.sched_getaffinity(0)))):
        runner.tally.merge(tally)
    for shard in shards:
        if not shard.one_core and runner.prepare(shard):
            run_shard(runner, shard, members[shard.name], commit)


def run_tiers(
    runner: Runner, config: Tiers, stages: Sequence[Group], shards: Sequence[Group]
) -> None:
    commit = checkout.clean_commit(CHECKOUT)
    is_quick = len(stages) == 1
    if stages:
        runner.command("hack/verify.sh --no-doc" + ("" if is_quick else " --deny"))
        runner.command("hack/lint-scripts")
    has_tests = any(group.tests or group.repeats for group in (*stages, *shards))
    if (has_tests and not runner.build_tests()) or not (is_quick or runner.build_programs()):
        return
    members, problems = tiers.assign(config, runner.tests)
    runner.tally.failed += problems if has_tests else []
    if stages and not is_quick:
        runner.command(
            f"cargo test --quiet {WORKSPACE} --doc | {{ grep -vE '{NO_DOCTESTS}' || true; }}"
        )
    set_seed(runner, GATE_SEED)
    for stage in stages:
        if runner.prepare(stage):
            runner.group(stage, members[stage.name])
    run_shards(runner, shards, members, commit)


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
    stages = config.gate[:1] if arguments.quick else config.gate
    shards = config.shards if arguments.all else []
    if arguments.long is not None:
        stages = []
        shards = [config.shard(name) for name in arguments.long]
        shards = shards or ledger.due(config.shards, shard_histories(config))
        print("==> test: shards:", *(shard.name for shard in shards), flush=True)
    if arguments.lanes is not None:
        stages, shards = [], config.lanes(arguments.lanes)
    option = "--for-quick" if arguments.quick else "--for-gate"
    if run(["hack/tools", option], CHECKOUT, os.environ) != 0:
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
        try:
            run_tiers(runner, config, stages, shards)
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
