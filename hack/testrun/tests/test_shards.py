"""The seed, the versions and the record of a shard, with real commands."""

import contextlib
import io
import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from testrun import ledger, shards, tiers
from testrun.runner import Runner

TOOLS = """#!/bin/sh
[ "$NOVERLAY_DEBIAN" != wrong ] || exit 1
[ "$1" != --print-dir ] || echo "tools-$NOVERLAY_KUBERNETES"
"""
SHOW = 'echo "$NOVERLAY_DEBIAN $NOVERLAY_TOOLS_DIR" >>seen'


def shard(name, command=SHOW, **keys):
    return tiers.Group(name, "", commands=[command], **keys)


class Shards(unittest.TestCase):
    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.top / "hack").mkdir()
        (self.top / "hack/tools").write_text(TOOLS)
        (self.top / "hack/tools").chmod(0o755)
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))

    def run_all(self, *groups, recording=None, **variables):
        path = {"PATH": os.environ["PATH"]}
        runner = Runner(self.top, self.top, self.top, path | tiers.GATE_VERSIONS, 0)
        with mock.patch.dict(os.environ, path | variables, clear=True):
            shards.run(runner, groups, {group.name: [] for group in groups}, recording)
        return runner.tally.report().splitlines()[-1]

    def seen(self):
        return (self.top / "seen").read_text().splitlines()

    def test_a_shard_has_its_own_versions_and_the_next_has_the_shipped_ones(self):
        own = shard("own", debian="12", kubernetes="newest", prepare=[SHOW], one_core=True)
        self.assertEqual(self.run_all(own, shard("next")), "2 passed, 0 failed")
        self.assertEqual(self.seen(), ["12 tools-newest", "12 tools-newest", "shipped tools-"])

    def test_the_user_chooses_only_versions_that_are_neither_named_nor_recorded(self):
        self.run_all(shard("a"), shard("b", debian="12"), NOVERLAY_DEBIAN="13")
        self.run_all(shard("a"), recording=shards.Recording(self.top, "c"), NOVERLAY_DEBIAN="13")
        self.assertEqual([line.split()[0] for line in self.seen()], ["13", "12", "shipped"])

    def test_a_failed_preparation_fails_the_run_and_skips_only_its_shard(self):
        report = self.run_all(shard("a", debian="wrong"), shard("b", prepare=["false"]), shard("c"))
        self.assertEqual((report, self.seen()), ("1 passed, 2 failed", ["shipped tools-"]))

    def test_only_a_recording_run_of_a_clean_checkout_records_its_passes(self):
        self.run_all(shard("plain"))
        self.run_all(shard("dirty"), recording=shards.Recording(self.top, None))
        self.assertFalse((self.top / ledger.FILE).exists())
        self.run_all(
            shard("good"), shard("bad", "false"), recording=shards.Recording(self.top, "c")
        )
        self.assertEqual(list(ledger.read(self.top)), ["good"])

    def test_the_printed_seed_repeats_the_short_lane(self):
        short = shard("short", 'echo "$NOVERLAY_SEED" >>seen')
        self.run_all(short)
        (seed,) = self.seen()
        self.assertIn(f"NOVERLAY_SEED={seed} hack/test --short\n", self.output.getvalue())
        self.run_all(short, NOVERLAY_SEED=seed)
        self.assertEqual(self.seen(), [seed, seed])
