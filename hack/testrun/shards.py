"""Runs the short lane and the shards, each with its own seed and versions."""

import os
import secrets
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from . import ledger, tiers
from .processes import each
from .runner import Runner
from .tiers import Group, Test

BUDGET_SECONDS = 20 * 60


@dataclass(frozen=True)
class Recording:
    """Where passes are recorded. `commit` is None if the checkout has uncommitted changes."""

    checkout: Path
    commit: str | None


def seed_variables(seed: str) -> dict[str, str]:
    return {"NOVERLAY_SEED": seed, "PROPTEST_RNG_SEED": seed, "FUZZ_SEED": seed}


def _run_one(
    runner: Runner, shard: Group, tests: Sequence[Test], recording: Recording | None
) -> None:
    seed = os.environ.get("NOVERLAY_SEED") or str(1 + secrets.randbelow(1_000_000))
    runner.environment |= seed_variables(seed)
    is_short = shard.name == tiers.SHORT
    repeat = f"NOVERLAY_SEED={seed} hack/test " + (
        "--short" if is_short else f"--long {shard.name}"
    )
    runner.step(repeat)
    started = time.monotonic()
    passed = runner.group(shard, tests)
    seconds = round(time.monotonic() - started)
    if seconds > BUDGET_SECONDS and not (is_short or shard.name.startswith(tiers.LANE)):
        runner.step(f"{shard.name} took longer than 20 minutes; split it if the machine was idle")
    if not passed:
        runner.step(f"{shard.name} FAILED after {seconds} s; to repeat it: {repeat}")
    elif recording is None:
        runner.step(f"{shard.name} passed in {seconds} s")
    elif recording.commit is None:
        runner.step(f"{shard.name} passed in {seconds} s; not recorded: uncommitted changes")
    else:
        ledger.record(recording.checkout, shard.name, ledger.Entry(recording.commit, seconds))
        runner.step(f"{shard.name} passed in {seconds} s; recorded in {ledger.FILE}")


def run(
    runner: Runner,
    shards: Sequence[Group],
    members: Mapping[str, Sequence[Test]],
    recording: Recording | None,
) -> None:
    # A recorded pass always stands for the versions of hack/tiers.toml.
    chosen = {} if recording else dict(os.environ)
    forks = {shard.name: runner.fork(shard.versions(chosen)) for shard in shards}

    def prepare(shard: Group) -> bool:
        return forks[shard.name].install_tools() and forks[shard.name].prepare(shard)

    def run_one(shard: Group) -> None:
        _run_one(forks[shard.name], shard, members[shard.name], recording)

    paired = [shard for shard in shards if shard.one_core and prepare(shard)]
    # Each virtual machine takes several GB, so there are at most two.
    each(run_one, paired, min(2, len(os.sched_getaffinity(0))))
    for shard in shards:
        if not shard.one_core and prepare(shard):
            run_one(shard)
    for fork in forks.values():
        runner.tally.merge(fork.tally)
